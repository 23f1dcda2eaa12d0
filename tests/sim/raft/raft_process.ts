/**
 * Runs a Raft node with an in-memory log as a process on a simulated machine.
 * Like the production replica, it processes all Readies after each input and
 * runs one sync at a time. Writes that arrive during a sync are covered by the
 * next.
 */
import { decodeMessage, encodeMessage } from "../../../core/raft/codec.ts";
import type { Message } from "../../../core/raft/messages.ts";
import { parseEntries } from "../../core/raft/support/memory_log.ts";
import type {
  MemoryNode,
  NodeReady,
} from "../../core/raft/support/memory_node.ts";
import type { Machine, Process } from "../world/host.ts";

/** Receives the output and the messages of all nodes. */
export interface Observer {
  onReady(node: MemoryNode, ready: NodeReady): void;
  onSend(node: MemoryNode, message: Message): void;
  onReceive(node: MemoryNode, message: Message): void;
}

/** The timing of a node's disk and event loop. */
export interface NodeTiming {
  syncMaxMs: number;
  /**
   * Probability that the node accepts more input before it processes its Ready.
   */
  batching: number;
}

/** The delay before a batched input is processed. */
const BATCH_MS = 3;

/** Connects a Raft node to the network, timers and disk of its machine. */
export class RaftProcess implements Process {
  readonly #machine: Machine;
  readonly #node: MemoryNode;
  readonly #observer: Observer;
  readonly #timing: NodeTiming;
  #isSyncing = false;

  constructor(options: {
    machine: Machine;
    node: MemoryNode;
    observer: Observer;
    timing: NodeTiming;
  }) {
    this.#machine = options.machine;
    this.#node = options.node;
    this.#observer = options.observer;
    this.#timing = options.timing;
  }

  get nextWakeMs(): number {
    return this.#node.raft.nextDeadlineMs;
  }

  receive(bytes: Uint8Array): void {
    const message = decodeMessage(bytes, parseEntries);
    if (message === undefined) return;
    this.#observer.onReceive(this.#node, message);
    this.#node.raft.step(message, this.#machine.nowMs());
    if (!this.#machine.random.chance(this.#timing.batching)) {
      return this.processReady();
    }
    this.#machine.after(BATCH_MS, () => this.processReady());
  }

  wake(): void {
    this.#node.raft.tick(this.#machine.nowMs());
    this.processReady();
  }

  /**
   * Processes all pending Readies and starts a sync if needed. Call it after
   * each input.
   */
  processReady(): void {
    const node = this.#node;
    for (;;) {
      const taken = node.takeReady(this.#machine.nowMs());
      if (taken === undefined) break;
      this.#observer.onReady(node, taken.ready);
      this.#send(taken.messages);
    }
    if (node.needsSync && !this.#isSyncing) this.#sync();
  }

  #sync(): void {
    this.#isSyncing = true;
    const sync = this.#node.startSync();
    const { random } = this.#machine;
    const delayMs = random.between({ from: 0, to: this.#timing.syncMaxMs });
    this.#machine.after(delayMs, () => {
      this.#isSyncing = false;
      const nowMs = this.#machine.nowMs();
      this.#send(this.#node.finishSync(sync, nowMs));
      this.processReady();
    });
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) {
      this.#observer.onSend(this.#node, message);
      this.#machine.send(message.to, toBytes(message));
    }
  }
}

function toBytes(message: Message): Uint8Array {
  return concatenate(encodeParts(message));
}

function encodeParts(message: Message): Uint8Array[] {
  if (message.kind === "append") {
    const { entries, ...head } = message;
    const raw = entries.map((entry) => entry.raw);
    return encodeMessage(
      { ...head, range: undefined, way: "in_order" },
      { kind: "entries", raw },
    );
  }
  if (message.kind === "snapshot") {
    const { stateSizeBytes, stateChecksum, chunk, ...head } = message;
    return encodeMessage(
      { ...head, chunkBytesMax: chunk.length },
      { kind: "state", stateSizeBytes, stateChecksum, chunk },
    );
  }
  return encodeMessage(message);
}

function concatenate(parts: readonly Uint8Array[]): Uint8Array {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) return only;
  const size = parts.reduce((sum, part) => sum + part.length, 0);
  const all = new Uint8Array(size);
  let position = 0;
  for (const part of parts) {
    all.set(part, position);
    position += part.length;
  }
  return all;
}

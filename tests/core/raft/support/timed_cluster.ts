/**
 * Raft nodes on a virtual clock, with the network and disk latencies of a busy
 * machine. By default messages are delayed independently; tcp_network.ts models
 * real connections.
 */
import { RAFT_CONFIG_DEFAULT } from "../../../../core/raft/config.ts";
import type { Message } from "../../../../core/raft/messages.ts";
import { EventQueue } from "../../../sim/world/event_queue.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryNode } from "./memory_node.ts";

const DELAY_MAX_MS = 20;
const SYNC_MAX_MS = 40;
const TICK_MS = 5;

/**
 * A network model. Returns the delay of each copy of a message, or no delays if
 * it is lost.
 */
export type NetworkModel = (
  message: Message,
  cluster: { readonly nowMs: number; readonly random: SeededRandom },
) => readonly number[];

const INDEPENDENT_DELAYS: NetworkModel = (_, { random }) => [
  random.between({ from: 1, to: DELAY_MAX_MS }),
];

/** A cluster of in-memory nodes driven by an event queue. */
export class TimedCluster {
  readonly events = new EventQueue();
  readonly random: SeededRandom;
  readonly nodes = new Map<string, MemoryNode>();
  readonly #network: NetworkModel;
  readonly #syncing = new Set<string>();
  /** The node that is partitioned from all others, if any. */
  isolated: string | undefined;

  constructor(
    ids: readonly string[],
    { seed, model = INDEPENDENT_DELAYS }: {
      readonly seed: number;
      readonly model?: NetworkModel;
    },
  ) {
    this.#network = model;
    this.random = new SeededRandom(seed);
    for (const id of ids) {
      const random = this.random.fork();
      const options = { id, random, nowMs: 0, config: RAFT_CONFIG_DEFAULT };
      this.nodes.set(id, new MemoryNode(options, ids));
    }
    this.#tick();
  }

  /** The leader with the highest term, ignoring a partitioned node. */
  get leader(): MemoryNode | undefined {
    return [...this.nodes.values()]
      .filter(({ id, raft }) =>
        id !== this.isolated && raft.status.role === "leader"
      )
      .sort((left, right) => right.raft.status.term - left.raft.status.term)[0];
  }

  /**
   * Processes the pending work of a node. Call it after giving the node any
   * input directly.
   */
  settle(node: MemoryNode): void {
    const { events } = this;
    for (;;) {
      const taken = node.takeReady(events.nowMs);
      if (taken === undefined) break;
      this.#post(taken.messages);
    }
    if (!node.needsSync || this.#syncing.has(node.id)) return;
    this.#syncing.add(node.id);
    const sync = node.startSync();
    const syncMs = this.random.between({ from: 1, to: SYNC_MAX_MS });
    events.after(syncMs, () => {
      this.#syncing.delete(node.id);
      this.#post(node.finishSync(sync, events.nowMs));
      this.settle(node);
    });
  }

  #tick(): void {
    for (const node of this.nodes.values()) {
      node.raft.tick(this.events.nowMs);
      this.settle(node);
    }
    this.events.after(TICK_MS, () => this.#tick());
  }

  #post(messages: readonly Message[]): void {
    for (const message of messages) {
      const { random, events: { nowMs } } = this;
      for (const delayMs of this.#network(message, { nowMs, random })) {
        this.events.after(delayMs, () => this.#deliver(message));
      }
    }
  }

  #deliver(message: Message): void {
    const { from, to } = message;
    const node = this.nodes.get(to);
    if (node === undefined || [from, to].includes(this.isolated ?? "")) return;
    node.raft.step(message, this.events.nowMs);
    this.settle(node);
  }
}

/**
 * The environment of a scenario: Raft nodes, a clock and a message queue,
 * driven by the commands in scenario_commands.ts. Time advances and messages
 * are delivered only on command.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { logIndex } from "../../../../core/ids.ts";
import type { RaftConfig } from "../../../../core/raft/config.ts";
import type { Message } from "../../../../core/raft/messages.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryNode } from "./memory_node.ts";
import { renderEvent, renderMessage, renderPersist } from "./render.ts";

const DELIVERIES_MAX = 1_000;

/** Selects queued messages. Omitted fields match everything. */
export interface Filter {
  readonly from?: string;
  readonly to?: string;
  readonly kind?: string;
  readonly count?: string;
}

/** The nodes, network and trace of one scenario. */
export class ScenarioWorld {
  readonly nodes = new Map<string, MemoryNode>();
  /**
   * The options for new nodes. The timings in the scenarios depend on this
   * default.
   */
  readonly config: Partial<RaftConfig> = { heartbeatIntervalMs: 100 };
  /** The nodes whose writes become durable only through the `sync` command. */
  readonly slowDisks = new Set<string>();
  readonly #random = new SeededRandom(1);
  readonly #down = new Set<string>();
  readonly #blockedLinks = new Set<string>();
  /** The paused node, which receives neither messages nor ticks. */
  #paused: string | undefined;
  #queue: Message[] = [];
  #nowMs = 0;
  #tracesMessages = true;
  #output: string[] = [];

  get queue(): readonly Message[] {
    return this.#queue;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Returns and clears the trace. */
  takeOutput(): string[] {
    return this.#output.splice(0);
  }

  trace(line: string): void {
    this.#output.push(line);
  }

  add(id: string, initialMembers: readonly string[]): void {
    const random = this.#random.fork();
    const options = { id, random, nowMs: this.#nowMs, config: this.config };
    this.nodes.set(id, new MemoryNode(options, initialMembers));
  }

  node(id: string): MemoryNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`No node ${id}`);
    return node;
  }

  /** Advances the clock and ticks the running nodes. */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    while (this.#nowMs < endMs) {
      this.#nowMs = Math.min(endMs, this.#nowMs + 10);
      for (const node of this.nodes.values()) this.tick(node);
    }
  }

  /**
   * Advances the clock and delivers messages immediately. Only events are
   * traced.
   */
  run(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    this.#tracesMessages = false;
    while (this.#nowMs < endMs) {
      this.advance(Math.min(10, endMs - this.#nowMs));
      this.deliver({});
    }
    this.#tracesMessages = true;
  }

  /**
   * Runs the other nodes while `node` is paused, then ticks it before it
   * receives its messages.
   */
  pause(node: MemoryNode, forMs: number): void {
    this.#paused = node.id;
    this.run(forMs);
    this.#paused = undefined;
    this.tick(node);
  }

  /**
   * Advances the clock to the next deadline of `node`, and ticks only that
   * node.
   */
  wake(node: MemoryNode): void {
    const { heartbeatIntervalMs = 0 } = this.config;
    const lateMs = this.#nowMs - node.raft.nextDeadlineMs;
    // A late node first takes a grace period, so it needs a second tick.
    for (let n = lateMs > heartbeatIntervalMs ? 2 : 1; n > 0; n--) {
      this.#nowMs = Math.max(this.#nowMs, node.raft.nextDeadlineMs);
      this.tick(node);
    }
  }

  tick(node: MemoryNode): void {
    if (this.#down.has(node.id) || this.#paused === node.id) return;
    node.raft.tick(this.#nowMs);
    this.settle(node);
  }

  /**
   * Processes the pending work of a node, and syncs unless its disk is slow.
   */
  settle(node: MemoryNode): void {
    for (;;) {
      const taken = node.takeReady(this.#nowMs);
      if (taken === undefined) break;
      const { persist, events, readStates } = taken.ready;
      const write = persist && renderPersist(persist);
      if (write) this.trace(`${node.id} ${write}`);
      for (const event of events) {
        this.trace(`${node.id} ${renderEvent(event)}`);
      }
      for (const read of readStates) {
        const outcome = read.ok ? `at ${read.index}` : `fails: ${read.reason}`;
        this.trace(`${node.id} read ${read.context} ${outcome}`);
      }
      this.#enqueue(taken.messages);
    }
    if (node.needsSync && !this.slowDisks.has(node.id)) this.sync(node);
  }

  sync(node: MemoryNode): void {
    this.#enqueue(node.finishSync(node.startSync(), this.#nowMs));
    this.settle(node);
  }

  /**
   * Delivers matching messages until none is left or `filter.count` is reached.
   */
  deliver(filter: Filter): void {
    const max = filter.count === undefined
      ? DELIVERIES_MAX
      : Number(filter.count);
    for (let deliveredCount = 0; deliveredCount < max; deliveredCount++) {
      const position = this.#queue.findIndex((message) =>
        message.to !== this.#paused && matches(message, filter)
      );
      const [message] = position === -1 ? [] : this.#queue.splice(position, 1);
      if (message === undefined) return;
      const node = this.nodes.get(message.to);
      if (node === undefined || this.#down.has(message.to)) continue;
      if (this.#tracesMessages) this.trace(renderMessage(message));
      try {
        node.raft.step(message, this.#nowMs);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        this.trace(`${node.id} fails: ${error.message}`);
        this.#down.add(node.id);
        continue;
      }
      this.settle(node);
    }
    if (filter.count === undefined) {
      throw new Error("Message delivery does not terminate");
    }
  }

  drop(filter: Filter): number {
    const kept = this.#queue.filter((message) => !matches(message, filter));
    const dropped = this.#queue.length - kept.length;
    this.#queue = kept;
    return dropped;
  }

  /** Appends a copy of each matching message to the queue. */
  duplicate(filter: Filter): void {
    const copies = this.#queue.filter((message) => matches(message, filter));
    this.#queue.push(...copies);
  }

  inject(message: Message): void {
    this.#queue.push(message);
  }

  /** Drops all future messages from `from` to `to`. */
  cut(from: string, to: string): void {
    this.#blockedLinks.add(`${from}->${to}`);
  }

  heal(): void {
    this.#blockedLinks.clear();
  }

  crash(id: string): void {
    this.#down.add(id);
    this.node(id).log.crash();
  }

  restart(id: string): void {
    this.#down.delete(id);
    this.node(id).restart(this.#nowMs);
  }

  compact(id: string, index: number): void {
    this.node(id).compact(logIndex(index));
  }

  #enqueue(messages: readonly Message[]): void {
    for (const message of messages) {
      const isCut = this.#blockedLinks.has(`${message.from}->${message.to}`);
      if (!isCut) this.#queue.push(message);
    }
  }
}

function matches(message: Message, filter: Filter): boolean {
  return (filter.from === undefined || filter.from === message.from) &&
    (filter.to === undefined || filter.to === message.to) &&
    (filter.kind === undefined || filter.kind === message.kind);
}

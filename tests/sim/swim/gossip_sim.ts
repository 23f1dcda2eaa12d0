/**
 * A deterministic simulator for gossip. It runs production `GossipNode`s in
 * virtual time on a network that can drop, delay and partition traffic.
 */
import {
  type SwimTimings,
  TIMINGS_LAN,
} from "../../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../../core/swim/serf/context.ts";
import type { GossipEvent } from "../../../core/swim/serf/events.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import {
  type GossipEnvironment,
  GossipNode,
} from "../../../net/gossip/node.ts";
import type {
  GossipStream,
  GossipTransport,
  StreamHandler,
  TransportHandler,
} from "../../../net/gossip/types.ts";
import { SeededRandom } from "../world/random.ts";
import { EventQueue } from "../world/event_queue.ts";

/** The seed and the fault rates of a run. */
export interface SimOptions {
  readonly seed: number;
  /** Probability that a packet is lost, from 0 to 1. */
  readonly packetLoss?: number;
  /** Probability that a connection attempt is lost, from 0 to 1. */
  readonly streamLoss?: number;
  readonly timings?: SwimTimings;
}

/** A gossip node and the events that it has emitted. */
export interface SimNode {
  readonly name: string;
  readonly node: GossipNode;
  readonly events: { readonly atMs: number; readonly event: GossipEvent }[];
}

const PORT = 7946;
const LATENCY_MIN_MS = 0.2;
const LATENCY_SPREAD_MS = 2;

/** A simulated gossip cluster. */
export class GossipSim {
  /** The number of packets sent. */
  packets = 0;
  /**
   * A checksum of all packets, connections and events. Identical runs have the
   * same checksum.
   */
  checksum = 0;
  /** The nodes that are running. */
  readonly nodes: SimNode[] = [];
  /**
   * Reports whether address `a` can reach `b`. Replace it to create a
   * partition.
   */
  canReach: (a: string, b: string) => boolean = () => true;
  #added = 0;
  readonly #options: SimOptions;
  readonly #random: SeededRandom;
  readonly #events = new EventQueue();
  readonly #hosts = new Map<string, TransportHandler>();

  constructor(options: SimOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
  }

  /** The current virtual time. */
  get nowMs(): number {
    return this.#events.nowMs;
  }

  /**
   * Starts a node that joins the first node. It gets a new address unless one
   * is given.
   */
  async add(name: string, address?: string): Promise<SimNode> {
    const index = ++this.#added;
    const host = address ?? `10.0.${index >> 8}.${index & 0xff}`;
    const events: SimNode["events"] = [];
    const node = new GossipNode(
      {
        name,
        bindAddr: `${host}:${PORT}`,
        tags: { rpc_addr: `${host}:8400` },
        timings: this.#options.timings ?? TIMINGS_LAN,
        serfTimings: SERF_TIMINGS,
        streamCompression: "none",
      },
      this.#environment(host),
      (event) => {
        if (event.kind === "notice") return;
        events.push({ atMs: this.nowMs, event });
        this.#addToChecksum(`${this.nowMs} ${name} ${event.kind}`);
      },
    );
    const simNode = { name, node, events };
    this.nodes.push(simNode);
    await node.start();
    if (index > 1) void node.join([`10.0.0.1:${PORT}`]);
    return simNode;
  }

  /** Stops a node abruptly, without a leave message. */
  async crash(simNode: SimNode): Promise<void> {
    this.nodes.splice(this.nodes.indexOf(simNode), 1);
    await simNode.node.stop();
  }

  /** Advances virtual time by `ms`. */
  async run(ms: number): Promise<void> {
    const untilMs = this.nowMs + ms;
    // Let the promises that one event resolves run before the next event.
    while (this.#events.step(untilMs)) await null;
  }

  /**
   * Runs until `condition` is true, polling every `stepMs`. Returns the elapsed
   * time, or undefined on timeout.
   */
  async runUntil(
    condition: () => boolean,
    options: { timeoutMs: number; stepMs: number },
  ): Promise<number | undefined> {
    const startMs = this.nowMs;
    while (this.nowMs - startMs < options.timeoutMs) {
      if (condition()) return this.nowMs - startMs;
      await this.run(options.stepMs);
    }
    return condition() ? this.nowMs - startMs : undefined;
  }

  /**
   * Reports whether every node in `observers` lists all of `names` with the
   * given status.
   */
  allReport(
    observers: readonly SimNode[],
    names: readonly string[],
    status: string,
  ): boolean {
    const wanted = new Set(names);
    return observers.every(({ node }) => {
      const members = node.members();
      const matching = members.filter((member) =>
        wanted.has(member.name) && member.status === status
      );
      return matching.length === wanted.size;
    });
  }

  /** Returns the number of failure events that name a running node. */
  falseFailures(): number {
    const running = new Set(this.nodes.map(({ name }) => name));
    let count = 0;
    for (const { events } of this.nodes) {
      for (const { event } of events) {
        if (event.kind !== "member_failed") continue;
        if (running.has(event.member.name)) count++;
      }
    }
    return count;
  }

  /** Stops all nodes. */
  async stop(): Promise<void> {
    for (const { node } of this.nodes) await node.stop();
  }

  #environment(host: string): GossipEnvironment {
    return {
      clock: { wallMs: () => this.nowMs, monotonicMs: () => this.nowMs },
      scheduler: this.#events,
      random: this.#random.fork(),
      resolver: {
        addresses: (name) => Promise.resolve([name]),
        services: () => Promise.resolve([]),
      },
      listen: (local, handler) => {
        this.#hosts.set(host, handler);
        return Promise.resolve(this.#transport(local));
      },
    };
  }

  #transport(local: Endpoint): GossipTransport {
    return {
      local,
      send: (to, packet) => this.#sendPacket(local, to, packet),
      open: (to, handler) => this.#openStream(local, to, handler),
      close: () => {
        this.#hosts.delete(local.host);
        return Promise.resolve();
      },
    };
  }

  #sendPacket(from: Endpoint, to: Endpoint, packet: Uint8Array): void {
    this.packets++;
    this.checksum = crc32(packet, this.checksum);
    if (this.#chance() < (this.#options.packetLoss ?? 0)) return;
    if (!this.canReach(from.host, to.host)) return;
    this.#afterLatency(() => this.#hosts.get(to.host)?.packet(from, packet));
  }

  #openStream(
    from: Endpoint,
    to: Endpoint,
    handler: StreamHandler,
  ): GossipStream {
    this.#addToChecksum(
      `${this.nowMs} ${formatEndpoint(from)} ${formatEndpoint(to)}`,
    );
    const isLost = this.#chance() < (this.#options.streamLoss ?? 0);
    if (isLost || !this.canReach(from.host, to.host)) return silentStream;
    const pair = new StreamPair((run) => this.#afterLatency(run));
    const near = pair.end("near");
    pair.near = handler;
    this.#afterLatency(() => {
      const host = this.#hosts.get(to.host);
      pair.far = host?.stream(from, pair.end("far"));
      if (pair.far === undefined) {
        pair.isRefused = true;
        pair.near?.closed("connection refused");
      }
    });
    return near;
  }

  /** Runs `run` after a random network latency. */
  #afterLatency(run: () => void): void {
    const spreadMs = LATENCY_SPREAD_MS * this.#chance();
    this.#events.after(LATENCY_MIN_MS + spreadMs, run);
  }

  #chance(): number {
    return this.#random.nextU32() / 0x1_0000_0000;
  }

  #addToChecksum(text: string): void {
    this.checksum = crc32(new TextEncoder().encode(text), this.checksum);
  }
}

/** A stream to an unreachable node, which discards all writes. */
const silentStream: GossipStream = { write() {}, end() {} };

/** The two ends of a connection. Data and the close arrive in order. */
class StreamPair {
  near: StreamHandler | undefined;
  far: StreamHandler | undefined;
  isRefused = false;
  readonly #afterLatency: (run: () => void) => void;

  constructor(later: (run: () => void) => void) {
    this.#afterLatency = later;
  }

  end(side: "near" | "far"): GossipStream {
    const queue: (() => void)[] = [];
    const other = () => side === "near" ? this.far : this.near;
    // Latencies vary, so each arrival delivers the oldest queued item to keep
    // the order.
    const send = (deliver: () => void) => {
      queue.push(deliver);
      this.#afterLatency(() => this.#afterConnect(() => queue.shift()?.()));
    };
    return {
      write: (bytes) => send(() => other()?.data(bytes)),
      end: () => send(() => other()?.closed("closed")),
    };
  }

  /** Defers a delivery until the connection is established. */
  #afterConnect(deliver: () => void): void {
    if (this.isRefused) return;
    if (this.far !== undefined) deliver();
    else this.#afterLatency(() => this.#afterConnect(deliver));
  }
}

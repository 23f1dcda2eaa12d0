/**
 * The base class of the Raft, replica and node simulators. It holds the virtual
 * clock, the hosts, the coverage counts and the trace, and injects the faults
 * that all three share.
 */
import { EventQueue } from "./event_queue.ts";
import { Host, type HostOptions } from "./host.ts";
import type { Network } from "./network.ts";
import type { SeededRandom } from "./random.ts";
import type { Trace } from "./trace.ts";

/** A set of simulated hosts on one virtual clock. */
export abstract class Machines {
  readonly events: EventQueue;
  readonly hosts = new Map<string, Host>();
  readonly random: SeededRandom;
  /** The number of times that each kind of event has occurred. */
  readonly coverage = new Map<string, number>();
  /**
   * Whether faults are injected and clients send new requests. It is false in
   * the liveness phase.
   */
  isSafetyPhase = true;
  /** Total time for which machines were suspended. */
  suspendedMs = 0;
  /** The simulated nodes, keyed by host name. */
  abstract readonly nodes: ReadonlyMap<string, unknown>;
  protected abstract readonly network: Pick<Network, "split" | "heal">;
  readonly #trace: Trace;

  constructor(random: SeededRandom, trace: Trace, events = new EventQueue()) {
    this.events = events;
    this.random = random;
    this.#trace = trace;
  }

  /**
   * Runs `action` at random intervals with mean `meanMs` until the safety phase
   * ends. A mean of Infinity disables it.
   */
  every(meanMs: number, action: () => void, random: SeededRandom): void {
    if (!Number.isFinite(meanMs)) return;
    const delayMs = random.between({ from: 1, to: 2 * meanMs });
    this.events.after(delayMs, () => {
      if (!this.isSafetyPhase) return;
      action();
      this.every(meanMs, action, random);
    });
  }

  /** Increments the coverage count of an event. */
  countEvent(eventName: string): void {
    this.coverage.set(eventName, (this.coverage.get(eventName) ?? 0) + 1);
  }

  /** Whether tracing is on. */
  get isTraced(): boolean {
    return this.#trace.isOn;
  }

  /** Adds a line with the current time to the trace. */
  addTrace(text: string): void {
    const { nowMs, ordinal } = this.events;
    this.#trace.add(() => `${nowMs.toFixed(3)} #${ordinal} ${text}`);
  }

  /** Counts an event and adds it to the trace. */
  recordEvent(eventName: string, detail: string): void {
    this.countEvent(eventName);
    this.addTrace(`${eventName} ${detail}`);
  }

  /**
   * Pauses the process on `host`, if it is running. `forMs` is called only in
   * that case.
   */
  pause(host: Host | undefined, forMs: () => number): void {
    if (host === undefined || !host.isUp || host.isPaused) return;
    this.recordEvent("pause", host.name);
    host.pause();
    this.events.after(forMs(), () => host.resume());
  }

  /**
   * Suspends `host`, if it is running. Its monotonic clock stops, so it cannot
   * tell that time has passed.
   */
  suspend(host: Host | undefined, forMs: () => number): void {
    if (host === undefined || !host.isUp || host.isPaused) return;
    this.recordEvent("suspend", host.name);
    const sleepMs = forMs();
    this.suspendedMs += sleepMs;
    host.suspend(sleepMs);
  }

  /**
   * Partitions the nodes into two random sides for `forMs()`, in one or both
   * directions.
   */
  split(
    random: SeededRandom,
    forMs: () => number,
    /** Adds machines other than nodes, such as clients, to either side. */
    assignOthers: (from: string[], to: string[]) => void = () => {},
  ): void {
    const names = [...this.nodes.keys()];
    const from = names.filter(() => random.chance(0.5));
    const to = names.filter((name) => !from.includes(name));
    const ways = random.chance(0.3) ? "one" : "both";
    assignOthers(from, to);
    this.recordEvent(`partition_${ways}`, from.join(""));
    this.network.split({ from, to, ways });
    this.events.after(forMs(), () => this.network.heal());
  }

  /**
   * Adds a host that is not yet started. Its clock is fast or slow by up to
   * `clockSkew`.
   */
  protected addHost(
    clockSkew: number,
    options: Omit<HostOptions, "events" | "clockRate">,
  ): Host {
    const skew = clockSkew * (options.random.below(2_001) / 1_000 - 1);
    const { events } = this;
    const host = new Host({ ...options, events, clockRate: 1 + skew });
    this.hosts.set(host.name, host);
    return host;
  }
}

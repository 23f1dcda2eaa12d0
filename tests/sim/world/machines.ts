/**
 * What all simulated worlds have in common: one time, machines and what befalls
 * them, what was seen, and the trace.
 */
import { EventQueue } from "./event_queue.ts";
import { Host, type HostOptions } from "./host.ts";
import type { Network } from "./network.ts";
import type { SeededRandom } from "./random.ts";
import type { Trace } from "./trace.ts";

export abstract class Machines {
  readonly events = new EventQueue();
  readonly hosts = new Map<string, Host>();
  readonly random: SeededRandom;
  readonly sights = new Map<string, number>();
  /** While anything may break and clients are at work. */
  isStormy = true;
  /** Total time for which machines were suspended, with their clocks. */
  suspendedMs = 0;
  /** By the name of the machine, as `hosts`. */
  abstract readonly nodes: ReadonlyMap<string, unknown>;
  protected abstract readonly network: Pick<Network, "split" | "heal">;
  readonly #trace: Trace;

  constructor(random: SeededRandom, trace: Trace) {
    this.random = random;
    this.#trace = trace;
  }

  /** Things that happen again and again, at random moments of the storm. */
  every(meanMs: number, action: () => void, random: SeededRandom): void {
    if (!Number.isFinite(meanMs)) return;
    const delayMs = random.between({ from: 1, to: 2 * meanMs });
    this.events.after(delayMs, () => {
      if (!this.isStormy) return;
      action();
      this.every(meanMs, action, random);
    });
  }

  saw(sight: string): void {
    this.sights.set(sight, (this.sights.get(sight) ?? 0) + 1);
  }

  get isTraced(): boolean {
    return this.#trace.isOn;
  }

  note(text: string): void {
    const { nowMs, ordinal } = this.events;
    this.#trace.add(() => `${nowMs.toFixed(3)} #${ordinal} ${text}`);
  }

  /** Counted, and told in the trace. */
  did(sight: string, what: string): void {
    this.saw(sight);
    this.note(`${sight} ${what}`);
  }

  /** Stops the process of a machine for a while. */
  pause(host: Host | undefined, forMs: () => number): void {
    if (host === undefined || !host.isUp || host.isPaused) return;
    this.did("pause", host.name);
    host.pause();
    this.events.after(forMs(), () => host.resume());
  }

  /** Puts a machine to sleep, with its clock: it takes itself for never away. */
  suspend(host: Host | undefined, forMs: () => number): void {
    if (host === undefined || !host.isUp || host.isPaused) return;
    this.did("suspend", host.name);
    const sleepMs = forMs();
    this.suspendedMs += sleepMs;
    host.suspend(sleepMs);
  }

  /** Cuts the nodes in two sides, in one direction or both. */
  split(
    random: SeededRandom,
    forMs: () => number,
    /** Puts others than nodes on a side. */
    place: (from: string[], to: string[]) => void = () => {},
  ): void {
    const names = [...this.nodes.keys()];
    const from = names.filter(() => random.chance(0.5));
    const to = names.filter((name) => !from.includes(name));
    const ways = random.chance(0.3) ? "one" : "both";
    place(from, to);
    this.did(`partition_${ways}`, from.join(""));
    this.network.split({ from, to, ways });
    this.events.after(forMs(), () => this.network.heal());
  }

  /** A machine more; it is off, and its clock fast or slow by up to `clockSkew`. */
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

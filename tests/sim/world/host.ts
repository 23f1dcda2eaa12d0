/**
 * A simulated machine with its own clock. A host runs one `Process`, and can
 * crash, pause or suspend it without the process's cooperation. A crash
 * discards the process and all its timers.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import type { EventQueue } from "./event_queue.ts";
import type { SeededRandom } from "./random.ts";

/** The environment that a host provides to its process. */
export interface Machine {
  readonly name: string;
  readonly random: SeededRandom;
  /** Returns the machine's monotonic time. */
  nowMs(): number;
  /** Returns the offset of the machine's wall clock. */
  readonly wallOffMs: () => number;
  /**
   * Runs `callback` after a delay on the machine's clock, unless the machine
   * crashes first.
   */
  after(delayMs: number, callback: () => void): void;
  /**
   * Blocks the process like a slow system call. Messages and timers are
   * deferred until it resumes.
   */
  standStill(forMs: number): void;
  /** Sends a message to the named machine. */
  send(to: string, bytes: Uint8Array): void;
}

/** The program that runs on a host, from a start until a crash. */
export interface Process {
  /** Handles a message from the network. */
  receive(bytes: Uint8Array): void;
  /** Handles expired deadlines. */
  wake(): void;
  /**
   * The time, on the machine's clock, at which `wake` should be called next.
   */
  readonly nextWakeMs: number;
}

/** The configuration and callbacks of a `Host`. */
export interface HostOptions {
  readonly name: string;
  readonly events: EventQueue;
  readonly random: SeededRandom;
  /** The speed of the clock: 1 is exact, and 1.01 gains 10 ms per second. */
  readonly clockRate: number;
  readonly send: (to: string, bytes: Uint8Array) => void;
  /** Starts a process on the current contents of the machine's disk. */
  readonly boot: (machine: Machine) => Process;
  /** Called when the machine loses power. */
  readonly powerLoss: () => void;
  /**
   * Called when the process is killed and the machine stays on, as with `kill
   * -9`.
   */
  readonly killed?: () => void;
}

const WAKE_MIN_MS = 1;
const WALL_START_MS = 1_700_000_000_000;

/** A simulated machine, as the nemesis and the network control it. */
export class Host {
  readonly name: string;
  readonly #options: HostOptions;
  #process: Process | undefined;
  /**
   * Incremented on every start and stop, which invalidates the timers of
   * earlier processes.
   */
  #life = 0;
  #wakeAtMs = Infinity;
  #isScrapped = false;
  /**
   * The offset of the wall clock. The nemesis sets it to simulate clock jumps.
   */
  wallOffMs = 0;
  /**
   * Work deferred while the process is paused; undefined if it is not paused.
   */
  #held: (() => void)[] | undefined;
  /** Total duration of completed suspensions, in global time. */
  #sleptMs = 0;
  #asleepSinceMs: number | undefined;

  constructor(options: HostOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /**
   * The machine's monotonic time, which does not advance while it is suspended.
   */
  get nowMs(): number {
    const { events, clockRate } = this.#options;
    return Math.floor((events.nowMs - this.#allSleptMs) * clockRate);
  }

  /** Total time spent suspended, including the current suspension. */
  get #allSleptMs(): number {
    const { nowMs } = this.#options.events;
    return this.#sleptMs + nowMs - (this.#asleepSinceMs ?? nowMs);
  }

  /** Whether a process exists. It may be paused. */
  get isUp(): boolean {
    return this.#process !== undefined;
  }

  /** Whether the process is paused or the machine is suspended. */
  get isPaused(): boolean {
    return this.#held !== undefined;
  }

  /** Starts a process, unless one is running or the host was decommissioned. */
  start(): void {
    if (this.isUp || this.#isScrapped) return;
    this.#wakeUp();
    this.#life++;
    this.#process = this.#options.boot(this.#machine());
    this.#wakeAtMs = Infinity;
    this.#planWake();
  }

  /** Simulates a power loss. */
  crash(): void {
    if (this.#end()) this.#options.powerLoss();
  }

  /** Kills the process. The operating system keeps unsynced writes. */
  kill(): void {
    if (this.#end()) this.#options.killed?.();
  }

  /** Discards the process and reports whether there was one. */
  #end(): boolean {
    if (!this.isUp) return false;
    this.#life++;
    this.#process = undefined;
    this.#held = undefined;
    return true;
  }

  /** Crashes the host permanently. */
  scrap(): void {
    this.crash();
    this.#isScrapped = true;
  }

  /** Pauses the process, like SIGSTOP. The clock keeps running. */
  pause(): void {
    if (this.isUp) this.#held ??= [];
  }

  /** Ends a pause or a suspension and runs the deferred work. */
  resume(): void {
    this.#wakeUp();
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const work of held) this.run(work);
  }

  /**
   * Suspends the machine for `forMs`. Its monotonic clock and its timers stop,
   * and its wall clock is correct again when it resumes.
   */
  suspend(forMs: number): void {
    if (!this.isUp || this.isPaused) return;
    const { events } = this.#options;
    const sinceMs = events.nowMs;
    this.pause();
    this.#asleepSinceMs = sinceMs;
    events.after(forMs, () => {
      if (this.#asleepSinceMs === sinceMs) this.resume();
    });
  }

  #wakeUp(): void {
    this.#sleptMs = this.#allSleptMs;
    this.#asleepSinceMs = undefined;
  }

  /** Delivers a message to the process. A suspended machine drops it. */
  receive(bytes: Uint8Array): void {
    this.deliver(() => this.#process?.receive(bytes));
  }

  /**
   * Like `receive`, for a message that is represented by its effect instead of
   * bytes.
   */
  deliver(work: () => void): void {
    if (this.#asleepSinceMs === undefined) this.run(work);
  }

  /**
   * Runs `work` now, or when the process resumes if it is paused. Does nothing
   * if the host is down.
   */
  run(work: () => void): void {
    if (!this.isUp) return;
    if (this.#held) {
      this.#held.push(work);
      return;
    }
    work();
    this.#planWake();
  }

  /**
   * Reschedules the process's timer. Call it after calling into the process
   * directly.
   */
  planWake(): void {
    this.#planWake();
  }

  #planWake(): void {
    if (this.#process === undefined) return;
    const { nextWakeMs } = this.#process;
    if (nextWakeMs >= this.#wakeAtMs) return;
    this.#wakeAtMs = nextWakeMs;
    const machine = this.#machine();
    const delayMs = Math.max(WAKE_MIN_MS, nextWakeMs - machine.nowMs());
    machine.after(delayMs, () => {
      this.#wakeAtMs = Infinity;
      this.#process?.wake();
    });
  }

  #machine(): Machine {
    const { name, events, random, clockRate, send } = this.#options;
    const life = this.#life;
    return {
      name,
      random,
      nowMs: () => this.nowMs,
      wallOffMs: () =>
        this.wallOffMs + Math.floor(this.#allSleptMs * clockRate),
      after: (delayMs, callback) => {
        const plan = (forMs: number): void => {
          const dueMs = events.nowMs + forMs;
          const sleptMs = this.#allSleptMs;
          const due = (): void => {
            const leftMs = dueMs + this.#allSleptMs - sleptMs - events.nowMs;
            const hasSlept = this.#allSleptMs > sleptMs;
            if (hasSlept && leftMs > WAKE_MIN_MS) plan(leftMs);
            else callback();
          };
          events.after(forMs, () => {
            if (life === this.#life) this.run(due);
          });
        };
        plan(delayMs / clockRate);
      },
      standStill: (forMs) => {
        if (forMs === 0 || life !== this.#life) return;
        this.pause();
        events.after(forMs / clockRate, () => {
          if (life === this.#life) this.resume();
        });
      },
      send,
    };
  }
}

/** Returns a `Clock` that reads the machine's clocks. */
export function clockOf(machine: Machine): Clock {
  return {
    wallMs: () => WALL_START_MS + machine.nowMs() + machine.wallOffMs(),
    monotonicMs: () => machine.nowMs(),
  };
}

/** Returns a `Scheduler` that uses the machine's timers. */
export function schedulerOf(machine: Pick<Machine, "after">): Scheduler {
  return {
    after: (delayMs, callback) => {
      let isCancelled = false;
      machine.after(delayMs, () => {
        if (!isCancelled) callback();
      });
      return () => {
        isCancelled = true;
      };
    },
  };
}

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
  readonly wallOffsetMs: () => number;
  /**
   * Runs `callback` after a delay on the machine's clock, unless the machine
   * crashes first.
   */
  after(delayMs: number, callback: () => void): void;
  /**
   * Blocks the process like a slow system call. Messages and timers are
   * deferred until it resumes.
   */
  block(forMs: number): void;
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
/** The wall time at which a simulation starts. */
export const WALL_START_MS = 1_700_000_000_000;

/** A simulated machine, as the nemesis and the network control it. */
export class Host {
  readonly name: string;
  readonly #options: HostOptions;
  #process: Process | undefined;
  /**
   * Incremented on every start and stop, which invalidates the timers of
   * earlier processes.
   */
  #incarnation = 0;
  #wakeAtMs = Infinity;
  #isDecommissioned = false;
  /**
   * The offset of the wall clock. The nemesis sets it to simulate clock jumps.
   */
  wallOffsetMs = 0;
  /**
   * Work deferred while the process is paused; undefined if it is not paused.
   */
  #deferred: (() => void)[] | undefined;
  /** Total duration of completed suspensions, in global time. */
  #sleptMs = 0;
  #asleepSinceMs: number | undefined;
  /** The longest time that `chargeWork` has charged to one turn. */
  longestTurnMs = 0;
  /** Returns the total cost of the process's work. By default, work takes no time. */
  #measureWorkMs = (): number => 0;
  /** The total cost at the start of the current turn. */
  #settledWorkMs = 0;

  constructor(options: HostOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /**
   * The machine's monotonic time, which does not advance while it is suspended.
   */
  get nowMs(): number {
    const { events, clockRate } = this.#options;
    return Math.floor(
      (events.nowMs - this.#totalSleptMs + this.#turnMs) * clockRate,
    );
  }

  /** The cost of the work of the current turn. */
  get #turnMs(): number {
    return this.#measureWorkMs() - this.#settledWorkMs;
  }

  /**
   * Makes work take time from now on. The clock advances within a turn, and the process
   * then stays blocked for that long. `measureMs` returns the total cost so far.
   */
  chargeWork(measureMs: () => number): void {
    this.#measureWorkMs = measureMs;
    this.#settledWorkMs = measureMs();
  }

  /** Ends a turn, which is one event with the promise callbacks that it triggers. */
  endTurn(): void {
    const turnMs = this.#turnMs;
    if (turnMs === 0) return;
    this.#settledWorkMs = this.#measureWorkMs();
    this.longestTurnMs = Math.max(this.longestTurnMs, turnMs);
    this.#createMachine().block(turnMs);
  }

  /** Total time spent suspended, including the current suspension. */
  get #totalSleptMs(): number {
    const { nowMs } = this.#options.events;
    return this.#sleptMs + nowMs - (this.#asleepSinceMs ?? nowMs);
  }

  /** Whether a process exists. It may be paused. */
  get isUp(): boolean {
    return this.#process !== undefined;
  }

  /** Whether the process is paused or the machine is suspended. */
  get isPaused(): boolean {
    return this.#deferred !== undefined;
  }

  /** Starts a process, unless one is running or the host was decommissioned. */
  start(): void {
    if (this.isUp || this.#isDecommissioned) return;
    this.#endSuspension();
    this.#incarnation++;
    this.#process = this.#options.boot(this.#createMachine());
    this.#wakeAtMs = Infinity;
    this.#scheduleWake();
  }

  /** Simulates a power loss. */
  crash(): void {
    if (this.#stopProcess()) this.#options.powerLoss();
  }

  /** Kills the process. The operating system keeps unsynced writes. */
  kill(): void {
    if (this.#stopProcess()) this.#options.killed?.();
  }

  /** Discards the process and reports whether there was one. */
  #stopProcess(): boolean {
    if (!this.isUp) return false;
    this.#incarnation++;
    this.#process = undefined;
    this.#deferred = undefined;
    return true;
  }

  /** Crashes the host permanently. */
  decommission(): void {
    this.crash();
    this.#isDecommissioned = true;
  }

  /** Pauses the process, like SIGSTOP. The clock keeps running. */
  pause(): void {
    if (this.isUp) this.#deferred ??= [];
  }

  /** Ends a pause or a suspension and runs the deferred work. */
  resume(): void {
    this.#endSuspension();
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const work of deferred) this.run(work);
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

  #endSuspension(): void {
    this.#sleptMs = this.#totalSleptMs;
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
    if (this.#deferred) {
      this.#deferred.push(work);
      return;
    }
    work();
    this.#scheduleWake();
  }

  /**
   * Reschedules the process's timer. Call it after calling into the process
   * directly.
   */
  rescheduleWake(): void {
    this.#scheduleWake();
  }

  #scheduleWake(): void {
    if (this.#process === undefined) return;
    const { nextWakeMs } = this.#process;
    if (nextWakeMs >= this.#wakeAtMs) return;
    this.#wakeAtMs = nextWakeMs;
    const machine = this.#createMachine();
    const delayMs = Math.max(WAKE_MIN_MS, nextWakeMs - machine.nowMs());
    machine.after(delayMs, () => {
      this.#wakeAtMs = Infinity;
      this.#process?.wake();
    });
  }

  #createMachine(): Machine {
    const { name, events, random, clockRate, send } = this.#options;
    const incarnation = this.#incarnation;
    return {
      name,
      random,
      nowMs: () => this.nowMs,
      wallOffsetMs: () =>
        this.wallOffsetMs + Math.floor(this.#totalSleptMs * clockRate),
      after: (delayMs, callback) => {
        const schedule = (forMs: number): void => {
          const dueMs = events.nowMs + forMs;
          const sleptMs = this.#totalSleptMs;
          const due = (): void => {
            const leftMs = dueMs + this.#totalSleptMs - sleptMs - events.nowMs;
            const hasSlept = this.#totalSleptMs > sleptMs;
            if (hasSlept && leftMs > WAKE_MIN_MS) schedule(leftMs);
            else callback();
          };
          events.after(forMs, () => {
            if (incarnation === this.#incarnation) this.run(due);
          });
        };
        schedule(delayMs / clockRate);
      },
      block: (forMs) => {
        if (forMs === 0 || incarnation !== this.#incarnation) return;
        this.pause();
        events.after(forMs / clockRate, () => {
          if (incarnation === this.#incarnation) this.resume();
        });
      },
      send,
    };
  }
}

/** Returns a `Clock` that reads the machine's clocks. */
export function createClock(
  machine: Pick<Machine, "nowMs" | "wallOffsetMs">,
): Clock {
  return {
    wallMs: () => WALL_START_MS + machine.nowMs() + machine.wallOffsetMs(),
    monotonicMs: () => machine.nowMs(),
  };
}

/** Returns a `Scheduler` that uses the machine's timers. */
export function createScheduler(machine: Pick<Machine, "after">): Scheduler {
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

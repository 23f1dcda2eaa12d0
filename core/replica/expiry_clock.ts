/**
 * Supplies the time for every decision to delete or expire something. The wall
 * clock must not be used for those: a jump ahead would delete data for good.
 * core/log/age_clock.ts defines which jumps are ignored, and for how long.
 */
import type { Sections } from "../cluster/sections.ts";
import type { Clock } from "../env.ts";
import { AgeClock, type ClockReading } from "../log/age_clock.ts";
import type { ReplicaOptions } from "./types.ts";

/** The dependencies of `ExpiryClock`. */
export interface ExpiryClockParts {
  readonly options: Pick<ReplicaOptions, "clock" | "retention" | "watcher">;
  readonly sections: Pick<Sections, "logs">;
}

/** A replica's wall clock, without its sudden jumps ahead. */
export class ExpiryClock {
  readonly #parts: ExpiryClockParts;
  /** The tracker of jumps. It is created by the first use, or by `restart`. */
  #ageClock: AgeClock | undefined;

  constructor(parts: ExpiryClockParts) {
    this.#parts = parts;
  }

  /**
   * Anchors the clock at the latest append time, because the wall clock may
   * already be wrong. A new leader must call it before it appends records, whose
   * timestamps would make a wrong time look correct.
   */
  restart(): void {
    this.#ageClock = this.#createAgeClock();
  }

  /** Reads the wall clock, and warns if it has jumped. */
  update(): void {
    const { clock, watcher } = this.#parts.options;
    this.#ageClock ??= this.#createAgeClock();
    const jumpMs = this.#ageClock.recordReading(readClock(clock));
    if (jumpMs === undefined) return;
    watcher.warn?.(
      "the clock jumped ahead: retention by age ignores the jump for a day",
      new Error(`The clock is ${jumpMs} ms ahead of the expected time`),
    );
  }

  /**
   * Returns the time against which an age limit of `ageMaxMs` is evaluated, in
   * milliseconds since the epoch. It is never later than the wall clock.
   */
  nowMs(ageMaxMs: number): number {
    this.update();
    return this.#ageClock!.retentionTimeMs(ageMaxMs);
  }

  #createAgeClock(): AgeClock {
    const { options: { clock, retention }, sections } = this.#parts;
    return new AgeClock({
      ageMaxMs: retention.ageMaxMs ?? Infinity,
      newestAppendTimeMs: sections.logs.appendedMs,
      reading: readClock(clock),
    });
  }
}

function readClock(clock: Clock): ClockReading {
  return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
}

/**
 * Scrubs the segments: reads them slowly and repeatedly, so that damage
 * is detected while a peer still has an intact copy. The log records any damage
 * that the reads find.
 */
import { type Cold, isCold, whenWarm } from "../../cold_read.ts";
import { isProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { isDamageError } from "../errors.ts";
import type { Passes } from "../tasks/passes.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaWatcher, ScrubOptions } from "../types.ts";

const TASK = "segment_scrub";
/**
 * The number of scrub steps per second. Each step reads an equal share of
 * `bytesPerSecond`.
 */
const STEPS_PER_SECOND = 4;
/** Maximum number of reads in one step. */
const READS_PER_STEP_MAX = 64;

/**
 * The default rate of 1 MiB/s, which covers a terabyte in twelve days, with ten
 * minutes between passes.
 */
export const SCRUB_DEFAULT: ScrubOptions = {
  bytesPerSecond: 1024 * 1024,
  pauseMs: 10 * 60 * 1000,
};

/** The dependencies of `Scrubber`. */
export interface ScrubberParts {
  readonly log: Log;
  readonly tasks: TaskScheduler;
  readonly passes: Passes;
  readonly scrub: ScrubOptions;
  readonly watcher: ReplicaWatcher;
  /**
   * Reports whether a snapshot is being installed, during which the log must
   * not be read.
   */
  readonly isResetting: () => boolean;
}

/** Scans the log for damage in the background. */
export class Scrubber {
  readonly #parts: ScrubberParts;
  /** The index of the next entry to read. */
  #nextIndex: LogIndex;
  /** The last entry of the current pass, which would never end if it followed appends. */
  #lastIndex: LogIndex;
  /** The number of bytes that the current step may still read. */
  #remainingBytes = 0;
  /** The number of reads that the current step may still perform. */
  #remainingReads = 0;
  readonly #task: Task;
  #isStopped = false;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
    const { next = 0, last = 0 } = parts.passes.getPosition(TASK) ?? {};
    this.#nextIndex = logIndex(Number(next));
    this.#lastIndex = logIndex(Number(last));
    parts.passes.track(TASK);
    this.#task = parts.tasks.add({
      name: "segment scrub",
      run: () => this.#step(),
      getIntervalMs: () => 1_000 / STEPS_PER_SECOND,
    });
  }

  /** Stops scrubbing. */
  stop(): void {
    this.#isStopped = true;
    this.#task.stop();
  }

  /** Runs one step, and resolves to the pause if it has completed a pass. */
  async #step(): Promise<number | undefined> {
    const { passes, scrub: { bytesPerSecond, pauseMs } } = this.#parts;
    this.#remainingBytes = Math.ceil(bytesPerSecond / STEPS_PER_SECOND);
    this.#remainingReads = READS_PER_STEP_MAX;
    if (this.#nextIndex === 0) this.#lastIndex = this.#parts.log.lastIndex;
    const result = await whenWarm(() => this.#read());
    if (result === "unfinished") {
      const [next, last] = [`${this.#nextIndex}`, `${this.#lastIndex}`];
      passes.setPosition(TASK, { next, last, readBytes: 0, checksum: 0 });
      return undefined;
    }
    if (result === "complete") passes.complete(TASK);
    else passes.setPosition(TASK, undefined);
    this.#nextIndex = logIndex(0);
    await this.#checkActiveHeader();
    return pauseMs;
  }

  /** Seals the active segment if its header is damaged, so that the next one holds a copy. */
  async #checkActiveHeader(): Promise<void> {
    const { log, watcher, isResetting } = this.#parts;
    const damage = await whenWarm(() =>
      this.#isStopped || isResetting()
        ? undefined
        : log.withoutBlocking(() => log.repairer.scrubActiveHeader())
    );
    if (damage === undefined) return;
    watcher.warn?.("found a damaged segment header", damage);
    try {
      await log.repairer.seal();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  /**
   * Reads entries until the step's budget is spent. Returns the state of the pass,
   * or `Cold` if a read would block on disk I/O.
   */
  #read(): "unfinished" | "complete" | "unreadable" | Cold {
    const { log, isResetting } = this.#parts;
    if (this.#isStopped || isResetting()) return "unfinished";
    try {
      // Segments may be small, so one step can span several.
      while (this.#remainingReads > 0 && this.#remainingBytes > 0) {
        const result = log.withoutBlocking(() =>
          log.repairer.scrub({
            from: this.#nextIndex,
            bytesMax: this.#remainingBytes,
          })
        );
        if (isCold(result)) return result;
        this.#remainingReads -= 1;
        this.#nextIndex = result.next ?? logIndex(0);
        if ((result.next ?? Infinity) > this.#lastIndex) return "complete";
        this.#remainingBytes -= result.sizeBytes;
      }
      return "unfinished";
    } catch (error) {
      if (!isDamageError(error)) throw error;
      return "unreadable";
    }
  }
}

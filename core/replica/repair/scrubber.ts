/**
 * Reads the sealed part of the log slowly, over and over, so that damage is
 * found while another node still has what is damaged. Costs a read of some
 * hundred KiB now and then; what it finds is noted by the log.
 */
import type { Scheduler } from "../../env.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { isDamage } from "../errors.ts";

const STEPS_PER_SECOND = 4;
const READS_PER_STEP = 64;

export interface ScrubOptions {
  readonly bytesPerSecond: number;
  /** Between the end of the log and its next reading. */
  readonly pauseMs: number;
}

/** 1 MiB/s: a TB takes twelve days; ten minutes of peace after each reading. */
export const SCRUB_DEFAULT: ScrubOptions = {
  bytesPerSecond: 1024 * 1024,
  pauseMs: 10 * 60 * 1000,
};

export interface ScrubberParts {
  readonly log: Log;
  readonly scheduler: Scheduler;
  /** None: nothing is read. */
  readonly scrub: ScrubOptions | undefined;
  readonly isResetting: () => boolean;
}

export class Scrubber {
  readonly #parts: ScrubberParts;
  #next: LogIndex = logIndex(0);
  #cancel: (() => void) | undefined;
  #isStopped = false;

  constructor(parts: ScrubberParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#schedule(1_000 / STEPS_PER_SECOND);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  #schedule(delayMs: number): void {
    const { scrub, scheduler } = this.#parts;
    if (this.#isStopped || scrub === undefined) return;
    this.#cancel = scheduler.after(delayMs, () => {
      const isAtEnd = this.#step(scrub);
      this.#schedule(isAtEnd ? scrub.pauseMs : 1_000 / STEPS_PER_SECOND);
    });
  }

  /** Whether the end is reached, or nothing can be read at all. */
  #step({ bytesPerSecond }: ScrubOptions): boolean {
    const { log, isResetting } = this.#parts;
    if (isResetting()) return false;
    try {
      let leftBytes = Math.ceil(bytesPerSecond / STEPS_PER_SECOND);
      // Segments may be small: a step is more than a part of one.
      for (let n = 0; n < READS_PER_STEP && leftBytes > 0; n++) {
        const read = log.mender.scrub({
          from: this.#next,
          bytesMax: leftBytes,
        });
        this.#next = read.next ?? logIndex(0);
        if (read.next === undefined) return true;
        leftBytes -= read.sizeBytes;
      }
      return false;
    } catch (error) {
      if (!isDamage(error)) throw error;
      this.#next = logIndex(0);
      return true;
    }
  }
}

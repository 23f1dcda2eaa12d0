/** Per-log byte counters for metrics, with bounded cardinality. */
import type { LogId } from "../../ids.ts";

/** Maximum number of logs that are counted individually. */
const TRACKED_LOGS_MAX = 100;

/** Counts bytes per log. Logs beyond `TRACKED_LOGS_MAX` share one counter. */
export class BytesByLog {
  readonly #byLog = new Map<LogId, number>();
  #otherBytes = 0;

  /** The combined byte count of the logs that are not counted individually. */
  get otherBytes(): number {
    return this.#otherBytes;
  }

  /** Adds `bytes` to the counter of a log. */
  add(logId: LogId, bytes: number): void {
    const currentBytes = this.#byLog.get(logId);
    if (currentBytes !== undefined) {
      this.#byLog.set(logId, currentBytes + bytes);
    } else if (this.#byLog.size < TRACKED_LOGS_MAX) {
      this.#byLog.set(logId, bytes);
    } else this.#otherBytes += bytes;
  }

  /** Returns the count of a log, or 0 if it is not counted individually. */
  get(logId: LogId): number {
    return this.#byLog.get(logId) ?? 0;
  }

  /** The IDs of the logs that are counted individually. */
  get logIds(): Iterable<LogId> {
    return this.#byLog.keys();
  }

  /** The sum of all counters. */
  get total(): number {
    return this.#byLog.values().reduce(
      (sum, bytes) => sum + bytes,
      this.#otherBytes,
    );
  }

  /** Frees the counter of a deleted log and adds its count to `otherBytes`. */
  remove(logId: LogId): void {
    this.#otherBytes += this.get(logId);
    this.#byLog.delete(logId);
  }
}

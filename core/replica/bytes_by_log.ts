/** Per-log byte counters for metrics, with bounded cardinality. */
import type { LogId } from "../ids.ts";

/** Maximum number of logs that are counted individually. */
const LOGS_MAX = 100;

/** Counts bytes per log. Logs beyond `LOGS_MAX` share one counter. */
export class BytesByLog {
  readonly #byLog = new Map<LogId, number>();
  #others = 0;

  /** The bytes of the logs that are not counted individually. */
  get others(): number {
    return this.#others;
  }

  /** Adds `bytes` to the counter of a log. */
  add(logId: LogId, bytes: number): void {
    const known = this.#byLog.get(logId);
    if (known !== undefined) this.#byLog.set(logId, known + bytes);
    else if (this.#byLog.size < LOGS_MAX) this.#byLog.set(logId, bytes);
    else this.#others += bytes;
  }

  /** Returns the count of a log, or 0 if it is not counted individually. */
  get(logId: LogId): number {
    return this.#byLog.get(logId) ?? 0;
  }

  /** The logs that are counted individually. */
  get logs(): Iterable<LogId> {
    return this.#byLog.keys();
  }

  /** The sum of all counters. */
  get total(): number {
    return this.#byLog.values().reduce(
      (sum, bytes) => sum + bytes,
      this.#others,
    );
  }

  /** Frees the counter of a deleted log and adds its count to `others`. */
  remove(logId: LogId): void {
    this.#others += this.get(logId);
    this.#byLog.delete(logId);
  }
}

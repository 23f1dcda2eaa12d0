/**
 * Counts bytes by log, for as many logs as may have a series of their own, and
 * together for all others.
 */
import type { LogId } from "../ids.ts";

const LOGS_MAX = 100;

export class BytesOfLogs {
  readonly #own = new Map<LogId, number>();
  /** Of those that came when there was no room. */
  others = 0;

  add(logId: LogId, bytes: number): void {
    const known = this.#own.get(logId);
    if (known !== undefined) this.#own.set(logId, known + bytes);
    else if (this.#own.size < LOGS_MAX) this.#own.set(logId, bytes);
    else this.others += bytes;
  }

  of(logId: LogId): number {
    return this.#own.get(logId) ?? 0;
  }

  get logs(): Iterable<LogId> {
    return this.#own.keys();
  }

  get total(): number {
    return this.#own.values().reduce((sum, one) => sum + one, this.others);
  }

  /** It was deleted: its place is free. */
  forget(logId: LogId): void {
    this.others += this.of(logId);
    this.#own.delete(logId);
  }
}

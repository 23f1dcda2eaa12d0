/**
 * Rejects a condition that passes over records which this client could not read.
 *
 * The leader rejects such a condition while the transaction is open. A commit takes no
 * offset, so afterwards only the client knows that its read came before the commit.
 */
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { LinkedMap } from "../../core/collections/linked_map.ts";
import { DEFAULT_LOG } from "../../core/names.ts";

/** Maximum number of logs that are tracked. The least recently read one is dropped. */
const LOGS_MAX = 10_000;
/**
 * How long rejections continue after the first one. The limit lets a caller proceed
 * that reads the records in another way, such as through a cursor.
 */
const REJECTION_PERIOD_MS = 1_000;

/** A read that stopped at an open transaction. */
interface IncompleteRead {
  /** The end offset of the log when the read started. */
  readonly endOffset: number;
  /** When it first caused a rejection, on the monotonic clock. */
  rejectedMs?: number;
}

/** The logs whose latest read by one client stopped at an open transaction. */
export class IncompleteReads {
  readonly #clock: Clock;
  readonly #reads = new LinkedMap<string, IncompleteRead>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a read. `endOffset` follows the records that it omitted, or is 0 if none. */
  record(log: string, endOffset: number): void {
    const name = log || DEFAULT_LOG;
    if (endOffset === 0) this.#reads.delete(name);
    else this.#reads.setLast(name, { endOffset });
    this.#reads.trim(LOGS_MAX);
  }

  /** Records that a reader that follows a log has reached an offset. */
  advance(log: string, offset: number): void {
    const read = this.#reads.get(log || DEFAULT_LOG);
    if (read !== undefined && offset >= read.endOffset) this.record(log, 0);
  }

  /**
   * Throws `conflict` if the latest read of a log omitted the records before an
   * expected offset. `part` names the append in a transaction.
   */
  checkCondition(
    log: string,
    expectedOffset: number | undefined,
    part?: string,
  ): void {
    const name = log || DEFAULT_LOG;
    const read = this.#reads.get(name);
    if (read === undefined || read.endOffset !== expectedOffset) return;
    const nowMs = this.#clock.monotonicMs();
    read.rejectedMs ??= nowMs;
    if (nowMs - read.rejectedMs >= REJECTION_PERIOD_MS) return;
    const details = {
      kind: "withheld",
      log: name,
      next_offset: `${expectedOffset}`,
    } as const;
    throw new ProglogError(
      "conflict",
      `Cannot append at offset ${expectedOffset}: the last read of topic "${name}" stopped at an open transaction; read it again`,
      { details: { ...details, ...(part && { part }) }, outcome: "not_done" },
    );
  }
}

/**
 * Tracks the end offsets of logs whose last records may be in damaged entries,
 * so that no offset is assigned twice. The segment's index normally supplies
 * the end offsets. Without it, a log that has no records after the damage
 * rejects appends until the entries are repaired or dropped.
 */
import type { Logs } from "../../cluster/logs.ts";
import { ProglogError } from "../../errors.ts";
import type { LogId, LogPoint } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";

/** The offset after the last record of each log in a segment. */
export type KnownEnds = ReadonlyMap<LogId, number>;

/** What is known about the end offsets that damaged entries hide. */
export class LogEnds {
  /** The logs as of the last applied entry. */
  readonly #logs: Logs;
  /**
   * The end offsets, from segment indexes, of the logs that may end in damaged
   * entries.
   */
  readonly #hidden = new Map<LogId, number>();
  /** The last damaged range for which no end offsets are known. */
  #unknownRange: DamagedRange | undefined;
  /** The logs whose end is known because they have records after that range. */
  readonly #known = new Set<LogId>();

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /**
   * Returns the error for an append to a log whose end is unknown, or undefined
   * if it is known.
   */
  checkAppend(logId: LogId): ProglogError | undefined {
    if (this.#unknownRange === undefined || this.#known.has(logId)) {
      return undefined;
    }
    const name = this.#logs.get(logId)?.name ?? logId;
    const damage = describeDamage(this.#unknownRange);
    return new ProglogError(
      "unavailable",
      `Cannot append to the log "${name}": its last records may be in damaged entries, so its next offset is unknown; wait for another node to repair them, run "proglog log repair", or trim them (${damage})`,
      { outcome: "not_done" },
    );
  }

  /** Returns the end offset of a log within damaged entries, or 0 if none. */
  hiddenEnd(logId: LogId): number {
    return this.#hidden.get(logId) ?? 0;
  }

  /** Records that records were appended to a log, which reveals its end. */
  recordsAppended(logId: LogId): void {
    if (this.#unknownRange !== undefined) this.#known.add(logId);
  }

  /** Records that the last records of a log were truncated. */
  recordsTruncated(logId: LogId): void {
    this.#hidden.delete(logId);
  }

  /** Whether the end of every log is known. */
  get areAllKnown(): boolean {
    return this.#unknownRange === undefined ||
      [...this.#logs.ids()].every((logId) => this.#known.has(logId));
  }

  /**
   * Records that a range could not be replayed. `ends` holds the end offsets in
   * its segment, if known.
   */
  missed(range: DamagedRange, ends: KnownEnds | undefined): void {
    if (ends === undefined) {
      this.#unknownRange = range;
      this.#known.clear();
    }
    for (const [logId, end] of ends ?? []) {
      this.#hidden.set(logId, Math.max(end, this.#hidden.get(logId) ?? 0));
      this.#known.add(logId);
    }
  }

  /**
   * Advances the end offsets in `logs`, the state as of `at`, past the records
   * of the `missing` ranges, which are about to be dropped. Throws
   * `unavailable` if an end cannot be determined yet.
   */
  preserveEnds(logs: Logs, { at, missing, endsOf }: {
    readonly at: LogPoint;
    readonly missing: readonly DamagedRange[];
    readonly endsOf: (range: DamagedRange) => KnownEnds | undefined;
  }): void {
    const unknown = missing.filter((range) => {
      const ends = endsOf(range);
      for (const [logId, end] of ends ?? []) logs.raiseNextOffset(logId, end);
      return ends === undefined;
    });
    if (unknown.length > 0) this.#estimateEnds(logs, at, unknown);
  }

  /**
   * Sets each log's end to the known value, or else to an upper bound derived
   * from the size of the damage. Throws if more damage after `at` may hold the
   * log's next records.
   */
  #estimateEnds(
    logs: Logs,
    at: LogPoint,
    unknown: readonly DamagedRange[],
  ): void {
    const recordsMax = unknown.reduce(
      (sum, range) => sum + range.endPosition - range.position,
      0,
    );
    for (const logId of logs.ids()) {
      const log = this.#logs.get(logId);
      if (log === undefined || log.lastIndex > at.index) continue;
      const checkAppend = this.checkAppend(logId);
      const isLater = (this.#unknownRange?.lastIndex ?? 0) > at.index;
      if (checkAppend !== undefined && isLater) throw checkAppend;
      const end = Math.max(log.nextOffset, logs.nextOffset(logId) ?? 0);
      logs.raiseNextOffset(
        logId,
        checkAppend === undefined ? end : end + recordsMax,
      );
    }
  }

  /** Clears the state after all damaged entries were repaired or dropped. */
  restored(): void {
    this.#hidden.clear();
    this.#unknownRange = undefined;
    this.#known.clear();
  }
}

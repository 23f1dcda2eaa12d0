/**
 * Tracks the end offsets of logs whose last records may be in damaged entries,
 * so that no offset is assigned twice. The segment's index normally supplies
 * the end offsets. Without it, a log that has no records after the damage
 * rejects appends until the entries are repaired or dropped.
 */
import type { Logs } from "../../cluster/logs/logs.ts";
import { ProglogError } from "../../errors.ts";
import type { LogId, LogPoint } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../cluster/logs/log_descriptions.ts";

/** The offset after the last record of each log in a segment. */
export type EndOffsets = ReadonlyMap<LogId, number>;

/**
 * Tracks the end offsets of logs whose last records may be in damaged entries.
 */
export class EndOffsetTracker {
  /** The logs as of the last applied entry. */
  readonly #logs: Logs;
  readonly #catalog: TopicCatalog;
  /**
   * The end offsets, from segment indexes, of the logs that may end in damaged
   * entries.
   */
  readonly #endOffsetsInDamage = new Map<LogId, number>();
  /** The last damaged range for which no end offsets are known. */
  #unindexedRange: DamagedRange | undefined;
  /**
   * The logs whose end offset is known because they have records after
   * `#unindexedRange`.
   */
  readonly #logsWithKnownEnd = new Set<LogId>();

  constructor(catalog: TopicCatalog & { readonly logs: Logs }) {
    this.#catalog = catalog;
    this.#logs = catalog.logs;
  }

  /**
   * Returns the error for an append to a log whose end is unknown, or undefined
   * if it is known.
   */
  checkAppend(logId: LogId): ProglogError | undefined {
    if (
      this.#unindexedRange === undefined || this.#logsWithKnownEnd.has(logId)
    ) {
      return undefined;
    }
    const partition = describeLog(this.#catalog, logId);
    const damage = describeDamage(this.#unindexedRange);
    return new ProglogError(
      "unavailable",
      `Cannot append to ${partition}: its last records may be in damaged entries, so its next offset is unknown; wait for another node to repair them, run "proglog repair log", or trim them (${damage})`,
      { outcome: "not_done" },
    );
  }

  /** Returns the end offset of a log within damaged entries, or 0 if none. */
  getEndOffsetInDamage(logId: LogId): number {
    return this.#endOffsetsInDamage.get(logId) ?? 0;
  }

  /**
   * Marks the end offset of a log as known, because records were appended to
   * it.
   */
  handleAppend(logId: LogId): void {
    if (this.#unindexedRange !== undefined) this.#logsWithKnownEnd.add(logId);
  }

  /**
   * Discards the stored end offset of a log whose last records were truncated.
   */
  handleTruncation(logId: LogId): void {
    this.#endOffsetsInDamage.delete(logId);
  }

  /** Whether the end offset of every log is known. */
  get areAllKnown(): boolean {
    return this.#unindexedRange === undefined ||
      [...this.#logs.ids()].every((logId) => this.#logsWithKnownEnd.has(logId));
  }

  /**
   * Records that a range could not be replayed. `ends` holds the end offsets in
   * its segment, if known.
   */
  addDamagedRange(range: DamagedRange, ends: EndOffsets | undefined): void {
    if (ends === undefined) {
      this.#unindexedRange = range;
      this.#logsWithKnownEnd.clear();
    }
    for (const [logId, endOffset] of ends ?? []) {
      this.#endOffsetsInDamage.set(
        logId,
        Math.max(endOffset, this.#endOffsetsInDamage.get(logId) ?? 0),
      );
      this.#logsWithKnownEnd.add(logId);
    }
  }

  /**
   * Advances the end offsets in `logs` past the records of `damagedRanges`,
   * which are about to be dropped. `logs` is the state as of the entry `at`.
   * Throws `unavailable` if an end offset cannot be determined yet.
   */
  preserveEnds(logs: Logs, { at, damagedRanges, getEndOffsets }: {
    readonly at: LogPoint;
    readonly damagedRanges: readonly DamagedRange[];
    readonly getEndOffsets: (range: DamagedRange) => EndOffsets | undefined;
  }): void {
    const unindexedRanges = damagedRanges.filter((range) => {
      const ends = getEndOffsets(range);
      for (const [logId, endOffset] of ends ?? []) {
        logs.raiseNextOffset(logId, endOffset);
      }
      return ends === undefined;
    });
    if (unindexedRanges.length > 0) {
      this.#estimateEnds(logs, at, unindexedRanges);
    }
  }

  /**
   * Sets each log's end offset to the known value, or else to an upper bound
   * derived from the size of the damage. Throws if more damage after `at` may
   * hold the log's next records.
   */
  #estimateEnds(
    logs: Logs,
    at: LogPoint,
    unindexedRanges: readonly DamagedRange[],
  ): void {
    const lostRecordsMax = unindexedRanges.reduce(
      (sum, range) => sum + range.endPosition - range.position,
      0,
    );
    for (const logId of logs.ids()) {
      const log = this.#logs.get(logId);
      if (log === undefined || log.lastIndex > at.index) continue;
      const error = this.checkAppend(logId);
      const hasLaterDamage = (this.#unindexedRange?.lastIndex ?? 0) > at.index;
      if (error !== undefined && hasLaterDamage) throw error;
      const endOffset = Math.max(log.nextOffset, logs.nextOffset(logId) ?? 0);
      logs.raiseNextOffset(
        logId,
        error === undefined ? endOffset : endOffset + lostRecordsMax,
      );
    }
  }

  /** Clears the state after all damaged entries were repaired or dropped. */
  clear(): void {
    this.#endOffsetsInDamage.clear();
    this.#unindexedRange = undefined;
    this.#logsWithKnownEnd.clear();
  }
}

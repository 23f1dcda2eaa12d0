/**
 * Where logs end that have their last records in entries that could not be read.
 * No offset is given twice: the index of their segment tells where its logs end;
 * without it, a log that has no records behind them takes no new ones until they are
 * whole, or dropped.
 */
import type { Logs } from "../../cluster/logs.ts";
import { ProglogError } from "../../errors.ts";
import type { LogId, LogPoint } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";

/** Behind the last record of each log that has some in a segment. */
export type KnownEnds = ReadonlyMap<LogId, number>;

export class LogEnds {
  /** As of the last applied entry. */
  readonly #logs: Logs;
  /** Of logs that may end in entries that could not be read. */
  readonly hidden = new Map<LogId, number>();
  /** The last such entries in a segment whose ends are not known. */
  unread: DamagedRange | undefined;
  /** Logs with records behind those. */
  readonly known = new Set<LogId>();

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /** Why a log takes no records: nobody here knows where it ends. */
  refusal(logId: LogId): ProglogError | undefined {
    if (this.unread === undefined || this.known.has(logId)) return undefined;
    const name = this.#logs.get(logId)?.name ?? logId;
    const damage = describeDamage(this.unread);
    return new ProglogError(
      "unavailable",
      `Cannot append to the log "${name}": its last records may lie in damaged entries, and no offset is given twice; wait for another node to repair them, run "proglog log repair", or trim them (${damage})`,
      { outcome: "not_done" },
    );
  }

  get areAllKnown(): boolean {
    return this.unread === undefined ||
      [...this.#logs.ids()].every((logId) => this.known.has(logId));
  }

  /** Entries at the end of the log could not be read. */
  missed(range: DamagedRange, ends: KnownEnds | undefined): void {
    if (ends === undefined) {
      this.unread = range;
      this.known.clear();
    }
    for (const [logId, end] of ends ?? []) {
      this.hidden.set(logId, Math.max(end, this.hidden.get(logId) ?? 0));
      this.known.add(logId);
    }
  }

  /**
   * Damaged entries are dropped with their segments, and `logs`, as of `at`, lack
   * their records: logs are to end there as they did. Throws `unavailable` where
   * that cannot be said yet.
   */
  keepIn(logs: Logs, { at, missing, endsOf }: {
    readonly at: LogPoint;
    readonly missing: readonly DamagedRange[];
    readonly endsOf: (range: DamagedRange) => KnownEnds | undefined;
  }): void {
    const unknown = missing.filter((range) => {
      const ends = endsOf(range);
      for (const [logId, end] of ends ?? []) logs.raiseNextOffset(logId, end);
      return ends === undefined;
    });
    if (unknown.length > 0) this.#guessIn(logs, at, unknown);
  }

  /**
   * As this node knows them; else behind as many records as there was room for,
   * unless more damage behind `at` has the next ones.
   */
  #guessIn(logs: Logs, at: LogPoint, unknown: readonly DamagedRange[]): void {
    const recordsMax = unknown.reduce(
      (sum, range) => sum + range.endPosition - range.position,
      0,
    );
    for (const logId of logs.ids()) {
      const log = this.#logs.get(logId);
      if (log === undefined || log.lastIndex > at.index) continue;
      const refusal = this.refusal(logId);
      const isLater = (this.unread?.lastIndex ?? 0) > at.index;
      if (refusal !== undefined && isLater) throw refusal;
      const end = Math.max(log.nextOffset, logs.nextOffset(logId) ?? 0);
      logs.raiseNextOffset(
        logId,
        refusal === undefined ? end : end + recordsMax,
      );
    }
  }

  /** What could not be read is whole, or dropped. */
  restored(): void {
    this.hidden.clear();
    this.unread = undefined;
    this.known.clear();
  }
}

/**
 * Tracks the open and the aborted offsets of each log that has been part of a
 * transaction. Records arrive in offset order, so the transaction that wrote to a
 * log first has its first open offset, and no lookup scans the transactions.
 */
import type { LogId } from "../../ids.ts";
import { collectInSteps, sortInSteps, type Steps } from "../../timing/steps.ts";
import type { MutableTransaction } from "./id_table.ts";
import { RangeSet, type ReadonlyRangeSet } from "./range_set.ts";
import type { Range, Transaction } from "./types.ts";

/** The transactional state of one log. */
export interface TransactionalLog {
  /** The open transactions that include the log, in no particular order. */
  readonly members: ReadonlySet<Transaction>;
  /** The members that have records in the log, in the order of their first offsets. */
  readonly writers: ReadonlySet<Transaction>;
  /** The first offset of the first writer, or Infinity if there is none. */
  readonly firstOpenOffset: number;
  readonly aborted: ReadonlyRangeSet;
  /** The offset below which `aborted` is incomplete. Only packs may be read there. */
  readonly forgottenOffset: number;
}

interface MutableLog extends TransactionalLog {
  readonly members: Set<MutableTransaction>;
  readonly writers: Set<MutableTransaction>;
  firstOpenOffset: number;
  readonly aborted: RangeSet;
  forgottenOffset: number;
}

/** The open and aborted ranges of all logs. */
export class LogRanges {
  readonly #logs = new Map<LogId, MutableLog>();
  /** The open transactions that have records, in the order of their first entries. */
  readonly #writers = new Set<MutableTransaction>();
  readonly #counts = { members: 0, open: 0, aborted: 0 };

  /** The logs that have been part of a transaction. */
  get logs(): ReadonlyMap<LogId, TransactionalLog> {
    return this.#logs;
  }

  /** The numbers of members, open ranges and aborted ranges, summed over all logs. */
  get counts(): Readonly<Record<"members" | "open" | "aborted", number>> {
    return this.#counts;
  }

  /** The open transaction whose records start first in the Raft log, if any. */
  get firstWriter(): Transaction | undefined {
    return this.#writers.values().next().value;
  }

  /** Adds a log to an open transaction that does not include it yet. */
  addMember(transaction: MutableTransaction, logId: LogId): void {
    transaction.ranges.set(logId, []);
    this.#getOrAdd(logId).members.add(transaction);
    this.#counts.members += 1;
  }

  /** Adds the newest records of a log to a transaction that includes the log. */
  addOpen(
    transaction: MutableTransaction,
    { logId, index }: { readonly logId: LogId; readonly index: number },
    range: Range,
  ): void {
    const ranges = transaction.ranges.get(logId)!;
    const last = ranges.at(-1);
    if (last?.end === range.from) {
      ranges[ranges.length - 1] = { from: last.from, end: range.end };
      return;
    }
    ranges.push(range);
    this.#counts.open += 1;
    if (last !== undefined) return;
    const log = this.#logs.get(logId)!;
    log.writers.add(transaction);
    log.firstOpenOffset = Math.min(log.firstOpenOffset, range.from);
    transaction.firstIndex ||= index;
    this.#writers.add(transaction);
  }

  /** Marks ranges of a log as aborted. */
  addAborted(logId: LogId, ranges: readonly Range[]): void {
    const { aborted } = this.#getOrAdd(logId);
    this.#counts.aborted -= aborted.size;
    for (const range of ranges) aborted.add(range);
    this.#counts.aborted += aborted.size;
  }

  /**
   * Removes a transaction that is ending from its logs. Returns the logs whose first
   * open offset has changed.
   */
  release(transaction: MutableTransaction): LogId[] {
    const changed: LogId[] = [];
    this.#writers.delete(transaction);
    for (const [logId, ranges] of transaction.ranges) {
      const log = this.#logs.get(logId)!;
      this.#removeMember(transaction, logId);
      if (ranges[0]?.from !== log.firstOpenOffset) continue;
      const [next] = log.writers;
      log.firstOpenOffset = next ? getFirstOffset(next, logId) : Infinity;
      changed.push(logId);
    }
    return changed;
  }

  /** Drops the aborted ranges of a log that end at or before an offset. */
  forget(logId: LogId, offset: number): void {
    const log = this.#logs.get(logId);
    if (log === undefined) return;
    this.#counts.aborted -= log.aborted.size;
    const end = log.aborted.dropUpTo(Math.min(offset, log.firstOpenOffset));
    this.#counts.aborted += log.aborted.size;
    log.forgottenOffset = Math.max(log.forgottenOffset, end);
  }

  /** Sets the forgotten offset of every log to 0. */
  clearForgottenOffsets(): void {
    for (const log of this.#logs.values()) log.forgottenOffset = 0;
  }

  /** Removes a log, also from the open transactions. */
  deleteLog(logId: LogId): void {
    const log = this.#logs.get(logId);
    if (log === undefined) return;
    for (const member of log.members) this.#removeMember(member, logId);
    this.#counts.aborted -= log.aborted.size;
    this.#logs.delete(logId);
  }

  /** Adds a decoded log. */
  loadLog(logId: LogId, forgottenOffset: number): void {
    this.#getOrAdd(logId).forgottenOffset = forgottenOffset;
  }

  /** Builds the indexes of the decoded open transactions. */
  *loadOpen(open: Iterable<MutableTransaction>): Steps {
    const members = yield* sortInSteps(
      yield* collectInSteps(open, (member) => member),
      (a, b) => a.firstIndex - b.firstIndex,
    );
    for (const member of members) {
      if (member.firstIndex > 0) this.#writers.add(member);
      for (const [logId, ranges] of member.ranges) {
        this.#getOrAdd(logId).members.add(member);
        this.#counts.members += 1;
        this.#counts.open += ranges.length;
        yield;
      }
      yield;
    }
    for (const [logId, log] of this.#logs) {
      const unsorted = yield* collectInSteps(
        log.members,
        (member) =>
          getFirstOffset(member, logId) < Infinity ? member : undefined,
      );
      const writers = yield* sortInSteps(
        unsorted,
        (a, b) => getFirstOffset(a, logId) - getFirstOffset(b, logId),
      );
      for (const writer of writers) {
        log.writers.add(writer);
        yield;
      }
      if (writers[0]) log.firstOpenOffset = getFirstOffset(writers[0], logId);
      yield;
    }
  }

  #removeMember(transaction: MutableTransaction, logId: LogId): void {
    const { members, writers } = this.#logs.get(logId)!;
    members.delete(transaction);
    writers.delete(transaction);
    this.#counts.members -= 1;
    this.#counts.open -= transaction.ranges.get(logId)!.length;
    transaction.ranges.delete(logId);
  }

  #getOrAdd(logId: LogId): MutableLog {
    let log = this.#logs.get(logId);
    if (log === undefined) {
      log = {
        members: new Set(),
        writers: new Set(),
        firstOpenOffset: Infinity,
        aborted: new RangeSet(),
        forgottenOffset: 0,
      };
      this.#logs.set(logId, log);
    }
    return log;
  }
}

/** Returns the offset of a transaction's first record in a log, or Infinity. */
function getFirstOffset({ ranges }: Transaction, logId: LogId): number {
  return ranges.get(logId)?.[0]?.from ?? Infinity;
}

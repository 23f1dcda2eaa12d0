/**
 * The group offsets that open transactions will commit, indexed by transaction and
 * by group. A transaction has at most one offset for each group and log.
 */
import type { LogId } from "../../ids.ts";
import type { GroupCommit } from "../groups/consumer_group_codec.ts";
import { groupBytes, offsetBytes } from "../groups/consumer_group_quota.ts";
import type {
  CommittedOffset,
  GroupIdentity,
} from "../groups/consumer_group_types.ts";
import type { Transaction } from "./types.ts";

/** The pending offsets of one transaction for one group. There is at least one. */
interface PendingCommit {
  readonly transaction: Transaction;
  readonly group: GroupIdentity;
  readonly offsets: Map<LogId, CommittedOffset>;
}

/** The pending offsets of all open transactions. */
export class PendingOffsets {
  readonly #byTransaction = new Map<Transaction, Map<string, PendingCommit>>();
  readonly #byGroup = new Map<string, Map<LogId, Set<PendingCommit>>>();
  #sizeBytes = 0;

  /** The total size, by the formulas of the quota of consumer groups. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Reports whether a group has a pending offset in a log, or by default in any log. */
  has(groupId: string, logId?: LogId): boolean {
    const byLog = this.#byGroup.get(groupId);
    return byLog !== undefined && (logId === undefined || byLog.has(logId));
  }

  /** Returns the pending offsets of a transaction. */
  list(transaction: Transaction): GroupCommit[] {
    return Array.from(
      this.#byTransaction.get(transaction)?.values() ?? [],
      ({ group, offsets }) => ({ group, offsets: [...offsets.values()] }),
    );
  }

  /** Adds offsets. Each replaces the transaction's earlier offset in the same log. */
  add(transaction: Transaction, { group, offsets }: GroupCommit): void {
    if (offsets.length === 0) return;
    const commits = getOrAdd(this.#byTransaction, transaction, () => new Map());
    if (!commits.has(group.id)) {
      commits.set(group.id, { transaction, group, offsets: new Map() });
      this.#sizeBytes += groupBytes(group);
    }
    const commit = commits.get(group.id)!;
    const byLog = getOrAdd(this.#byGroup, group.id, () => new Map());
    for (const offset of offsets) {
      this.#sizeBytes += offsetBytes(offset) -
        offsetBytes(commit.offsets.get(offset.logId));
      commit.offsets.set(offset.logId, offset);
      getOrAdd(byLog, offset.logId, () => new Set()).add(commit);
    }
  }

  /** Removes the offsets of a transaction. */
  deleteByTransaction(transaction: Transaction): void {
    for (const commit of this.#byTransaction.get(transaction)?.values() ?? []) {
      for (const logId of commit.offsets.keys()) this.#delete(commit, logId);
    }
  }

  /** Removes the offsets of a group in some logs, or by default in all logs. */
  deleteByGroup(groupId: string, logIds?: readonly LogId[]): void {
    const byLog = this.#byGroup.get(groupId);
    if (byLog === undefined) return;
    for (const logId of logIds ?? byLog.keys()) {
      for (const commit of byLog.get(logId) ?? []) this.#delete(commit, logId);
    }
  }

  #delete(commit: PendingCommit, logId: LogId): void {
    const { transaction, group, offsets } = commit;
    this.#sizeBytes -= offsetBytes(offsets.get(logId));
    offsets.delete(logId);
    const byLog = this.#byGroup.get(group.id)!;
    deleteNested(byLog, logId, commit);
    if (byLog.size === 0) this.#byGroup.delete(group.id);
    if (offsets.size > 0) return;
    this.#sizeBytes -= groupBytes(group);
    deleteNested(this.#byTransaction, transaction, group.id);
  }
}

function getOrAdd<Key, Value>(
  map: Map<Key, Value>,
  key: Key,
  create: () => NoInfer<Value>,
): Value {
  if (!map.has(key)) map.set(key, create());
  return map.get(key)!;
}

/** Deletes an item from the collection at `key`, and the collection if it is then empty. */
function deleteNested<Key, Item>(
  map: Map<Key, { delete(item: Item): boolean; readonly size: number }>,
  key: Key,
  item: Item,
): void {
  const items = map.get(key);
  if (items?.delete(item) && items.size === 0) map.delete(key);
}

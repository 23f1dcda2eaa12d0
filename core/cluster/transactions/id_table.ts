/**
 * The table of transactional IDs, with its indexes and its order of eviction. An ID
 * is idle if it has no open transaction, and only idle IDs are evicted or compacted.
 * The indexes cover the recent IDs, which are those that are not compacted.
 */
import type { LogId } from "../../ids.ts";
import { TRANSACTIONAL_ID_COUNT_MAX } from "../../limits.ts";
import {
  LinkedSet,
  type ReadonlyLinkedSet,
} from "../../collections/linked_map.ts";
import { OWNER_SHARE } from "../groups/consumer_group_quota.ts";
import { SubjectCounts } from "../subject_counts.ts";
import { CompactIds } from "./compact_ids.ts";
import type { IdleId, Range, Transaction } from "./types.ts";

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

/** The form of a `Transaction` that the section modifies. */
export interface MutableTransaction extends Mutable<Transaction> {
  ranges: Map<LogId, Range[]>;
}

/** The fields of an idle ID. All idle IDs share the map, so it must stay empty. */
export const NOT_OPEN: Pick<
  MutableTransaction,
  "openedIndex" | "openedMs" | "firstIndex" | "ranges"
> = { openedIndex: 0, openedMs: 0, firstIndex: 0, ranges: new Map() };

/** The transactional IDs of a Raft group. */
export class IdTable {
  compacted: CompactIds = new CompactIds();
  readonly #byId = new Map<string, MutableTransaction>();
  readonly #byProducer = new Map<bigint, MutableTransaction>();
  readonly #open = new Set<MutableTransaction>();
  readonly #idle = new LinkedSet<MutableTransaction>({ reinsertsKeys: true });
  readonly #idleByOwner = new Map<string, LinkedSet<MutableTransaction>>();
  readonly #counts = new SubjectCounts();

  /** All entries by transactional ID. */
  get byId(): ReadonlyMap<string, MutableTransaction> {
    return this.#byId;
  }

  /** All entries by their current and their retired producer ID. */
  get byProducer(): ReadonlyMap<bigint, MutableTransaction> {
    return this.#byProducer;
  }

  /** The open transactions, oldest first. */
  get open(): ReadonlySet<MutableTransaction> {
    return this.#open;
  }

  /** The idle IDs, least recently used first. */
  get idle(): ReadonlyLinkedSet<MutableTransaction> {
    return this.#idle;
  }

  /** Adds an ID as the most recently used one, and returns its entry. */
  add(stored: IdleId): MutableTransaction {
    const transaction: MutableTransaction = {
      id: stored.id,
      owner: stored.owner,
      producerId: stored.producerId,
      epoch: stored.epoch,
      previous: stored.previous,
      retiredProducerId: stored.retiredProducerId,
      isExpired: stored.isExpired ?? false,
      timeoutMs: stored.timeoutMs,
      state: stored.state,
      updatedMs: stored.updatedMs,
      ...NOT_OPEN,
    };
    const { id, owner, producerId, retiredProducerId } = transaction;
    this.#byId.set(id, transaction);
    this.#byProducer.set(producerId, transaction);
    this.#byProducer.set(retiredProducerId ?? producerId, transaction);
    if (this.#counts.get(owner) === 0) {
      this.#idleByOwner.set(owner, new LinkedSet({ reinsertsKeys: true }));
    }
    this.#counts.add(owner, 1);
    this.#link(transaction);
    return transaction;
  }

  /**
   * Returns the entry of an ID, and makes a compacted ID recent again. Returns undefined
   * if the ID is unknown, or if a recent ID has since been given the same producer ID.
   */
  load(id: string, nowMs: number): MutableTransaction | undefined {
    const recent = this.#byId.get(id);
    const stored = recent ? undefined : this.compacted.get(id);
    if (stored === undefined) return recent;
    const { producerId, retiredProducerId = producerId } = stored;
    if (
      this.#byProducer.has(producerId) ||
      this.#byProducer.has(retiredProducerId)
    ) return undefined;
    this.compacted.delete(id);
    return this.add({ ...stored, updatedMs: nowMs });
  }

  /** Compacts those of the IDs that are idle and still have the given epoch. */
  compact(
    ids: readonly Pick<Transaction, "id" | "epoch">[],
    nowMs: number,
  ): void {
    const rows: IdleId[] = [];
    for (const { id, epoch } of ids) {
      const transaction = this.#byId.get(id);
      // A new epoch may have overtaken a batch, which only the index can recognize.
      if (transaction?.epoch !== epoch || transaction.state === "open") {
        continue;
      }
      this.delete(transaction);
      transaction.updatedMs ||= nowMs;
      rows.push(transaction);
    }
    this.compacted.add(rows);
  }

  /** Removes an idle ID. */
  delete(transaction: MutableTransaction): void {
    const { id, owner, producerId, retiredProducerId } = transaction;
    this.#unlink(transaction);
    this.#byId.delete(id);
    this.#byProducer.delete(producerId);
    this.#byProducer.delete(retiredProducerId ?? producerId);
    this.#counts.add(owner, -1);
    if (this.#counts.get(owner) === 0) this.#idleByOwner.delete(owner);
  }

  /**
   * Evicts the least recently used ID if a subject could not otherwise add one. The
   * limit on open transactions is lower than these limits, so an idle ID exists.
   */
  makeRoom(owner: string): void {
    const hasFullShare = owner !== "" &&
      this.#counts.get(owner) >= OWNER_SHARE * TRANSACTIONAL_ID_COUNT_MAX;
    if (!hasFullShare && this.#byId.size < TRANSACTIONAL_ID_COUNT_MAX) return;
    const [oldest] = hasFullShare ? this.#idleByOwner.get(owner)! : this.#idle;
    this.delete(oldest!);
  }

  /** Sets the state of an ID, and makes it the most recently used one. */
  setState(
    transaction: MutableTransaction,
    state: Transaction["state"],
    timeMs: number,
  ): void {
    this.#unlink(transaction);
    transaction.state = state;
    transaction.isExpired = false;
    transaction.updatedMs = timeMs;
    this.#link(transaction);
  }

  /**
   * Gives an ID a new producer ID with epoch 0. The old one stays in the index, so
   * that its batches in flight are still recognized and aborted.
   */
  replaceProducerId(transaction: MutableTransaction, producerId: bigint): void {
    if (transaction.retiredProducerId !== undefined) {
      this.#byProducer.delete(transaction.retiredProducerId);
    }
    transaction.retiredProducerId = transaction.producerId;
    transaction.producerId = producerId;
    transaction.epoch = 0;
    this.#byProducer.set(producerId, transaction);
  }

  #link(transaction: MutableTransaction): void {
    if (transaction.state === "open") {
      this.#open.add(transaction);
    } else {
      this.#idle.add(transaction);
      this.#idleByOwner.get(transaction.owner)!.add(transaction);
    }
  }

  #unlink(transaction: MutableTransaction): void {
    if (this.#open.delete(transaction)) return;
    this.#idle.delete(transaction);
    this.#idleByOwner.get(transaction.owner)!.delete(transaction);
  }
}

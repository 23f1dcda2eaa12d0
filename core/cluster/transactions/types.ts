/** The replicated state of Kafka transactions. */
import type { LogId } from "../../ids.ts";

/**
 * The highest epoch that a producer is given. Kafka's epochs are signed 16-bit
 * integers, and the last one is reserved for fencing. The value is permanent.
 */
export const EPOCH_MAX = 32_766;

/** The offsets from `from` up to, but not including, `end`. */
export interface Range {
  readonly from: number;
  readonly end: number;
}

/** A producer ID and one of its epochs. */
export interface ProducerEpoch {
  readonly producerId: bigint;
  readonly epoch: number;
}

/** The states of a transactional ID, indexed by their stored code. */
export const TRANSACTION_STATES = [
  "empty",
  "open",
  "committed",
  "aborted",
] as const;
/** The state of the latest transaction of an ID. It is "empty" after `init`. */
export type TransactionState = typeof TRANSACTION_STATES[number];

/** The ways in which a transaction ends, indexed by their stored code. */
export const TRANSACTION_OUTCOMES = [
  "committed",
  // All other outcomes are aborts. This one was requested by the producer.
  "aborted",
  // A producer initialized the same transactional ID.
  "fenced",
  "timeout",
  "operator",
  // The commit failed, because a group offset could not be stored.
  "offsets_rejected",
  "restore",
] as const;
/** The way in which a transaction ended. */
export type TransactionOutcome = typeof TRANSACTION_OUTCOMES[number];

/**
 * A transactional ID and its latest transaction. The object is updated in place, so
 * copy the fields that must not change during a wait.
 */
export interface Transaction extends ProducerEpoch {
  /** The transactional ID. */
  readonly id: string;
  /** The subject that first used the ID, or empty if it is unknown. */
  readonly owner: string;
  /** The superseded epoch with which the producer may still call `init`, if any. */
  readonly previous?: ProducerEpoch | undefined;
  /** The last producer ID whose epochs were exhausted, if any. */
  readonly retiredProducerId?: bigint | undefined;
  /**
   * Whether the server has aborted the transaction of the epoch `previous`, and no
   * producer has been given the current epoch.
   */
  readonly isExpired?: boolean | undefined;
  readonly timeoutMs: number;
  readonly state: TransactionState;
  /** The time of the last change of state, or 0 if there was none since a restore. */
  readonly updatedMs: number;
  /** The index of the entry that opened the transaction, or 0 if none is open. */
  readonly openedIndex: number;
  /** The append time of that entry, or 0 if no transaction is open. */
  readonly openedMs: number;
  /** The index of the first entry with records of the open transaction, or 0. */
  readonly firstIndex: number;
  /** The logs of the open transaction, each with its records in offset order. */
  readonly ranges: ReadonlyMap<LogId, readonly Range[]>;
}

/** A transactional ID that has no open transaction. */
export type IdleId = Omit<
  Transaction,
  "openedIndex" | "openedMs" | "firstIndex" | "ranges"
>;

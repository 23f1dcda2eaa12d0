/**
 * The entries of ledgers. A ledger is a hidden log of keyed entries that belongs to
 * another log, its owner. It stores the owner's idempotency keys, job IDs, results and
 * schedules, so that only the disk limits their number. Only the leader uses it.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";

/** The first character of a key, which names the kind of its entry. It is permanent. */
export const ENTRY_KINDS = {
  idempotencyKey: "k",
  jobId: "j",
  outcome: "o",
  replacedJob: "r",
  resetHistory: "e",
  schedule: "s",
  scheduleAuthor: "a",
  scheduleAuthorCreation: "c",
} as const;

/** A key in the ledger of a log. Jobs and schedules belong to their topic's first log. */
export interface LedgerKey {
  readonly ownerId: LogId;
  readonly key: string;
}

/** An entry to write. It replaces the earlier entries of its key. */
export interface NewEntry extends LedgerKey {
  readonly value: Uint8Array;
  /** The time after which the entry expires, or Infinity. */
  readonly ttlMs: number;
  /**
   * The offsets that are stored with the entry once the write is decided: those of the
   * write's result, or that of one record, by its index in an append of the write.
   * "copy" is for `toCopy`.
   */
  readonly stamp?:
    | "result"
    | "copy"
    | { readonly append: number; readonly record: number };
}

/** A stored entry. */
export interface LedgerEntry extends LedgerKey {
  readonly value: Uint8Array;
  /** The offsets that `NewEntry.stamp` has selected. */
  readonly offsets: readonly number[];
  /** Whether its time has passed. An expired entry stays until it is swept. */
  readonly isExpired: boolean;
  /** The time until it expires. It is negative afterwards. */
  readonly remainingMs: number;
  /** The offset of its record in the ledger. */
  readonly offset: number;
  readonly appendTimeMs: number;
  /** The value of that record. */
  readonly stored: Uint8Array;
}

/** Returns the entry that writes a stored one again, with the same offsets and expiry. */
export function toCopy({ ownerId, key, stored }: LedgerEntry): NewEntry {
  return { ownerId, key, value: stored, ttlMs: Infinity, stamp: "copy" };
}

/** Returns a stored entry with another value, and the same offsets and expiry. */
export function withValue(entry: LedgerEntry, value: Uint8Array): LedgerEntry {
  // The value is the last field of the stored one.
  const head = entry.stored.subarray(
    0,
    entry.stored.length - entry.value.length,
  );
  return { ...entry, value, stored: concatBytes([head, value]) };
}

/** Returns the error for a write whose ledger does not exist. A retry creates it. */
export function ledgerMissingError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot store a key, job ID or result now: its topic has just been deleted or replaced",
    { outcome: "not_done" },
  );
}

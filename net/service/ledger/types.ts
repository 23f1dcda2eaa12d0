/**
 * The interface of ledgers. A ledger is a hidden log of keyed entries that belongs to
 * another log, its owner. It stores the owner's idempotency keys, job IDs, results and
 * schedules, so that only the disk limits their number. Only the leader uses it.
 */
import type {
  AtomicResult,
  AtomicWrite,
} from "../../../core/cluster/atomic_writes/commands.ts";
import type { LogId } from "../../../core/ids.ts";
import type { Call } from "../types.ts";

/** The first character of a key, which names the kind of its entry. It is permanent. */
export const ENTRY_KINDS = {
  idempotencyKey: "k",
  jobId: "j",
  outcome: "o",
  schedule: "s",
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
   */
  readonly stamp?:
    | "result"
    | { readonly append: number; readonly record: number };
}

/** A stored entry. */
export interface LedgerEntry extends LedgerKey {
  readonly value: Uint8Array;
  /** The offsets that `NewEntry.stamp` has selected. */
  readonly offsets: readonly number[];
  /** Whether its time has passed. An expired entry stays until it is swept. */
  readonly isExpired: boolean;
}

/** The ledgers of a Raft group. All methods reject if this node is not the leader. */
export interface LedgerStore {
  /** Reports whether a log has a ledger. */
  has(ownerId: LogId): boolean;
  /** Returns the logs that have a ledger. */
  listOwners(): LogId[];
  /** Creates a ledger if it is missing. For a call, it first raises the feature level. */
  create(ownerId: LogId, call?: Call): Promise<void>;
  /** Returns the newest entry of a key. It sees every write that has resolved, in any term. */
  get(key: LedgerKey, signal: AbortSignal): Promise<LedgerEntry | undefined>;
  /** Yields the newest `countMax` entries of a ledger, newest first, including replaced ones. */
  scanRecent(
    ownerId: LogId,
    countMax: number,
    signal: AbortSignal,
  ): AsyncIterable<LedgerEntry>;
  /**
   * Runs `action` while no other action holds one of the keys. The keys stay locked until
   * the outcome of the action's `write` is known, even if that write rejects.
   */
  withLocks<T>(
    keys: readonly LedgerKey[],
    action: () => Promise<T>,
  ): Promise<T>;
  /**
   * Applies an atomic write together with entries for existing ledgers. It resolves when
   * the entries are readable.
   */
  write(
    parts: Partial<Omit<AtomicWrite, "kind">>,
    entries: readonly NewEntry[],
  ): Promise<AtomicResult>;
}

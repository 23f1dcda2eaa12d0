/**
 * The records of a queue's store, which is a compacted log. Keys and layouts are
 * permanent, and a tombstone deletes a key:
 *
 *   jOFFSET     a job that waits or has returned, with its record
 *   dOFFSET     a dead job of a share group, whose record stays in the queue's log
 *   tRUN PAGE   a page of timers (timers.ts)
 *   kKEY        the chain of a key (key_chains.ts)
 *   qLINK KEY   one job in that chain
 */
import {
  enumeration,
  type Layout,
  listToEnd,
  optional,
  remainingBytes,
  struct,
  text,
  type ValueOf,
  varint,
} from "../../../../core/bytes/layout.ts";
import type { Timer } from "../../../../core/cluster/queues/store_state.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../../../core/limits.ts";

/** Maximum size of a stored job's record, which must fit into an atomic write. */
export const STORED_RECORD_BYTES_MAX = ATOMIC_WRITE_BYTES_MAX + 64 * 1024;

/** The number that a page token adds to a position, to distinguish it from an offset. */
export const STORE_PAGE_BASE = 5e14;

/** The first character of a key, which names the kind of its record. */
export const KEY_KINDS = {
  job: "j",
  deadJob: "d",
  page: "t",
  chain: "k",
  link: "q",
} as const;

/** The layout of a job. */
export const STORED_JOB = struct({
  offset: varint,
  /**
   * A "delayed" or "retrying" job has a timer. A "blocked" job is in the chain of its
   * key, or has returned in its turn. Only a "delayed" job has no place among the jobs
   * of its key yet.
   */
  state: enumeration(["delayed", "retrying", "blocked"]),
  /** The number of failed attempts, and the reason of the last. */
  attempts: varint,
  reason: text,
  dueMs: varint,
  /** The result of `toOrderKey` for its record. */
  key: optional(text),
  appendTimeMs: varint,
  /** The encoded record. It is empty if the job has ended, and only guards a chain. */
  record: remainingBytes,
});

/** A job in a store. */
export type StoredJob = ValueOf<typeof STORED_JOB>;

/** A job, and the offset of its entry in the store's log. */
export interface PlacedJob extends StoredJob {
  readonly position: number;
}

/** The layout of a dead job. */
export const DEAD_JOB = struct({
  offset: varint,
  attempts: varint,
  reason: text,
  /**
   * The record of a job that had returned from the store, which may be older than the
   * topic's retention. The job stays at least until `keptUntilMs`.
   */
  copy: optional(
    struct({
      keptUntilMs: varint,
      appendTimeMs: varint,
      record: remainingBytes,
    }),
  ),
});

/** A dead job of a share group. */
export type StoredDeadJob = ValueOf<typeof DEAD_JOB>;

/** The layout of a page of timers. */
export const TIMER_PAGE: Layout<readonly Timer[]> = listToEnd(
  struct({ dueMs: varint, offset: varint }),
);

/** The layout of a chain. */
export const CHAIN = struct({
  /** The offset of the job whose end releases the next jobs. */
  guard: varint,
  /** The numbers of the first link, and of that after the last. */
  firstLink: varint,
  endLink: varint,
});

/** The jobs of one key that wait in the store for an earlier one. */
export type Chain = ValueOf<typeof CHAIN>;

/** The layout of a link of a chain. */
export const LINK = struct({
  offset: varint,
  /** The append time in the job's entry. The retry of a dead job changes it. */
  appendTimeMs: varint,
});

/** The place of one job in a chain. */
export type Link = ValueOf<typeof LINK>;

/** Returns the key of a job. */
export function toJobKey(offset: number): string {
  return KEY_KINDS.job + offset;
}

/** Returns the key of a dead job. */
export function toDeadKey(offset: number): string {
  return KEY_KINDS.deadJob + offset;
}

/** Returns the key of a page of timers. */
export function toPageKey(runId: number, page: number): string {
  return `${KEY_KINDS.page}${runId} ${page}`;
}

/** Returns the key of a chain. */
export function toChainKey(chainKey: string): string {
  return KEY_KINDS.chain + chainKey;
}

/** Returns the key of a link of a chain. */
export function toLinkKey(chainKey: string, link: number): string {
  return `${KEY_KINDS.link}${link} ${chainKey}`;
}

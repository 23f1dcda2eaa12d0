/**
 * Branded number types for log IDs, offsets, Raft indexes and terms. Each is a
 * plain integer below 2^53 at run time; the brands keep them from being mixed
 * up.
 */

/**
 * The ID of a log within its Raft group. IDs start at 1, are below 2^32 and are
 * never reused; 0 means none.
 */
export type LogId = number & { readonly brand: "log_id" };

/** The position of a record in its log. Offsets start at 0 and have no gaps. */
export type Offset = number & { readonly brand: "offset" };

/**
 * The position of an entry in the Raft log. Indexes start at 1; 0 means none.
 */
export type LogIndex = number & { readonly brand: "log_index" };

/** A Raft term. Terms start at 1; 0 means none. */
export type Term = number & { readonly brand: "term" };

/** The log ID of entries that hold no records. */
export const NO_LOG = 0 as LogId;

/** The ID of the log "default", which every cluster starts with. */
export const DEFAULT_LOG_ID = 1 as LogId;

/** Casts a number to an `Offset` without validating it. */
export function offset(value: number): Offset {
  return value as Offset;
}

/** Casts a number to a `LogIndex` without validating it. */
export function logIndex(value: number): LogIndex {
  return value as LogIndex;
}

/** Casts a number to a `Term` without validating it. */
export function term(value: number): Term {
  return value as Term;
}

/**
 * A position between two entries of the Raft log, identified by the index and
 * term of the preceding entry.
 */
export interface LogPoint {
  readonly index: LogIndex;
  readonly term: Term;
}

/** The position before the first entry of a new log. */
export const LOG_START: LogPoint = {
  index: logIndex(0),
  term: term(0),
};

/**
 * The commands and results of atomic writes, which are the transactions of the native
 * API. Entries and snapshots store them, so the layouts are permanent.
 */
import {
  decode,
  encode,
  id64,
  type Layout,
  list,
  optionalVarint,
  remainingBytes,
  struct,
  text,
  trailing,
  u32,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import type { LogId } from "../../ids.ts";
import { CURSOR_FIELDS } from "../cursors/cursor_commands.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import { STORE_CHANGE } from "../queues/store_state.ts";

/** A command of the section. */
export type AtomicCommand = ValueOf<typeof COMMAND>;
/** The command that decides a write. */
export type AtomicWrite = Extract<AtomicCommand, { appends: unknown }>;
/** The change of one key of a ledger. */
export type EntryChange = ValueOf<typeof ENTRY>;
/** The records and the condition for one log. A write has each log once. */
export type AtomicAppend = AtomicWrite["appends"][number];
/** An idempotency key that an application has chosen. */
export type IdempotencyKey = ValueOf<typeof IDEMPOTENCY_KEY>;
/** The identity of a producer's request. */
export type RequestKey = Pick<AtomicCommand, keyof typeof REQUEST_FIELDS>;
/** The result of a command. */
export type AtomicResult = ValueOf<typeof RESULT>;

/** A varint length, followed by that many bytes. Reading returns a view. */
export const BYTES: Layout<Uint8Array> = {
  read: (reader) => reader.raw(reader.varint()),
  write(writer, value) {
    writer.varint(value.length);
    writer.raw(value);
  },
};

/** The fields of a `RequestKey`. */
export const REQUEST_FIELDS = {
  producerId: id64,
  /** The sequence number, or 0 if the request is not idempotent. */
  sequence: varint,
  /** A checksum of the request, which distinguishes a retry from a reused number. */
  checksum: u32,
} as const;

const IDEMPOTENCY_KEY = struct({
  /** The log that the key belongs to. */
  logId: LOG_ID,
  /** A hash of the log ID and the key. */
  digest: text,
  /** A checksum of the logs, cursors and jobs that the request names. */
  targets: u32,
  /** A checksum of the subject, for the accounting of the table. */
  owner: u32,
  ttlMs: varint,
});

const WRITE_FIELDS = {
  ...REQUEST_FIELDS,
  appends: list(struct({
    /** The position in the request's appends, which the partitions of a topic share. */
    position: varint,
    logId: LOG_ID,
    expectedOffset: optionalVarint,
    count: varint,
    records: BYTES,
  })),
  commits: list(struct({
    ...CURSOR_FIELDS,
    epoch: varint,
    from: optionalVarint,
    offset: varint,
  })),
  jobs: list(struct({ ...CURSOR_FIELDS, epoch: varint, offset: varint })),
} as const;

const ENTRY = struct({
  key: BYTES,
  value: BYTES,
  ttlMs: optionalVarint,
  /** The offsets to store with the entry. */
  stamp: union({
    none: variant(0, {}),
    result: variant(1, {}),
    record: variant(2, { append: varint, record: varint }),
    /** `value` is that of a stored record, and already has its offsets and expiry. */
    copy: variant(3, {}),
  }),
});

const LEDGER_WRITE_FIELDS = {
  ...WRITE_FIELDS,
  ledgers: list(struct({ logId: LOG_ID, entries: list(ENTRY) })),
} as const;

const COMMAND = union({
  write: variant(1, {
    ...WRITE_FIELDS,
    idempotencyKey: trailing(IDEMPOTENCY_KEY),
  }),
  /** Stores the leader's rejection of a request, so that no copy of it is applied. */
  reject: variant(2, { ...REQUEST_FIELDS, error: remainingBytes }),
  /** Like `reject`, unless a write with the idempotency key has been applied. */
  reject_if_new: variant(3, {
    ...REQUEST_FIELDS,
    idempotencyKey: IDEMPOTENCY_KEY,
    error: remainingBytes,
  }),
  /** Like `write`, with entries for ledgers. */
  ledger_write: variant(4, LEDGER_WRITE_FIELDS),
  /** Stores the result of a request whose key is in a ledger. */
  known_key: variant(5, { ...REQUEST_FIELDS, result: remainingBytes }),
  /** Like `ledger_write`, with a change of a queue's store. */
  store_write: variant(6, { ...LEDGER_WRITE_FIELDS, change: STORE_CHANGE }),
});

/** The position of the failed part in the request's appends, commits or jobs. */
const FAILED_PART = { position: varint } as const;

/** The partition of each offset of a result. Older results lack it. */
export const PARTITIONS = trailing(list(varint));

const RESULT = union({
  /** `offsets` has the first offset at each position. */
  applied: variant(1, { offsets: list(varint), partitions: PARTITIONS }),
  rejected: variant(2, { error: remainingBytes }),
  /** The result is gone. `sequence` is the last request that the producer has sent. */
  superseded: variant(3, { sequence: varint }),
  log_missing: variant(4, FAILED_PART),
  log_conflict: variant(5, { ...FAILED_PART, nextOffset: varint }),
  cursor_missing: variant(6, FAILED_PART),
  cursor_fenced: variant(7, FAILED_PART),
  cursor_conflict: variant(8, { ...FAILED_PART, nextOffset: varint }),
  job_lost: variant(9, FAILED_PART),
  /** The producer has used the sequence number for a different request. */
  reused: variant(10, {}),
  /** An earlier write had the same idempotency key. `offsets` is its result. */
  duplicate: variant(11, { offsets: list(varint), partitions: PARTITIONS }),
  /** An earlier write had the same idempotency key, but other targets. */
  key_reused: variant(12, {}),
  /** The table of idempotency keys is full. This result is not stored. */
  key_table_full: variant(13, {}),
  /** A ledger of the write was deleted. This result is not stored. */
  ledger_missing: variant(14, {}),
  /** The queue, its store or one of the jobs to park has changed. */
  store_conflict: variant(15, {}),
});

/** Reports whether a command is a write, as opposed to a result of the leader. */
export function isWrite(command: AtomicCommand): command is AtomicWrite {
  return "appends" in command;
}

/** Reports whether a command does nothing but store existing ledger entries again. */
export function isCopy(command: AtomicCommand): boolean {
  if (command.kind !== "ledger_write") return false;
  const { appends, commits, jobs, ledgers } = command;
  return appends.length + commits.length + jobs.length === 0 &&
    ledgers.every(({ entries }) =>
      entries.every(({ stamp }) => stamp.kind === "copy")
    );
}

/** Returns the logs that a command appends to or has a condition on. */
export function listTargetLogs(command: AtomicCommand): LogId[] {
  if (!isWrite(command)) return [];
  const ledgers = "ledgers" in command ? command.ledgers : [];
  return [...command.appends, ...ledgers].map(({ logId }) => logId);
}

/** Encodes a command. */
export function encodeAtomicCommand(command: AtomicCommand): Uint8Array {
  return encode(COMMAND, command);
}

/** Decodes a command. Throws `corrupt` if it is malformed. */
export function decodeAtomicCommand(bytes: Uint8Array): AtomicCommand {
  return decode(COMMAND, bytes, "an atomic write");
}

/** Encodes a result, in a buffer of its exact size. */
export function encodeAtomicResult(result: AtomicResult): Uint8Array {
  return encode(RESULT, result).slice();
}

/** Decodes a result. Throws `corrupt` if it is malformed. */
export function decodeAtomicResult(bytes: Uint8Array): AtomicResult {
  return decode(RESULT, bytes, "the result of an atomic write");
}

/** The commands of the transactions section and their results. The layouts are permanent. */
import {
  decode,
  encode,
  enumeration,
  id64,
  type Layout,
  listToEnd,
  optional,
  struct,
  trailing,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { tryCall } from "../../errors.ts";
import { GROUP_COMMIT, STRING } from "../groups/consumer_group_codec.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import type { Command } from "../replicated_state.ts";
import type { ProducerEpoch } from "./types.ts";
import { TRANSACTIONS } from "../section_tags.ts";

/** The layout of a `ProducerEpoch`. */
export const PRODUCER_EPOCH: Layout<ProducerEpoch> = struct({
  producerId: id64,
  epoch: varint,
});

/** The fields with which a producer identifies itself. The epoch must not be negative. */
const PRODUCER_FIELDS = {
  id: STRING,
  producerId: id64,
  epoch: varint,
} as const;

const COMMAND = union({
  /** Starts a new epoch, and aborts the open transaction. */
  init: variant(1, {
    id: STRING,
    /** The owner of a new ID. For an existing ID, it must be the stored owner. */
    owner: STRING,
    timeoutMs: varint,
    /** An unused producer ID, in case the ID is new or its epochs are exhausted. */
    newProducerId: id64,
    /** The epoch that the producer has, unless it has just started. */
    current: optional(PRODUCER_EPOCH),
  }),
  /** Opens a transaction if none is open, and adds all of the logs or none. */
  add: variant(2, { ...PRODUCER_FIELDS, logIds: listToEnd(LOG_ID) }),
  /** Adds group offsets to the open transaction. Deleted logs are skipped. */
  offsets: variant(3, { ...PRODUCER_FIELDS, commit: GROUP_COMMIT }),
  /** Commits or aborts the open transaction. A retry has the same result. */
  end: variant(4, {
    ...PRODUCER_FIELDS,
    outcome: enumeration(["committed", "aborted"]),
  }),
  /** Aborts the transaction that an entry opened, and fences its epoch. */
  expire: variant(5, {
    id: STRING,
    openedIndex: varint,
    cause: enumeration(["timeout", "operator"]),
  }),
  /** Drops the aborted ranges that end at or before an offset, unless they end their log. */
  forget: variant(6, {
    ends: listToEnd(struct({ logId: LOG_ID, offset: varint })),
  }),
  /** Removes a bounded number of the IDs that have been idle since before a time. */
  evict: variant(7, { idleBeforeMs: varint }),
  /** Aborts all open transactions after a recovery, and fences their epochs and all compacted IDs. */
  abort_all: variant(8, {}),
  /** Compacts those of the IDs that are idle and still have the given epoch. */
  compact: variant(9, {
    ids: listToEnd(struct({ id: STRING, epoch: varint })),
  }),
  /** Removes a bounded number of the compacted IDs that have been idle since before a time. */
  evict_compacted: variant(10, { idleBeforeMs: varint }),
});

/** A command for the transactions section. */
export type TransactionCommand = ValueOf<typeof COMMAND>;

/** The statuses of a command, indexed by their code in the response. */
const STATUSES = [
  "done",
  // The epoch is not the current one.
  "fenced",
  // The transactional ID is unknown or has another producer ID.
  "unknown_producer",
  // The transaction is not open, or it ended with the opposite outcome.
  "invalid_state",
  // `init`: the ID belongs to another subject.
  "not_owner",
  // `init`: the ID is empty or too long.
  "invalid_id",
  // `init`: the new producer ID is in use. Retry with another.
  "producer_id_taken",
  // `add`: the log `logId` does not exist.
  "log_deleted",
  // `add`: the log `logId` has no room for the label that allows gaps.
  "label_limit",
  // `add`, `offsets`: the open transactions have reached a limit. Retry later.
  "overloaded",
  // `offsets`: the group cannot store the offsets. See `OffsetResult`.
  "cursor_taken",
  "group_taken",
  "limit_reached",
] as const;

/** The status of a command. */
export type TransactionStatus = typeof STATUSES[number];

const RESULT = struct({
  status: enumeration(STATUSES),
  /** The producer's ID and epoch after a successful `init`. */
  producer: optional(PRODUCER_EPOCH),
  /** The log that made an `add` fail. */
  logId: trailing(LOG_ID),
});

/** The result of a command. */
export type TransactionResult = ValueOf<typeof RESULT>;

/** Encodes a command. */
export function encodeTransactionCommand(command: TransactionCommand): Command {
  return { section: TRANSACTIONS, bytes: encode(COMMAND, command) };
}

/** Decodes a command. Returns undefined if it is malformed or for another section. */
export function tryDecodeTransactionCommand(
  { section, bytes }: Command,
): TransactionCommand | undefined {
  if (section !== TRANSACTIONS) return undefined;
  return tryCall(
    () => decode(COMMAND, bytes, "a transaction command"),
    "corrupt",
  );
}

/** Reports whether a command can end an open transaction. */
export function mayEndTransaction(command: Command): boolean {
  const kind = tryDecodeTransactionCommand(command)?.kind;
  return kind === "end" || kind === "expire" || kind === "init";
}

/** Encodes the response to a command. */
export function encodeTransactionResult(result: TransactionResult): Uint8Array {
  return encode(RESULT, result);
}

/** Decodes the response to a command. Throws `corrupt` if it is malformed. */
export function decodeTransactionResult(bytes: Uint8Array): TransactionResult {
  return decode(RESULT, bytes, "the result of a transaction command");
}

/**
 * The commands that change work queues. Commands are stored in log entries, so
 * the layouts are permanent.
 */
import {
  convert,
  decode,
  encode,
  type Layout,
  listToEnd,
  optionalVarint,
  text,
  u8,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import type { LogId } from "../../ids.ts";
import { CURSOR_FIELDS } from "../cursors/cursor_commands.ts";

/** The retry and ordering settings of a queue. */
export interface QueueSettings {
  /** Number of failed attempts after which a job becomes a dead letter. */
  readonly attemptsMax: number;
  /** Delay before the second attempt. Each further delay doubles. */
  readonly retryMs: number;
  /** Whether jobs with the same key run sequentially in offset order. */
  readonly isByKey: boolean;
}

/**
 * The outcome of one job, or of `count` consecutive jobs. "dead" means that the
 * job has failed permanently. A "settle" command stores outcomes in the
 * replicated state.
 */
export type Outcome =
  | {
    /**
     * "deleted" means that the records were removed from the log before the
     * jobs were done.
     */
    readonly kind: "done" | "deleted";
    readonly offset: number;
    readonly count: number;
  }
  | {
    readonly kind: "retry";
    readonly offset: number;
    /** Number of failed attempts so far. */
    readonly attempts: number;
    readonly dueMs: number;
    /** The failure reason, at most 255 bytes. May be empty. */
    readonly reason: string;
  }
  | {
    readonly kind: "dead";
    readonly offset: number;
    readonly attempts: number;
    /** The failure reason, at most 255 bytes. */
    readonly reason: string;
  }
  | {
    /** A job that has returned from the store was trimmed, or its record is lost. */
    readonly kind: "dropped";
    readonly offset: number;
  };

/** A command for the queues section. */
export type QueueCommand =
  | Exclude<StoredCommand, { kind: "open" | "open_private" }>
  | Extract<StoredCommand, { kind: "open" }> & {
    /** Whether a new queue is private, and a private one stays so. */
    readonly isPrivate?: boolean;
  };

type StoredCommand = ValueOf<typeof STORED_COMMAND>;

const RANGE_FIELDS = { offset: varint, count: varint } as const;
const RETRY_FIELDS = {
  offset: varint,
  attempts: varint,
  dueMs: varint,
} as const;

/** The stored form of an `Outcome`. */
const STORED_OUTCOME = union({
  done: variant(1, RANGE_FIELDS),
  retry_without_reason: variant(2, RETRY_FIELDS),
  dead: variant(3, { offset: varint, attempts: varint, reason: text }),
  retry: variant(4, { ...RETRY_FIELDS, reason: text }),
  deleted: variant(5, RANGE_FIELDS),
  dropped: variant(6, { offset: varint }),
}, "an outcome has an unknown kind");

/** The layout of an `Outcome`. */
export const OUTCOME: Layout<Outcome> = convert<
  Outcome,
  ValueOf<typeof STORED_OUTCOME>
>(
  STORED_OUTCOME,
  {
    toStored: (outcome) =>
      outcome.kind === "retry" && outcome.reason === ""
        ? { ...outcome, kind: "retry_without_reason" }
        : outcome,
    fromStored: (stored) =>
      stored.kind === "retry_without_reason"
        ? { ...stored, kind: "retry", reason: "" }
        : stored,
  },
);

/** A byte that is 0 for undefined, 1 for false and 2 for true. */
const OPTIONAL_BOOLEAN: Layout<boolean | undefined> = convert(u8, {
  toStored: (value) => value === undefined ? 0 : value ? 2 : 1,
  fromStored: (code) => code === 0 ? undefined : code === 2,
});

/** A queue and its epoch. A command with a stale epoch is rejected. */
export const QUEUE_FIELDS = { ...CURSOR_FIELDS, epoch: varint } as const;

const OPEN_CODE = 1;
const OPEN_PRIVATE_CODE = 7;

const OPEN_FIELDS = {
  ...CURSOR_FIELDS,
  /** The initial offset, used if the cursor does not exist. */
  offset: varint,
  attemptsMax: optionalVarint,
  retryMs: optionalVarint,
  isByKey: OPTIONAL_BOOLEAN,
  createdBy: text,
} as const;

const STORED_COMMAND = union({
  /**
   * Turns a cursor into a queue, or changes the `QueueSettings` of an existing
   * queue. A setting that is undefined is left unchanged.
   */
  open: variant(OPEN_CODE, OPEN_FIELDS),
  settle: variant(2, { ...QUEUE_FIELDS, outcomes: listToEnd(OUTCOME) }),
  /**
   * Confirms that the queue's dead letters (permanently failed jobs) up to
   * sequence number `letterNumber` have been appended to the dead-letter log.
   */
  buried: variant(3, { ...QUEUE_FIELDS, letterNumber: varint }),
  join: variant(4, { ...QUEUE_FIELDS, worker: text, leaseMs: varint }),
  leave: variant(5, { ...QUEUE_FIELDS, worker: text }),
  /** Allows the leader to assign the jobs below `endOffset` to registered workers. */
  reserve: variant(6, { ...QUEUE_FIELDS, endOffset: varint }),
  open_private: variant(OPEN_PRIVATE_CODE, OPEN_FIELDS),
});

const COMMAND: Layout<QueueCommand> = convert<QueueCommand, StoredCommand>(
  STORED_COMMAND,
  {
    toStored: (command) =>
      command.kind === "open" && command.isPrivate
        ? { ...command, kind: "open_private" }
        : command,
    fromStored: (stored) =>
      stored.kind === "open_private"
        ? { ...stored, kind: "open", isPrivate: true }
        : stored,
  },
);

/** Encodes a queue command. */
export function encodeQueueCommand(command: QueueCommand): Uint8Array {
  return encode(COMMAND, command);
}

/** Returns an upper bound on the encoded size of an outcome. */
export function outcomeBytesMax(outcome: Outcome): number {
  return 24 + ("reason" in outcome ? 3 * outcome.reason.length : 0);
}

/** Decodes a queue command. Throws `corrupt` if it is malformed. */
export function decodeQueueCommand(bytes: Uint8Array): QueueCommand {
  return decode(COMMAND, bytes, "a queue command");
}

/**
 * Returns the log ID of an `open` command, or undefined for any other command.
 * Throws `corrupt` if an `open` command is malformed.
 */
export function findOpenedQueueLogId(bytes: Uint8Array): LogId | undefined {
  const isOpen = bytes[0] === OPEN_CODE || bytes[0] === OPEN_PRIVATE_CODE;
  return isOpen ? decodeQueueCommand(bytes).logId : undefined;
}

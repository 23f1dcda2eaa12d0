/**
 * Encodes and decodes the commands that change work queues. A command is a
 * one-byte operation followed by its fields. Commands are stored in log
 * entries, so the layout is permanent.
 *
 *    1 open     cursor | offset | attempts | retry in ms | by key u8 | creator
 *    2 settle   cursor | epoch | to the end: { outcome u8 | its fields }
 *               1 done     first offset | count
 *               2 retry    offset | attempts | due time in ms
 *               3 dead     offset | attempts | reason
 *               4 retry    offset | attempts | due time in ms | reason
 *               5 deleted  first offset | count
 *    3 buried   cursor | epoch | dead letter number
 *    4 join     cursor | epoch | worker | lease in ms
 *    5 leave    cursor | epoch | worker
 *    cursor     log id | name
 *
 * Numbers are varints, and strings are prefixed with a one-byte length. In
 * `open`, a setting is 0 for no change and n + 1 for n. Outcomes 4 and 5
 * require feature level 3.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import type { LogId } from "../ids.ts";
import type { CursorRef } from "./cursor_commands.ts";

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
  };

/**
 * Identifies a queue at a specific epoch. A command with a stale epoch is
 * rejected.
 */
type QueueEpochRef = CursorRef & { readonly epoch: number };

/** A command for the queues section. */
export type QueueCommand =
  | CursorRef & Partial<QueueSettings> & {
    /**
     * Turns a cursor into a queue, or changes the settings of an existing
     * queue.
     */
    readonly kind: "open";
    /** The initial offset, used if the cursor does not exist. */
    readonly offset: number;
    readonly createdBy: string;
  }
  | QueueEpochRef & {
    readonly kind: "settle";
    readonly outcomes: readonly Outcome[];
  }
  | QueueEpochRef & {
    /**
     * Confirms that the queue's dead letters (permanently failed jobs) up to
     * sequence number `letterNumber` have been appended to the dead-letter log.
     */
    readonly kind: "buried";
    readonly letterNumber: number;
  }
  | QueueEpochRef & {
    readonly kind: "join";
    readonly worker: string;
    readonly leaseMs: number;
  }
  | QueueEpochRef & { readonly kind: "leave"; readonly worker: string };

const KINDS = ["open", "settle", "buried", "join", "leave"] as const;
const OUTCOME_KINDS = [
  "done",
  "retry",
  "dead",
  "retry_with_reason",
  "deleted",
] as const;

/** Encodes a queue command. */
export function encodeQueueCommand(command: QueueCommand): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(KINDS.indexOf(command.kind) + 1);
  writer.varint(command.logId);
  writer.text(command.name);
  if (command.kind === "open") {
    writer.varint(command.offset);
    writeOptional(writer, command.attemptsMax);
    writeOptional(writer, command.retryMs);
    const { isByKey } = command;
    writer.u8(isByKey === undefined ? 0 : isByKey ? 2 : 1);
    writer.text(command.createdBy);
    return writer.finish();
  }
  writer.varint(command.epoch);
  switch (command.kind) {
    case "settle":
      for (const outcome of command.outcomes) writeOutcome(writer, outcome);
      break;
    case "buried":
      writer.varint(command.letterNumber);
      break;
    case "join":
      writer.text(command.worker);
      writer.varint(command.leaseMs);
      break;
    case "leave":
      writer.text(command.worker);
      break;
    default:
      return unreachable(command);
  }
  return writer.finish();
}

/** Returns an upper bound on the encoded size of an outcome. */
export function outcomeBytesMax(outcome: Outcome): number {
  return 24 + ("reason" in outcome ? 3 * outcome.reason.length : 0);
}

/**
 * Reports whether an outcome requires the job history feature (feature level
 * 3).
 */
export function requiresJobHistory(outcome: Outcome): boolean {
  return outcome.kind === "deleted" ||
    (outcome.kind === "retry" && outcome.reason !== "");
}

/**
 * Returns the closest equivalent of an outcome that version 0.2.0 can apply.
 */
export function withoutJobHistory(outcome: Outcome): Outcome {
  if (outcome.kind === "deleted") return { ...outcome, kind: "done" };
  return outcome.kind === "retry" ? { ...outcome, reason: "" } : outcome;
}

/** Decodes a queue command. Throws `corrupt` if it is malformed. */
export function decodeQueueCommand(bytes: Uint8Array): QueueCommand {
  const reader = new ByteReader(bytes, "a queue command");
  const kind = KINDS[reader.u8() - 1];
  if (kind === undefined) return reader.fail("its kind is unknown");
  const ref = { logId: reader.varint() as LogId, name: reader.text() };
  const command = kind === "open"
    ? { kind, ...ref, ...readOpenFields(reader) }
    : readEpochCommand(reader, kind, { ...ref, epoch: reader.varint() });
  reader.end();
  return command;
}

/**
 * Returns the log ID of an `open` command, or undefined for any other command.
 * Throws `corrupt` if an `open` command is malformed.
 */
export function findOpenedQueueLogId(bytes: Uint8Array): LogId | undefined {
  const isOpen = KINDS[(bytes[0] ?? 0) - 1] === "open";
  return isOpen ? decodeQueueCommand(bytes).logId : undefined;
}

function readOpenFields(reader: ByteReader) {
  const offset = reader.varint();
  const attemptsMax = readOptional(reader);
  const retryMs = readOptional(reader);
  const byKeyCode = reader.u8();
  return {
    offset,
    ...(attemptsMax !== undefined && { attemptsMax }),
    ...(retryMs !== undefined && { retryMs }),
    ...(byKeyCode > 0 && { isByKey: byKeyCode === 2 }),
    createdBy: reader.text(),
  };
}

function readEpochCommand(
  reader: ByteReader,
  kind: Exclude<QueueCommand["kind"], "open">,
  ref: QueueEpochRef,
): QueueCommand {
  switch (kind) {
    case "settle": {
      const outcomes: Outcome[] = [];
      while (!reader.isAtEnd) outcomes.push(readOutcome(reader));
      return { kind, ...ref, outcomes };
    }
    case "buried":
      return { kind, ...ref, letterNumber: reader.varint() };
    case "join": {
      const worker = reader.text();
      return { kind, ...ref, worker, leaseMs: reader.varint() };
    }
    case "leave":
      return { kind, ...ref, worker: reader.text() };
  }
}

function writeOutcome(writer: ByteWriter, outcome: Outcome): void {
  const isRetryWithReason = outcome.kind === "retry" && outcome.reason !== "";
  writer.u8(
    OUTCOME_KINDS.indexOf(
      isRetryWithReason ? "retry_with_reason" : outcome.kind,
    ) +
      1,
  );
  writer.varint(outcome.offset);
  if ("count" in outcome) return writer.varint(outcome.count);
  writer.varint(outcome.attempts);
  if (outcome.kind === "retry") writer.varint(outcome.dueMs);
  if (outcome.kind === "dead" || isRetryWithReason) writer.text(outcome.reason);
}

function readOutcome(reader: ByteReader): Outcome {
  const kind = OUTCOME_KINDS[reader.u8() - 1];
  if (kind === undefined) return reader.fail("an outcome has an unknown kind");
  const offset = reader.varint();
  if (kind === "done" || kind === "deleted") {
    return { kind, offset, count: reader.varint() };
  }
  const attempts = reader.varint();
  if (kind === "dead") return { kind, offset, attempts, reason: reader.text() };
  const dueMs = reader.varint();
  const reason = kind === "retry_with_reason" ? reader.text() : "";
  return { kind: "retry", offset, attempts, dueMs, reason };
}

function writeOptional(writer: ByteWriter, value: number | undefined): void {
  writer.varint(value === undefined ? 0 : value + 1);
}

function readOptional(reader: ByteReader): number | undefined {
  const value = reader.varint();
  return value === 0 ? undefined : value - 1;
}

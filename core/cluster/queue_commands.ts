/**
 * What changes the work queues of a group, as bytes: the operation in one byte,
 * then its fields. Permanent, as entries hold them.
 *
 *    1 open     cursor | offset | attempts | retry in ms | by key u8 | creator
 *    2 settle   cursor | epoch | to the end: { outcome u8 | its fields }
 *               1 done   first offset | count
 *               2 retry  offset | attempts | due in ms since the epoch
 *               3 dead   offset | attempts | reason
 *               4 retry  offset | attempts | due in ms | reason       level 3
 *               5 deleted  first offset | count                       level 3
 *    3 buried   cursor | epoch | letter
 *    4 join     cursor | epoch | worker | lease in ms
 *    5 leave    cursor | epoch | worker
 *    cursor     id of the log | name
 *
 * Numbers are varints, texts have their length in one byte. In `open` a number is
 * 0 for "as it is", and n + 1 for n.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../byte_codec.ts";
import type { LogId } from "../ids.ts";
import type { CursorRef } from "./cursor_commands.ts";

/** How a queue treats its jobs. */
export interface QueueSettings {
  /** A job that failed this often is dead. */
  readonly attemptsMax: number;
  /** Before the second attempt; each further delay is twice as long. */
  readonly retryMs: number;
  /** Jobs of one key run one after another, in their order. */
  readonly isByKey: boolean;
}

/** What became of a job, or of `count` consecutive jobs. */
export type Outcome =
  | {
    /** "deleted": the records were removed from the log before they were done. */
    readonly kind: "done" | "deleted";
    readonly offset: number;
    readonly count: number;
  }
  | {
    readonly kind: "retry";
    readonly offset: number;
    /** How often it has failed. */
    readonly attempts: number;
    readonly dueMs: number;
    /** At most 255 bytes; empty if there is none. */
    readonly reason: string;
  }
  | {
    readonly kind: "dead";
    readonly offset: number;
    readonly attempts: number;
    /** At most 255 bytes. */
    readonly reason: string;
  };

/** A change under the epoch that the queue had when it was decided. */
type OfEpoch = CursorRef & { readonly epoch: number };

export type QueueCommand =
  | CursorRef & Partial<QueueSettings> & {
    /** Makes the cursor a queue, or changes the settings of one. */
    readonly kind: "open";
    /** Where it begins if the cursor does not exist. */
    readonly offset: number;
    readonly createdBy: string;
  }
  | OfEpoch & { readonly kind: "settle"; readonly outcomes: readonly Outcome[] }
  | OfEpoch & {
    /** Dead letters up to this number are in their log. */
    readonly kind: "buried";
    readonly letter: number;
  }
  | OfEpoch & {
    readonly kind: "join";
    readonly worker: string;
    readonly leaseMs: number;
  }
  | OfEpoch & { readonly kind: "leave"; readonly worker: string };

const KINDS = ["open", "settle", "buried", "join", "leave"] as const;
const OUTCOMES = ["done", "retry", "dead", "explained", "deleted"] as const;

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
      writer.varint(command.letter);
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

/** Returns an upper bound of an outcome's encoded size. */
export function outcomeBytesMax(outcome: Outcome): number {
  return 24 + ("reason" in outcome ? 3 * outcome.reason.length : 0);
}

/** Reports whether an outcome needs the feature `jobHistory`. */
export function isHistory(outcome: Outcome): boolean {
  return outcome.kind === "deleted" ||
    (outcome.kind === "retry" && outcome.reason !== "");
}

/** Returns the nearest outcome that version 0.2.0 can apply. */
export function withoutHistory(outcome: Outcome): Outcome {
  if (outcome.kind === "deleted") return { ...outcome, kind: "done" };
  return outcome.kind === "retry" ? { ...outcome, reason: "" } : outcome;
}

/** Throws `corrupt`. */
export function decodeQueueCommand(bytes: Uint8Array): QueueCommand {
  const reader = new ByteReader(bytes, "a command on queues");
  const kind = KINDS[reader.u8() - 1];
  if (kind === undefined) return reader.fail("its kind is not known");
  const ref = { logId: reader.varint() as LogId, name: reader.text() };
  const command = kind === "open"
    ? { kind, ...ref, ...readOpening(reader) }
    : readChange(reader, kind, { ...ref, epoch: reader.varint() });
  reader.end();
  return command;
}

/** Returns the log of an `open` command without decoding others. Throws `corrupt`. */
export function logOfOpenedQueue(bytes: Uint8Array): LogId | undefined {
  const isOpen = KINDS[(bytes[0] ?? 0) - 1] === "open";
  return isOpen ? decodeQueueCommand(bytes).logId : undefined;
}

function readOpening(reader: ByteReader) {
  const offset = reader.varint();
  const attemptsMax = readOptional(reader);
  const retryMs = readOptional(reader);
  const byKey = reader.u8();
  return {
    offset,
    ...(attemptsMax !== undefined && { attemptsMax }),
    ...(retryMs !== undefined && { retryMs }),
    ...(byKey > 0 && { isByKey: byKey === 2 }),
    createdBy: reader.text(),
  };
}

function readChange(
  reader: ByteReader,
  kind: Exclude<QueueCommand["kind"], "open">,
  ref: OfEpoch,
): QueueCommand {
  switch (kind) {
    case "settle": {
      const outcomes: Outcome[] = [];
      while (!reader.isAtEnd) outcomes.push(readOutcome(reader));
      return { kind, ...ref, outcomes };
    }
    case "buried":
      return { kind, ...ref, letter: reader.varint() };
    case "join": {
      const worker = reader.text();
      return { kind, ...ref, worker, leaseMs: reader.varint() };
    }
    case "leave":
      return { kind, ...ref, worker: reader.text() };
  }
}

function writeOutcome(writer: ByteWriter, outcome: Outcome): void {
  const isExplained = outcome.kind === "retry" && outcome.reason !== "";
  writer.u8(OUTCOMES.indexOf(isExplained ? "explained" : outcome.kind) + 1);
  writer.varint(outcome.offset);
  if ("count" in outcome) return writer.varint(outcome.count);
  writer.varint(outcome.attempts);
  if (outcome.kind === "retry") writer.varint(outcome.dueMs);
  if (outcome.kind === "dead" || isExplained) writer.text(outcome.reason);
}

function readOutcome(reader: ByteReader): Outcome {
  const kind = OUTCOMES[reader.u8() - 1];
  if (kind === undefined) return reader.fail("an outcome is not known");
  const offset = reader.varint();
  if (kind === "done" || kind === "deleted") {
    return { kind, offset, count: reader.varint() };
  }
  const attempts = reader.varint();
  if (kind === "dead") return { kind, offset, attempts, reason: reader.text() };
  const dueMs = reader.varint();
  const reason = kind === "explained" ? reader.text() : "";
  return { kind: "retry", offset, attempts, dueMs, reason };
}

function writeOptional(writer: ByteWriter, value: number | undefined): void {
  writer.varint(value === undefined ? 0 : value + 1);
}

function readOptional(reader: ByteReader): number | undefined {
  const value = reader.varint();
  return value === 0 ? undefined : value - 1;
}

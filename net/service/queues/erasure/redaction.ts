/**
 * Removes the results and errors from the ledger entries of jobs. A redacted entry keeps
 * its expiry, the job's ID, its attempts and how it ended, so no answer becomes false.
 */
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import {
  decode,
  encode,
  remainingBytes,
  struct,
  text,
  varint,
} from "../../../../core/bytes/layout.ts";
import {
  ENTRY_KINDS,
  type LedgerEntry,
  withValue,
} from "../../ledger/types.ts";
import {
  decodeFailure,
  decodeOutcome,
  FAILURE,
  OUTCOME,
  POSITION,
} from "../outcomes/job_entries.ts";

/** The text that replaces an erased reason. */
const ERASED_REASON = "(erased)";
/** The start of the key of an outcome or a failure: its mark, partition and offset. */
const OUTCOME_KEY = /^o(\D?)(\d+) (\d+) /;
/** The fields that every entry with such a key starts with, whatever its mark. */
const OUTCOME_HEAD = struct({
  attempts: varint,
  reason: text,
  rest: remainingBytes,
});

/** The place of a job in its topic. */
export interface JobPosition {
  readonly partition: number;
  readonly offset: number;
}

/** Returns the job that an entry describes, or undefined for another kind of entry. */
export function findEntryJob(entry: LedgerEntry): JobPosition | undefined {
  if (entry.key.startsWith(ENTRY_KINDS.jobId)) {
    const { partition } = decodePosition(entry);
    return { partition, offset: entry.offsets[0]! };
  }
  const match = OUTCOME_KEY.exec(entry.key);
  if (match === null) return undefined;
  return { partition: Number(match[2]), offset: Number(match[3]) };
}

/** Returns the entry of a job without its result and errors, or undefined if it has none. */
export function redactEntry(entry: LedgerEntry): LedgerEntry | undefined {
  const value = redactValue(entry);
  const isUnchanged = value.length === entry.value.length &&
    value.every((byte, at) => byte === entry.value[at]);
  return isUnchanged ? undefined : withValue(entry, value);
}

/**
 * Returns the part of an expired entry that lookups still read: how its job ended,
 * without the result. Other kinds of entries have no such part.
 */
export function getExpiredRemainder(
  entry: LedgerEntry,
): LedgerEntry | undefined {
  const mark = OUTCOME_KEY.exec(entry.key)?.[1];
  if (mark !== "") return mark === undefined ? undefined : entry;
  const outcome = decodeOutcome(entry);
  const result = outcome.result && EMPTY_BYTES;
  return withValue(entry, encode(OUTCOME, { ...outcome, result }));
}

function redactValue(entry: LedgerEntry): Uint8Array {
  if (entry.key.startsWith(ENTRY_KINDS.jobId)) {
    const position = decodePosition(entry);
    const history = position.history && redactFailure(position.history);
    return encode(POSITION, { ...position, history });
  }
  const mark = OUTCOME_KEY.exec(entry.key)?.[1];
  if (mark === "!") return encode(FAILURE, redactFailure(decodeFailure(entry)));
  if (mark === undefined) return entry.value;
  if (mark !== "") {
    const head = decode(OUTCOME_HEAD, entry.value, "the ending of a job");
    return encode(OUTCOME_HEAD, redactReason(head));
  }
  const outcome = decodeOutcome(entry);
  // An absent result means a cancellation, and an empty one a job that returned nothing.
  const result = outcome.result && EMPTY_BYTES;
  return encode(OUTCOME, { ...redactReason(outcome), result });
}

function redactFailure<Failure extends { reason: string; stack: string }>(
  failure: Failure,
): Failure {
  return { ...redactReason(failure), stack: "" };
}

function redactReason<Value extends { reason: string }>(value: Value): Value {
  return { ...value, reason: value.reason && ERASED_REASON };
}

function decodePosition({ value }: LedgerEntry) {
  return decode(POSITION, value, "the position of a job");
}

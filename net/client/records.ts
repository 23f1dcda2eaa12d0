/**
 * Records as programs give and take them: texts, bytes, records with keys, or batches
 * that a program encodes itself, and each record that the log sends.
 */
import {
  bytes,
  describeType,
  invalidArgumentError,
  tryToBytes,
} from "../../core/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { varintLength, writeVarint } from "../../core/bytes.ts";
import {
  checkNotBefore,
  type NotBeforeWarning,
} from "../../core/log/job_headers.ts";
import { encodeRecords, type NewRecord } from "../../core/log/record.ts";
import {
  newRecordsOf,
  type RecordInput,
  recordOf,
} from "../../core/log/record_input.ts";
import {
  checkRecords,
  type DecodedRecord,
  decodeRecords as decode,
} from "../../core/log/record_walk.ts";
import { warnOnce } from "../os/options.ts";
import {
  type ConsumeBatch,
  TAG_RECORDS,
  WIRE_BYTES,
} from "../rpc/log_messages.ts";
import type { RecordTransform } from "./record_options.ts";

/** One record, several as one atomic batch, or a batch of a RecordBuilder. */
export type BatchInput = RecordInput | readonly RecordInput[] | EncodedRecords;

/** Encodes a batch, after `transform` if there is one. Throws `invalid_argument`. */
export function encodeBatch(
  input: BatchInput,
  transform?: RecordTransform,
): EncodedRecords {
  let records: NewRecord[];
  if (!isEncoded(input)) {
    records = newRecordsOf(input);
    warnOfDelayField(Array.isArray(input) ? input[0] : input);
  } else if (transform === undefined) return checkedBatch(input);
  else records = decodeBatch(input);
  if (transform !== undefined) records = records.map(transform);
  for (const { headers } of records) {
    const warning = headers && checkNotBefore(headers);
    if (warning !== undefined) warnOfHeader(warning);
  }
  return { records: encodeRecords(records), count: records.length };
}

function decodeBatch(batch: EncodedRecords): NewRecord[] {
  const { records } = checkedBatch(batch);
  if (checkRecords(records).ok) return decode(records);
  throw invalidArgumentError("records", {
    actual: "a malformed batch",
    expected: "what RecordBuilder.take() returns",
  });
}

/** Extra fields of a record are ignored, but an ignored delay runs a job early. */
function warnOfDelayField(record: unknown): void {
  if (typeof record !== "object" || record === null) return;
  if (!("delayMs" in record || "delay" in record)) return;
  warnOnce(
    "a delay in a record is ignored; pass { delayMs } as the second argument of produce() or send()",
  );
}

function warnOfHeader({ kind, message }: NotBeforeWarning): void {
  warnOnce(message, { key: kind, code: "PROGLOG_NOT_BEFORE" });
}

function isEncoded(input: BatchInput): input is EncodedRecords {
  return typeof input === "object" && input !== null && "records" in input &&
    !("value" in input);
}

function checkedBatch({ records, count }: EncodedRecords): EncodedRecords {
  const bytes = typeof records === "string" ? undefined : tryToBytes(records);
  if (bytes !== undefined) return { records: bytes, count };
  throw invalidArgumentError("records", {
    actual: describeType(records),
    expected: "what RecordBuilder.take() returns",
  });
}

/** Records as they go to the log, which keeps their bytes as they are. */
export interface EncodedRecords {
  /** Fields number 11 of a ProduceRequest, one after another (core/log/record.ts). */
  readonly records: Uint8Array;
  /** How many they are. */
  readonly count: number;
}

const TAG_VALUE = 1 * 8 + WIRE_BYTES;
/** Two tags and two lengths. */
const VALUE_OVERHEAD_BYTES = 18;

/**
 * Collects records in one growing buffer, one batch after another. A batch is appended
 * whole or not at all. Plain values need no object for each record.
 */
export class RecordBuilder {
  #bytes = new Uint8Array(4096);
  #size = 0;
  #count = 0;

  /** Records since the last `take`. */
  get count(): number {
    return this.#count;
  }

  /** Their bytes. */
  get size(): number {
    return this.#size;
  }

  /** A record with whatever it has: key, headers, time of its own. */
  add(record: RecordInput): void {
    const checked = recordOf(record);
    const warning = checked.headers && checkNotBefore(checked.headers);
    if (warning !== undefined) warnOfHeader(warning);
    warnOfDelayField(record);
    const encoded = encodeRecords([checked]);
    this.#reserve(encoded.length);
    this.#bytes.set(encoded, this.#size);
    this.#size += encoded.length;
    this.#count += 1;
  }

  /** The common case: a value and nothing else, given as a part of `bytes`. */
  addValue(bytes: Uint8Array, range: { start: number; end: number }): void {
    const length = range.end - range.start;
    if (!(bytes instanceof Uint8Array && isWithin(range, bytes.length))) {
      throw invalidArgumentError("range", {
        actual: `${range.start} to ${range.end}`,
        expected: "a part of the bytes, which are a Uint8Array",
      });
    }
    this.#reserve(length + VALUE_OVERHEAD_BYTES);
    const target = this.#bytes;
    let at = this.#size;
    const bodyLength = length === 0 ? 0 : 1 + varintLength(length) + length;
    target[at] = TAG_RECORDS;
    at = writeVarint(target, at + 1, bodyLength);
    if (length > 0) {
      target[at] = TAG_VALUE;
      at = writeVarint(target, at + 1, length);
      target.set(bytes.subarray(range.start, range.end), at);
    }
    this.#size = at + length;
    this.#count += 1;
  }

  /** What was added since the last call, in a buffer of its own. */
  take(): EncodedRecords {
    const records = this.#bytes.slice(0, this.#size);
    const taken = { records, count: this.#count };
    this.#size = 0;
    this.#count = 0;
    return taken;
  }

  #reserve(size: number): void {
    const wanted = this.#size + size;
    if (wanted <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(wanted, this.#bytes.length * 2));
    larger.set(this.#bytes.subarray(0, this.#size));
    this.#bytes = larger;
  }
}

function isWithin(
  { start, end }: { readonly start: number; readonly end: number },
  length: number,
): boolean {
  return start >= 0 && start <= end && end <= length;
}

/** A record with its place in the log. */
export interface LogRecord extends DecodedRecord {
  /** Its number in the log. */
  readonly offset: number;
  /** When the log took the batch that it came in, milliseconds since the epoch. */
  readonly appendTimeMs: number;
}

/** The records of a batch: `batch.records`. Throws `invalid_argument`. */
export function decodeRecords(records: Uint8Array): DecodedRecord[] {
  if (records instanceof Uint8Array) return decode(records);
  throw invalidArgumentError("records", {
    actual: describeType(records),
    expected: "the records of a batch, a Uint8Array",
  });
}

/**
 * Parses the value of a record or a job as JSON. It does not check the type `T`.
 * Throws `invalid_argument` if the value is not valid JSON.
 */
export function decodeJson<T = unknown>(
  record: { readonly value: Uint8Array; readonly offset?: number },
): T {
  const value = bytes(record?.value, "record.value");
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(value));
  } catch (cause) {
    const at = record.offset === undefined ? "" : ` at offset ${record.offset}`;
    throw new ProglogError(
      "invalid_argument",
      `Cannot decode the record${at}: its value is not valid JSON`,
      { cause },
    );
  }
}

export async function* recordsOf(
  batches: AsyncIterable<ConsumeBatch>,
): AsyncGenerator<LogRecord, void, undefined> {
  for await (const { baseOffset, appendTimeMs, records } of batches) {
    let offset = baseOffset;
    for (const record of decode(records)) {
      yield { ...record, offset: offset++, appendTimeMs };
    }
  }
}

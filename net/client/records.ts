/**
 * Encodes the records that applications produce, and decodes the records that
 * they consume.
 */
import {
  bytes,
  describeType,
  invalidArgumentError,
  tryToBytes,
} from "../../core/text/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { varintLength, writeVarint } from "../../core/bytes/bytes.ts";
import { checkDueTime } from "../../core/log/record/job_headers.ts";
import {
  countBelow,
  recordOffset,
} from "../../core/log/record/batch_offsets.ts";
import { encodeRecords, type NewRecord } from "../../core/log/record/record.ts";
import {
  type RecordInput,
  toNewRecord,
  toNewRecords,
} from "../../core/log/record/record_input.ts";
import {
  checkRecords,
  type DecodedRecord,
  decodeRecords as decode,
  skipRecords,
} from "../../core/log/record/record_walk.ts";
import { WIRE_BYTES } from "../../core/bytes/wire_reader.ts";
import { type ConsumeBatch, TAG_RECORDS } from "../rpc/log_messages.ts";
import type { RecordTransform } from "./record_options.ts";
import { checkArgumentCount } from "./arguments.ts";
import type { Accepted } from "../../core/cluster/proposal.ts";

/**
 * The records of one atomic batch: a single record, an array of records, or the
 * result of {@link RecordBuilder.take}.
 */
export type BatchInput = RecordInput | readonly RecordInput[] | EncodedRecords;

/**
 * Encodes a batch, applying `transform` to each record if it is given. Throws
 * `invalid_argument`.
 */
export function encodeBatch(
  input: BatchInput,
  transform?: RecordTransform,
): EncodedRecords {
  let records: NewRecord[];
  if (!isEncoded(input)) records = toNewRecords(input);
  else if (transform === undefined) return checkBatch(input);
  else records = decodeBatch(input);
  if (transform !== undefined) records = records.map(transform);
  // The leader would also refuse the other calls that share the request.
  for (const { headers } of records) checkDueTime(headers);
  return { records: encodeRecords(records), count: records.length };
}

/**
 * Encoded records that the client owns until it sends them.
 * @internal
 */
export interface KeptRecords extends EncodedRecords {
  /** Whether the records may share a request: they are well-formed, and at least one. */
  readonly isCombinable: boolean;
}

/**
 * Like {@link encodeBatch}, for a batch that is sent later. It copies an encoded input,
 * whose buffer the caller may reuse, and counts its records.
 * @internal
 */
export function encodeBatchToKeep(
  input: BatchInput,
  transform: RecordTransform | undefined,
): KeptRecords {
  const { records, count } = encodeBatch(input, transform);
  if (!isEncoded(input) || transform !== undefined) {
    return { records, count, isCombinable: count > 0 };
  }
  const validation = checkRecords(records);
  return {
    records: new Uint8Array(records),
    count: validation.ok ? validation.count : count,
    isCombinable: validation.ok && validation.count > 0,
  };
}

/**
 * Throws `invalid_argument` if a record names another topic in a call without a target.
 * The field is accepted as the origin of a record that was read, and selects nothing.
 * @internal
 */
export function checkDefaultTarget(input: BatchInput): void {
  for (const record of Array.isArray(input) ? input : [input]) {
    const topic: unknown = record?.topic ?? DEFAULT_LOG;
    if (topic === DEFAULT_LOG) continue;
    throw invalidArgumentError("topic", {
      actual: "a field of the record",
      expected: "an option of the call",
    });
  }
}

function decodeBatch(batch: EncodedRecords): NewRecord[] {
  const { records } = checkBatch(batch);
  if (checkRecords(records).ok) return decode(records);
  throw invalidArgumentError("records", {
    actual: "a malformed batch",
    expected: "the result of RecordBuilder.take()",
  });
}

function isEncoded(input: BatchInput): input is EncodedRecords {
  return typeof input === "object" && input !== null && "records" in input &&
    !("value" in input);
}

function checkBatch({ records, count }: EncodedRecords): EncodedRecords {
  const bytes = typeof records === "string" ? undefined : tryToBytes(records);
  if (bytes !== undefined) return { records: bytes, count };
  throw invalidArgumentError("records", {
    actual: describeType(records),
    expected: "the result of RecordBuilder.take()",
  });
}

/** A batch of encoded records. The log stores these bytes unchanged. */
export interface EncodedRecords {
  /**
   * The records in protobuf encoding, as repeated field 11 of a ProduceRequest.
   */
  readonly records: Uint8Array;
  /** The number of records. */
  readonly count: number;
}

/** The protobuf tag of a record's value: field 1, length-delimited. */
const TAG_VALUE = 1 * 8 + WIRE_BYTES;
/** Upper bound on the bytes that frame a value: two tags and two lengths. */
const VALUE_OVERHEAD_BYTES = 18;

/**
 * Encodes records into a reusable buffer, to be sent as one atomic batch. With
 * {@link addValue} it allocates no object per record.
 */
export class RecordBuilder {
  #bytes = new Uint8Array(4096);
  #size = 0;
  #count = 0;

  /** The number of records added since the last {@link take}. */
  get count(): number {
    return this.#count;
  }

  /**
   * The encoded size in bytes of the records added since the last {@link take}.
   */
  get size(): number {
    return this.#size;
  }

  /**
   * Adds a record, including its key, headers and timestamp.
   *
   * @throws {ProglogError} `invalid_argument` if the record is invalid.
   */
  add(record: RecordInput): void {
    checkArgumentCount("builder.add()", arguments, ["record"]);
    const checked = toNewRecord(record);
    checkDueTime(checked.headers);
    const encoded = encodeRecords([checked]);
    this.#reserve(encoded.length);
    this.#bytes.set(encoded, this.#size);
    this.#size += encoded.length;
    this.#count += 1;
  }

  /**
   * Adds a record that has only a value, which is copied from `bytes` between
   * `range.start` (inclusive) and `range.end` (exclusive). It is faster than
   * {@link add}.
   *
   * @throws {ProglogError} `invalid_argument` if the range is out of bounds.
   */
  addValue(bytes: Uint8Array, range: { start: number; end: number }): void {
    if (
      !(bytes instanceof Uint8Array && range &&
        isRangeInBounds(range, bytes.length))
    ) {
      throw invalidArgumentError("range", {
        actual: `${String(range?.start)} to ${String(range?.end)}`,
        expected: "a range within the given Uint8Array",
      });
    }
    const length = range.end - range.start;
    this.#reserve(length + VALUE_OVERHEAD_BYTES);
    const target = this.#bytes;
    let position = this.#size;
    const bodyLength = length === 0 ? 0 : 1 + varintLength(length) + length;
    target[position] = TAG_RECORDS;
    position = writeVarint(target, position + 1, bodyLength);
    if (length > 0) {
      target[position] = TAG_VALUE;
      position = writeVarint(target, position + 1, length);
      target.set(bytes.subarray(range.start, range.end), position);
    }
    this.#size = position + length;
    this.#count += 1;
  }

  /** Returns a copy of the records added so far, and empties the builder. */
  take(): EncodedRecords {
    checkArgumentCount("builder.take()", arguments, []);
    const records = this.#bytes.slice(0, this.#size);
    const batch = { records, count: this.#count };
    this.#size = 0;
    this.#count = 0;
    return batch;
  }

  #reserve(size: number): void {
    const requiredBytes = this.#size + size;
    if (requiredBytes <= this.#bytes.length) return;
    const grownBuffer = new Uint8Array(
      Math.max(requiredBytes, this.#bytes.length * 2),
    );
    grownBuffer.set(this.#bytes.subarray(0, this.#size));
    this.#bytes = grownBuffer;
  }
}

function isRangeInBounds(
  { start, end }: { readonly start: number; readonly end: number },
  length: number,
): boolean {
  return Number.isInteger(start) && Number.isInteger(end) && start >= 0 &&
    start <= end && end <= length;
}

/** The position of committed records in one log. */
export interface Appended extends Accepted {
  /** The partition of its topic that the log is. */
  readonly partition: number;
}

/** A record that was read from a log. */
export interface LogRecord extends DecodedRecord {
  /** The offset of the record in its log. */
  readonly offset: number;
  /**
   * The time at which the record's batch was appended, in milliseconds since
   * the Unix epoch. It is exact for every record only with `appendTimes:
   * "all"`.
   */
  readonly appendTimeMs: number;
}

/**
 * Decodes the `records` field of a consumed batch.
 *
 * @throws {ProglogError} `invalid_argument` if `records` is not a Uint8Array.
 */
export function decodeRecords(records: Uint8Array): DecodedRecord[] {
  if (records instanceof Uint8Array) return decode(records);
  throw invalidArgumentError("records", {
    actual: describeType(records),
    expected: "the records of a batch, a Uint8Array",
  });
}

/**
 * Parses the value of a record or a job as JSON. The result is not checked
 * against `T`.
 *
 * @throws {ProglogError} `invalid_argument` if the value is not valid UTF-8
 *   JSON.
 */
export function decodeJson<T = unknown>(
  record: {
    readonly value: Uint8Array;
    readonly offset?: number;
    readonly tombstone?: boolean;
  },
): T {
  const value = bytes(record?.value, "record.value");
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(value));
  } catch (cause) {
    const location = record.offset === undefined
      ? ""
      : ` at offset ${record.offset}`;
    const reason = record.tombstone
      ? "it is a tombstone, which has no value"
      : "its value is not valid JSON";
    throw new ProglogError(
      "invalid_argument",
      `Cannot decode the record${location}: ${reason}`,
      { cause },
    );
  }
}

/**
 * Returns the part of a batch at and after an offset, or undefined if that part
 * has no records.
 */
export function sliceBatch(
  batch: ConsumeBatch,
  startOffset: number,
): ConsumeBatch | undefined {
  const skipCount = countBelow(batch, startOffset);
  if (skipCount === batch.count) return undefined;
  if (skipCount === 0) return batch;
  const { records, offsetDeltas } = batch;
  const shift = startOffset - batch.baseOffset;
  return {
    ...batch,
    baseOffset: startOffset,
    count: batch.count - skipCount,
    records: records.subarray(skipRecords(records, 0, skipCount)),
    ...(offsetDeltas !== undefined && {
      offsetDeltas: offsetDeltas.slice(skipCount).map((delta) => delta - shift),
    }),
  };
}

/** Decodes batches, and yields their records with offsets and append times. */
export async function* flattenBatches(
  batches: AsyncIterable<ConsumeBatch>,
  signal?: AbortSignal,
): AsyncGenerator<LogRecord, void, undefined> {
  for await (const batch of batches) {
    const { appendTimeMs } = batch;
    let index = 0;
    for (const record of decode(batch.records)) {
      const offset = recordOffset(batch, index);
      index += 1;
      yield { ...record, offset, appendTimeMs };
      if (signal?.aborted) return;
    }
  }
}

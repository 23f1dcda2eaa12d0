/** Validates and encodes the IDs and the data of the jobs that a client adds. */
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import type { Random } from "../../core/env.ts";
import { JOB_ID_HEADER } from "../../core/log/record/job_headers.ts";
import type { NewRecord, RecordHeader } from "../../core/log/record/record.ts";
import {
  type HeaderFields,
  type HeaderMap,
  toHeaders,
} from "../../core/log/record/record_input.ts";
import { toJson } from "../../core/text/exact_json.ts";
import {
  type Bytes,
  bytes,
  type CheckedOptions,
  type Checks,
  describeType,
  flag,
  invalidArgumentError,
  milliseconds,
  omittable,
  optional,
} from "../../core/text/arguments.ts";

/** The ID of a job: 1 to 255 bytes of text. An integer stands for its digits. */
export type JobId = string | number | bigint;

/** The options of `JobQueue.add`. */
export interface AddOptions {
  /**
   * The ID of the job. A job whose ID is known is not added, unless it has `replace`.
   * Defaults to a random ID.
   */
  readonly id?: JobId | undefined;
  /** Milliseconds until the job is due. Defaults to 0. */
  readonly delayMs?: number | undefined;
  /**
   * The time at which the job is due, instead of `delayMs`: a date, or milliseconds since
   * the Unix epoch. A job with a time in the past is due now.
   */
  readonly dueMs?: Date | number | undefined;
  /**
   * Whether to add the job even if its `id` is known. The ID moves to the new job. The
   * previous job is canceled if it waits. If it is running, it finishes its attempt and is
   * not retried, so a handler can add its successor under its own ID. It needs the
   * permission to cancel jobs in every queue of the topic. Defaults to false.
   */
  readonly replace?: boolean | undefined;
  /** The record key, which selects the partition and orders the jobs under `byKey`. */
  readonly key?: Bytes | number | undefined;
}

/** The record of a job. It has `data` or `value`, or neither. */
export interface JobContent<Data = unknown> extends Pick<AddOptions, "key"> {
  /** The input of the job, which is stored as JSON. */
  readonly data?: Data;
  /** The input as bytes, for a worker that does not expect JSON. */
  readonly value?: Bytes | undefined;
  /** The headers of the record. */
  readonly headers?: readonly HeaderFields[] | HeaderMap | undefined;
}

/** A job to add. */
export interface NewJob<Data = unknown> extends JobContent<Data>, AddOptions {}

/** The result of `JobQueue.tryAdd`. */
export interface AddResult {
  /** The given or random ID of the job. */
  readonly id: string;
  /** Whether this call has added the job. If not, its ID was known. */
  readonly added: boolean;
}

/** Validators for the fields of {@link JobContent}. */
export const JOB_CONTENT_CHECKS = {
  data: omittable(encodeJson),
  value: omittable(bytes),
  key: optional((key, name) =>
    bytes(Number.isSafeInteger(key) ? `${key}` : key, name)
  ),
  headers: optional(toHeaders),
} satisfies Checks<JobContent>;

/** Validators for the fields of {@link AddOptions}. */
export const ADD_CHECKS = {
  id: omittable(jobId),
  delayMs: optional((value, name) => Math.ceil(milliseconds(value, name))),
  dueMs: omittable(dueTime),
  replace: optional(flag),
  key: JOB_CONTENT_CHECKS.key,
} satisfies Checks<AddOptions>;

const utf8Encoder = new TextEncoder();
const utf8Decoder = new TextDecoder();

/** Checks that `value` is a {@link JobId}, and converts it to a string. */
export function jobId(value: unknown, name: string): string {
  if (Number.isSafeInteger(value) || typeof value === "bigint") {
    return `${value}`;
  }
  const isText = typeof value === "string";
  // Decoders drop a byte order mark and replace unpaired surrogates, so IDs would collide.
  if (isText && /^[^\uFEFF]/.test(value) && value.isWellFormed()) return value;
  throw invalidArgumentError(name, {
    actual: isText
      ? "a string that is empty, malformed or starts with a byte order mark"
      : typeof value === "number"
      ? `${value}`
      : describeType(value),
    expected: "a string or a safe integer",
  });
}

/** Checks that `value` is a date or a time, and converts it to milliseconds since the epoch. */
function dueTime(value: unknown, name: string): number {
  const timeMs = value instanceof Date ? Math.max(value.getTime(), 0) : value;
  const isNumber = typeof timeMs === "number";
  if (isNumber && timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER) {
    return Math.ceil(timeMs);
  }
  throw invalidArgumentError(name, {
    actual: isNumber ? `${value}` : describeType(value),
    expected: "a Date, or milliseconds since the epoch",
  });
}

/** Returns the token that identifies a job in the retries of a request. It is never 0. */
export function randomToken(random: Random): bigint {
  return (BigInt(random.nextU32()) << 32n | BigInt(random.nextU32())) || 1n;
}

/** Returns a job ID of 128 random bits. */
export function randomJobId(random: Random): string {
  const word = (): string => random.nextU32().toString(16).padStart(8, "0");
  return word() + word() + word() + word();
}

/** Returns the ID in the record of a job, if it has one. */
export function readJobId(
  { headers }: { readonly headers: readonly RecordHeader[] },
): string | undefined {
  const header = headers.findLast(({ name }) => name === JOB_ID_HEADER);
  return header && utf8Decoder.decode(header.value);
}

/** Encodes the argument `name` as JSON, or undefined as no bytes. */
export function encodeJson(value: unknown, name: string): Uint8Array {
  if (value === undefined) return EMPTY_BYTES;
  return utf8Encoder.encode(toJson(value, name));
}

/** Converts checked content to a record. Throws `invalid_argument`. */
export function toJobRecord(
  { data, value, key, headers }: CheckedOptions<typeof JOB_CONTENT_CHECKS>,
): NewRecord {
  if (data !== undefined && value !== undefined) {
    throw invalidArgumentError("job", {
      actual: "both",
      expected: "data or value",
    });
  }
  return {
    value: data ?? value ?? EMPTY_BYTES,
    ...(key && { key }),
    ...(headers && { headers }),
  };
}

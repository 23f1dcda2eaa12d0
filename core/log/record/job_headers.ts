/**
 * The record headers that work queues read and write. Their names and formats
 * are permanent.
 */
import { ProglogError } from "../../errors.ts";
import { parseIsoTime } from "../../text/iso_time.ts";
import { quoteName } from "../../names.ts";
import type { RecordHeader } from "./record.ts";
import type { RecordCursor } from "./record_walk.ts";
import { parseCursorName } from "../../text/vocabulary.ts";

/**
 * The header with the earliest time at which a job may run: milliseconds since
 * the epoch, or an ISO 8601 time.
 */
export const NOT_BEFORE_HEADER = "proglog-not-before";

/** The header with the ID of a job, in UTF-8. */
export const JOB_ID_HEADER = "proglog-job-id";

/**
 * The headers added to a failed job when it is moved to the dead-letter log.
 */
export const DEAD_HEADERS = {
  log: "proglog-dead-log",
  queue: "proglog-dead-queue",
  offset: "proglog-dead-offset",
  attempts: "proglog-dead-attempts",
  reason: "proglog-dead-reason",
} as const;

/** The end of the year 9999. Later times are capped to it. */
const TIME_MS_MAX = 253_402_300_799_999;
/**
 * The earliest plausible time, in September 2001. A smaller value is probably a
 * duration, or a date without separators.
 */
const PLAUSIBLE_MS_MIN = 1e12;
/** The number of digits of a time in milliseconds from 2001 to 2286. */
const EPOCH_MS_DIGIT_COUNT = 13;
/** Maximum size of a header value that is parsed. */
const VALUE_BYTES_MAX = 256;
const ASCII_ZERO = 0x30;

/**
 * Seconds, microseconds and nanoseconds of Unix time, each with the range of its values for the years
 * 2001 to 2286. The ranges are unambiguous: read as milliseconds, they would
 * fall in 1970 or after the year 30000.
 */
const OTHER_UNITS = [
  { from: 1e9, end: 1e10, toMs: (n: number) => n * 1e3 },
  { from: 1e15, end: 1e16, toMs: (n: number) => n / 1e3 },
  { from: 1e18, end: 1e19, toMs: (n: number) => n / 1e6 },
] as const;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const NOT_BEFORE_NAME = encoder.encode(NOT_BEFORE_HEADER);

/**
 * Returns the earliest time at which a job may run, in whole milliseconds since
 * the epoch, or 0 if it has no valid `proglog-not-before` header. If there are
 * several such headers, the latest time is returned.
 */
export function parseNotBefore(headers: readonly RecordHeader[]): number {
  let latestMs = 0;
  for (const { name, value } of headers) {
    if (name !== NOT_BEFORE_HEADER) continue;
    latestMs = Math.max(latestMs, parseTime(value) ?? 0);
  }
  return latestMs;
}

/** Returns the headers of a cursor's record if one of them is `proglog-not-before`. */
export function readDelayHeaders(
  cursor: RecordCursor,
): RecordHeader[] | undefined {
  return cursor.hasHeader(NOT_BEFORE_NAME) ? cursor.headers() : undefined;
}

/** Describes the first `proglog-not-before` header that is not a time, if there is one. */
export function findUnreadableDueTime(
  headers: readonly RecordHeader[],
): string | undefined {
  for (const { name, value } of headers) {
    if (name !== NOT_BEFORE_HEADER || parseTime(value) !== undefined) continue;
    const text = decoder.decode(value.subarray(0, VALUE_BYTES_MAX));
    return `the header ${name}=${
      quoteName(text)
    } is neither milliseconds since the epoch nor an ISO 8601 time`;
  }
  return undefined;
}

/** Throws `invalid_argument` if a `proglog-not-before` header of a new record is not a time. */
export function checkDueTime(
  headers: readonly RecordHeader[] | undefined,
): void {
  const problem = headers && findUnreadableDueTime(headers);
  if (problem !== undefined) throw dueTimeError(problem);
}

/** Returns the error for an append, given the result of `findUnreadableDueTime`. */
export function dueTimeError(problem: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot append a record: ${problem}`,
    { details: { kind: "due_time" }, outcome: "not_done" },
  );
}

/**
 * Returns `headers` with `timeMs` in place of any `proglog-not-before` header.
 */
export function withNotBefore(
  headers: readonly RecordHeader[],
  timeMs: number,
): RecordHeader[] {
  // An implausible time has passed, and would be unreadable.
  const dueMs = timeMs < PLAUSIBLE_MS_MIN ? 0 : toWholeMs(timeMs);
  const value = encoder.encode(`${dueMs}`);
  return [
    ...headers.filter(({ name }) => name !== NOT_BEFORE_HEADER),
    { name: NOT_BEFORE_HEADER, value },
  ];
}

/** Returns the error for a delayed job whose queue ignores `proglog-not-before`. */
export function delayIgnoredError(topic: string, queue: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot delay a job in topic "${topic}": share group ${
      quoteName(parseCursorName(queue) ?? queue)
    } ignores delays. Set proglog.delays.enable=true with \`proglog groups set\``,
    { details: { queue }, outcome: "not_done" },
  );
}

/** Parses the usual form, 13 digits, without allocating. */
function parseEpochMsDigits(value: Uint8Array): number | undefined {
  if (value.length !== EPOCH_MS_DIGIT_COUNT) return undefined;
  let timeMs = 0;
  for (let at = 0; at < EPOCH_MS_DIGIT_COUNT; at++) {
    const digit = value[at]! - ASCII_ZERO;
    if (digit < 0 || digit > 9) return undefined;
    timeMs = timeMs * 10 + digit;
  }
  return timeMs >= PLAUSIBLE_MS_MIN ? timeMs : undefined;
}

/** Returns the time in a header, or undefined if it is unreadable. */
function parseTime(value: Uint8Array): number | undefined {
  const usualMs = parseEpochMsDigits(value);
  if (usualMs !== undefined || value.length > VALUE_BYTES_MAX) return usualMs;
  const text = decoder.decode(value).trim();
  const number = Number(text);
  if (text !== "" && Number.isFinite(number)) return parseNumericTime(number);
  const time = parseIsoTime(text);
  return time && toWholeMs(time.timeMs);
}

function parseNumericTime(number: number): number | undefined {
  const unit = OTHER_UNITS.find(({ from, end }) =>
    number >= from && number < end
  );
  if (unit !== undefined) return toWholeMs(unit.toMs(number));
  const isPlausible = number === 0 || number >= PLAUSIBLE_MS_MIN;
  return isPlausible ? toWholeMs(number) : undefined;
}

/**
 * Rounds a time up, so that a job never runs early, and clamps it to the valid
 * range.
 */
function toWholeMs(timeMs: number): number {
  return Math.min(Math.max(Math.ceil(timeMs), 0), TIME_MS_MAX);
}

/**
 * The record headers that work queues read and write. Their names and formats
 * are permanent.
 */
import { parseIsoTime } from "../iso_time.ts";
import { quoteName } from "../names.ts";
import type { RecordHeader } from "./record.ts";

/**
 * The header with the earliest time at which a job may run: milliseconds since the
 * epoch, or an ISO 8601 time.
 */
export const NOT_BEFORE_HEADER = "proglog-not-before";

/** The headers that a dead letter adds to those of the job. */
export const DEAD_HEADERS = {
  log: "proglog-dead-log",
  queue: "proglog-dead-queue",
  offset: "proglog-dead-offset",
  attempts: "proglog-dead-attempts",
  reason: "proglog-dead-reason",
} as const;

/** The end of the year 9999. Later times are capped to it. */
const TIME_MS_MAX = 253_402_300_799_999;
/** September 2001. An earlier time is probably a duration. */
const PLAUSIBLE_MS_MIN = 1e12;
/** The number of digits of a time in milliseconds from 2001 to 2286. */
const MS_DIGITS = 13;
/** Longer values are not parsed. */
const VALUE_BYTES_MAX = 256;
const ZERO = 0x30;

/**
 * The other units of Unix time, by their range for the years 2001 to 2286. As
 * milliseconds these numbers are in 1970 or after the year 30000.
 */
const OTHER_UNITS = [
  { name: "seconds", from: 1e9, end: 1e10, toMs: (n: number) => n * 1e3 },
  { name: "microseconds", from: 1e15, end: 1e16, toMs: (n: number) => n / 1e3 },
  { name: "nanoseconds", from: 1e18, end: 1e19, toMs: (n: number) => n / 1e6 },
] as const;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A probable mistake in a `proglog-not-before` header. */
export interface NotBeforeWarning {
  /** Identifies the mistake, so that callers can report each kind once. */
  readonly kind: "unit" | "no_zone" | "past" | "invalid";
  readonly message: string;
}

/**
 * Returns the earliest time at which a job may run, in whole milliseconds since the
 * epoch, or 0 if it has no valid `proglog-not-before` header. Of several such
 * headers the latest applies.
 */
export function parseNotBefore(headers: readonly RecordHeader[]): number {
  let latestMs = 0;
  for (const { name, value } of headers) {
    if (name !== NOT_BEFORE_HEADER) continue;
    latestMs = Math.max(latestMs, parsePlainMs(value) ?? parse(value).timeMs);
  }
  return latestMs;
}

/** Returns a warning if a `proglog-not-before` header is invalid or ambiguous. */
export function checkNotBefore(
  headers: readonly RecordHeader[],
): NotBeforeWarning | undefined {
  for (const { name, value } of headers) {
    if (name !== NOT_BEFORE_HEADER) continue;
    if (parsePlainMs(value) !== undefined) continue;
    const { kind, problem } = parse(value);
    if (kind === undefined) continue;
    const quoted = quoteName(
      decoder.decode(value.subarray(0, VALUE_BYTES_MAX)),
    );
    return { kind, message: `the header ${name}=${quoted} ${problem}` };
  }
  return undefined;
}

/** Returns `headers` with `timeMs` in place of any `proglog-not-before` header. */
export function withNotBefore(
  headers: readonly RecordHeader[],
  timeMs: number,
): RecordHeader[] {
  const value = encoder.encode(`${toWholeMs(timeMs)}`);
  return [
    ...headers.filter(({ name }) => name !== NOT_BEFORE_HEADER),
    { name: NOT_BEFORE_HEADER, value },
  ];
}

/** Parses the usual form, 13 digits, without allocating. */
function parsePlainMs(value: Uint8Array): number | undefined {
  if (value.length !== MS_DIGITS) return undefined;
  let timeMs = 0;
  for (let at = 0; at < MS_DIGITS; at++) {
    const digit = value[at]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    timeMs = timeMs * 10 + digit;
  }
  return timeMs >= PLAUSIBLE_MS_MIN ? timeMs : undefined;
}

/** The time in a header, and the reason for a warning if there is one. */
interface ParsedTime {
  readonly timeMs: number;
  readonly kind?: NotBeforeWarning["kind"];
  readonly problem?: string;
}

const INVALID: ParsedTime = {
  timeMs: 0,
  kind: "invalid",
  problem:
    "is neither milliseconds since the epoch nor an ISO 8601 time, so it does not delay the job",
};

function parse(value: Uint8Array): ParsedTime {
  if (value.length > VALUE_BYTES_MAX) return INVALID;
  const text = decoder.decode(value).trim();
  const number = Number(text);
  if (text !== "" && Number.isFinite(number)) return fromNumber(number);
  const time = parseIsoTime(text);
  if (time === undefined) return INVALID;
  const timeMs = toWholeMs(time.timeMs);
  return time.hasZone ? { timeMs } : {
    timeMs,
    kind: "no_zone",
    problem: "has no time zone and is read as UTC",
  };
}

function fromNumber(number: number): ParsedTime {
  const unit = OTHER_UNITS.find(({ from, end }) =>
    number >= from && number < end
  );
  if (unit !== undefined) {
    return {
      timeMs: toWholeMs(unit.toMs(number)),
      kind: "unit",
      problem: `is read as ${unit.name} since the epoch; use milliseconds`,
    };
  }
  const timeMs = toWholeMs(number);
  return number === 0 || number >= PLAUSIBLE_MS_MIN ? { timeMs } : {
    timeMs,
    kind: "past",
    problem:
      "is a time before 2002, so it does not delay the job; it must be milliseconds since the epoch, not a duration",
  };
}

/** Rounds up, so that a job is never early. */
function toWholeMs(timeMs: number): number {
  return Math.min(Math.max(Math.ceil(timeMs), 0), TIME_MS_MAX);
}

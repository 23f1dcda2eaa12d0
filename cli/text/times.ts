/** Parses and formats timestamps in the local time zone. */
import { formatElapsed } from "../../core/text/units.ts";
import { checkDate } from "../../core/text/iso_time.ts";
import { type Parsed, parseDurationMs } from "./units.ts";

/**
 * Formats a Unix time in milliseconds as ISO 8601 with the local offset, such
 * as "2026-01-31T08:00:00.000+01:00".
 */
export function formatLocalTime(ms: number): string {
  const offsetMinutes = -new Date(ms).getTimezoneOffset();
  const local = new Date(ms + offsetMinutes * 60_000).toISOString().slice(
    0,
    -1,
  );
  if (offsetMinutes === 0) return `${local}Z`;
  const pad2 = (count: number) => `${Math.floor(count)}`.padStart(2, "0");
  const absoluteMinutes = Math.abs(offsetMinutes);
  return `${local}${offsetMinutes < 0 ? "-" : "+"}${
    pad2(absoluteMinutes / 60)
  }:${pad2(absoluteMinutes % 60)}`;
}

/** Like {@link formatLocalTime}, but without fractional seconds. */
export function formatLocalSeconds(ms: number): string {
  return formatLocalTime(ms).replace(/\.\d+/, "");
}

/**
 * Formats a Unix time in milliseconds as ISO 8601 in UTC, without fractional
 * seconds.
 */
export function formatUtcSeconds(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/**
 * Parses a point in time and returns it as Unix milliseconds. Accepts "1h"
 * (ago), "08:30" (today), "2026-01-31", "2026-01-31 08:30", ISO 8601, and
 * common log file formats. A time without a zone is local, even if it is only a
 * date. `invalidFormatMessage` is the error for text in none of these forms.
 */
export function parseTime(
  text: string,
  nowMs: number,
  invalidFormatMessage =
    `Invalid time "${text}": use a form such as 1h (ago), 08:30, 2026-01-31 or 2026-01-31T08:30:00Z`,
): Parsed<number> {
  const ago = parseDurationMs(text);
  if (ago.ok) return { ok: true, value: Math.max(nowMs - ago.value, 0) };
  const normalized = toIso8601(text);
  const today = formatLocalTime(nowMs).slice(0, 10);
  const dateTime = /^\d\d:\d\d(:\d\d(\.\d+)?)?$/.test(normalized)
    ? `${today}T${normalized}`
    : /^\d{4}-\d\d-\d\d$/.test(normalized)
    ? `${normalized}T00:00`
    : normalized;
  const ms = /^\d{4}-\d\d-\d\dT\d\d:\d\d/.test(dateTime)
    ? Date.parse(dateTime)
    : NaN;
  if (!(ms >= 0)) return { ok: false, message: invalidFormatMessage };
  // A date alone means the start of that day, even if a daylight saving time
  // change skips midnight.
  const problem = checkDate(dateTime) ??
    (normalized.includes(":") ? checkSkippedTime(dateTime, ms) : undefined);
  return problem === undefined
    ? { ok: true, value: ms }
    : { ok: false, message: problem };
}

/**
 * Returns an error message if `text` is a local time that does not exist
 * because the clocks skip it for daylight saving time.
 */
function checkSkippedTime(text: string, ms: number): string | undefined {
  const isLocal = /T[\d:.]+$/.test(text);
  const wallClockMs = ms - new Date(ms).getTimezoneOffset() * 60_000;
  return isLocal && Date.parse(`${text}Z`) !== wallClockMs
    ? `no such time: clocks in this time zone skip ${text}`
    : undefined;
}

/**
 * Converts a log file timestamp, such as "2026-01-31 08:30:00,123 UTC", to ISO
 * 8601.
 */
function toIso8601(text: string): string {
  return text.trim().replace(/(:\d\d),(\d+)/, "$1.$2")
    .replace(/(:\d\d(?:\.\d+)?) ?(?:UTC|GMT|Z)$/, "$1Z")
    .replace(/(:\d\d(?:\.\d+)?) ?([+-]\d\d):?(\d\d)$/, "$1$2:$3")
    .replace(" ", "T");
}

/**
 * Returns the parse error for a future time where only past times make sense,
 * such as "23:30" entered shortly after midnight.
 */
export function futureTimeError(
  ms: number,
  { nowMs }: { readonly nowMs: number },
): Parsed<never> {
  return {
    ok: false,
    message: `${
      formatLocalTime(ms)
    } is in the future: use a past time, and include the date if it is not today. The clock shows ${
      formatLocalSeconds(nowMs)
    }`,
  };
}

/** Formats the time since an event, or "-" if there was none. */
export function formatAge(timeMs: number | undefined, nowMs: number): string {
  if (timeMs === undefined) return "-";
  return formatElapsed(nowMs - timeMs);
}

/** Formats the time of a past event as local time, followed by its age. */
export function formatPastTime(timeMs: number, nowMs: number): string {
  return `${formatLocalSeconds(timeMs)} (${formatAge(timeMs, nowMs)})`;
}

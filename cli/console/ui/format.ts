/** Formats numbers, sizes, durations and times for display. */
import {
  formatDuration as formatLongDuration,
  formatSize,
} from "../../../core/text/units.ts";

/** Formats a rounded number with thousands separators. */
export function formatCount(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

/** Formats a count with its noun, such as "1 record" or "2 records". */
export function pluralize(value: number, noun: string): string {
  return `${formatCount(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** Describes how many more voters can fail before writes stop. */
export function formatTolerance(toleratedFailures: number): string {
  return `tolerates ${
    pluralize(Math.max(0, toleratedFailures), "more failure")
  }`;
}

/** Formats a number and abbreviates large ones, such as "12.5 k". */
export function formatShortCount(value: number): string {
  if (value < 10_000) return formatCount(value);
  return value < 1e6
    ? `${(value / 1e3).toFixed(value < 1e5 ? 1 : 0)} k`
    : `${(value / 1e6).toFixed(1)} M`;
}

/** Formats a size in decimal units, such as "1.5 MB". */
export function formatBytes(value: number): string {
  return formatSize(value, "compact");
}

/** Formats a duration in a single unit, such as "90 s" or "3 h". */
export function formatDuration(ms: number): string {
  if (ms < 10 && ms > 0) return `${ms.toFixed(1)} ms`;
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  return formatLongDuration(ms, "days");
}

/**
 * Formats a Unix time as local time, to the millisecond. Returns an empty
 * string for 0.
 */
export function formatTime(ms: number): string {
  if (ms === 0) return "";
  const date = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return date.toISOString().replace("T", " ").replace("Z", "");
}

/** Formats a Unix time for a datetime-local input, to the second. */
export function formatTimeForInput(ms: number): string {
  return formatTime(ms).slice(0, 19).replace(" ", "T");
}

/** Returns the message of a thrown value. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

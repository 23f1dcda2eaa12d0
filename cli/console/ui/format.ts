/** Formats numbers, sizes, durations and times for display. */
import {
  formatDuration as formatLongDuration,
  formatElapsed,
  formatSize,
} from "../../../core/text/units.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import { getNowMs } from "./clock.ts";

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

/** An event that is more recent than this is shown as "now". */
const JUST_NOW_THRESHOLD_MS = 5_000;

/** Formats a Unix time relative to the present, such as "3 min ago". 0 is "never". */
export function formatAge(timeMs: number): string {
  if (timeMs === 0) return "never";
  const ageMs = getNowMs() - timeMs;
  if (ageMs < -MINUTE_MS) return formatElapsed(ageMs);
  return ageMs < JUST_NOW_THRESHOLD_MS ? "now" : `${formatDuration(ageMs)} ago`;
}

/** Maximum number of ranges that `formatRanges` lists. */
const RANGES_MAX = 12;

/** Formats whole numbers as ranges, such as "0–3, 7", and counts those that it omits. */
export function formatRanges(numbers: readonly number[]): string {
  const ranges: { first: number; last: number }[] = [];
  let omittedCount = 0;
  for (const value of numbers.toSorted((a, b) => a - b)) {
    const range = ranges.at(-1);
    if (range?.last === value - 1) range.last = value;
    else if (ranges.length < RANGES_MAX) {
      ranges.push({ first: value, last: value });
    } else omittedCount += 1;
  }
  const text = ranges.map(({ first, last }) =>
    first === last ? `${first}` : `${first}–${last}`
  ).join(", ");
  return omittedCount === 0
    ? text
    : `${text} and ${formatCount(omittedCount)} more`;
}

const NAME_COLLATOR = new Intl.Collator("en", { numeric: true });

/** Compares names, and numbers in them by value: "orders/2" precedes "orders/10". */
export function compareNames(a: string, b: string): number {
  return NAME_COLLATOR.compare(a, b);
}

/** Reports whether a name contains a search text, ignoring case. */
export function containsText(name: string, search: string): boolean {
  return foldCase(name).includes(foldCase(search));
}

/**
 * Returns a form of a text for searches that ignore case and Unicode composition.
 * `toLowerCase` alone does not keep substrings, since its result for "Σ" depends on the
 * next letter.
 */
export function foldCase(text: string): string {
  return text.toLowerCase()
    .replaceAll("ς", "σ")
    .replaceAll("ß", "ss")
    // The lowercase form of the Turkish "İ".
    .replaceAll("i\u0307", "i")
    .normalize("NFC");
}

/** Returns the message of a thrown value. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Formats the hidden space of a topic as a suffix of its size, or returns "" if it has none. */
export function formatHiddenBytes(
  { hiddenBytes }: { readonly hiddenBytes?: string | undefined },
): string {
  const sizeBytes = Number(hiddenBytes ?? 0);
  return sizeBytes > 0 ? ` + ${formatBytes(sizeBytes)} hidden` : "";
}

/** Formats the number of records between two offsets. With gaps, it is an upper bound. */
export function formatRecordsInRange(
  { lowestOffset, nextOffset }: Readonly<
    Record<"lowestOffset" | "nextOffset", string>
  >,
  { mayHaveGaps }: { readonly mayHaveGaps: boolean },
): string {
  const count = Number(nextOffset) - Number(lowestOffset);
  return `${mayHaveGaps && count > 0 ? "≤ " : ""}${formatCount(count)}`;
}

/** Formats sizes and durations for the CLI, the console and error messages. */
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from "../timing/time.ts";

const SIZE_UNITS = ["B", "kB", "MB", "GB", "TB"];
/**
 * The fraction of a unit by which a duration may fall short of a value and still be shown
 * as that value. A delay of 3 days is slightly shorter by the time that it is measured.
 */
const ROUNDING_TOLERANCE = 0.01;

/**
 * Formats a size in decimal units, such as "512 B" or "123.4 MB". The "compact"
 * style omits the fraction from three-digit values, as in "123 MB".
 */
export function formatSize(
  bytes: number,
  style: "full" | "compact" = "full",
): string {
  let unit = 0;
  while (bytes >= 1_000 ** (unit + 1) && unit < SIZE_UNITS.length - 1) unit++;
  const value = bytes / 1_000 ** unit;
  const hasFraction = unit > 0 && (style === "full" || value < 100);
  return `${value.toFixed(hasFraction ? 1 : 0)} ${SIZE_UNITS[unit]}`;
}

/** Formats a size in mebibytes, such as "4.0 MiB". */
export function formatMiB(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}

/**
 * Formats a duration in the largest unit of which it has at least two: "20 s", "4 min",
 * "30 h" or "12 d". It rounds down, unless the duration is within a hundredth of a unit
 * of the next value. `dayUnit` selects how days are written.
 */
export function formatDuration(
  ms: number,
  dayUnit: "d" | "days" = "d",
): string {
  const count = (unitMs: number): number =>
    Math.floor(ms / unitMs + ROUNDING_TOLERANCE);
  if (count(MINUTE_MS) < 2) return `${count(SECOND_MS)} s`;
  if (count(HOUR_MS) < 2) return `${count(MINUTE_MS)} min`;
  if (count(DAY_MS) < 2) return `${count(HOUR_MS)} h`;
  return `${count(DAY_MS)} ${dayUnit}`;
}

/**
 * Formats the distance of a past event from the present, such as "3 min ago". An event
 * that a wrong clock has put more than a minute into the future is
 * "45 d ahead: wrong clock".
 */
export function formatElapsed(elapsedMs: number): string {
  return elapsedMs < -MINUTE_MS
    ? `${formatDuration(-elapsedMs)} ahead: wrong clock`
    : `${formatDuration(Math.max(0, elapsedMs))} ago`;
}

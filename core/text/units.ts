/** Formats sizes and durations for the CLI, the console and error messages. */
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from "../timing/time.ts";

const SIZE_UNITS = ["B", "kB", "MB", "GB", "TB"];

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
 * Formats a duration, rounded down to a single unit: "20 s", "4 min", "30 h" or
 * "12 d". `dayUnit` selects how days are written.
 */
export function formatDuration(
  ms: number,
  dayUnit: "d" | "days" = "d",
): string {
  if (ms < 2 * MINUTE_MS) return `${Math.floor(ms / SECOND_MS)} s`;
  if (ms < 2 * HOUR_MS) return `${Math.floor(ms / MINUTE_MS)} min`;
  if (ms < 2 * DAY_MS) return `${Math.floor(ms / HOUR_MS)} h`;
  return `${Math.floor(ms / DAY_MS)} ${dayUnit}`;
}

/**
 * Like `formatDuration`, but rounds to the nearest unit. It suits a measurement,
 * which may fall just short of the true value.
 */
export function formatRoundedDuration(ms: number): string {
  const unitMs = [DAY_MS, HOUR_MS, MINUTE_MS].find((unit) => ms >= 2 * unit) ??
    SECOND_MS;
  return formatDuration(Math.round(ms / unitMs) * unitMs);
}

/**
 * Formats the distance of a past event from the present, such as "3 min ago". An event
 * that a wrong clock has put more than a minute into the future is
 * "45 d ahead: wrong clock".
 */
export function formatElapsed(elapsedMs: number): string {
  return elapsedMs < -MINUTE_MS
    ? `${formatRoundedDuration(-elapsedMs)} ahead: wrong clock`
    : `${formatDuration(Math.max(0, elapsedMs))} ago`;
}

/**
 * Measures, combines and formats the ages of jobs and lags. An age is exact only if its
 * start was read and is not in the future. Otherwise text shows its lower bound, or
 * "unknown". This file must run in a browser.
 */
import { SECOND_MS } from "./time.ts";

/** The time at which something began, in milliseconds since the epoch. */
export interface StartTime {
  readonly timeMs: number;
  /** An upper bound on the time. It is set only if `timeMs` is an estimate. */
  readonly timeMaxMs?: number | undefined;
}

/** The time since something began. */
export interface Age {
  /** The age in milliseconds. It is an estimate if `ageMinMs` is set. */
  readonly ageMs: number;
  /** A lower bound on the age, which may be 0. It is set only if `ageMs` is not exact. */
  readonly ageMinMs?: number | undefined;
}

/** Returns the age at `nowMs`. A start in the future comes from a wrong clock. */
export function measureAge(
  { timeMs, timeMaxMs }: StartTime,
  nowMs: number,
): Age {
  const ageMs = Math.max(0, nowMs - timeMs);
  // The clocks of successive leaders differ slightly.
  if (timeMaxMs === undefined && timeMs <= nowMs + SECOND_MS) return { ageMs };
  return { ageMs, ageMinMs: Math.max(0, nowMs - (timeMaxMs ?? timeMs)) };
}

/** Returns the greater of two ages. It is exact only if both are. */
export function maxAge(a: Age, b: Age): Age {
  const ageMs = Math.max(a.ageMs, b.ageMs);
  if (a.ageMinMs === undefined && b.ageMinMs === undefined) return { ageMs };
  return { ageMs, ageMinMs: Math.max(getAgeMinMs(a), getAgeMinMs(b)) };
}

/** Returns an age if it is exact, and otherwise its lower bound. */
export function getAgeMinMs({ ageMs, ageMinMs }: Age): number {
  return ageMinMs ?? ageMs;
}

/** Formats an age as "5 min" or "at least 5 min". Returns undefined if it is unknown. */
export function formatBoundedAge(
  { ageMs, ageMinMs }: Age,
  formatDuration: (durationMs: number) => string,
): string | undefined {
  if (ageMinMs === undefined) return formatDuration(ageMs);
  if (ageMinMs < SECOND_MS) return undefined;
  return `at least ${formatDuration(ageMinMs)}`;
}

/** Converts the fields of a message to an age. */
export function toAge(
  { ageMs, ageMinMs }: {
    readonly ageMs: bigint | string;
    readonly ageMinMs?: bigint | string | undefined;
  },
): Age {
  return {
    ageMs: Number(ageMs),
    ...ageMinMs !== undefined && { ageMinMs: Number(ageMinMs) },
  };
}

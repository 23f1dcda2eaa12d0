/**
 * Computes the occurrences of a schedule, and selects those that add a job. The time is
 * always an argument: croner only evaluates expressions, and starts no timer.
 */
import { Cron } from "croner";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import type { Definition, Progress } from "./schedule_entries.ts";

/** The delay after which an occurrence counts as missed. An election is much shorter. */
const MISSED_AFTER_MS = MINUTE_MS;
/** Maximum number of missed occurrences that run. */
const MISSED_MAX = 100;
/** The largest backward step of the clock that a schedule waits out. */
const CLOCK_STEP_MAX_MS = MINUTE_MS;
/** The fields of a cron expression, in order. The first is optional. */
const FIELD_NAMES = [
  "second",
  "minute",
  "hour",
  "day of month",
  "month",
  "day of week",
];

/** The times at which a schedule occurs, in milliseconds since the epoch. */
export interface Occurrences {
  /** Returns the first occurrence after a time, or Infinity. */
  after(timeMs: number): number;
  /** Returns the last occurrence before a time, or -Infinity. */
  before(timeMs: number): number;
}

/**
 * Returns the occurrences of a schedule. Intervals count from the epoch, so they do not
 * depend on when they were declared. Throws `invalid_argument`.
 */
export function parseOccurrences(
  { cron, timeZone, intervalMs }: Definition,
): Occurrences {
  if (intervalMs > 0) {
    return {
      after: (timeMs) => (Math.floor(timeMs / intervalMs) + 1) * intervalMs,
      before: (timeMs) => (Math.ceil(timeMs / intervalMs) - 1) * intervalMs,
    };
  }
  const parsed = parseCron(cron, resolveTimeZone(timeZone));
  return {
    after: (timeMs) => parsed.nextRun(new Date(timeMs))?.getTime() ?? Infinity,
    before: (timeMs) =>
      parsed.previousRuns(1, new Date(timeMs))[0]?.getTime() ?? -Infinity,
  };
}

function parseCron(expression: string, timezone: string): Cron {
  try {
    // croner would read the expression as the date of a single run.
    if (expression.includes(":")) throw new Error("it contains a colon");
    // As in Vixie cron, "30 2,14 * * *" has fixed times, which run once on every day.
    const fixedTimeRule = "no-wildcard";
    return new Cron(expression, {
      timezone,
      fixedTimeRule,
      mode: "5-or-6-parts",
    });
  } catch (cause) {
    const reason = explainInvalidCron(expression, (cause as Error).message);
    throw invalidCronError(expression, reason, cause);
  }
}

/** Returns why croner has rejected an expression, without the terms of its implementation. */
function explainInvalidCron(expression: string, message: string): string {
  const fields = expression.trim().split(/\s+/).filter((field) => field !== "");
  if (fields[0]?.toLowerCase() === "@every") {
    return "@every is not supported; give the schedule an interval instead";
  }
  if (fields[0]?.startsWith("@")) {
    return "expected @hourly, @daily, @weekly, @monthly or @yearly";
  }
  if (expression.includes(":")) return "it contains a colon";
  if (
    fields.length < FIELD_NAMES.length - 1 || fields.length > FIELD_NAMES.length
  ) {
    return `expected 5 fields (minute, hour, day of month, month, day of week), or 6 with the second first, got ${fields.length}`;
  }
  return message
    .replace(/^CronPattern: (Syntax error, )?/, "")
    .replace(
      /^configuration entry (\d) \((.*)\) contains illegal characters/,
      (_, index, field) =>
        `the ${FIELD_NAMES[Number(index)]} ${
          quoteName(field)
        } contains invalid characters`,
    )
    .replace(/^Invalid value for /, "invalid value for ")
    .replace(
      /^From value is larger than to value/,
      "a range ends before it starts",
    )
    .replace(/\billegal\b/, "invalid")
    .replace(/\bstepping\b/, "step")
    .replace(/\bdayOfWeek\b/, "day of week")
    .replace(/\.$/, "");
}

/** Returns the error for a cron expression that cannot be used. */
export function invalidCronError(
  expression: string,
  reason: string,
  cause?: unknown,
): ProglogError {
  const message = `Invalid cron expression ${quoteName(expression)}: ${reason}`;
  return new ProglogError("invalid_argument", message, { cause });
}

/** Returns the canonical name of a zone. croner caches every spelling that it receives. */
function resolveTimeZone(timeZone: string): string {
  try {
    return new Intl.DateTimeFormat("en-US", { timeZone }).resolvedOptions()
      .timeZone;
  } catch (cause) {
    const name = quoteName(timeZone);
    throw new ProglogError(
      "invalid_argument",
      `Unknown time zone ${name}: use an IANA name such as "Europe/Berlin"`,
      { cause },
    );
  }
}

/** Reports whether the clock is so far behind a schedule that the schedule must rewind. */
export function isClockBehind(handledMs: number, nowMs: number): boolean {
  return nowMs < handledMs - CLOCK_STEP_MAX_MS;
}

/**
 * Returns the progress of a schedule, corrected for steps of the clock. If the clock has
 * gone back, either reading may be the wrong one. The schedule therefore continues from
 * the new time, but skips to its former position if the clock returns there.
 */
export function followClock(progress: Progress, nowMs: number): Progress {
  const { handledMs, rewoundFromMs } = progress;
  if (isClockBehind(handledMs, nowMs)) {
    return { ...progress, handledMs: nowMs, rewoundFromMs: handledMs };
  }
  const hasReturned = handledMs < rewoundFromMs &&
    !isClockBehind(rewoundFromMs, nowMs);
  return hasReturned ? { ...progress, handledMs: rewoundFromMs } : progress;
}

/** Returns the occurrences after `handledMs` and up to `nowMs` that run, oldest first. */
export function* selectDue(
  occurrences: Occurrences,
  { missed, handledMs, nowMs }:
    & Pick<Definition, "missed">
    & { readonly handledMs: number; readonly nowMs: number },
): Steps<number[]> {
  const isMissed = (timeMs: number) => timeMs < nowMs - MISSED_AFTER_MS;
  const runsAll = missed === "all" || !isMissed(occurrences.after(handledMs));
  const timesMs: number[] = [];
  let timeMs = nowMs + 1;
  while (timesMs.length < (runsAll ? MISSED_MAX : 1)) {
    timeMs = occurrences.before(timeMs);
    if (timeMs <= handledMs || (missed === "skip" && isMissed(timeMs))) break;
    timesMs.unshift(timeMs);
    yield;
  }
  return timesMs;
}

/** Parses and formats ISO 8601 times, independently of the machine's time zone. */

/** The forms of ISO 8601 and RFC 3339 that are accepted, and "UTC" as a zone. */
const ISO_TIME =
  /^(?<date>\d{4}-\d\d-\d\d)(?:[T ](?<time>\d\d:\d\d)(?::(?<second>\d\d(?:[.,]\d+)?))? ?(?<zone>Z|UTC|[+-]\d\d(?::?\d\d)?)?)?$/i;
/** The latest time that `Temporal` can represent. */
const TIME_MAX_MS = 8.64e15;

/** A parsed time. */
export interface IsoTime {
  /** Milliseconds since the Unix epoch, possibly with a fraction. */
  readonly timeMs: number;
  /**
   * Whether the text specifies a time zone. If not, it is interpreted as UTC.
   */
  readonly hasZone: boolean;
}

/**
 * Parses a date with an optional time and zone, such as
 * "2026-01-31T08:30:00+01:00". Returns undefined for other text, and for a date
 * or time that does not exist.
 */
export function parseIsoTime(text: string): IsoTime | undefined {
  const groups = ISO_TIME.exec(text)?.groups;
  if (groups === undefined) return undefined;
  const { date, time = "00:00", second = "0", zone } = groups;
  const offset = zone?.replace(/UTC/i, "Z") ?? "Z";
  // The seconds are added separately, so that a leap second starts the next minute.
  const minuteMs = parseInstant(`${date}T${time}${offset}`);
  const seconds = Number(second.replace(",", "."));
  if (minuteMs === undefined || seconds >= 61) return undefined;
  return {
    timeMs: minuteMs + Math.round(seconds * 1e6) / 1e3,
    hasZone: zone !== undefined,
  };
}

/**
 * Checks the YYYY-MM-DD at the start of `text`, because `Date.parse` silently turns
 * February 30 into March 2. Returns "no such date: ..." if that day does not exist,
 * and undefined if it does or if `text` has another form.
 */
export function checkDate(text: string): string | undefined {
  const [date] = /^\d{4}-\d\d-\d\d/.exec(text) ?? [];
  if (date === undefined) return undefined;
  const exists = parseInstant(`${date}T00:00Z`) !== undefined;
  return exists ? undefined : `no such date: ${date}`;
}

/**
 * Formats a non-negative Unix time in UTC, such as "2026-01-31T07:30:00.000Z". A time
 * after the year 275760 appears as the latest one that can be represented.
 */
export function formatIsoTime(timeMs: number): string {
  const wholeMs = Math.min(Math.floor(timeMs), TIME_MAX_MS);
  return Temporal.Instant.fromEpochMilliseconds(wholeMs)
    .toString({ smallestUnit: "millisecond" });
}

/** Returns the Unix time of an instant, or undefined if a field is out of range. */
function parseInstant(text: string): number | undefined {
  try {
    return Temporal.Instant.from(text).epochMilliseconds;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

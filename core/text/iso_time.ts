/** Parses and formats ISO 8601 times, independently of the machine's time zone. */
import { daysInMonth } from "./calendar.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS } from "../timing/time.ts";

const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d(?:[.,]\d+)?))? ?(Z|UTC|([+-])(\d\d)(?::?(\d\d))?)?)?$/i;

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
  const match = ISO_TIME.exec(text);
  if (match === null) return undefined;
  const parseGroup = (index: number) =>
    Number(match[index]?.replace(",", ".") ?? 0);
  const [year, month, day] = [parseGroup(1), parseGroup(2), parseGroup(3)];
  const [hour, minute, second] = [parseGroup(4), parseGroup(5), parseGroup(6)];
  const [zoneHours, zoneMinutes] = [parseGroup(9), parseGroup(10)];
  const isValid = day >= 1 && day <= daysInMonth(year, month) && hour < 24 &&
    minute < 60 && second < 61 && zoneHours < 24 && zoneMinutes < 60;
  if (!isValid) return undefined;
  let days = daysBeforeYear(year) - daysBeforeYear(1970) + day - 1;
  for (let earlierMonth = 1; earlierMonth < month; earlierMonth++) {
    days += daysInMonth(year, earlierMonth);
  }
  const zoneOffsetMinutes = (match[8] === "-" ? -1 : 1) *
    (zoneHours * 60 + zoneMinutes);
  const minutes = (days * 24 + hour) * 60 + minute - zoneOffsetMinutes;
  return {
    timeMs: minutes * 60_000 + Math.round(second * 1e6) / 1e3,
    hasZone: match[7] !== undefined,
  };
}

/** Formats a non-negative Unix time in UTC, such as "2026-01-31T07:30:00.000Z". */
export function formatIsoTime(timeMs: number): string {
  const pad = (value: number, digits = 2): string =>
    String(Math.floor(value)).padStart(digits, "0");
  let days = Math.floor(timeMs / DAY_MS) + daysBeforeYear(1970);
  let year = Math.floor(days / 366) + 1;
  while (daysBeforeYear(year + 1) <= days) year += 1;
  days -= daysBeforeYear(year);
  let month = 1;
  while (days >= daysInMonth(year, month)) days -= daysInMonth(year, month++);
  const time = [
    timeMs % DAY_MS / HOUR_MS,
    timeMs % HOUR_MS / MINUTE_MS,
    timeMs % MINUTE_MS / SECOND_MS,
  ].map((value) => pad(value)).join(":");
  const date = `${pad(year, 4)}-${pad(month)}-${pad(days + 1)}`;
  return `${date}T${time}.${pad(timeMs % SECOND_MS, 3)}Z`;
}

function daysBeforeYear(year: number): number {
  const fullYears = year - 1;
  return fullYears * 365 + Math.floor(fullYears / 4) -
    Math.floor(fullYears / 100) +
    Math.floor(fullYears / 400);
}

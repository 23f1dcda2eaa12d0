/** Converts between Avro's dates and times and ISO 8601, for the years 0000 to 9999. */
import { checkDate } from "../../../core/text/iso_time.ts";
import type { TimeType } from "./types.ts";

const DAY_SECONDS = 86_400;
/** The seconds from the Unix epoch to the start of the year 0. */
const SECONDS_MIN = -62_167_219_200;
/** The seconds from the Unix epoch to the start of the year 10000. */
const SECONDS_END = 253_402_300_800;

const DATE = String.raw`(?<date>\d{4}-\d\d-\d\d)`;
const TIME = String
  .raw`(?<time>(?:[01]\d|2[0-3]):[0-5]\d)(?::(?<second>[0-5]\d)(?:\.(?<fraction>\d+))?)?`;
const ZONE = String.raw`(?<zone>Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)`;

const PATTERNS: Readonly<Record<TimeType["kind"], RegExp>> = {
  "date": new RegExp(`^${DATE}$`),
  "time": new RegExp(`^${TIME}$`),
  "timestamp": new RegExp(`^${DATE}[T ]${TIME}${ZONE}$`),
  "local-timestamp": new RegExp(`^${DATE}[T ]${TIME}$`),
};

/** Returns the text of a date or time, or undefined if it is out of range. */
export function formatTime(
  value: number | bigint,
  { kind, digits }: TimeType,
): string | undefined {
  const [whole, fraction] = splitFraction(value, 10 ** digits);
  const seconds = kind === "date" ? whole * DAY_SECONDS : whole;
  const isInRange = kind === "time"
    ? seconds >= 0 && seconds < DAY_SECONDS
    : seconds >= SECONDS_MIN && seconds < SECONDS_END;
  if (!isInRange) return undefined;
  const text = new Date(seconds * 1000).toISOString();
  if (kind === "date") return text.slice(0, 10);
  const start = kind === "time" ? 11 : 0;
  const zone = kind === "timestamp" ? "Z" : "";
  return text.slice(start, 20) + String(fraction).padStart(digits, "0") + zone;
}

/** Returns the value of a date or time, or undefined if it is invalid or too precise. */
export function parseTime(
  text: string,
  { kind, digits }: TimeType,
): bigint | undefined {
  const groups = PATTERNS[kind].exec(text)?.groups;
  if (groups === undefined) return undefined;
  const { date = "1970-01-01", time = "00:00", second = "00" } = groups;
  const { fraction = "", zone = "Z" } = groups;
  if (checkDate(date) !== undefined) return undefined;
  if (/[1-9]/.test(fraction.slice(digits))) return undefined;
  const seconds = Date.parse(`${date}T${time}:${second}${zone}`) / 1000;
  if (kind === "date") return BigInt(seconds / DAY_SECONDS);
  return BigInt(seconds) * 10n ** BigInt(digits) +
    BigInt(fraction.slice(0, digits).padEnd(digits, "0"));
}

/** Describes the text of a date or time for an error message. */
export function describeTime({ kind, digits }: TimeType): string {
  if (kind === "date") return 'a date such as "2026-01-31"';
  const date = kind === "time" ? "" : "2026-01-31T";
  const zone = kind === "timestamp" ? "Z" : "";
  const example = `${date}07:30:00.${"0".repeat(digits)}${zone}`;
  return `a time such as "${example}", with at most ${digits} decimal places`;
}

/** Divides a value into whole units, rounded down, and a non-negative remainder. */
function splitFraction(
  value: number | bigint,
  unit: number,
): [whole: number, fraction: number] {
  const isBig = typeof value === "bigint";
  const rest = isBig ? Number(value % BigInt(unit)) : value % unit;
  const whole = isBig ? Number(value / BigInt(unit)) : (value - rest) / unit;
  return rest < 0 ? [whole - 1, rest + unit] : [whole, rest];
}

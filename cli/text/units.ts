/**
 * Parses durations, sizes, counts and addresses, and formats counts. Parse
 * errors include an example of a valid value.
 */
import { type Endpoint, parseEndpoint } from "../../core/address.ts";

/** The result of a parser: a value, or an error message for the user. */
export type Parsed<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly message: string };

const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};

const BYTES_PER_UNIT: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  kb: 1e3,
  mb: 1e6,
  gb: 1e9,
  tb: 1e12,
  kib: 2 ** 10,
  mib: 2 ** 20,
  gib: 2 ** 30,
  tib: 2 ** 40,
  // The suffixes that Kubernetes uses.
  k: 1e3,
  m: 1e6,
  g: 1e9,
  t: 1e12,
  ki: 2 ** 10,
  mi: 2 ** 20,
  gi: 2 ** 30,
  ti: 2 ** 40,
};

/** Matches one part of a duration. "M" is no unit, because it could mean months. */
const DURATION_PART = /(\d+(?:\.\d+)?) ?(ms|m|[shdwSHDW])/g;

/**
 * Parses a duration such as "250ms", "5s", "1h30m", "7d", "2w" or "0", and
 * returns milliseconds.
 */
export function parseDurationMs(text: string): Parsed<number> {
  const failure = parseError(
    `Invalid duration "${text}": use a unit, as in 250ms, 5s, 1h30m or 7d`,
  );
  if (text === "0") return { ok: true, value: 0 };
  if (text === "" || text.replace(DURATION_PART, "") !== "") return failure;
  let totalMs = 0;
  for (const [, count, unit = ""] of text.matchAll(DURATION_PART)) {
    totalMs += Number(count) * (MS_PER_UNIT[unit.toLowerCase()] ?? NaN);
  }
  const value = Math.round(totalMs);
  return Number.isSafeInteger(value) ? { ok: true, value } : failure;
}

/**
 * Parses an election timeout. The minimum covers two heartbeats, whose interval is
 * fixed so that the timeouts of nodes may differ. The maximum lets a leadership
 * transfer end within the time limits of `transfer-leader` and of a shutdown.
 */
export function parseElectionTimeoutMs(text: string): Parsed<number> {
  const parsed = parseDurationMs(text);
  return parsed.ok && (parsed.value < 500 || parsed.value > 5_000)
    ? parseError(`Invalid election timeout "${text}": use 500ms to 5s`)
    : parsed;
}

/**
 * Parses the delay of an automatic action: a duration, or "never" for Infinity. It
 * rejects less than a second, because 0 could be meant as "never".
 */
export function parseDelayMs(text: string): Parsed<number> {
  if (text === "never") return { ok: true, value: Infinity };
  const parsed = parseDurationMs(text);
  return parsed.ok && parsed.value < 1_000
    ? parseError(`Invalid delay "${text}": use at least 1s, or "never"`)
    : parsed;
}

/**
 * Parses a size such as "1024", "64MiB" or "10GB", and returns bytes. Units are
 * case-insensitive.
 */
export function parseSizeBytes(text: string): Parsed<number> {
  const failure = parseError(
    `Invalid size "${text}": use a form such as 65536, 64KiB, 256MiB or 10GB`,
  );
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text);
  const unit = (match?.[2] ?? "").toLowerCase();
  if (match === null || !Object.hasOwn(BYTES_PER_UNIT, unit)) return failure;
  const value = Math.round(Number(match[1]) * (BYTES_PER_UNIT[unit] ?? NaN));
  return Number.isSafeInteger(value) ? { ok: true, value } : failure;
}

/**
 * Parses an address such as "log.example.net:8400" or "[::1]:8400". An empty
 * host, as in ":8400", means 127.0.0.1.
 */
export function parseHostPort(text: string): Parsed<Endpoint> {
  const failure = parseError(
    `Invalid address "${text}": use host:port, as in 127.0.0.1:8400 or [::1]:8400`,
  );
  const value = parseEndpoint(text.startsWith(":") ? `127.0.0.1${text}` : text);
  return value === undefined ? failure : { ok: true, value };
}

/**
 * Parses a web origin such as "https://app.example.net". A path is not allowed.
 */
export function parseOrigin(text: string): Parsed<string> {
  const isOrigin = URL.canParse(text) && new URL(text).origin === text;
  return isOrigin ? { ok: true, value: text } : parseError(
    `Invalid origin "${text}": use a scheme and a host, as in https://app.example.net`,
  );
}

/** Parses a non-negative decimal integer within an inclusive range. */
export function parseWholeNumber(
  text: string,
  range: { min: number; max: number },
): Parsed<number> {
  const value = Number(text);
  if (/^\d+$/.test(text) && value >= range.min && value <= range.max) {
    return { ok: true, value };
  }
  return parseError(
    `"${text}" is not an integer from ${range.min} to ${range.max}`,
  );
}

function parseError(
  message: string,
): { readonly ok: false; readonly message: string } {
  return { ok: false, message };
}

/**
 * Formats the number of voters that may still fail, such as "1 more failure".
 */
export function formatFaultTolerance(faultToleranceLeft: number): string {
  const count = Math.max(0, faultToleranceLeft);
  return `${count} more ${count === 1 ? "failure" : "failures"}`;
}

/**
 * Formats a number as an integer with separators, such as "3,000". `Intl` would add
 * 13 ms to a command.
 */
export function formatInteger(count: number | bigint): string {
  const integer = typeof count === "number" ? Math.round(count) : count;
  return `${integer}`.replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Formats a record count, such as "1 record" or "3,000 records". */
export function formatRecordCount(count: number | bigint): string {
  return `${formatInteger(count)} ${count === 1 ? "record" : "records"}`;
}

/** Parses text that must not be empty, as an unset shell variable would be. */
export function parseText(value: string): Parsed<string> {
  if (value !== "") return { ok: true, value };
  return { ok: false, message: "The value must not be empty" };
}

/** Parses a pair in the form key=value. The value may be empty. */
export function parseKeyValue(text: string): Parsed<[string, string]> {
  const [key = "", ...rest] = text.split("=");
  return key !== "" && rest.length > 0
    ? { ok: true, value: [key, rest.join("=")] }
    : { ok: false, message: `Invalid pair "${text}": use key=value` };
}

/** Formats a configured duration like `formatDuration`, but in a unit that needs no rounding. */
export function formatInterval(ms: number): string {
  const units = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000]] as const;
  const unit = units.find(([, size]) => ms >= 2 * size && ms % size === 0);
  if (unit !== undefined) return `${ms / unit[1]} ${unit[0]}`;
  return ms % 1_000 === 0 ? `${ms / 1_000} s` : `${ms} ms`;
}

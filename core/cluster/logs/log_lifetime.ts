/**
 * Decides when a log expires. A log that was created through the HTTP streams
 * API can have labels that specify either an idle time to live (TTL) or a fixed
 * expiry time.
 */
import type { LogState } from "./logs.ts";
import { LOG_SETTINGS } from "./setting_table.ts";

/** The names of the labels that control expiry. */
export const LIFETIME_LABELS = {
  ttl: LOG_SETTINGS.ttl.label,
  expiresAtMs: LOG_SETTINGS.expiresAtMs.label,
  lastUsedAtMs: LOG_SETTINGS.lastUsedAtMs.label,
} as const;

/** Fraction of the TTL that must pass before another read is recorded. */
const REFRESH_FRACTION = 1 / 16;

type LogUsage = Pick<LogState, "labels" | "createdMs" | "appendedMs">;

/** A wall clock without the jumps that would matter for an age limit. */
export interface GuardedClock {
  nowMs(ageMaxMs: number): number;
}

/** Reports whether a log has a time to live or an expiry time. */
export function mayExpire({ labels }: Pick<LogState, "labels">): boolean {
  return labels.size > 0 &&
    (labels.has(LIFETIME_LABELS.ttl) ||
      labels.has(LIFETIME_LABELS.expiresAtMs));
}

/** Reports whether a log has expired, so that it is hidden and may be deleted. */
export function hasExpired(log: LogUsage, clock: GuardedClock): boolean {
  const expiresAtMs = readNumber(log, "expiresAtMs");
  const lifetimeMs = expiresAtMs === undefined
    ? parseTtlMs(log)
    : Math.max(0, expiresAtMs - log.createdMs);
  return lifetimeMs !== undefined && isExpired(log, clock.nowMs(lifetimeMs));
}

/** Reports whether a log is expired at a time. A fixed expiry time overrides the TTL. */
export function isExpired(log: LogUsage, nowMs: number): boolean {
  const expiresAtMs = readNumber(log, "expiresAtMs");
  if (expiresAtMs !== undefined) return nowMs >= expiresAtMs;
  const ttlMs = parseTtlMs(log);
  return ttlMs !== undefined && nowMs >= lastUsedAtMs(log) + ttlMs;
}

/**
 * Reports whether a read at `nowMs` should be recorded to keep the log from
 * expiring.
 */
export function shouldRecordUse(log: LogUsage, nowMs: number): boolean {
  const ttlMs = parseTtlMs(log);
  return ttlMs !== undefined &&
    nowMs > lastUsedAtMs(log) + ttlMs * REFRESH_FRACTION;
}

function parseTtlMs(log: LogUsage): number | undefined {
  const ttlSeconds = readNumber(log, "ttl");
  return ttlSeconds === undefined ? undefined : ttlSeconds * 1_000;
}

function lastUsedAtMs(log: LogUsage): number {
  const lastReadMs = readNumber(log, "lastUsedAtMs") ?? 0;
  return Math.max(log.createdMs, log.appendedMs, lastReadMs);
}

/**
 * Returns the value of an expiry label, or undefined if it is not set. An invalid
 * value is NaN. Every comparison with it is false, so it never causes a deletion.
 */
function readNumber(
  { labels }: LogUsage,
  name: keyof typeof LIFETIME_LABELS,
): number | undefined {
  const { label, format } = LOG_SETTINGS[name];
  const text = labels.get(label);
  return text === undefined ? undefined : format.parse(text) ?? NaN;
}

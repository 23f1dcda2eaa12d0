/**
 * Decides when a log expires. A log that was created through the HTTP streams
 * API can have labels that specify either an idle time to live (TTL) or a fixed
 * expiry time.
 */
import type { LogState } from "./logs.ts";

/** The names of the labels that control expiry. */
export const LIFETIME_LABELS = {
  /** The idle TTL in seconds. */
  ttl: "stream.ttl",
  /** The expiry time in milliseconds since the Unix epoch. */
  expiresAtMs: "stream.ends-ms",
  /** The time of the last read in milliseconds since the Unix epoch. */
  lastUsedAtMs: "stream.used-ms",
} as const;

/**
 * Prefixes of the labels used by HTTP streams (net/gateway/streams) and by
 * `proglog copy` (cli/commands/copy).
 */
const WRITER_LABEL_PREFIXES: readonly string[] = ["stream.", "copy."];
const EXPIRY_LABELS: readonly string[] = Object.values(LIFETIME_LABELS);

/**
 * Reports whether a client needs only write permission on a log to set this
 * label. The expiry labels are excluded, because they cause the log to be
 * deleted.
 */
export function isWriterLabel(label: string): boolean {
  return !EXPIRY_LABELS.includes(label) &&
    WRITER_LABEL_PREFIXES.some((prefix) => label.startsWith(prefix));
}

/** Fraction of the TTL that must pass before another read is recorded. */
const REFRESH_FRACTION = 1 / 16;

type LogUsage = Pick<LogState, "labels" | "createdMs" | "appendedMs">;

/** A wall clock without the jumps that would matter for an age limit. */
export interface GuardedClock {
  nowMs(ageMaxMs: number): number;
}

/** Reports whether a log has expired, so that it is hidden and may be deleted. */
export function hasExpired(log: LogUsage, clock: GuardedClock): boolean {
  const expiresAtMs = log.labels.get(LIFETIME_LABELS.expiresAtMs);
  const lifetimeMs = expiresAtMs === undefined
    ? parseTtlMs(log)
    : Math.max(0, Number(expiresAtMs) - log.createdMs);
  return lifetimeMs !== undefined && isExpired(log, clock.nowMs(lifetimeMs));
}

/** Reports whether a log is expired at a time. A fixed expiry time overrides the TTL. */
export function isExpired(log: LogUsage, nowMs: number): boolean {
  const expiresAtMs = log.labels.get(LIFETIME_LABELS.expiresAtMs);
  if (expiresAtMs !== undefined) return nowMs >= Number(expiresAtMs);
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

function parseTtlMs({ labels }: LogUsage): number | undefined {
  const ttlSeconds = labels.get(LIFETIME_LABELS.ttl);
  return ttlSeconds === undefined ? undefined : Number(ttlSeconds) * 1_000;
}

function lastUsedAtMs({ labels, createdMs, appendedMs }: LogUsage): number {
  const lastReadMs = Number(labels.get(LIFETIME_LABELS.lastUsedAtMs) ?? 0);
  return Math.max(createdMs, appendedMs, lastReadMs);
}

/**
 * Logs that end: labels that say for how long a log lives without being used, or
 * until when. Streams of HTTP set them. Pure.
 */
import type { LogState } from "./logs.ts";

export const LIFETIME_LABELS = {
  /** Seconds without a use. */
  ttl: "stream.ttl",
  /** Milliseconds since 1970. */
  ends: "stream.ends-ms",
  /** When it was read last, milliseconds since 1970. */
  used: "stream.used-ms",
} as const;

/** Labels with these beginnings belong to streams of HTTP (net/gateway/streams), and to copies (cli/commands/copy). */
const OF_WRITERS: readonly string[] = ["stream.", "copy."];
const OF_LIFETIME: readonly string[] = Object.values(LIFETIME_LABELS);

/** Whether who may write to a log may set it: not what has the log deleted. */
export function isLabelOfWriters(label: string): boolean {
  return !OF_LIFETIME.includes(label) &&
    OF_WRITERS.some((beginning) => label.startsWith(beginning));
}

/** A use is noted when this share of the time to live has gone. */
const NOTED_SHARE = 1 / 16;

type Lived = Pick<LogState, "labels" | "createdMs" | "appendedMs">;

export function isOver(log: Lived, nowMs: number): boolean {
  const endsMs = log.labels.get(LIFETIME_LABELS.ends);
  if (endsMs !== undefined) return nowMs >= Number(endsMs);
  const ttlMs = ttlMsOf(log);
  return ttlMs !== undefined && nowMs >= lastUseMs(log) + ttlMs;
}

/** Whether that it is used now has to be written down, lest it ends. */
export function isUseNews(log: Lived, nowMs: number): boolean {
  const ttlMs = ttlMsOf(log);
  return ttlMs !== undefined && nowMs > lastUseMs(log) + ttlMs * NOTED_SHARE;
}

function ttlMsOf({ labels }: Lived): number | undefined {
  const ttl = labels.get(LIFETIME_LABELS.ttl);
  return ttl === undefined ? undefined : Number(ttl) * 1_000;
}

function lastUseMs({ labels, createdMs, appendedMs }: Lived): number {
  const used = Number(labels.get(LIFETIME_LABELS.used) ?? 0);
  return Math.max(createdMs, appendedMs, used);
}

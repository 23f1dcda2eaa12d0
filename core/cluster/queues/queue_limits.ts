/**
 * The limits of a work queue. They apply to the queues with one name in all partitions
 * of a topic, and are stored as the named settings of partition 0 and that name.
 */
import type { LogId } from "../../ids.ts";
import { DAY_MS } from "../../timing/time.ts";
import type { CursorRef } from "../cursors/cursor_commands.ts";
import type { NamedSettings } from "../named_settings.ts";

/**
 * The limits of a queue, as in QueueLimits in queues.proto. The names are the keys of the
 * settings, so they are permanent.
 */
export const QUEUE_LIMIT_NAMES = [
  "rateMax",
  "rateWindowMs",
  "runningMax",
  "resultTtlMs",
] as const;

/**
 * The limits that the settings of a share group add: the maximum number of running jobs
 * in each partition, and 1 to ignore the header that delays a job. The names are permanent.
 */
export const SHARE_LIMIT_NAMES = [
  "partitionRunningMax",
  "ignoresDelays",
] as const;

const ALL_LIMIT_NAMES = [...QUEUE_LIMIT_NAMES, ...SHARE_LIMIT_NAMES];

/** The limits that are set for a queue. */
export type QueueLimits = Partial<
  Record<typeof ALL_LIMIT_NAMES[number], number>
>;

/** The sections from which limits are read. */
export interface LimitSources {
  readonly namedSettings: NamedSettings;
  readonly topics: {
    findByLog(id: LogId): { topic: { logIds: readonly LogId[] } } | undefined;
  };
}

/** Returns the row that stores the limits of a queue in any partition. */
export function toLimitsRow(
  { topics }: LimitSources,
  { logId, name }: CursorRef,
): CursorRef {
  return { logId: topics.findByLog(logId)?.topic.logIds[0] ?? logId, name };
}

/** Returns the limits of a queue in any partition, or undefined if none is set. */
export function findQueueLimits(
  sources: LimitSources,
  ref: CursorRef,
): QueueLimits | undefined {
  if (sources.namedSettings.size === 0) return undefined;
  const settings = sources.namedSettings.get(toLimitsRow(sources, ref));
  if (settings === undefined) return undefined;
  const limits: QueueLimits = {};
  for (const name of ALL_LIMIT_NAMES) {
    if (settings.has(name)) limits[name] = Number(settings.get(name));
  }
  return limits;
}

/** Returns the time for which a queue in any partition keeps the result of a job. */
export function getResultTtlMs(sources: LimitSources, ref: CursorRef): number {
  return findQueueLimits(sources, ref)?.resultTtlMs ?? DAY_MS;
}

/** Reports whether a share group has created or adopted a queue, which limits its locks. */
export function isShareQueue(sources: LimitSources, ref: CursorRef): boolean {
  return findQueueLimits(sources, ref)?.partitionRunningMax !== undefined;
}

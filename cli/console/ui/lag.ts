/**
 * Assesses the lag of cursors and consumer groups: whether it puts records at
 * risk, and whether it rises or falls. Every page that warns of data loss uses
 * these rules.
 */
import {
  isAtRisk,
  URGENT_LOSS_MS,
} from "../../../core/cluster/retention/loss_risk.ts";
import { maxAge, toAge } from "../../../core/timing/age.ts";
import { formatCount, formatDuration } from "./format.ts";
import type { Lag } from "./messages.ts";

/** The minimum and maximum number of samples from which a trend is computed. */
const TREND_SAMPLES = { min: 6, max: 12 };

/** The total lag of one consumer in one or more logs. */
export interface LagTotals {
  readonly records: number;
  readonly bytes: number;
  /** The age of the oldest unread record. */
  readonly ageMs: number;
  /** A lower bound on that age. It is set only if `ageMs` is not exact. */
  readonly ageMinMs?: number | undefined;
  /** The time until retention deletes a record that is at risk; Infinity if none is. */
  readonly timeToLossMs: number;
  /** The time until retention deletes any unread record, even one that is not yet at risk. */
  readonly timeToLimitMs: number;
  /** The number of records that were deleted before they were read. */
  readonly lostRecords: number;
  /** The number of further records that an open transaction withholds, if there are any. */
  readonly withheldRecords?: number;
  /**
   * The worst case of the lag that the other fields omit, if some lag is unknown. Its
   * `records` is 0 if there is no upper bound.
   */
  readonly unknown?: LagTotals | undefined;
}

/** The lag of a group in a topic or a partition. */
interface GroupProgress {
  readonly lag?: Lag | undefined;
  /** The number of partitions without a commit. */
  readonly uncommittedCount: number;
  /** Their worst-case lag. It is missing if the records of one are unreadable. */
  readonly uncommittedLag?: Lag | undefined;
}

/** Adds up the lags of a group. Its lag is unknown if it has no visible topic. */
export function sumGroupLags(items: readonly GroupProgress[]): LagTotals {
  const known = sumLags(items.map(({ lag }) => lag));
  const isUnknown = items.length === 0 ||
    items.some(({ uncommittedCount }) => uncommittedCount > 0);
  if (!isUnknown) return known;
  const worst = sumLags(items.map(({ uncommittedLag }) => uncommittedLag));
  const hasBound = items.every((item) =>
    !item.uncommittedCount || item.uncommittedLag
  );
  return { ...known, unknown: hasBound ? worst : { ...worst, records: 0 } };
}

/**
 * Adds up lags. It assesses the risk of each separately, because their logs may
 * have different retention limits.
 */
export function sumLags(lags: readonly (Lag | undefined)[]): LagTotals {
  const totals = {
    records: 0,
    bytes: 0,
    ageMs: 0,
    timeToLossMs: Infinity,
    timeToLimitMs: Infinity,
    lostRecords: 0,
  };
  for (const lag of lags) {
    if (lag === undefined) continue;
    const ageMs = Number(lag.ageMs);
    const remainingMs = Number(lag.timeToLossMs ?? Infinity);
    totals.records += Number(lag.records);
    totals.bytes += Number(lag.bytes);
    totals.lostRecords += Number(lag.lostRecords);
    Object.assign(totals, maxAge(totals, toAge(lag)));
    totals.timeToLimitMs = Math.min(totals.timeToLimitMs, remainingMs);
    if (isAtRisk(ageMs, remainingMs)) {
      totals.timeToLossMs = Math.min(totals.timeToLossMs, remainingMs);
    }
  }
  const withheldRecords = lags.reduce(
    (sum, lag) => sum + Number(lag?.withheldRecords ?? 0),
    0,
  );
  return withheldRecords > 0 ? { ...totals, withheldRecords } : totals;
}

/** Orders lags by lost records, then by time until loss, then by size, in the worst case. */
export function compareByUrgency(a: LagTotals, b: LagTotals): number {
  const [aMs, bMs] = [getSoonestLossMs(a), getSoonestLossMs(b)];
  return b.lostRecords - a.lostRecords || (aMs === bMs ? 0 : aMs - bMs) ||
    countWorstCase(b) - countWorstCase(a);
}

/** Returns the number of unread records in the worst case. */
export function countWorstCase({ records, unknown }: LagTotals): number {
  return records + (unknown?.records ?? 0);
}

/**
 * Reports whether a lag continues the series of an earlier one. A lag without an upper
 * bound, as while its topic is deleted, is not comparable with one that has a bound.
 */
export function isComparable(earlier: LagTotals, lag: LagTotals): boolean {
  return (earlier.unknown?.records === 0) === (lag.unknown?.records === 0);
}

function getSoonestLossMs({ timeToLossMs, unknown }: LagTotals): number {
  return Math.min(timeToLossMs, unknown?.timeToLossMs ?? Infinity);
}

/** Returns the CSS class and the text that describe actual or impending data loss. */
export function describeLoss(
  lag: LagTotals,
): [className: string, text: string] {
  if (lag.lostRecords > 0) {
    return ["bad", `${formatCount(lag.lostRecords)} lost`];
  }
  const lossMs = getSoonestLossMs(lag);
  if (lossMs === Infinity) {
    if (lag.unknown) return ["warn", "unknown"];
    return lag.timeToLimitMs === Infinity
      ? ["quiet", "no risk"]
      : ["quiet", `in ${formatDuration(lag.timeToLimitMs)} if unread`];
  }
  const when = lossMs === 0 ? "imminent" : `in ${formatDuration(lossMs)}`;
  return [
    lossMs < URGENT_LOSS_MS ? "bad" : "warn",
    lossMs < lag.timeToLossMs ? `possibly ${when}` : when,
  ];
}

/**
 * Returns the direction of a series of lags, oldest first, or undefined if it is
 * too short. Periodic commits make a lag oscillate, so it rises or falls only if
 * the ranges of the older and the newer samples do not overlap.
 */
export function findTrend(
  lags: readonly number[],
): "rising" | "falling" | "steady" | undefined {
  const recent = lags.slice(-TREND_SAMPLES.max);
  if (recent.length < TREND_SAMPLES.min) return undefined;
  const older = recent.slice(0, recent.length / 2);
  const newer = recent.slice(older.length);
  if (recent[0] === recent.at(-1)) return "steady";
  if (Math.min(...newer) >= Math.max(...older)) return "rising";
  return Math.max(...newer) <= Math.min(...older) ? "falling" : "steady";
}

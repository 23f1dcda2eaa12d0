/**
 * Chooses the restore point and the tail objects for a restore, and where in their
 * entries it stops. It performs no I/O.
 *
 * The times in an archive are those of the leaders' wall clocks, which may have
 * jumped. A restore to a time therefore fails rather than guesses if the entries
 * up to that time are not consecutive.
 */
import { ProglogError } from "../errors.ts";
import { formatIsoTime } from "../text/iso_time.ts";
import type { Entry } from "../log/entry.ts";
import { CLOCK_SKEW_MAX_MS } from "../log/read/time_search.ts";
import { type Catalog, isInFuture } from "./catalog.ts";
import type { RestorePoint, Tail } from "./objects.ts";

/** The state to which a cluster is to be restored. */
export type RestoreTarget =
  | { readonly kind: "latest" }
  | { readonly kind: "entry"; readonly index: number }
  | TimeTarget;

/** The state at a time. */
interface TimeTarget {
  readonly kind: "time";
  readonly toMs: number;
  /** The current time. Later timestamps are wrong, and say nothing about order. */
  readonly nowMs: number;
}

/** The objects from which a cluster is restored. */
export interface RestorePlan {
  readonly point: RestorePoint;
  /**
   * The tail objects that continue the point, followed by later ones whose times
   * may contradict a target time.
   */
  readonly tails: readonly Tail[];
}

/** Returns the plan that reaches a target with the fewest entries, if there is one. */
export function planRestore(
  catalog: Catalog,
  target: RestoreTarget,
): RestorePlan | undefined {
  if (target.kind === "time") return planToTime(catalog, target);
  const index = target.kind === "entry" ? target.index : catalog.lastIndex;
  const point = catalog.getRanges(Infinity)
    .filter(({ lastIndex }) => lastIndex >= index)
    .flatMap(({ points }) => points)
    .findLast(({ validIndex }) => validIndex <= index);
  if (point === undefined) return undefined;
  const tails = catalog.getTailsAfter(point.endIndex);
  return {
    point,
    tails: tails.filter(({ firstIndex }) => firstIndex <= index),
  };
}

function planToTime(
  catalog: Catalog,
  target: TimeTarget,
): RestorePlan | undefined {
  const { toMs, nowMs } = target;
  const isLate = ({ timeMs }: Tail | RestorePoint) =>
    classify(timeMs, target, 0) === "late";
  const lateIndex = catalog.tails.find(isLate)?.lastIndex ?? Infinity;
  const earlyPoints = new Set<RestorePoint>();
  let latestMs = 0;
  for (const point of catalog.points) {
    // An early time after a late object is from a clock that was behind.
    if (isLate(point) || point.validIndex >= lateIndex) break;
    if (classify(point.timeMs, target, latestMs) !== "early") continue;
    earlyPoints.add(point);
    latestMs = Math.max(latestMs, point.timeMs);
  }
  const point = catalog.getRanges(Math.max(nowMs, toMs))
    .filter((range) =>
      range.lastIndex >= catalog.lastIndex || range.toMs >= toMs
    )
    .flatMap(({ points }) => points)
    .findLast((point) => earlyPoints.has(point));
  if (point === undefined) return undefined;
  const tails = catalog.getTailsAfter(point.endIndex).filter((tail, n, all) => {
    const previousMs = all[n - 1]?.timeMs ?? -Infinity;
    const mayHoldEarlyEntries = Math.min(tail.timeMs, previousMs) <= toMs ||
      tail.timeMs < previousMs - CLOCK_SKEW_MAX_MS;
    return tail.lastIndex <= lateIndex || mayHoldEarlyEntries;
  });
  return { point, tails };
}

/** Selects the entries of a plan that belong to its target. */
export class RestoreCut {
  readonly #target: RestoreTarget;
  readonly #validIndex: number;
  /** The last entry that has been selected. */
  #lastIndex: number;
  /** The last entry that is known to precede the target time. */
  #earlyIndex: number;
  /** A later entry at which the state at the target time may end instead. */
  #alternativeIndex: number | undefined;
  #isStopped = false;
  #timeMs: number;

  constructor({ point }: RestorePlan, target: RestoreTarget) {
    this.#target = target;
    this.#validIndex = this.#earlyIndex = point.validIndex;
    this.#lastIndex = point.baseIndex;
    this.#timeMs = point.timeMs;
  }

  /** Returns the next entries to restore. Each call must pass the plan's next object. */
  select(entries: readonly Entry[]): Entry[] {
    return entries.filter((entry) => {
      if (entry.index <= this.#lastIndex || !this.#includes(entry)) {
        return false;
      }
      this.#lastIndex = entry.index;
      return true;
    });
  }

  /**
   * Returns the last restored entry, and the time up to which the cluster is known
   * to be restored. Throws `conflict` if a clock has made the target ambiguous.
   */
  finish(): { readonly lastIndex: number; readonly timeMs: number } {
    const [target, other] = [this.#target, this.#alternativeIndex];
    if (target.kind !== "time" || other === undefined) {
      return { lastIndex: this.#lastIndex, timeMs: this.#timeMs };
    }
    const future = target.toMs > target.nowMs
      ? "that time is in the future, and "
      : "";
    throw new ProglogError(
      "conflict",
      `Cannot restore ${
        describeTarget(target)
      }: ${future}the cluster's clock jumped, so that state may end at entry ${this.#earlyIndex} or as late as entry ${other}`,
      { details: { kind: "restore_ambiguous" } },
    );
  }

  #includes({ index, appendTimeMs, isCarried }: Entry): boolean {
    const target = this.#target;
    // These entries were not appended at the time that they carry.
    const hasTime = index > this.#validIndex && !isCarried && appendTimeMs > 0;
    if (target.kind !== "time") {
      if (target.kind === "entry" && index > target.index) return false;
      if (hasTime) this.#timeMs = appendTimeMs;
      return true;
    }
    const position = hasTime
      ? classify(appendTimeMs, target, this.#timeMs)
      : undefined;
    this.#isStopped ||= position === "late";
    if (this.#isStopped) {
      // Only a clearly early entry raises a doubt, which then extends up to the target.
      const marginMs = this.#alternativeIndex === undefined
        ? CLOCK_SKEW_MAX_MS
        : 0;
      if (hasTime && appendTimeMs <= target.toMs - marginMs) {
        this.#alternativeIndex = index;
      }
      return false;
    }
    if (position === "unknown") this.#alternativeIndex = index;
    if (position !== "early") return true;
    this.#earlyIndex = index;
    this.#alternativeIndex = undefined;
    this.#timeMs = Math.max(this.#timeMs, appendTimeMs);
    return true;
  }
}

/** Describes a target, as the object of "Cannot restore". */
export function describeTarget(target: RestoreTarget): string {
  if (target.kind === "latest") return "the latest state";
  return target.kind === "entry"
    ? `the state at entry ${target.index}`
    : `the state at ${formatIsoTime(target.toMs)}`;
}

/**
 * Places a timestamp before or after a target. It is "unknown" if it is in the
 * future, or long before `previousMs`, the latest early time that precedes it.
 */
function classify(
  timeMs: number,
  { toMs, nowMs }: TimeTarget,
  previousMs: number,
): "early" | "late" | "unknown" {
  if (timeMs < previousMs - CLOCK_SKEW_MAX_MS) return "unknown";
  if (timeMs <= toMs) return "early";
  return isInFuture(timeMs, Math.max(nowMs, toMs)) ? "unknown" : "late";
}

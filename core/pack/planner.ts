/**
 * Chooses the packs to rewrite next. It is a pure function of the manifest and
 * the replicated state, so a new leader continues where the last one stopped.
 */
import type { PackLimits } from "./limits.ts";
import type { Pack } from "./manifest.ts";
import type { Home } from "./names.ts";
import { estimateDeadBytes, type PackUsage } from "./usage.ts";

/** The number of shared packs of one level that are merged. */
const MERGE_COUNT = 4;
/** The level from which packs are no longer merged. */
const LEVEL_MAX = 12;
/**
 * The dead bytes in packs that are tolerated: a fraction of all bytes or a
 * number of packs, whichever is larger.
 */
const DEAD_ALLOWANCE = { fraction: 0.1, packs: 2 };
/** The allowance while a disk is short of space. */
const LOW_SPACE_DEAD_ALLOWANCE = { fraction: 0.02, packs: 1 / 16 };

/** The state from which a rewrite is planned. */
export interface RewriteInput {
  /** The usage of the readable packs. */
  readonly usages: readonly PackUsage[];
  /** The home of new packs. */
  readonly home: Home;
  /** The entry up to which deleted records must be erased, or 0. */
  readonly erasureIndex: number;
  readonly isLowOnSpace: boolean;
  /** Maximum stored size of the live records that one job rewrites. */
  readonly jobBytes: number;
  readonly limits: PackLimits;
}

/** A set of packs to rewrite. */
export interface RewritePlan {
  readonly reason: "erase" | "move" | "merge" | "free_space";
  readonly packs: ReadonlySet<Pack>;
  /** The level of the new packs. */
  readonly level: number;
}

/** Returns the most important rewrite, or undefined if none is due. */
export function planRewrite(input: RewriteInput): RewritePlan | undefined {
  const { home, erasureIndex } = input;
  const live = input.usages.filter(({ extentCount }) => extentCount > 0);
  const unerased = live.filter((usage) => needsErasure(usage, erasureIndex));
  if (unerased.length > 0) return toPlan("erase", unerased, input);
  const wasteful = findWastefulPacks(live, input);
  if (wasteful.length > 0) return toPlan("free_space", wasteful, input);
  const elsewhere = live.filter(({ pack }) => pack.home !== home);
  if (elsewhere.length > 0) return toPlan("move", elsewhere, input);
  return input.isLowOnSpace ? undefined : planMerge(live, input.limits);
}

/** Reports whether a pack may hold records that were deleted up to an entry. */
export function needsErasure(
  { pack, liveBytes }: PackUsage,
  erasureIndex: number,
): boolean {
  return pack.writtenAtIndex < erasureIndex && liveBytes < pack.sourceBytes;
}

/** Returns the plan for as many of the candidates as fit into one job. */
function toPlan(
  reason: RewritePlan["reason"],
  candidates: readonly PackUsage[],
  { jobBytes }: RewriteInput,
): RewritePlan {
  const packs = new Set<Pack>();
  let [bytes, level] = [0, 0];
  for (const usage of candidates) {
    bytes += usage.pack.sizeBytes - estimateDeadBytes(usage);
    if (bytes > jobBytes && packs.size > 0) break;
    packs.add(usage.pack);
    level = Math.max(level, usage.pack.level);
  }
  return { reason, packs, level };
}

/**
 * Returns the packs with the largest share of dead bytes, if the total exceeds
 * its allowance.
 */
function findWastefulPacks(
  usages: readonly PackUsage[],
  { isLowOnSpace, limits }: RewriteInput,
): PackUsage[] {
  const allowance = isLowOnSpace ? LOW_SPACE_DEAD_ALLOWANCE : DEAD_ALLOWANCE;
  const totalBytes = usages.reduce((sum, { pack }) => sum + pack.sizeBytes, 0);
  const deadBytes = usages.reduce(
    (sum, usage) => sum + estimateDeadBytes(usage),
    0,
  );
  const allowedBytes = Math.max(
    allowance.fraction * totalBytes,
    allowance.packs * limits.packBytes,
  );
  if (deadBytes <= allowedBytes) return [];
  const deadFraction = ({ pack, liveBytes }: PackUsage): number =>
    1 - liveBytes / pack.sourceBytes;
  return usages
    .filter((usage) => deadFraction(usage) > allowance.fraction)
    .sort((a, b) => deadFraction(b) - deadFraction(a));
}

/**
 * Plans to merge shared or small packs of one level whose ranges of logs
 * overlap. A log then has only a few extents per level, and the size of an
 * extent grows by `MERGE_COUNT` with each level.
 */
function planMerge(
  usages: readonly PackUsage[],
  { dedicatedBytes }: PackLimits,
): RewritePlan | undefined {
  const mergeable = usages.filter(({ pack, firstLogId, lastLogId }) =>
    pack.level < LEVEL_MAX &&
    (firstLogId < lastLogId || pack.sourceBytes < dedicatedBytes)
  ).sort((a, b) => a.pack.level - b.pack.level || a.firstLogId - b.firstLogId);
  let overlapping: PackUsage[] = [];
  for (const usage of mergeable) {
    const { level } = usage.pack;
    overlapping = overlapping.filter(({ pack, lastLogId }) =>
      pack.level === level && lastLogId >= usage.firstLogId
    );
    if (overlapping.push(usage) < MERGE_COUNT) continue;
    const packs = new Set(overlapping.map(({ pack }) => pack));
    return { reason: "merge", packs, level: level + 1 };
  }
  return undefined;
}

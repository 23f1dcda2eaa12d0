/**
 * Chooses the packs to rewrite next. It keeps no state of its own, so a new
 * leader continues where the last one stopped.
 */
import type { PackLimits } from "./limits.ts";
import type { Pack } from "./manifest.ts";
import type { Home } from "./names.ts";
import { type Pause, pausePeriodically } from "./run.ts";
import { estimateDeadBytes, getDeadFraction, type PackUsage } from "./usage.ts";
import { listByHome, sumTotals, type Usages } from "./usage_tracker.ts";

/** The number of shared packs of one level that are merged. */
const MERGE_COUNT = 4;
/**
 * Maximum number of extents that one plan examines for short-lived records. Further
 * packs are merged regardless, which bounds the growth of the manifest.
 */
const FORECAST_EXTENTS_MAX = 32_768;
/** Maximum number of packs that one job rewrites, however small they are. */
const JOB_PACKS_MAX = 1_024;
/**
 * The dead bytes in packs that are tolerated: a fraction of all bytes or a
 * number of packs, whichever is larger.
 */
const DEAD_ALLOWANCE = { fraction: 0.1, packs: 2 };
/** The allowance while a disk is short of space. */
const LOW_SPACE_DEAD_ALLOWANCE = { fraction: 0.02, packs: 1 / 16 };

/** The state from which a rewrite is planned. */
export interface RewriteInput {
  readonly usages: Usages;
  /** The names of the packs that cannot be read. */
  readonly damaged: ReadonlySet<string>;
  /** The home of new packs. */
  readonly home: Home;
  /** The entry up to which deleted records must be erased, or 0. */
  readonly erasureIndex: number;
  readonly isLowOnSpace: boolean;
  /** Maximum stored size of the live records that one job rewrites. */
  readonly jobBytes: number;
  readonly limits: PackLimits;
  /** Reports whether retention is expected to delete most of a pack soon. */
  readonly isShortLived?: (usage: PackUsage) => Promise<boolean>;
  readonly pause: Pause;
}

/** A set of packs to rewrite. */
export interface RewritePlan {
  readonly reason: "erase" | "move" | "merge" | "free_space";
  readonly packs: ReadonlySet<Pack>;
  /** The level of the new packs. */
  readonly level: number;
}

/** Returns the most important rewrite, or undefined if none is due. */
export async function planRewrite(
  input: RewriteInput,
): Promise<RewritePlan | undefined> {
  return await toPlan("erase", listUnerased(input), input) ??
    await toPlan("free_space", listWasteful(input), input) ??
    await toPlan("move", listElsewhere(input), input) ??
    (input.isLowOnSpace ? undefined : await planMerge(input));
}

/** Reports whether a pack may hold records that were deleted up to an entry. */
export function needsErasure(
  { pack, liveBytes }: PackUsage,
  erasureIndex: number,
): boolean {
  return pack.writtenAtIndex < erasureIndex && liveBytes < pack.sourceBytes;
}

/** Returns the plan for as many readable candidates as fit into one job, if any. */
async function toPlan(
  reason: RewritePlan["reason"],
  candidates: Iterable<PackUsage>,
  { damaged, jobBytes, pause }: RewriteInput,
): Promise<RewritePlan | undefined> {
  const step = pausePeriodically(pause);
  const packs = new Set<Pack>();
  let [bytes, level] = [0, 0];
  for (const usage of candidates) {
    await step();
    if (usage.extentCount === 0 || damaged.has(usage.pack.name)) continue;
    bytes += usage.pack.sizeBytes - estimateDeadBytes(usage);
    if (bytes > jobBytes && packs.size > 0) break;
    packs.add(usage.pack);
    level = Math.max(level, usage.pack.level);
    if (packs.size === JOB_PACKS_MAX) break;
  }
  return packs.size === 0 ? undefined : { reason, packs, level };
}

function* listUnerased(
  { usages, erasureIndex }: RewriteInput,
): Generator<PackUsage> {
  for (const usage of usages.unerased) {
    if (!needsErasure(usage, erasureIndex)) return;
    yield usage;
  }
}

/**
 * Yields the packs with the largest share of dead bytes, if the total exceeds its
 * allowance.
 */
function* listWasteful(
  { usages, isLowOnSpace, limits }: RewriteInput,
): Generator<PackUsage> {
  const allowance = isLowOnSpace ? LOW_SPACE_DEAD_ALLOWANCE : DEAD_ALLOWANCE;
  const { sizeBytes, deadBytes } = sumTotals(usages);
  const allowedBytes = Math.max(
    allowance.fraction * sizeBytes,
    allowance.packs * limits.packBytes,
  );
  if (deadBytes <= allowedBytes) return;
  for (const usage of usages.wasteful) {
    if (getDeadFraction(usage) <= allowance.fraction) return;
    yield usage;
  }
}

function* listElsewhere({ usages, home }: RewriteInput): Generator<PackUsage> {
  for (const other of [...usages.totals.keys()].sort()) {
    if (other !== home) yield* listByHome(usages.live, other);
  }
}

/** Plans a merge of packs that are not short-lived. */
async function planMerge(
  input: RewriteInput,
): Promise<RewritePlan | undefined> {
  // A forecast examines extents, so it is made only if a merge is otherwise due.
  return await findMerge(input) && await findMerge(input, input.isShortLived);
}

/**
 * Plans to merge shared or small packs of one level whose ranges of logs
 * overlap. A log then has only a few extents per level, and the size of an
 * extent grows by `MERGE_COUNT` with each level.
 */
async function findMerge(
  { usages, damaged, pause }: RewriteInput,
  isSkipped?: RewriteInput["isShortLived"],
): Promise<RewritePlan | undefined> {
  const step = pausePeriodically(pause);
  let overlapping: PackUsage[] = [];
  let extentCount = 0;
  for (const usage of usages.mergeable) {
    await step();
    const { name, level } = usage.pack;
    if (damaged.has(name)) continue;
    extentCount += usage.extentCount;
    if (extentCount <= FORECAST_EXTENTS_MAX && await isSkipped?.(usage)) {
      continue;
    }
    overlapping = overlapping.filter(({ pack, lastLogId }) =>
      pack.level === level && lastLogId >= usage.firstLogId
    );
    if (overlapping.push(usage) < MERGE_COUNT) continue;
    const packs = new Set(overlapping.map(({ pack }) => pack));
    return { reason: "merge", packs, level: level + 1 };
  }
  return undefined;
}

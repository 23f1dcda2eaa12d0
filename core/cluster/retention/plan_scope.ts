/**
 * Makes a confirmation execute the plan that it showed. A dry run returns the scope of its
 * plan, the confirming request sends it back, and the leader checks its new plan against it.
 *
 * 1. A confirmed change has no target that the scope lacks. Targets are IDs, so a topic or a
 *    node that was replaced under the same name is another target.
 * 2. It reaches no further into a log than the scope does. `pinOffsets` holds a position such
 *    as "latest" there, so trims and resets succeed in a log that is being written to.
 * 3. It loses no more than the scope does. An open-ended change has no position to hold, so
 *    its caller may accept the growth with `includesNewRecords`.
 */
import { crc32 } from "../../bytes/crc32.ts";
import { ProglogError } from "../../errors.ts";
import type { Plan, PlannedLog } from "./plan.ts";

/** The targets and the losses of a plan. */
export interface PlanScope {
  /** The partitions that change. */
  readonly logs: readonly PlannedLog[];
  /** The IDs of the nodes that are removed or overruled. */
  readonly nodes: readonly string[];
  /** The hash of the name of each deleted group. */
  readonly groups: readonly number[];
  /** The number of deleted records. */
  readonly records: number;
  /** The number of records that readers miss, summed over all readers. */
  readonly skipped: number;
  /** The number of records that readers read again, summed over all readers. */
  readonly repeatedRecords: number;
  /** The number of open jobs that are deleted or interrupted. */
  readonly jobs: number;
  /** The number of dead jobs that can no longer be retried. */
  readonly deadJobs: number;
  /** The number of voters that may fail afterwards, or 0 if the change affects no voter. */
  readonly faultToleranceLeft: number;
  /** Whether writes since the dry run may raise the losses of an open-ended change. */
  readonly includesNewRecords: boolean;
}

/** The part of a request that confirms a dry run. */
export interface Confirmation {
  readonly confirmed?: PlanScope | undefined;
}

/** The counts of a scope that must not grow, and their names in an error. */
const LOSSES = [
  { field: "records", title: "deleted records" },
  { field: "skipped", title: "skipped records" },
  { field: "jobs", title: "affected open jobs" },
  { field: "deadJobs", title: "deleted dead jobs" },
] as const;

/** Returns the scope of a plan. */
export function getScope(plan: Plan): PlanScope {
  const { logs = [], nodes = [], groups = [] } = plan.targets ?? {};
  const sum = (field: "skipped" | "repeated"): number =>
    plan.cursors.reduce((total, cursor) => total + cursor[field], 0) +
    (plan.unlisted?.[field] ?? 0);
  return {
    logs,
    nodes,
    groups: groups.map(hashGroupName),
    records: plan.records,
    skipped: sum("skipped"),
    repeatedRecords: sum("repeated"),
    jobs: (plan.jobs ?? 0) + (plan.storedJobs?.count ?? 0),
    deadJobs: plan.letters ?? 0,
    faultToleranceLeft: plan.voters?.after.faultToleranceLeft ?? 0,
    includesNewRecords: false,
  };
}

/** Returns the value that stands for a group in a scope. */
export function hashGroupName(name: string): number {
  return crc32(name);
}

/** Limits an offset in a log to the one that a request has confirmed, if any. */
export type OffsetPin = <T extends number>(logId: number, offset: T) => T;

/** Returns the function that holds the offsets of a request at those of its dry run. */
export function pinOffsets({ confirmed }: Confirmation): OffsetPin {
  const offsets = new Map(confirmed?.logs.map((it) => [it.id, it.offset]));
  return <T extends number>(logId: number, offset: T): T =>
    Math.min(offset, offsets.get(logId) ?? offset) as T;
}

/**
 * Throws `conflict` of the kind "plan_changed" if a plan exceeds the scope that a request
 * has confirmed. The detail `reason` is "growth" if `includesNewRecords` would accept the
 * plan, and otherwise "target" or "loss".
 */
export function checkConfirmed(plan: Plan, { confirmed }: Confirmation): void {
  if (confirmed === undefined) return;
  const scope = getScope(plan);
  const target = findNewTarget(scope, confirmed);
  if (target !== undefined) throw planChangedError(plan, "target", target);
  if (plan.isOpenEnded && confirmed.includesNewRecords) return;
  const loss = findGreaterLoss(scope, confirmed);
  if (loss === undefined) return;
  throw planChangedError(plan, plan.isOpenEnded ? "growth" : "loss", loss);
}

function findNewTarget(
  { logs, nodes, groups }: PlanScope,
  confirmed: PlanScope,
): string | undefined {
  const offsets = new Map(confirmed.logs.map((it) => [it.id, it.offset]));
  if (logs.some(({ id }) => !offsets.has(id))) {
    return "it now affects a topic or partition that the preview did not, such as a new one with the same name";
  }
  if (logs.some(({ id, offset }) => offset > offsets.get(id)!)) {
    return "it now affects newer records than the preview did";
  }
  if (!new Set(nodes).isSubsetOf(new Set(confirmed.nodes))) {
    return "it now affects a node that the preview did not, such as a new one with the same name";
  }
  if (!new Set(groups).isSubsetOf(new Set(confirmed.groups))) {
    return "it now affects a group that the preview did not";
  }
  return undefined;
}

function findGreaterLoss(
  scope: PlanScope,
  confirmed: PlanScope,
): string | undefined {
  for (const { field, title } of LOSSES) {
    if (scope[field] <= confirmed[field]) continue;
    return `the number of ${title} has risen from ${confirmed[field]} to ${
      scope[field]
    } since the preview`;
  }
  // A rewind repeats whatever its reader has read by then, so only its direction is fixed.
  if (scope.repeatedRecords > 0 && confirmed.repeatedRecords === 0) {
    return `the number of repeated records has risen from 0 to ${scope.repeatedRecords} since the preview`;
  }
  const tolerance = scope.faultToleranceLeft;
  if (tolerance < confirmed.faultToleranceLeft) {
    return `the number of failures that the cluster would tolerate has fallen from ${confirmed.faultToleranceLeft} to ${tolerance} since the preview`;
  }
  return undefined;
}

/** Returns the error for a change that differs from its confirmed preview. */
export function planChangedError(
  { change }: Pick<Plan, "change">,
  reason: "target" | "loss" | "growth",
  explanation: string,
): ProglogError {
  return new ProglogError("conflict", `Cannot ${change}: ${explanation}`, {
    details: { kind: "plan_changed", reason },
    outcome: "not_done",
  });
}

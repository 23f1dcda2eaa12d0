/**
 * Converts the plan of a change, which describes its effects, to the API's
 * message.
 */
import { canBeForced, type Plan } from "../../core/cluster/retention/plan.ts";
import type { VoterSet } from "../../core/cluster/voter_set.ts";
import type * as api from "../rpc/gen/proglog/v1/plan_pb.ts";
import type { Fields } from "../rpc/types.ts";
import { getScope } from "../../core/cluster/retention/plan_scope.ts";

/** The effects that a change had or, in a dry run, would have. */
export type PlanReport = Fields<api.Plan>;

/**
 * Returns the report of a plan. The field names, including `refusal` and
 * `wayOut`, are those of plan.proto.
 */
export function planReport(
  plan: Plan,
  { dryRun }: { readonly dryRun?: boolean },
): PlanReport {
  const { rejection, voters, jobs = 0, storedJobs, letters = 0 } = plan;
  const remarks = [...plan.remarks];
  const jobCount = jobs + (storedJobs?.count ?? 0);
  if (jobCount > 0) remarks.push(describeDeletedJobs(jobCount, storedJobs));
  if (letters > 0) remarks.push(describeDeletedLetters(letters));
  return {
    ...plan,
    done: !dryRun,
    remarks,
    ...(dryRun && plan.targets && { scope: getScope(plan) }),
    refusal: rejection?.explanation ?? "",
    wayOut: rejection?.remedy ?? "",
    canBeForced: canBeForced(plan),
    ...(voters !== undefined && {
      before: voterReport(voters.before),
      after: voterReport(voters.after),
    }),
    cursors: plan.cursors.map((cursor) => ({
      ...cursor,
      repeatedRecords: cursor.repeated,
    })),
  };
}

function describeDeletedLetters(count: number): string {
  // A large letter has several records.
  const jobs = count === 1 ? "1 dead job" : `up to ${count} dead jobs`;
  return `this deletes ${jobs}, which can then no longer be retried`;
}

function describeDeletedJobs(
  count: number,
  stored: Plan["storedJobs"],
): string {
  const bound = stored?.isBound && stored.count > 0 ? "up to " : "";
  const part = stored?.count
    ? ` (${bound}${stored.count} waiting on disk)`
    : "";
  const jobs = count === 1 ? "1 open job" : `${count} open jobs`;
  return `this deletes ${bound}${jobs}${part}, which the workers have not finished`;
}

function voterReport(set: VoterSet): Fields<api.VoterSet> {
  return { ...set, voters: set.voters.map(({ name }) => name).sort() };
}

/** A plan as clients get it. */
import { canBeForced, type Plan } from "../../core/cluster/plan.ts";
import type { VoterSet } from "../../core/cluster/voter_set.ts";

export function planReport(
  plan: Plan,
  { dryRun }: { readonly dryRun: boolean },
) {
  const { rejection: refusal, voters } = plan;
  return {
    ...plan,
    done: !dryRun,
    refusal: refusal?.explanation ?? "",
    wayOut: refusal?.remedy ?? "",
    canBeForced: canBeForced(plan),
    ...(voters !== undefined && {
      before: voterSet(voters.before),
      after: voterSet(voters.after),
    }),
    cursors: plan.cursors.map((cursor) => ({
      ...cursor,
      repeatedRecords: cursor.repeated,
    })),
  };
}

function voterSet(set: VoterSet) {
  return { ...set, voters: set.voters.map(({ name }) => name).sort() };
}

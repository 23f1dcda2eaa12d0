/**
 * Corrects the fault tolerance in the plan of a stop or a removal. Raft counts every
 * reachable voter, but writes need a majority that has disk space.
 */
import type { VoterSet } from "../../../core/cluster/voter_set.ts";
import type { VoterPlan } from "../../../core/membership/removal.ts";
import type { Member } from "../../../core/raft/configuration.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import { findLiveNodes, TAG_DISK } from "../unfit_leader.ts";

/** The state of the cluster to which a plan applies. */
interface PlanContext {
  /** The nodes known to gossip. */
  readonly members: readonly MemberView[];
  /** The ID of the node that the plan stops or removes. */
  readonly goneId: string;
}

/** Returns the plan with the corrected tolerance, and a remark if writes would fail. */
export function discountUnfitVoters<Plan extends VoterPlan>(
  plan: Plan,
  context: PlanContext,
): Plan {
  const { before, after } = plan.voters;
  const { goneId } = context;
  const earlier = judgeVoters(before, before.voters, context);
  const remaining = after.voters.filter(({ id }) => id !== goneId);
  const later = judgeVoters(after, remaining, context);
  const gone = before.voters.find(({ id }) => id === goneId);
  const condition = earlier.reason === undefined
    ? "without"
    : "with or without";
  const reason = earlier.reason ?? later.reason;
  const remarks = gone === undefined || later.reason === undefined
    ? []
    : [`writes fail ${condition} ${gone.name}: ${reason}`];
  return {
    ...plan,
    voters: { before: earlier.set, after: later.set },
    remarks: [...plan.remarks, ...remarks],
  };
}

/** Returns the corrected set, and the reason if writes fail although it has a quorum. */
function judgeVoters(
  set: VoterSet,
  present: readonly Member[],
  { members }: PlanContext,
): { readonly set: VoterSet; readonly reason?: string } {
  const aliveIds = findLiveNodes(members, () => true);
  const fullIds = findLiveNodes(members, (tags) => tags[TAG_DISK] === "low");
  const alive = present.filter(({ id }) => aliveIds.has(id));
  const full = alive.filter(({ id }) => fullIds.has(id));
  // Gossip and the leader may disagree on which voters are up.
  const writableCount = Math.max(alive.length, set.reachable) - full.length;
  const faultToleranceLeft = Math.min(
    set.faultToleranceLeft,
    writableCount - set.quorum,
  );
  const corrected = { ...set, faultToleranceLeft };
  if (faultToleranceLeft >= 0 || set.faultToleranceLeft < 0) {
    return { set: corrected };
  }
  const reason = `the disk is full on ${
    full.map(({ name }) => name).join(", ")
  }`;
  return { set: corrected, reason };
}

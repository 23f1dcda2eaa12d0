/**
 * Computes how removing or stopping a node affects the voters, and whether the
 * removal is allowed. The `remove` command, its dry run and reconcile.ts all
 * use these rules.
 */
import {
  applyChange,
  type Configuration,
  type Member,
  type NodeId,
} from "../raft/configuration.ts";
import { majority } from "../raft/quorum.ts";
import type { GossipLiveness } from "./node_view.ts";
import {
  NO_EFFECT,
  type Plan,
  type RejectionReason,
} from "../cluster/retention/plan.ts";
import {
  createReachabilityCheck,
  createVoterSet,
  hasQuorum,
  type LeaderView,
  type VoterSet,
} from "../cluster/voter_set.ts";
import type { ReplicaStatus } from "../cluster/replica_status.ts";
import { describePossibleLoss, mayHaveOnlyCopy } from "../text/elections.ts";

/** The plan for a change that affects the voters or their reachability. */
export interface VoterPlan extends Plan {
  readonly voters: NonNullable<Plan["voters"]>;
}

/** The plan for removing a member. */
export interface RemovalPlan extends VoterPlan {
  readonly member: Member;
}

/** The result of looking up a member by ID or name. */
export type RemovalTarget =
  | { readonly kind: "found"; readonly member: Member }
  | { readonly kind: "unknown" }
  /** Several members have the name, so the caller must specify an ID. */
  | { readonly kind: "ambiguous"; readonly ids: readonly NodeId[] };

/** Looks up a member by ID or, failing that, by name. */
export function findRemovalTarget(
  configuration: Configuration,
  idOrName: string,
): RemovalTarget {
  const { members } = configuration;
  const byId = members.find(({ id }) => id === idOrName);
  if (byId !== undefined) return { kind: "found", member: byId };
  const byName = members.filter(({ name }) => name === idOrName);
  const [member] = byName;
  if (member === undefined) return { kind: "unknown" };
  if (byName.length === 1) return { kind: "found", member };
  return { kind: "ambiguous", ids: byName.map(({ id }) => id) };
}

/**
 * Minimum number of voters after an automatic removal. Only an operator can
 * reduce the cluster further.
 */
const AUTOMATIC_VOTERS_MIN = 3;

/**
 * Returns the reason why an absent voter must not be removed automatically, or
 * undefined if it may be. Enough voters must remain, and the reachable ones
 * must form a majority of the largest size that the cluster has had.
 */
export function checkAutomaticRemoval(
  { member, voters: { after } }: Pick<RemovalPlan, "member" | "voters">,
  { largestVoterCount }: { largestVoterCount: number },
): string | undefined {
  if (member.role !== "voter") return undefined;
  if (after.voters.length < AUTOMATIC_VOTERS_MIN) {
    return `fewer than ${AUTOMATIC_VOTERS_MIN} voters would remain`;
  }
  const requiredCount = majority(largestVoterCount);
  if (after.reachable >= requiredCount) return undefined;
  return `only ${after.reachable} others are reachable, and a majority of ${largestVoterCount} voters is ${requiredCount}`;
}

/**
 * Returns the plan for removing a member, as seen by the leader. `living` sets
 * the policy for a member that is still alive: "removed" allows the removal and
 * "refused" rejects it. These names mirror the public client option.
 */
export function planRemoval(
  leader: LeaderView & Pick<ReplicaStatus, "possibleLoss">,
  member: Member,
  { gossip, living }: {
    readonly gossip: Pick<GossipLiveness, "leaving">;
    readonly living: "refused" | "removed";
  },
): RemovalPlan {
  const isReachable = createReachabilityCheck(leader, gossip.leaving);
  const before = createVoterSet(leader.configuration, isReachable);
  const change = applyChange(leader.configuration, {
    kind: "remove",
    id: member.id,
  });
  const after = change.ok
    ? createVoterSet(change.configuration, isReachable)
    : before;
  const aliveDescription = isReachable(member.id)
    ? describeAlive(leader, member)
    : "";
  const plan = {
    ...NO_EFFECT,
    change: `remove node ${member.name}`,
    member,
    voters: { before, after },
    remarks: [
      ...(aliveDescription === ""
        ? []
        : [`${member.name} ${aliveDescription}`]),
      ...describeOnlyCopy(leader, member),
    ],
  };
  const reject = (
    reason: RejectionReason,
    explanation: string,
    remedy = "",
  ): RemovalPlan => ({ ...plan, rejection: { reason, explanation, remedy } });
  if (!hasQuorum(before)) {
    return reject(
      "no_quorum",
      describeNoQuorum(before),
      "bring the others back first",
    );
  }
  if (!change.ok) return reject("last_voter", "it is the only voter");
  if (!hasQuorum(after)) {
    const remedy = "remove an unreachable voter first";
    return reject("would_cost_quorum", describeQuorumLoss(after), remedy);
  }
  if (aliveDescription !== "" && living === "refused") {
    return reject("is_alive", `it ${aliveDescription}`, "stop it first");
  }
  if (leader.configurationIndex > leader.commitIndex) {
    const remedy = "try again in a moment";
    return reject("change_pending", "another change is in progress", remedy);
  }
  return plan;
}

/**
 * Returns the plan for temporarily stopping a member. See also
 * {@link rejectUnsafeStop}.
 */
export function planStop(
  configuration: Configuration,
  member: Member,
  isReachable: (id: NodeId) => boolean,
): VoterPlan {
  const before = createVoterSet(configuration, isReachable);
  const after = createVoterSet(
    configuration,
    (id) => id !== member.id && isReachable(id),
  );
  const remarks = hasQuorum(after) ? [] : [
    `writes stop while ${member.name} is down: ${describeNoQuorum(after)}`,
  ];
  return {
    ...NO_EFFECT,
    change: `stop node ${member.name}`,
    voters: { before, after },
    remarks,
  };
}

/**
 * Rejects the plan of a stop after which writes would fail. Other drained voters count as
 * stopped. A sole voter may stop, because no other node could keep the cluster available.
 */
export function rejectUnsafeStop(
  plan: VoterPlan,
  { stoppedId, drainedIds }: {
    readonly stoppedId: NodeId;
    readonly drainedIds: ReadonlySet<NodeId>;
  },
): VoterPlan {
  const { before, after } = plan.voters;
  const others = after.voters.filter(({ id }) => id !== stoppedId);
  const isVoter = others.length < after.voters.length;
  if (!isVoter || others.length === 0) return plan;
  const reject = (explanation: string, remedy: string): VoterPlan => ({
    ...plan,
    rejection: { reason: "would_cost_quorum", explanation, remedy },
  });
  if (after.reachable < after.quorum) {
    return reject(
      `without it, ${describeNoQuorum(after)}`,
      others.length < after.quorum
        ? "add a node first, or stop it without a drain and expect an outage"
        : "start the other nodes first",
    );
  }
  // If full disks already stop the writes, a restart may be the remedy.
  if (hasQuorum(before) && !hasQuorum(after)) {
    return reject(
      "without it, too few voters have space on their disks",
      "free space on the other nodes first",
    );
  }
  const drained = others.filter(({ id }) => drainedIds.has(id));
  if (after.reachable - drained.length >= after.quorum) return plan;
  return reject(
    `the majority would depend on ${
      drained.map(({ name }) => name).join(" and ")
    }, which may stop too`,
    "restart the drained nodes first, or end their drain",
  );
}

/** Returns a warning if a member may have records that a forced election has lost. */
function describeOnlyCopy(
  { possibleLoss }: Pick<ReplicaStatus, "possibleLoss">,
  { name }: Member,
): string[] {
  if (!possibleLoss || !mayHaveOnlyCopy(possibleLoss, name)) return [];
  return [
    `${
      describePossibleLoss(possibleLoss)
    }, and ${name} may have the only copy: keep its data directory`,
  ];
}

function describeAlive({ id }: LeaderView, member: Member): string {
  return member.id === id ? "is alive and is the leader" : "is alive";
}

function describeNoQuorum({ reachable, voters, quorum }: VoterSet): string {
  return `only ${reachable} of ${voters.length} voters can be reached and ${quorum} are needed`;
}

function describeQuorumLoss({ reachable, voters, quorum }: VoterSet): string {
  return `only ${reachable} of the ${voters.length} remaining voters can be reached and ${quorum} are needed`;
}

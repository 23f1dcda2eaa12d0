/**
 * Implements the operator's commands that force a blocked election and that
 * dismiss the report of a possible loss.
 */
import {
  NO_EFFECT,
  type Plan,
  type PlanRejection,
  throwIfRejected,
} from "../../../core/cluster/retention/plan.ts";
import {
  nameBlockingMembers,
  type ReplicaStatus,
} from "../../../core/cluster/replica_status.ts";
import {
  createContactCheck,
  describeMissingQuorum,
  findMissingVoters,
} from "../../../core/cluster/voter_set.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  getMemberNames,
  type NodeId,
  voterIds,
} from "../../../core/raft/configuration.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import {
  describeBlockedElection,
  describePossibleLoss,
  getBlockedElectionRemedy,
  mayHaveOnlyCopy,
} from "../../../core/text/elections.ts";
import type { Host } from "../host.ts";
import { waitUntil } from "./cluster_operations.ts";
import {
  checkConfirmed,
  type Confirmation,
} from "../../../core/cluster/retention/plan_scope.ts";

/** The parts of the agent that a forced election needs. */
export interface ElectionContext {
  readonly host: Pick<Host, "clock" | "scheduler">;
  /** Reports whether a member is this node or has a link to it. */
  readonly isConnected: (id: NodeId) => boolean;
  /** Returns the names of the nodes that run with an empty data directory. */
  readonly listEmptyNodes: () => readonly string[];
}

/** Returns the cause and the remedy of the blocked election, if there is one. */
export function explainBlockedElection(
  status: Pick<ReplicaStatus, "configuration" | "blockedElection">,
): string | undefined {
  const members = nameBlockingMembers(status);
  return members &&
    `${describeBlockedElection(members)}. ${getBlockedElectionRemedy(members)}`;
}

/**
 * Forces the blocked election, and resolves to its plan when a leader is known. A
 * dry run only returns the plan. Rejects with `invalid_argument` if no election is
 * blocked, and with `unavailable` if no leader is elected in time.
 */
export async function forceElection(
  replica: Replica,
  request: Confirmation & { readonly dryRun: boolean },
  context: ElectionContext,
): Promise<Plan> {
  const { host } = context;
  const makePlan = (): Plan => planForcedElection(replica, context);
  // Nodes that have just started need a campaign to learn each other's state.
  await waitUntil(host, () => makePlan().rejection?.reason !== "not_blocked");
  const nodes = replica.status().blockedElection?.absent ?? [];
  const plan = { ...makePlan(), targets: { nodes } };
  checkConfirmed(plan, request);
  if (request.dryRun) return plan;
  throwIfRejected(plan);
  if (await replica.forceElection() === undefined) {
    throwIfRejected({ ...plan, rejection: NOT_BLOCKED });
  }
  if (await waitUntil(host, () => findLeader(replica) !== undefined)) {
    return plan;
  }
  throw new ProglogError(
    "unavailable",
    "The election was forced, but no leader is known yet; run `proglog doctor`",
    { outcome: "unknown" },
  );
}

const REVOCATION_REMARK =
  "a revoked credential or grant is valid again if its revocation is lost, so repeat recent revocations";

const NOT_BLOCKED: PlanRejection = {
  reason: "not_blocked",
  explanation: "the election does not wait for an absent voter",
  remedy: "run `proglog doctor`",
};

function planForcedElection(
  replica: Replica,
  context: ElectionContext,
): Plan {
  const status = replica.status();
  const members = nameBlockingMembers(status);
  if (members === undefined) {
    const rejection = explainRejection(replica, context);
    return { ...NO_EFFECT, change: "force an election", rejection };
  }
  const absent = members.absent.join(", ");
  return {
    ...NO_EFFECT,
    change: `force an election without ${absent}`,
    remarks: [
      describeBlockedElection(members),
      `at risk: every record and change after entry ${members.lastIndex}, in any topic; only ${absent} can tell how many there are`,
      "new records reuse their offsets, and a node that returns with them saves them for `proglog repair discarded`",
      // This node cannot tell whether access is in use: its first change may be at risk too.
      REVOCATION_REMARK,
      "open Kafka transactions are aborted, and transactional producers are fenced",
    ],
  };
}

/** Returns the reason why this node knows of no blocked election. */
function explainRejection(
  replica: Replica,
  { isConnected, listEmptyNodes }: ElectionContext,
): PlanRejection {
  const { id, configuration } = replica.status();
  const leaderId = findLeader(replica);
  if (leaderId !== undefined) {
    const [name] = getMemberNames(configuration, [leaderId]);
    return { reason: "has_leader", explanation: `${name} leads`, remedy: "" };
  }
  if (!voterIds(configuration).includes(id)) {
    return {
      reason: "not_voter",
      explanation: "this node is not a voter",
      remedy: "send the request to a voter",
    };
  }
  const emptyNames = listEmptyNodes();
  const explanation = describeMissingQuorum(
    configuration,
    isConnected,
    emptyNames,
  );
  if (explanation === undefined) return NOT_BLOCKED;
  const { unreachable, empty } = findMissingVoters(
    configuration,
    isConnected,
    emptyNames,
  );
  const action = unreachable.length > 0
    ? `start ${unreachable.join(", ")}`
    : `restart ${empty.join(", ")} with the original data`;
  const remedy =
    `${action}, or use \`proglog repair recover\` if a majority of the disks is lost`;
  return { reason: "no_quorum", explanation, remedy };
}

function findLeader(replica: Replica): NodeId | undefined {
  return replica.isLeaderSilent ? undefined : replica.leadership.leaderId;
}

/**
 * Dismisses the report of a possible loss, if there is one, and resolves to the
 * plan. A dry run only returns the plan. It must run on the leader.
 */
export async function dismissLoss(
  replica: Replica,
  { dryRun }: { readonly dryRun: boolean },
): Promise<Plan> {
  await replica.readBarrier("leader");
  const status = replica.status();
  const loss = status.possibleLoss;
  if (loss === undefined) {
    const change = "dismiss nothing: no possible loss is reported";
    return { ...NO_EFFECT, change };
  }
  if (!dryRun) await replica.dismissLoss(loss.term);
  return {
    ...NO_EFFECT,
    change: "dismiss the report of a possible loss",
    remarks: [
      describePossibleLoss(loss),
      ...(replica.sections.access.revision > 0 ? [REVOCATION_REMARK] : []),
      ...describeAbsentHolders(status),
    ],
  };
}

/** Describes the members that may have the lost records and are still absent. */
function describeAbsentHolders(
  { id, followers, configuration, possibleLoss }: ReplicaStatus,
): string[] {
  const isInContact = createContactCheck({ id, peers: followers });
  return configuration.members.filter(({ id, name }) =>
    !isInContact(id) && mayHaveOnlyCopy(possibleLoss, name)
  ).map(({ name }) =>
    `${name} is unreachable and may have the only copy; after the dismissal, the leader may remove it automatically`
  );
}

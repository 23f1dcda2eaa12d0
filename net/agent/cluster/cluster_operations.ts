/**
 * Implements the cluster operations that run on the leader's replica:
 * transferring leadership, stepping down, and removing a member.
 */
import {
  type GossipLiveness,
  TAG_NODE_ID,
} from "../../../core/membership/node_view.ts";
import { throwIfRejected } from "../../../core/cluster/retention/plan.ts";
import {
  findRemovalTarget,
  planRemoval,
  planStop,
  type RemovalPlan,
  type VoterPlan,
} from "../../../core/membership/removal.ts";
import type { ReplicaStatus } from "../../../core/cluster/replica_status.ts";
import {
  CONTACT_TIMEOUT_MS,
  createReachabilityCheck,
  createVoterSet,
} from "../../../core/cluster/voter_set.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  type Member as RaftMember,
  voterIds,
} from "../../../core/raft/configuration.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { RemovalRequest } from "../../service/node.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { Host } from "../host.ts";
import { findDrainedNodes, findExpiredCertificates } from "../unfit_leader.ts";
import { checkConfirmed } from "../../../core/cluster/retention/plan_scope.ts";

const TRANSFER_TIMEOUT_MS = 5_000;
const TRANSFER_POLL_MS = 20;

/** The clock and scheduler that polling needs. */
type Timers = Pick<Host, "clock" | "scheduler">;

/** The dependencies of a leadership transfer. */
interface TransferContext {
  readonly host: Timers;
  /** The nodes known to gossip. */
  readonly members: readonly MemberView[];
}

/**
 * Returns how many more voters may fail before the cluster loses its quorum.
 * Returns undefined on a follower.
 */
export function computeFaultTolerance(
  { id, role, configuration, followers }: ReplicaStatus,
  { leaving }: GossipLiveness,
): number | undefined {
  if (role !== "leader") return undefined;
  return createVoterSet(
    configuration,
    createReachabilityCheck({ id, peers: followers }, leaving),
  )
    .faultToleranceLeft;
}

/**
 * Transfers leadership to the node `to`, or to the most up-to-date healthy
 * voter, and returns the new leader.
 */
export async function transferLeader(
  replica: Replica,
  to: string | undefined,
  { host, members }: TransferContext,
): Promise<{ id: string; name: string }> {
  const { configuration, followers } = requireLeaderStatus(replica);
  const unhealthyFollowers = replica.getLessHealthyFollowers();
  const expiredIds = findExpiredCertificates(members);
  const target = to === undefined
    ? findMostUpToDateVoter(
      followers.filter(({ id }) =>
        !unhealthyFollowers.has(id) && !expiredIds.has(id)
      ),
      configuration,
      findDrainedNodes(members),
    )
    : findMember(configuration, to).id;
  if (target === undefined) {
    const reasons = [
      expiredIds.size > 0 && "an expired certificate",
      unhealthyFollowers.size > 0 && "a full disk or missing records",
    ].filter(Boolean).join(", ");
    const exception = reasons && `, except those with ${reasons}`;
    throw invalidArgumentError(
      `Cannot transfer leadership: no other voter responds${exception}`,
    );
  }
  const messagePrefix = `Cannot transfer leadership to node ${to ?? target}`;
  if (expiredIds.has(target)) {
    throw invalidArgumentError(`${messagePrefix}: its certificate has expired`);
  }
  await waitForContact(replica, { target, messagePrefix }, { host, members });
  const healthReport = replica.getLessHealthyFollowers().get(target);
  if (healthReport?.hasMissingRecords) {
    throw new ProglogError(
      "unavailable",
      `${messagePrefix}: it is still fetching records that it lacks`,
      { outcome: "not_done", details: { transfer_target: target } },
    );
  }
  if (healthReport !== undefined) {
    throw invalidArgumentError(`${messagePrefix}: its disk is full`);
  }
  const outcome = await replica.transferLeadership(target);
  if (!outcome.ok && outcome.reason !== "already_leader") {
    throw invalidArgumentError(`Cannot transfer leadership: ${outcome.reason}`);
  }
  return await waitForLeader(replica, target, host);
}

/**
 * Returns the most up-to-date voter among those that respond. A drained voter does not
 * take over, but it is the last choice, because its drain may have just ended.
 */
function findMostUpToDateVoter(
  followers: ReplicaStatus["followers"],
  configuration: ReplicaStatus["configuration"],
  drainedIds: ReadonlySet<string>,
): string | undefined {
  const voters = voterIds(configuration);
  return followers
    .filter(({ id, isHeard, silentMs }) =>
      voters.includes(id) && isHeard && silentMs <= CONTACT_TIMEOUT_MS
    )
    .toSorted((a, b) =>
      Number(drainedIds.has(a.id)) - Number(drainedIds.has(b.id)) ||
      b.matchIndex - a.matchIndex
    )[0]?.id;
}

/**
 * Waits for a fresh response from the target. A transfer to a node that has
 * only just started would fail, and appends would be blocked until then. It does not
 * wait for a node that gossip reports as down and that has lost contact with the leader.
 */
async function waitForContact(
  replica: Replica,
  { target, messagePrefix }: Record<"target" | "messagePrefix", string>,
  { host, members }: TransferContext,
): Promise<void> {
  if (target === replica.nodeId) return;
  const startMs = host.clock.monotonicMs();
  const isGone = isReportedDown(members, target);
  const hasResponded = () => {
    const follower = requireLeaderStatus(replica).followers.find(({ id }) =>
      id === target
    );
    if (follower === undefined) return false;
    if (
      isGone && (!follower.isHeard || follower.silentMs > CONTACT_TIMEOUT_MS)
    ) {
      // Clients would retry `unavailable` until their deadline.
      throw invalidArgumentError(
        `${messagePrefix}: it is down. Start it, or choose another node`,
      );
    }
    return follower.silentMs <= host.clock.monotonicMs() - startMs;
  };
  if (await waitUntil(host, hasResponded)) return;
  throw new ProglogError(
    "unavailable",
    `${messagePrefix}: it did not respond for ${TRANSFER_TIMEOUT_MS} ms`,
    { outcome: "not_done", details: { transfer_target: target } },
  );
}

/** Reports whether gossip knows a node, and only as one that has left or failed. */
function isReportedDown(members: readonly MemberView[], id: string): boolean {
  const records = members.filter(({ tags }) => tags[TAG_NODE_ID] === id);
  return records.length > 0 &&
    records.every(({ status }) => status !== "alive");
}

async function waitForLeader(
  replica: Replica,
  target: string,
  host: Timers,
): Promise<{ id: string; name: string }> {
  const getName = (id: string): string =>
    replica.status().configuration.members.find((member) => member.id === id)
      ?.name ?? id;
  if (await waitUntil(host, () => replica.leadership.leaderId === target)) {
    return { id: target, name: getName(target) };
  }
  const leaderNote = replica.leadership.leaderId === replica.nodeId
    ? `, and ${
      getName(replica.nodeId)
    } still leads. A drained node does not take over`
    : "";
  const failure = `it did not take over in ${
    formatDuration(TRANSFER_TIMEOUT_MS)
  }`;
  // The detail lets the CLI tell this error from a lost connection, which has the same code.
  throw new ProglogError(
    "unavailable",
    `Cannot transfer leadership to node ${
      getName(target)
    }: ${failure}${leaderNote}`,
    { details: { transfer_target: target } },
  );
}

/**
 * Polls a condition until it holds. Returns false after `TRANSFER_TIMEOUT_MS`.
 */
export async function waitUntil(
  { clock, scheduler }: Timers,
  condition: () => boolean,
): Promise<boolean> {
  const deadlineMs = clock.monotonicMs() + TRANSFER_TIMEOUT_MS;
  while (!condition()) {
    if (clock.monotonicMs() > deadlineMs) return false;
    await sleep(scheduler, TRANSFER_POLL_MS);
  }
  return true;
}

/**
 * Returns the effect of stopping this node. A follower does not know which
 * nodes the leader reaches, so it relies on gossip.
 */
export function planNodeStop(
  replica: Replica,
  { alive, leaving }: GossipLiveness,
): VoterPlan {
  const status = replica.status();
  const { configuration, role, id } = status;
  const isReachable = role === "leader"
    ? createReachabilityCheck({ id, peers: status.followers }, leaving)
    : (other: string) => other === id || alive.has(other);
  return planStop(configuration, findMember(configuration, id), isReachable);
}

/**
 * Transfers leadership before this node leaves. Throws instead if its removal
 * would be rejected.
 */
export async function stepDown(
  replica: Replica,
  gossip: GossipLiveness,
  context: TransferContext,
): Promise<void> {
  const status = replica.status();
  if (status.role !== "leader") return;
  const plan = planRemoval(
    { ...status, peers: status.followers },
    findMember(status.configuration, replica.nodeId),
    { gossip, living: "removed" },
  );
  throwIfRejected(plan);
  await transferLeader(replica, undefined, context);
}

/**
 * Removes a member and returns the removal plan. It must run on the leader. It
 * first waits a few seconds for a membership change that is in progress.
 */
export async function removeNode(
  replica: Replica,
  request: RemovalRequest,
  { host, getLiveness, amend }: {
    readonly host: Timers;
    readonly getLiveness: () => GossipLiveness;
    /** Returns the plan as the operator sees it. */
    readonly amend: (plan: RemovalPlan) => RemovalPlan;
  },
): Promise<RemovalPlan> {
  await waitUntil(host, () => {
    const { configurationIndex, commitIndex } = requireLeaderStatus(replica);
    return configurationIndex <= commitIndex;
  });
  const status = requireLeaderStatus(replica);
  const member = findMember(status.configuration, request.node);
  const { living } = request;
  const removal = planRemoval({ ...status, peers: status.followers }, member, {
    gossip: getLiveness(),
    living,
  });
  const plan = { ...amend(removal), targets: { nodes: [member.id] } };
  checkConfirmed(plan, request);
  if (request.mode === "dry_run") return plan;
  throwIfRejected(removal);
  const outcome = await replica.changeMembership({
    kind: "remove",
    id: member.id,
  });
  if (outcome.ok) return plan;
  throw new ProglogError(
    "unavailable",
    `Node ${member.name} was not removed: ${outcome.reason}`,
  );
}

function requireLeaderStatus(replica: Replica): ReplicaStatus {
  const status = replica.status();
  if (status.role === "leader") return status;
  throw new ProglogError("not_leader", "Only the leader can do this", {
    outcome: "not_done",
  });
}

function findMember(
  configuration: Parameters<typeof findRemovalTarget>[0],
  idOrName: string,
): RaftMember {
  const target = findRemovalTarget(configuration, idOrName);
  switch (target.kind) {
    case "found":
      return target.member;
    case "unknown":
      throw new ProglogError(
        "not_found",
        `There is no node with the name or ID "${idOrName}" in the cluster`,
      );
    case "ambiguous":
      throw invalidArgumentError(
        `Several nodes have had the name "${idOrName}": specify one by its ID: ${
          target.ids.join(", ")
        }`,
      );
  }
}

function invalidArgumentError(message: string): ProglogError {
  return new ProglogError("invalid_argument", message);
}

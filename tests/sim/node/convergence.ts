/**
 * The convergence conditions of the node simulator. A converged cluster has one
 * leader and one cluster ID. Its voters are exactly the live nodes, at their
 * current addresses. All have the same log, and gossip shows all of them as
 * alive.
 */
import { voterIds } from "../../../core/raft/configuration.ts";
import { findPackProblem } from "../replica/replica_checks.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";

/**
 * With fewer live voters, a departed one is not removed (see
 * core/membership/removal.ts).
 */
const VOTERS_MIN = 3;

/**
 * Returns the reason why `nodes` have not converged, or undefined if they have.
 */
export function findConvergenceProblem(
  world: NodeWorld,
  nodes: readonly SimNode[],
): string | undefined {
  const leader = findLeader(nodes);
  // Members whose faults never heal stay members, in any state of gossip.
  if (world.outsiders.size > 0) return findServingProblem(world, nodes);
  return findServingProblem(world, nodes) ??
    (leader && findMembershipProblem(world, leader, nodes)) ??
    findFirst(nodes, (node) => findGossipProblem(node, nodes));
}

/**
 * Like `findConvergenceProblem`, but the work on packs must have finished too.
 * Only a member that has departed, or whose faults never heal, may remain unerased.
 */
export function findPackingProblem(
  world: NodeWorld,
  nodes: readonly SimNode[],
): string | undefined {
  return findConvergenceProblem(world, nodes) ??
    findFirst(nodes, findPackProblem) ?? findErasureReportProblem(nodes);
}

/** Returns a problem if the leader reports one of `nodes` as not erased. */
function findErasureReportProblem(
  nodes: readonly SimNode[],
): string | undefined {
  const { unerasedNodes = [] } = findLeader(nodes)?.replica?.packStatus ?? {};
  const node = nodes.find(({ name }) => unerasedNodes.includes(name));
  return node && `${node.id} has not confirmed the erasure to the leader`;
}

/**
 * Returns the reason why not all `nodes` are caught-up voters, or undefined if
 * they are. This is weaker than convergence: a departed node may still be a
 * member during its grace period.
 */
export function findServingProblem(
  world: NodeWorld,
  nodes: readonly SimNode[],
): string | undefined {
  const down = nodes.find((node) => !world.isReachable(node));
  if (down !== undefined) return `${down.id} has not started`;
  const leader = findLeader(nodes);
  if (leader === undefined) return "there is not exactly one leader";
  const voters = voterIds(
    leader.replica?.status().configuration ?? { members: [] },
  );
  const other = nodes.find(({ nodeId }) => !voters.includes(nodeId ?? ""));
  if (other !== undefined) return `${other.id} is not a voter`;
  return findFirst(nodes, (node) => findReplicationProblem(node, leader));
}

function findLeader(nodes: readonly SimNode[]): SimNode | undefined {
  const leaders = nodes.filter(({ replica }) => replica?.isLeader);
  return leaders.length === 1 ? leaders[0] : undefined;
}

function findMembershipProblem(
  world: NodeWorld,
  leader: SimNode,
  nodes: readonly SimNode[],
): string | undefined {
  const status = leader.replica?.status();
  if (status === undefined) return "the leader is gone";
  const { members } = status.configuration;
  // Exemption: a node that left permanently stays a voter if too few remain.
  const departed = new Set(
    [...world.nodes.values()].filter(({ name }) => world.departed.has(name))
      .map(({ lastNodeId }) => lastNodeId),
  );
  const isKept = nodes.length < Math.max(VOTERS_MIN, world.largestQuorum);
  const actual = members
    .filter(({ id }) => !(isKept && departed.has(id)))
    .map(({ id, address, role }) => `${id} ${role} at ${address}`)
    .sort().join(", ");
  const expected = nodes
    .map(({ nodeId, address }) => `${nodeId} voter at ${address}:8400`)
    .sort().join(", ");
  return actual === expected
    ? undefined
    : `members are [${actual}], not [${expected}]`;
}

function findReplicationProblem(
  node: SimNode,
  leader: SimNode,
): string | undefined {
  const own = node.replica?.status();
  const last = leader.replica?.status().lastIndex;
  if (node.clusterId === "" || node.clusterId !== leader.clusterId) {
    return `${node.id} is in cluster "${node.clusterId}", not "${leader.clusterId}"`;
  }
  const progress = `${own?.commitIndex} of ${own?.durableIndex}`;
  return progress === `${last} of ${last}`
    ? undefined
    : `${node.id} has committed ${progress}, not ${last}`;
}

function findGossipProblem(
  node: SimNode,
  nodes: readonly SimNode[],
): string | undefined {
  const actual = node.members()
    .filter(({ status }) => status === "alive")
    .map(({ name, host }) => `${name} ${host}`).sort().join(", ");
  const expected = nodes.map(({ name, address }) => `${name} ${address}`)
    .sort().join(", ");
  return actual === expected
    ? undefined
    : `${node.id} sees [${actual}], not [${expected}]`;
}

/** Returns the first problem that `findProblem` reports for any of `values`. */
function findFirst<T>(
  values: readonly T[],
  findProblem: (value: T) => string | undefined,
): string | undefined {
  for (const value of values) {
    const reason = findProblem(value);
    if (reason !== undefined) return reason;
  }
  return undefined;
}

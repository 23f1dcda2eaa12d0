/**
 * The node that handlers of calls serve, without its port: its logs, who the servers
 * are, the way to the leader, and what operators do to the cluster.
 */
import { assert } from "../../core/assert.ts";
import {
  type GossipLiveness,
  summarizeLiveness,
  toNodeViews,
} from "../../core/cluster/node_view.ts";
import { type Plan, throwIfRejected } from "../../core/cluster/plan.ts";
import {
  findRemovalTarget,
  planRemoval,
  planStop,
  type RemovalPlan,
} from "../../core/cluster/removal.ts";
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import { listAdvertisedMembers } from "../../core/cluster/advertised_members.ts";
import {
  CONTACT_TIMEOUT_MS,
  createReachabilityCheck,
  createVoterSet,
  describeMissingQuorum,
} from "../../core/cluster/voter_set.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  type Member as RaftMember,
  voterIds,
} from "../../core/raft/configuration.ts";
import type {
  KeyOperation,
  KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { Dial } from "../protocol/grpc/connection_pool.ts";
import { GrpcTransport, withClockProbe } from "../rpc/grpc_transport.ts";
import {
  type LeaderFinder,
  type LeaderLocation,
  LOCAL_LEADER,
} from "../service/forward.ts";
import { Group } from "../service/group.ts";
import type { Guard } from "../service/guard.ts";
import type {
  GroupStatus,
  Node,
  RemovalRequest,
  ServerInfo,
} from "../service/node.ts";
import type { Replica } from "../../core/replica/replica.ts";
import {
  CLIENT_PUMP_LIMITS,
  type PumpLimits,
} from "../transport/socket_pump.ts";
import type { Host } from "./host.ts";
import type { NodeParts } from "./assemble_node.ts";

/** Until who asked for the end has its answer. */
const ANSWER_MS = 100;

/**
 * How long the leader's machine may take to answer a new connection, and how long
 * the leader: a leader without time for a handshake has none for a second one.
 */
export const LEADER_REACH_TIMEOUT_MS = 2_000;
export const LEADER_CONNECT_TIMEOUT_MS = 10_000;
/**
 * All callers of this node share the connections to the leader: a connection that has
 * stalled, for example after lost packets, is replaced.
 */
export const LEADER_PUMP_LIMITS: PumpLimits = {
  ...CLIENT_PUMP_LIMITS,
  keepaliveIntervalMs: 2_000,
  keepaliveTimeoutMs: 2_000,
};

export interface AgentNodeOptions extends NodeParts {
  readonly host: Host;
  readonly guard: Guard;
  readonly recordBytesMax?: number | undefined;
  /** Whether a log is made that is produced to and not there. */
  readonly createsLogs?: boolean | undefined;
  /** The node has left its cluster by an operator's word, and is to end. */
  readonly onResigned: () => void;
  /** Connects as a peer. */
  readonly dialLeader: Dial;
}

/** Made once the groups are open. */
export class AgentNode implements Node, LeaderFinder {
  readonly guard: Guard;
  readonly nodeId: string;
  readonly #group: Group;
  readonly #options: AgentNodeOptions;
  /** Of the group that has the members, and all logs for now. */
  readonly #replica: Replica;

  constructor(options: AgentNodeOptions) {
    const { host, guard, groups } = options;
    this.#options = options;
    const { groupZero: zero } = groups;
    assert(zero !== undefined, "The node is served before its groups are open");
    this.#replica = zero;
    this.guard = guard;
    this.nodeId = zero.nodeId;
    const dial = withClockProbe(options.dialLeader, {
      clock: host.clock,
      timeoutMs: LEADER_CONNECT_TIMEOUT_MS,
    });
    this.#group = new Group({
      ...host,
      replica: groups.group,
      log: zero.findLog,
      guard,
      leaders: this,
      transport: new GrpcTransport(dial),
      recordBytesMax: options.recordBytesMax,
      createsLogs: options.createsLogs,
    });
    this.leaderChanged();
  }

  get clusterId(): string {
    return this.#options.identity.clusterId;
  }

  /** Why this node must not act; undefined while it serves. */
  get fenced(): ProglogError | undefined {
    return this.#replica.fencedError;
  }

  /** The group has another leader, or none. */
  leaderChanged(): void {
    this.#group.leaderChanged();
  }

  close(): void {
    this.#group.close();
  }

  /** Returns the group of a log. One group holds all logs. */
  groupFor(_log: string): Group {
    return this.#group;
  }

  /**
   * Raft's members: where a link reaches them, or gossip sees them. Learners serve
   * reads too. None where this node has stopped serving: clients ask another one.
   */
  servers(): ServerInfo[] {
    if (this.fenced !== undefined) return [];
    const status = this.#replica.status();
    const { gossip, cluster } = this.#options;
    const nodes = toNodeViews(gossip.members());
    return listAdvertisedMembers(status.configuration, nodes, {
      clusterId: this.clusterId,
      linkedAt: (id) => cluster.links?.linkedAt(id),
    })
      .map(({ member, address }) => ({
        id: member.name,
        rpcAddress: address,
        isLeader: member.id === status.leaderId,
      }));
  }

  leader(): LeaderLocation | undefined {
    const replica = this.#replica;
    const { leaderId } = replica.leadership;
    if (leaderId === replica.nodeId) return LOCAL_LEADER;
    if (leaderId === undefined) {
      // A full disk can be why nobody leads: then that is the answer.
      return replica.stats.appendBlocked === "" ? undefined : LOCAL_LEADER;
    }
    // Each call that is forwarded asks: a status is made only without an address.
    const address = this.#addressOf(leaderId) ??
      replica.status().configuration.members
        .find(({ id }) => id === leaderId)?.address;
    return address === undefined ? undefined : { kind: "remote", address };
  }

  whyLeaderless(): string | undefined {
    const { links, waitReason: waitsBecause } = this.#options.cluster;
    if (waitsBecause !== undefined) {
      return `this agent is in no cluster yet: ${waitsBecause}`;
    }
    const isReachable = (id: string) =>
      id === this.nodeId || links?.linkedAt(id) !== undefined;
    return describeMissingQuorum(
      this.#replica.status().configuration,
      isReachable,
    );
  }

  /** Where a link reaches it; else where gossip sees it alive. */
  #addressOf(nodeId: string): string | undefined {
    const { cluster, gossip } = this.#options;
    const linked = cluster.links?.linkedAt(nodeId);
    if (linked !== undefined) return linked;
    return toNodeViews(gossip.members()).find(({ id, status }) =>
      id === nodeId && status === "alive"
    )?.rpcAddress;
  }

  members() {
    const { host, gossip } = this.#options;
    return { nowMs: host.clock.monotonicMs(), members: gossip.members() };
  }

  get #gossip(): GossipLiveness {
    return summarizeLiveness(toNodeViews(this.#options.gossip.members()));
  }

  raft(log: string): GroupStatus | undefined {
    const status = this.#options.groups.findReplica(log)?.status();
    if (status === undefined) return undefined;
    return { ...status, faultToleranceLeft: toleranceOf(status, this.#gossip) };
  }

  async transferLeader(
    { log, to }: { log: string; to: string | undefined },
  ): Promise<{ id: string; name: string }> {
    const { groups, host } = this.#options;
    const replica = groups.findReplica(log);
    if (replica === undefined) {
      throw new ProglogError("not_found", `There is no log "${log}"`);
    }
    return await transferLeader(replica, to, host);
  }

  removeNode(request: RemovalRequest): Promise<RemovalPlan> {
    return removeNode(this.#replica, request, this.#gossip);
  }

  planStop(): Plan {
    return stopPlan(this.#replica, this.#gossip);
  }

  stepDown(): Promise<void> {
    return stepDown(this.#replica, this.#gossip, this.#options.host);
  }

  shutDownAfterLeave(): void {
    const { host, onResigned } = this.#options;
    host.scheduler.after(ANSWER_MS, onResigned);
  }

  gossipKey(
    request: { operation: KeyOperation; key: string },
  ): Promise<KeyReport> {
    return this.#options.gossip.changeKey(request);
  }
}

// What operators do to the cluster, as functions of a replica.

const TRANSFER_TIMEOUT_MS = 5_000;
const TRANSFER_POLL_MS = 20;

/** As `remove --dry-run` counts it. */
function toleranceOf(
  { id, role, configuration, followers: peers }: ReplicaStatus,
  { leaving }: GossipLiveness,
): number | undefined {
  if (role !== "leader") return undefined;
  return createVoterSet(
    configuration,
    createReachabilityCheck({ id, peers }, leaving),
  )
    .faultToleranceLeft;
}

export async function transferLeader(
  replica: Replica,
  to: string | undefined,
  host: Host,
): Promise<{ id: string; name: string }> {
  const { configuration, followers } = leaderStatus(replica);
  const worse = replica.getLessHealthyFollowers();
  const target = to === undefined
    ? furthest(followers.filter(({ id }) => !worse.has(id)), configuration)
    : findMember(configuration, to).id;
  if (target === undefined) {
    throw refusal("Cannot transfer leadership: no other voter responds");
  }
  await untilHeard(replica, target, host);
  const report = replica.getLessHealthyFollowers().get(target);
  const cannot = `Cannot transfer leadership to node ${to ?? target}`;
  if (report?.hasMissingRecords) {
    throw new ProglogError(
      "unavailable",
      `${cannot}: it is still fetching records that it lacks`,
      { outcome: "not_done" },
    );
  }
  if (report !== undefined) throw refusal(`${cannot}: its disk is full`);
  const outcome = await replica.transferLeadership(target);
  if (!outcome.ok && outcome.reason !== "already_leader") {
    throw refusal(`Cannot transfer leadership: ${outcome.reason}`);
  }
  return await untilLeader(replica, target, host);
}

/** Of the voters that are heard. */
function furthest(
  followers: ReplicaStatus["followers"],
  configuration: ReplicaStatus["configuration"],
): string | undefined {
  const voters = voterIds(configuration);
  return followers
    .filter(({ id, isHeard, silentMs }) =>
      voters.includes(id) && isHeard && silentMs <= CONTACT_TIMEOUT_MS
    )
    .toSorted((a, b) => b.matchIndex - a.matchIndex)[0]?.id;
}

/**
 * Waits until the target answers. A transfer to a node that has just started fails,
 * and the leader appends no record until then.
 */
async function untilHeard(
  replica: Replica,
  target: string,
  host: Host,
): Promise<void> {
  if (target === replica.nodeId) return;
  const sinceMs = host.clock.monotonicMs();
  const isHeard = () =>
    leaderStatus(replica).followers.some(({ id, silentMs }) =>
      id === target && silentMs <= host.clock.monotonicMs() - sinceMs
    );
  if (await holdsSoon(host, isHeard)) return;
  throw new ProglogError(
    "unavailable",
    `Cannot transfer leadership to node ${target}: it did not answer for ${TRANSFER_TIMEOUT_MS} ms`,
    { outcome: "not_done" },
  );
}

async function untilLeader(
  replica: Replica,
  target: string,
  host: Host,
): Promise<{ id: string; name: string }> {
  if (!await holdsSoon(host, () => replica.leadership.leaderId === target)) {
    throw new ProglogError(
      "unavailable",
      `Node ${target} did not take over in ${TRANSFER_TIMEOUT_MS} ms`,
    );
  }
  const { members } = replica.status().configuration;
  const name = members.find(({ id }) => id === target)?.name ?? target;
  return { id: target, name };
}

/** False when it does not within the time that a transfer has. */
async function holdsSoon(
  { clock, scheduler }: Pick<Host, "clock" | "scheduler">,
  holds: () => boolean,
): Promise<boolean> {
  const endMs = clock.monotonicMs() + TRANSFER_TIMEOUT_MS;
  while (!holds()) {
    if (clock.monotonicMs() > endMs) return false;
    await new Promise<void>((resolve) =>
      scheduler.after(TRANSFER_POLL_MS, resolve)
    );
  }
  return true;
}

/** A follower does not know which nodes the leader reaches, so it relies on gossip. */
function stopPlan(
  replica: Replica,
  { alive, leaving }: GossipLiveness,
): Plan {
  const status = replica.status();
  const { configuration, role, id } = status;
  const isReachable = role === "leader"
    ? createReachabilityCheck({ id, peers: status.followers }, leaving)
    : (other: string) => other === id || alive.has(other);
  return planStop(configuration, findMember(configuration, id), isReachable);
}

/** Nothing is handed over where the removal would be refused. */
async function stepDown(
  replica: Replica,
  gossip: GossipLiveness,
  host: Host,
): Promise<void> {
  const status = replica.status();
  if (status.role !== "leader") return;
  const plan = planRemoval(
    { ...status, peers: status.followers },
    findMember(status.configuration, replica.nodeId),
    { gossip, living: "removed" },
  );
  throwIfRejected(plan);
  await transferLeader(replica, undefined, host);
}

async function removeNode(
  replica: Replica,
  request: RemovalRequest,
  gossip: GossipLiveness,
): Promise<RemovalPlan> {
  const status = leaderStatus(replica);
  const member = findMember(status.configuration, request.node);
  const { living } = request;
  const plan = planRemoval({ ...status, peers: status.followers }, member, {
    gossip,
    living,
  });
  if (request.mode === "dry_run") return plan;
  throwIfRejected(plan);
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

function leaderStatus(replica: Replica): ReplicaStatus {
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
        `There is no node "${idOrName}" in the cluster`,
      );
    case "ambiguous":
      throw refusal(
        `Several nodes have had the name "${idOrName}": name one by its id, of ${
          target.ids.join(", ")
        }`,
      );
  }
}

function refusal(message: string): ProglogError {
  return new ProglogError("invalid_argument", message);
}

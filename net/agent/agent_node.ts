/**
 * Implements the service's `Node` interface for an agent. It gives access to
 * the Raft group, lists the servers, locates the leader and runs cluster
 * operations. It opens no sockets itself, so the simulator uses it too.
 */
import { assert } from "../../core/assert.ts";
import {
  type GossipLiveness,
  summarizeLiveness,
  toNodeViews,
} from "../../core/membership/node_view.ts";
import { listAdvertisedMembers } from "../../core/membership/advertised_members.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type {
  KeyOperation,
  KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { Dial } from "../protocol/grpc/connection_pool.ts";
import {
  GrpcTransport,
  withClockProbe,
} from "../gateway/grpc/grpc_transport.ts";
import {
  type LeaderFinder,
  type LeaderLocation,
  LOCAL_LEADER,
} from "../service/requests/forward.ts";
import { LedgerSweeper } from "../service/ledger/sweeper.ts";
import { getExpiredRemainder } from "../service/queues/erasure/redaction.ts";
import { isEntryInUse } from "../service/queues/jobs/entry_use.ts";
import { StoreSweeper } from "../service/queues/store_sweeper.ts";
import { RaftGroup, type ServiceSettings } from "../service/raft_group.ts";
import { ScheduleTimer } from "../service/schedules/schedule_timer.ts";
import { TransactionExpiry } from "../service/kafka/transactions/expiry.ts";
import type { Guard, GuardSource } from "../service/access/guard.ts";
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
import { describeExpiry } from "./certificate_expiries.ts";
import type { Host } from "./host.ts";
import type { NodeParts } from "./assemble_node.ts";
import type { Plan } from "../../core/cluster/retention/plan.ts";
import {
  rejectUnsafeStop,
  type RemovalPlan,
  type VoterPlan,
} from "../../core/membership/removal.ts";
import { findDrainedNodes } from "./unfit_leader.ts";
import { describeMissingQuorum } from "../../core/cluster/voter_set.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import {
  computeFaultTolerance,
  planNodeStop,
  removeNode,
  stepDown,
  transferLeader,
} from "./cluster/cluster_operations.ts";
import {
  dismissLoss,
  explainBlockedElection,
  forceElection,
} from "./cluster/forced_election.ts";
import { discountUnfitVoters } from "./cluster/unfit_voters.ts";
import type { Authenticator } from "../service/access/authenticator.ts";
import { expireGroups } from "../service/kafka/consumer_groups/deletions.ts";
import type { Confirmation } from "../../core/cluster/retention/plan_scope.ts";

/**
 * The delay before a node shuts down after leaving, so that the operator
 * receives the response.
 */
const SHUTDOWN_DELAY_MS = 100;

/** The timeout for opening a TCP connection to the leader. */
export const LEADER_TCP_TIMEOUT_MS = 2_000;
/**
 * The timeout for the whole handshake with the leader. It is long because
 * retrying does not help if the leader is busy.
 */
export const LEADER_CONNECT_TIMEOUT_MS = 10_000;
/**
 * The limits for connections to the leader. Keepalives are short because all
 * callers of this node share these connections, so a stalled one must be
 * replaced quickly.
 */
export const LEADER_PUMP_LIMITS: PumpLimits = {
  ...CLIENT_PUMP_LIMITS,
  keepaliveIntervalMs: 2_000,
  keepaliveTimeoutMs: 2_000,
};

/** The dependencies and settings of an `AgentNode`. */
export interface AgentNodeOptions extends NodeParts, ServiceSettings {
  readonly host: Host;
  readonly authenticator: Authenticator | undefined;
  readonly guard: GuardSource;
  readonly nodeName: string;
  /** Returns the earliest expiry time of the node's certificates, if it has any. */
  readonly certificateExpiryMs?: () => number | undefined;
  /** The number of idle transactional IDs that are not compacted, for simulators. */
  readonly recentIdsTarget?: number | undefined;
  /**
   * Called to shut the agent down after an operator has made it leave its
   * cluster.
   */
  readonly onLeftCluster: () => void;
  /** Connects to the leader with this node's peer certificate. */
  readonly dialLeader: Dial;
}

/**
 * An agent's implementation of `Node`. The Raft groups must be open before it
 * is constructed.
 */
export class AgentNode implements Node, LeaderFinder {
  readonly guard: Guard;
  readonly nodeId: string;
  readonly raftGroup: RaftGroup;
  readonly #stopGroupExpiry: () => void;
  readonly #transactionExpiry: TransactionExpiry;
  readonly #scheduleTimer: ScheduleTimer;
  readonly #ledgerSweeper: LedgerSweeper;
  readonly #storeSweeper: StoreSweeper;
  readonly #options: AgentNodeOptions;
  /** The replica of group 0, which holds the membership and all logs. */
  readonly #replica: Replica;

  constructor(options: AgentNodeOptions) {
    const { host, guard, groups } = options;
    this.#options = options;
    const { replica } = groups;
    assert(
      replica !== undefined,
      "The node is served before its groups are open",
    );
    this.#replica = replica;
    this.nodeId = replica.nodeId;
    const dial = withClockProbe(options.dialLeader, {
      clock: host.clock,
      timeoutMs: LEADER_CONNECT_TIMEOUT_MS,
    });
    this.raftGroup = new RaftGroup({
      ...host,
      replica: groups.serviceReplica,
      log: replica.findLog,
      guard,
      authenticator: options.authenticator,
      nodeName: options.nodeName,
      leaders: this,
      transport: new GrpcTransport(dial),
      recordBytesMax: options.recordBytesMax,
      messageBytesMax: options.messageBytesMax,
      createsLogs: options.createsLogs,
      transactionTimeoutMaxMs: options.transactionTimeoutMaxMs,
      transactionalIdExpiryMs: options.transactionalIdExpiryMs,
      groupExpiryMs: options.groupExpiryMs,
      warn: (message, fields) => host.logger.warn(message, fields),
      onLetterError: (failure) =>
        host.logger.warn("cannot write a dead job", failure),
    });
    this.guard = this.raftGroup.guard;
    this.#stopGroupExpiry = startGroupExpiry(this.raftGroup, host);
    this.#transactionExpiry = new TransactionExpiry(
      this.raftGroup,
      (cause) => host.fail(cause),
      options.recentIdsTarget,
    );
    this.#scheduleTimer = new ScheduleTimer(
      this.raftGroup,
      (cause) => host.fail(cause),
    );
    this.#ledgerSweeper = new LedgerSweeper({
      raftGroup: this.raftGroup,
      isInUse: (entry, term) => isEntryInUse(this.raftGroup, entry, term),
      getRemainder: getExpiredRemainder,
      fail: (cause) => host.fail(cause),
    });
    this.#storeSweeper = new StoreSweeper(
      this.raftGroup,
      (cause) => host.fail(cause),
    );
    this.leaderChanged();
  }

  get clusterId(): string {
    return this.#options.identity.clusterId;
  }

  /**
   * The error to reject requests with if this node is fenced, that is, barred
   * from serving records.
   */
  get fencedError(): ProglogError | undefined {
    return this.#replica.fencedError;
  }

  /** Must be called whenever the group's leader may have changed. */
  leaderChanged(): void {
    this.raftGroup.leaderChanged();
  }

  /** Ends all leases and queues, and closes the connections to the leader. */
  close(): void {
    this.#stopGroupExpiry();
    this.#transactionExpiry.stop();
    this.#scheduleTimer.stop();
    this.#ledgerSweeper.stop();
    this.#storeSweeper.stop();
    this.raftGroup.close();
  }

  /**
   * Returns the Raft members whose address is known from a peer connection or
   * from gossip, including learners, which serve reads. A fenced node returns
   * none, so that clients try another one.
   */
  servers(): ServerInfo[] {
    if (this.fencedError !== undefined) return [];
    const status = this.#replica.status();
    const { gossip, cluster } = this.#options;
    const nodes = toNodeViews(gossip.members());
    return listAdvertisedMembers(status.configuration, nodes, {
      clusterId: this.clusterId,
      getConnectedAddress: (id) => cluster.links?.getConnectedAddress(id),
    })
      .map(({ member, address }) => ({
        id: member.name,
        rpcAddress: address,
        isLeader: member.id === status.leaderId,
      }));
  }

  /**
   * Returns where to send calls for the leader, or undefined if that is
   * unknown.
   */
  leader(): LeaderLocation | undefined {
    const replica = this.#replica;
    const { leaderId } = replica.leadership;
    if (leaderId === replica.nodeId) return LOCAL_LEADER;
    if (leaderId === undefined) {
      // A full disk can be the reason why there is no leader. Handling the
      // request locally reports that error.
      return replica.stats.appendBlocked === "" ? undefined : LOCAL_LEADER;
    }
    // This runs for every forwarded call, so the expensive `status()` call is
    // only a fallback.
    const address = this.#findAddress(leaderId) ??
      replica.status().configuration.members
        .find(({ id }) => id === leaderId)?.address;
    return address === undefined ? undefined : { kind: "remote", address };
  }

  explainMissingLeader(): string | undefined {
    const { waitReason } = this.#options.cluster;
    if (waitReason !== undefined) {
      return `this node is in no cluster yet: ${waitReason}`;
    }
    const status = this.#replica.status();
    const missingQuorum = describeMissingQuorum(
      status.configuration,
      (id) => this.#isConnected(id),
      this.#listEmptyNodes(),
    );
    if (missingQuorum === undefined) return explainBlockedElection(status);
    // A client that connected earlier has no other way to learn this cause.
    const { host, certificateExpiryMs } = this.#options;
    const expiry = describeExpiry(certificateExpiryMs?.(), host.clock.wallMs());
    return expiry === undefined
      ? missingQuorum
      : `${missingQuorum}; on this node, ${expiry}`;
  }

  /** Returns the names of the running nodes that are in no cluster, as after the loss of a disk. */
  #listEmptyNodes(): string[] {
    return toNodeViews(this.#options.gossip.members())
      .filter(({ status, clusterId }) => status === "alive" && clusterId === "")
      .map(({ name }) => name);
  }

  #isConnected(id: string): boolean {
    return id === this.nodeId ||
      this.#options.cluster.links?.getConnectedAddress(id) !== undefined;
  }

  /**
   * Returns the RPC address of a node: that of its peer link, or else the one
   * that it advertises through gossip, if it is alive.
   */
  #findAddress(nodeId: string): string | undefined {
    const { cluster, gossip } = this.#options;
    const linkAddress = cluster.links?.getConnectedAddress(nodeId);
    if (linkAddress !== undefined) return linkAddress;
    return toNodeViews(gossip.members()).find(({ id, status }) =>
      id === nodeId && status === "alive"
    )?.rpcAddress;
  }

  /** Returns the gossip members and the current monotonic time. */
  members() {
    const { host, gossip } = this.#options;
    return { nowMs: host.clock.monotonicMs(), members: gossip.members() };
  }

  get #liveness(): GossipLiveness {
    return summarizeLiveness(toNodeViews(this.#options.gossip.members()));
  }

  raftStatus(log: string): GroupStatus | undefined {
    const status = this.#options.groups.findReplica(log)?.status();
    if (status === undefined) return undefined;
    return {
      ...status,
      faultToleranceLeft: computeFaultTolerance(status, this.#liveness),
    };
  }

  async transferLeader(
    { log, to }: { log: string; to: string | undefined },
  ): Promise<{ id: string; name: string }> {
    const { groups, host, gossip } = this.#options;
    const replica = groups.findReplica(log);
    if (replica === undefined) {
      throw new ProglogError("not_found", `There is no topic "${log}"`);
    }
    return await transferLeader(replica, to, {
      host,
      members: gossip.members(),
    });
  }

  removeNode(request: RemovalRequest): Promise<RemovalPlan> {
    return removeNode(this.#replica, request, {
      host: this.#options.host,
      getLiveness: () => this.#liveness,
      amend: (plan) => this.#discountUnfitVoters(plan, plan.member.id),
    });
  }

  forceElection(
    request: Confirmation & { readonly dryRun: boolean },
  ): Promise<Plan> {
    return forceElection(this.#replica, request, {
      host: this.#options.host,
      isConnected: (id) => this.#isConnected(id),
      listEmptyNodes: () => this.#listEmptyNodes(),
    });
  }

  dismissLoss(request: { readonly dryRun: boolean }): Promise<Plan> {
    return dismissLoss(this.#replica, request);
  }

  planStop(): Plan {
    const stoppedId = this.#replica.nodeId;
    const plan = planNodeStop(this.#replica, this.#liveness);
    return rejectUnsafeStop(this.#discountUnfitVoters(plan, stoppedId), {
      stoppedId,
      drainedIds: findDrainedNodes(this.#options.gossip.members()),
    });
  }

  #discountUnfitVoters<T extends VoterPlan>(plan: T, goneId: string): T {
    return discountUnfitVoters(plan, {
      members: this.#options.gossip.members(),
      goneId,
    });
  }

  stepDown(): Promise<void> {
    const { host, gossip } = this.#options;
    return stepDown(this.#replica, this.#liveness, {
      host,
      members: gossip.members(),
    });
  }

  shutDownAfterLeave(): void {
    const { host, onLeftCluster } = this.#options;
    host.scheduler.after(SHUTDOWN_DELAY_MS, onLeftCluster);
  }

  runKeyOperation(
    request: { operation: KeyOperation; key: string },
  ): Promise<KeyReport> {
    return this.#options.gossip.changeKey(request);
  }
}

const INTERVAL_MAX_MS = 10 * MINUTE_MS;

/**
 * Starts the periodic deletion of the consumer groups that have been idle for too
 * long, and returns a function that stops it.
 */
function startGroupExpiry(
  raftGroup: RaftGroup,
  { scheduler, logger }: Pick<Host, "scheduler" | "logger">,
): () => void {
  const intervalMs = Math.min(
    INTERVAL_MAX_MS,
    raftGroup.groupExpiryMs ?? Infinity,
  );
  const run = async (): Promise<void> => {
    cancel = scheduler.after(intervalMs, run);
    try {
      const { length: groups } = await expireGroups(raftGroup);
      if (groups > 0) logger.info("deleted idle consumer groups", { groups });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      logger.warn("cannot delete idle consumer groups", { error });
    }
  };
  let cancel = scheduler.after(intervalMs, run);
  return () => cancel();
}

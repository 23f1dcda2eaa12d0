/** The operations on the membership, leadership and gossip keys of a cluster. */
import { formatEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import type { KeyOperation } from "../../../core/swim/wire/serf_keys.ts";
import * as api from "../../rpc/gen/proglog/v1/admin_pb.ts";
import { type GetServersResponse, Log } from "../../rpc/gen/log/v1/log_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
  type LeaderSpec,
  runOnLeader,
  type UnaryOperation,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import { parseLogName, parseName } from "../access/guard.ts";
import type { Node } from "../node.ts";
import { planReport } from "../plan_report.ts";
import type { Call } from "../types.ts";
import { awaitRepair } from "./access_confirmations.ts";
import {
  adminOperation,
  authorizeAdmin,
  authorizeStatus,
  statusOperation,
} from "./admin_access.ts";
import { raftReport } from "./status_report.ts";

const KEY_OPERATIONS: Readonly<Record<number, KeyOperation>> = {
  [api.KeyOperation.LIST]: "list",
  [api.KeyOperation.INSTALL]: "install",
  [api.KeyOperation.USE]: "use",
  [api.KeyOperation.REMOVE]: "remove",
};

/** The Raft status of the leader. */
export type QuorumStatus = Fields<api.RaftStatus>;

/** The operations on a cluster. */
export interface ClusterOperations {
  /**
   * Lists the servers. It needs no permission, and is exempt from rate limits.
   */
  readonly servers: ApiOperation<unknown, GetServersResponse>;
  readonly members: ApiOperation<unknown, api.MembersResponse>;
  /** Returns the Raft status of the leader, which knows the progress of all members. */
  readonly quorum: UnaryOperation<void, QuorumStatus>;
  readonly transferLeader: ApiOperation<
    api.TransferLeaderRequest,
    api.TransferLeaderResponse
  >;
  readonly removeNode: ApiOperation<
    api.RemoveNodeRequest,
    api.RemoveNodeResponse
  >;
  /** Forces a blocked election. It runs on the receiving node, without a leader. */
  readonly forceElection: ApiOperation<
    api.ForceElectionRequest,
    api.ForceElectionResponse
  >;
  readonly dismissLoss: ApiOperation<
    api.DismissLossRequest,
    api.DismissLossResponse
  >;
  /** Removes the receiving node from the cluster, and shuts it down. */
  readonly leave: ApiOperation<api.LeaveRequest, api.LeaveResponse>;
  readonly gossipKey: ApiOperation<api.GossipKeyRequest, api.GossipKeyResponse>;
}

/** Returns the operations on a cluster. */
export function clusterOperations(dispatcher: Dispatcher): ClusterOperations {
  const { node } = dispatcher;
  const { method } = api.Admin;
  return {
    servers: dispatcher.unary(
      { method: Log.method.getServers, isUnlimited: true },
      () => listServers(node),
    ),
    members: statusOperation(
      dispatcher,
      { method: method.members },
      () => listMembers(node),
    ),
    quorum: quorumOperation(dispatcher),
    transferLeader: dispatcher.onLeader(transferSpec(node)),
    removeNode: dispatcher.onLeader(removalSpec(node)),
    forceElection: adminOperation(
      dispatcher,
      { method: method.forceElection, isAudited: unlessDryRun },
      async (_, request: Plain<api.ForceElectionRequest>) => ({
        plan: planReport(await node.forceElection(request), request),
      }),
    ),
    dismissLoss: dispatcher.onLeader(dismissalSpec(node)),
    leave: adminOperation(
      dispatcher,
      { method: method.leave, isAudited: unlessDryRun },
      (call, request: Plain<api.LeaveRequest>) => leave(node, call, request),
    ),
    gossipKey: adminOperation(
      dispatcher,
      {
        method: method.gossipKey,
        isAudited: ({ operation }) => operation !== api.KeyOperation.LIST,
      },
      (_, { operation, key }: Plain<api.GossipKeyRequest>) =>
        node.runKeyOperation({ operation: parseKeyOperation(operation), key }),
    ),
  };
}

function listServers(node: Node): Fields<GetServersResponse> {
  const servers = node.servers();
  return {
    // Clients remember the cluster ID, so it is omitted while this node knows
    // no servers.
    clusterId: servers.length === 0 ? "" : node.clusterId,
    // A write that is stamped with a candidate's term could start after later ones.
    term: servers.some(({ isLeader }) => isLeader)
      ? node.raftGroup.replica.term
      : 0,
    servers: servers.map(({ rpcAddress, ...server }) => ({
      ...server,
      rpcAddr: rpcAddress,
    })),
  };
}

function listMembers(node: Node): Fields<api.MembersResponse> {
  const { members, nowMs } = node.members();
  return {
    members: members.map((member) => ({
      ...member,
      address: formatEndpoint(member),
      sinceMs: Math.max(0, nowMs - member.sinceMs),
    })),
  };
}

/** Returns the operation `quorum`. A follower forwards it as a GetStatus request. */
function quorumOperation(dispatcher: Dispatcher): ClusterOperations["quorum"] {
  const { node } = dispatcher;
  const getStatus = dispatcher.onLeader<object, Fields<api.GetStatusResponse>>({
    method: api.Admin.method.getStatus,
    isUnlimited: true,
    isRepeatable: "yes",
    authorize: (call) => authorizeStatus(node, call),
    execute: () => {
      const status = node.raftStatus(DEFAULT_LOG);
      return { logs: [{ raft: status && raftReport(status) }] };
    },
  });
  return async (call) => {
    const status = (await getStatus(call, {})).logs?.[0]?.raft;
    if (status?.isLeader) return status;
    throw new ProglogError(
      "not_leader",
      "Cannot describe the quorum: the leader has changed",
      { outcome: "not_done" },
    );
  };
}

/** Returns the specification of the TransferLeader operation. */
function transferSpec(
  node: Node,
): LeaderSpec<
  Plain<api.TransferLeaderRequest>,
  Fields<api.TransferLeaderResponse>
> {
  return {
    method: api.Admin.method.transferLeader,
    isUnlimited: true,
    isAudited: always,
    authorize: (call, { log, to }) => {
      const name = parseLogName(log);
      if (to !== "") parseName(to, { kind: "node" });
      // The leader of a log also leads all other logs of its group.
      authorizeAdmin(node, call);
      return name;
    },
    execute: async (_group, _call, { log, to }) => {
      const { id, name } = await node.transferLeader({
        log: parseLogName(log),
        to: to || undefined,
      });
      return { leaderId: id, leaderName: name };
    },
  };
}

/** Returns the specification of the RemoveNode operation. */
function removalSpec(
  node: Node,
): LeaderSpec<Plain<api.RemoveNodeRequest>, Fields<api.RemoveNodeResponse>> {
  return {
    method: api.Admin.method.removeNode,
    isUnlimited: true,
    isAudited: unlessDryRun,
    // The request may have only the ID, which has no name after the removal.
    toAuditResult: ({ nodeName }) => ({ nodeName }),
    authorize: (call, request) => {
      parseName(request.node, { kind: "node" });
      return authorizeAdmin(node, call);
    },
    execute: async (_group, _call, request) => {
      const plan = await node.removeNode({
        node: request.node,
        mode: request.dryRun ? "dry_run" : "do",
        living: request.force ? "removed" : "refused",
        confirmed: request.confirmed,
      });
      const { id: nodeId, name: nodeName } = plan.member;
      return { nodeId, nodeName, plan: planReport(plan, request) };
    },
  };
}

/** Returns the specification of the DismissLoss operation. */
function dismissalSpec(
  node: Node,
): LeaderSpec<Plain<api.DismissLossRequest>, Fields<api.DismissLossResponse>> {
  return {
    method: api.Admin.method.dismissLoss,
    isUnlimited: true,
    isAudited: unlessDryRun,
    authorize: (call) => authorizeAdmin(node, call),
    execute: async (_group, _call, request) => {
      const plan = await awaitRepair(node, node.dismissLoss(request), request);
      return { plan: planReport(plan, request) };
    },
  };
}

/** Steps down, has the leader remove this node on the caller's behalf, and shuts down. */
async function leave(
  node: Node,
  call: Call,
  { nodeId, dryRun, confirmed }: Plain<api.LeaveRequest>,
): Promise<Fields<api.LeaveResponse>> {
  if (nodeId !== node.nodeId) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot leave for node ${nodeId}: this is node ${node.nodeId}`,
    );
  }
  const remove = (
    fields: Pick<Plain<api.LeaveRequest>, "dryRun" | "confirmed">,
  ) => {
    const request = { ...fields, node: nodeId, force: true };
    return runOnLeader(node, removalSpec(node), { call, request });
  };
  // The confirmation is checked first, so that a refusal leaves the leadership as it is.
  if (dryRun || confirmed !== undefined) {
    const { plan } = await remove({ dryRun: true, confirmed });
    if (dryRun) return { plan };
  }
  await node.stepDown();
  const response = await remove({ dryRun: false }).catch((error) => {
    // An earlier attempt removed the node, but its response was lost.
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  });
  node.shutDownAfterLeave();
  return { plan: response?.plan };
}

function parseKeyOperation(operation: api.KeyOperation): KeyOperation {
  const keyOperation = KEY_OPERATIONS[operation];
  if (keyOperation !== undefined) return keyOperation;
  throw new ProglogError(
    "invalid_argument",
    `Unknown key operation ${operation}`,
  );
}

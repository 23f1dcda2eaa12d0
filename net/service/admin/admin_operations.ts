/**
 * The operations with which operators inspect and maintain an agent. Reading a status needs
 * "describe" on the cluster, and the rest "admin". They are exempt from rate limits so that
 * they work under overload.
 */
import { throwIfRejected } from "../../../core/cluster/retention/plan.ts";
import { ProglogError } from "../../../core/errors.ts";
import { notLeaderError } from "../../../core/replica/errors.ts";
import * as api from "../../rpc/gen/proglog/v1/admin_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
  unlessDryRun,
} from "../requests/dispatcher.ts";
import type { Node } from "../node.ts";
import { planReport } from "../plan_report.ts";
import type { GroupReplica } from "../replica.ts";
import type { Call } from "../types.ts";
import {
  adminOperation,
  authorizeAdmin,
  statusOperation,
} from "./admin_access.ts";
import type { AgentProcess, LogLines } from "./agent_process.ts";
import { featureLevelReport, statusReport } from "./status_report.ts";
import { trim } from "./trim.ts";
import { confirmAccess } from "./access_confirmations.ts";
import { listUses } from "./credential_exchange.ts";

/** The operations on an agent, and on the feature level of its cluster. */
export interface AdminOperations {
  readonly status: ApiOperation<unknown, api.GetStatusResponse>;
  readonly events: ApiOperation<unknown, api.GetEventsResponse>;
  readonly rates: ApiOperation<unknown, api.GetRatesResponse>;
  readonly confirmAccess: ApiOperation<unknown, api.ConfirmAccessResponse>;
  readonly credentialUses: ApiOperation<
    api.ListCredentialUsesRequest,
    api.ListCredentialUsesResponse
  >;
  /**
   * Sets the logging level, or only returns it if the request specifies none.
   */
  readonly setLogLevel: ApiOperation<
    api.SetLogLevelRequest,
    api.SetLogLevelResponse
  >;
  readonly drain: ApiOperation<api.DrainRequest, api.DrainResponse>;
  readonly trim: ApiOperation<api.TrimRequest, api.TrimResponse>;
  readonly pinFeatureLevel: ApiOperation<
    api.PinFeatureLevelRequest,
    api.PinFeatureLevelResponse
  >;
  readonly unpinFeatureLevel: ApiOperation<
    unknown,
    api.UnpinFeatureLevelResponse
  >;
  readonly raiseFeatureLevel: ApiOperation<
    api.RaiseFeatureLevelRequest,
    api.RaiseFeatureLevelResponse
  >;
}

/** Returns the operations on an agent. */
export function adminOperations(
  dispatcher: Dispatcher,
  agent: AgentProcess,
): AdminOperations {
  const { node } = dispatcher;
  const { method } = api.Admin;
  return {
    status: statusOperation(
      dispatcher,
      { method: method.getStatus },
      async () => statusReport(node, await agent.status()),
    ),
    events: statusOperation(dispatcher, { method: method.getEvents }, () => ({
      nowMs: Date.now(),
      events: requireLogLines(agent).recent(),
    })),
    rates: statusOperation(dispatcher, { method: method.getRates }, () => ({
      samples: agent.rates?.() ?? [],
    })),
    confirmAccess: dispatcher.unary(
      { method: method.confirmAccess, isUnlimited: true },
      (call) => confirmAccess(node, call),
    ),
    credentialUses: dispatcher.unary(
      { method: method.listCredentialUses, isUnlimited: true },
      (call, request: Plain<api.ListCredentialUsesRequest>) =>
        listUses(node, call, request),
    ),
    setLogLevel: adminOperation(
      dispatcher,
      { method: method.setLogLevel, isAudited: ({ level }) => level !== "" },
      (_, { level }: Plain<api.SetLogLevelRequest>) => {
        const logLines = requireLogLines(agent);
        if (level !== "") logLines.level = level;
        return { level: logLines.level };
      },
    ),
    drain: adminOperation(
      dispatcher,
      { method: method.drain, isAudited: unlessDryRun },
      (_, request: Plain<api.DrainRequest>) => drain(node, agent, request),
    ),
    trim: dispatcher.unary(
      { method: method.trim, isUnlimited: true, isAudited: unlessDryRun },
      (call, request: Plain<api.TrimRequest>) => trim(node, call, request),
    ),
    ...featureLevelOperations(dispatcher),
  };
}

function featureLevelOperations(
  dispatcher: Dispatcher,
): Pick<
  AdminOperations,
  "pinFeatureLevel" | "unpinFeatureLevel" | "raiseFeatureLevel"
> {
  const spec = {
    isUnlimited: true,
    isAudited: always,
    isRepeatable: "yes",
    authorize: (call: Call) => authorizeAdmin(dispatcher.node, call),
  } as const;
  return {
    pinFeatureLevel: dispatcher.onLeader({
      ...spec,
      method: api.Admin.method.pinFeatureLevel,
      execute: async (
        { replica },
        _,
        { level }: Plain<api.PinFeatureLevelRequest>,
      ) => {
        await replica.levelPin.pin(level);
        return { featureLevel: featureLevelReport(replica) };
      },
    }),
    unpinFeatureLevel: dispatcher.onLeader({
      ...spec,
      method: api.Admin.method.unpinFeatureLevel,
      execute: async ({ replica }) => {
        await replica.levelPin.unpin();
        return { featureLevel: featureLevelReport(replica) };
      },
    }),
    raiseFeatureLevel: dispatcher.onLeader({
      ...spec,
      method: api.Admin.method.raiseFeatureLevel,
      isAudited: unlessDryRun,
      execute: (
        { replica },
        _,
        { level = 0 }: Plain<api.RaiseFeatureLevelRequest>,
      ) => Promise.try(() => confirmLevel(replica, level)),
    }),
  };
}

/**
 * Reports the level once the leader has raised it. Until then, it throws the retryable
 * error that names the obstacle.
 */
function confirmLevel(
  replica: GroupReplica,
  requestedLevel: number,
): Fields<api.RaiseFeatureLevelResponse> {
  const { upgrade: { error }, features: { level, supportedLevel } } = replica;
  if (!replica.isLeader) throw notLeaderError(undefined);
  if (requestedLevel > supportedLevel) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot raise the feature level to ${requestedLevel}: the leader's release supports levels up to ${supportedLevel}`,
      { details: { kind: "feature_pin_range" } },
    );
  }
  if (error !== undefined) throw error;
  return { featureLevel: featureLevelReport(replica), previousLevel: level };
}

/**
 * Starts or ends draining, which prepares this node for a temporary stop. The
 * response field `leadsStill`, named by admin.proto, is true if no other node
 * could take over leadership. Throws `invalid_argument` if the stop would
 * endanger the majority.
 */
async function drain(
  node: Node,
  agent: AgentProcess,
  { end, dryRun }: Plain<api.DrainRequest>,
): Promise<Fields<api.DrainResponse>> {
  const { nodeName } = await agent.status();
  if (end) {
    if (!dryRun) await agent.drain?.end();
    return { nodeName };
  }
  // The plan describes the stop that the operator has yet to perform.
  const stop = node.planStop();
  const plan = planReport(stop, { dryRun: true });
  if (dryRun) return { nodeName, plan };
  throwIfRejected(stop);
  return { nodeName, plan, leadsStill: await agent.drain?.begin() ?? false };
}

function requireLogLines({ logLines }: AgentProcess): LogLines {
  if (logLines !== undefined) return logLines;
  throw new ProglogError("unavailable", "This node keeps no log lines");
}

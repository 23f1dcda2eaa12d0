/**
 * The operations on packs and on the archive. They need the permission "admin",
 * and are exempt from rate limits.
 */
import type { ArchiveProblem } from "../../../core/archive/types.ts";
import { parseStorageSettings } from "../../../core/cluster/storage/storage_settings.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage/storage_state.ts";
import { ProglogError } from "../../../core/errors.ts";
import * as api from "../../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { noSuchLogError } from "../logs/log_lookup.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
  type StreamOperation,
} from "../requests/dispatcher.ts";
import type { Node } from "../node.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Call, Sink } from "../types.ts";
import { awaitRepair } from "./access_confirmations.ts";
import { adminOperation, adminStream, authorizeAdmin } from "./admin_access.ts";
import type { AgentProcess, NodeStorage } from "./agent_process.ts";
import {
  checkArchive,
  enableArchive,
  probeArchive,
  type StorageContext,
} from "./enable_archive.ts";
import { rethrowStoreError } from "./archive_probe.ts";
import { authorizeExport } from "../access/rules/indirect_access.ts";
import type { Logs } from "../../../core/cluster/logs/logs.ts";
import { waitForCapacity } from "../records/fetch_stream.ts";
import {
  checkConfirmed,
  getScope,
} from "../../../core/cluster/retention/plan_scope.ts";
import { NO_EFFECT, type Plan } from "../../../core/cluster/retention/plan.ts";
import type { LostRange } from "../../../core/pack/salvage.ts";
import { executeCommand } from "../replica.ts";

/** Maximum number of lost ranges in a response. */
const LOST_RANGES_MAX = 1_000;

/** The operations on the storage of a cluster. */
export interface StorageOperations {
  readonly enableArchive: ApiOperation<
    api.EnableArchiveRequest,
    api.EnableArchiveResponse
  >;
  readonly checkArchive: StorageOperations["enableArchive"];
  readonly probeArchive: ApiOperation<
    api.ProbeArchiveRequest,
    api.ProbeArchiveResponse
  >;
  readonly configure: ApiOperation<api.ConfigureRequest, api.ConfigureResponse>;
  readonly forkArchive: ApiOperation<unknown, api.ForkArchiveResponse>;
  readonly claimArchive: ApiOperation<
    api.ClaimArchiveRequest,
    api.ClaimArchiveResponse
  >;
  readonly resetBackup: ApiOperation<
    api.ResetBackupRequest,
    api.ResetBackupResponse
  >;
  readonly acceptLoss: ApiOperation<
    api.AcceptLossRequest,
    api.AcceptLossResponse
  >;
  readonly erase: ApiOperation<unknown, api.EraseResponse>;
  readonly verify: StreamOperation<
    Plain<api.VerifyRequest>,
    Fields<api.VerifyResponse>
  >;
}

/** Returns the operations on the storage of a cluster. */
export function storageOperations(
  dispatcher: Dispatcher,
  agent: AgentProcess,
): StorageOperations {
  const { node } = dispatcher;
  const { method } = api.Storage;
  const getContext = (call: Call) => createContext(node, agent, call);
  const change = describeChange(node);
  return {
    enableArchive: dispatcher.onLeader({
      ...change,
      method: method.enableArchive,
      authorize: (call) => {
        const log = authorizeAdmin(node, call);
        authorizeExport(node.guard, call.peer, log);
        return log;
      },
      execute: (_, call, request: Plain<api.EnableArchiveRequest>) =>
        enableArchive(getContext(call), request),
    }),
    checkArchive: dispatcher.onLeader({
      ...change,
      method: method.checkArchive,
      execute: (_, call, request: Plain<api.EnableArchiveRequest>) =>
        checkArchive(getContext(call), request),
    }),
    probeArchive: adminOperation(
      dispatcher,
      { method: method.probeArchive, isAudited: always },
      (call, request: Plain<api.ProbeArchiveRequest>) =>
        probeArchive(getContext(call), request),
    ),
    ...repairOperations(dispatcher, agent),
    configure: dispatcher.onLeader({
      ...change,
      method: method.configure,
      execute: (raftGroup, call, request: Plain<api.ConfigureRequest>) =>
        configure(raftGroup, getContext(call), request),
    }),
    erase: dispatcher.onLeader({
      ...change,
      method: method.erase,
      execute: (raftGroup, call) => erase(raftGroup, getContext(call)),
    }),
    verify: adminStream(
      dispatcher,
      { method: method.verify },
      async (call, request, sink) => {
        await verifyArchive(getContext(call), request, sink);
      },
    ),
  };
}

/** Returns the operations that repair packs and the archive. */
function repairOperations(
  dispatcher: Dispatcher,
  agent: AgentProcess,
): Pick<
  StorageOperations,
  "forkArchive" | "claimArchive" | "resetBackup" | "acceptLoss"
> {
  const { node } = dispatcher;
  const { method } = api.Storage;
  const getContext = (call: Call) => createContext(node, agent, call);
  const change = describeChange(node);
  return {
    forkArchive: dispatcher.onLeader({
      ...change,
      method: method.forkArchive,
      execute: (_, call) =>
        awaitRepair(
          node,
          getContext(call).storage.fork().catch(rethrowStoreError),
        ),
    }),
    claimArchive: dispatcher.onLeader({
      ...change,
      method: method.claimArchive,
      isAudited: ({ dryRun }) => !dryRun,
      execute: (_group, _call, request: Plain<api.ClaimArchiveRequest>) =>
        awaitRepair(node, requireStorage(agent).claim(request), request).catch(
          rethrowStoreError,
        ),
    }),
    resetBackup: dispatcher.onLeader({
      ...change,
      method: method.resetBackup,
      isAudited: ({ dryRun }) => !dryRun,
      execute: (_group, _call, request: Plain<api.ResetBackupRequest>) =>
        requireStorage(agent).resetBackup(request).catch(rethrowStoreError),
    }),
    acceptLoss: dispatcher.onLeader({
      ...change,
      method: method.acceptLoss,
      isAudited: ({ dryRun }) => !dryRun,
      execute: (raftGroup, call, request: Plain<api.AcceptLossRequest>) =>
        awaitRepair(
          node,
          acceptLoss(raftGroup, getContext(call), request),
          request,
        ),
    }),
  };
}

function createContext(
  node: Node,
  agent: AgentProcess,
  call: Call,
): StorageContext {
  return { node, call, storage: requireStorage(agent) };
}

/** Returns the fields that the specifications of all changes share. */
function describeChange(node: Node) {
  return {
    isUnlimited: true,
    isAudited: always,
    isRepeatable: "yes",
    authorize: (call: Call) => authorizeAdmin(node, call),
  } as const;
}

async function configure(
  { replica }: RaftGroup,
  { storage }: StorageContext,
  request: Plain<api.ConfigureRequest>,
): Promise<Fields<api.ConfigureResponse>> {
  const change = parseStorageSettings(request.settings ?? {});
  const command = encodeStorageCommand({ kind: "configure", change });
  await executeCommand(replica, command);
  return { settings: storage.state.settings };
}

async function erase(
  { replica }: RaftGroup,
  { storage }: StorageContext,
): Promise<Fields<api.EraseResponse>> {
  await executeCommand(replica, storage.createEraseCommand());
  return { erasureIndex: storage.state.erasure.index };
}

async function acceptLoss(
  raftGroup: RaftGroup,
  { storage, call }: StorageContext,
  request: Plain<api.AcceptLossRequest>,
): Promise<Fields<api.AcceptLossResponse>> {
  const { log, dryRun } = request;
  const logId = log === "" ? undefined : raftGroup.replica.logs.findId(log);
  if (log !== "" && logId === undefined) {
    throw noSuchLogError(raftGroup, log, call.peer);
  }
  const checkLoss = (lost: readonly LostRange[]): void =>
    checkConfirmed(planLoss(lost), request);
  const lost = await storage.acceptLoss({ logId, dryRun, checkLoss }).catch(
    rethrowStoreError,
  );
  return {
    lostRangeCount: lost.length,
    lost: lost.slice(0, LOST_RANGES_MAX),
    ...(dryRun && { scope: getScope(planLoss(lost)) }),
  };
}

/** Returns the plan for giving up ranges of records. */
function planLoss(lost: readonly LostRange[]): Plan {
  const ids = new Set(lost.map(({ logId }) => logId));
  return {
    ...NO_EFFECT,
    change: "accept the loss",
    records: lost.reduce((sum, it) => sum + it.endOffset - it.fromOffset, 0),
    targets: { logs: Array.from(ids, (id) => ({ id, offset: 0 })) },
  };
}

function requireStorage({ storage }: AgentProcess): NodeStorage {
  if (storage !== undefined) return storage;
  throw new ProglogError("unavailable", "This node does not manage packs");
}

const PROGRESS_INTERVAL_MS = 200;
/** The limits that keep a report below the default size limit of clients. */
const PROBLEMS_MAX = 100;
const RANGES_PER_PROBLEM_MAX = 100;

/**
 * Verifies the archive on this node, and sends progress messages followed by one
 * report.
 */
async function verifyArchive(
  { node, storage, call }: StorageContext,
  { deep }: Plain<api.VerifyRequest>,
  sink: Sink<Fields<api.VerifyResponse>>,
): Promise<void> {
  const { replica, clock, timeSlicer } = node.raftGroup;
  let sentAtMs = -Infinity;
  const report = await storage.verify({
    deep,
    signal: call.signal,
    pause: async () => {
      await timeSlicer.yieldIfDue();
      call.signal.throwIfAborted();
    },
    onProgress: (progress) => {
      const nowMs = clock.monotonicMs();
      if (nowMs - sentAtMs < PROGRESS_INTERVAL_MS) return;
      if (call.isClosed || !sink.hasCapacity()) return;
      sentAtMs = nowMs;
      sink.send({ progress });
    },
  }).catch(rethrowStoreError);
  const problems = report.problems.slice(0, PROBLEMS_MAX)
    .map((problem) => describeProblem(problem, replica.logs));
  await waitForCapacity(sink);
  // The caller may have lost its access during a long verification.
  authorizeAdmin(node, call);
  sink.send({
    report: { ...report, problems, problemCount: report.problems.length },
  });
}

function describeProblem(
  problem: ArchiveProblem,
  logs: Logs,
): Fields<api.ArchiveProblem> {
  const lost = problem.lost.slice(0, RANGES_PER_PROBLEM_MAX)
    .map((range) => ({ ...range, log: logs.get(range.logId)?.name }));
  return { ...problem, lost, lostRangeCount: problem.lost.length };
}

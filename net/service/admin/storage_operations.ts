/**
 * The operations on packs and on the archive. They need the permission "admin",
 * and are exempt from rate limits.
 */
import { parseStorageSettings } from "../../../core/cluster/storage_settings.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage_state.ts";
import { ProglogError } from "../../../core/errors.ts";
import * as api from "../../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { noSuchLogError } from "../logs/log_lookup.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
  type StreamOperation,
} from "../dispatcher.ts";
import type { RaftGroup } from "../raft_group.ts";
import { executeCommand } from "../replica.ts";
import type { Call } from "../types.ts";
import { adminOperation, adminStream, authorizeAdmin } from "./admin_access.ts";
import type { AgentProcess, NodeStorage } from "./agent_process.ts";
import {
  checkArchive,
  enableArchive,
  probeArchive,
  type StorageContext,
} from "./enable_archive.ts";
import { rethrowStoreError } from "./archive_probe.ts";
import { verifyArchive } from "./verify_archive.ts";
import { authorizeExport } from "../rules/indirect_access.ts";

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
  const getContext = (call: Call): StorageContext => ({
    node,
    call,
    storage: requireStorage(agent),
  });
  const change = {
    isUnlimited: true,
    isAudited: always,
    isRepeatable: "yes",
    authorize: (call: Call) => authorizeAdmin(node, call),
  } as const;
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
    forkArchive: dispatcher.onLeader({
      ...change,
      method: method.forkArchive,
      execute: () => requireStorage(agent).fork().catch(rethrowStoreError),
    }),
    claimArchive: dispatcher.onLeader({
      ...change,
      method: method.claimArchive,
      isAudited: ({ dryRun }) => !dryRun,
      execute: (_group, _call, request: Plain<api.ClaimArchiveRequest>) =>
        requireStorage(agent).claim(request).catch(rethrowStoreError),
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
      execute: (group, call, request: Plain<api.AcceptLossRequest>) =>
        acceptLoss(group, getContext(call), request),
    }),
    configure: dispatcher.onLeader({
      ...change,
      method: method.configure,
      execute: async ({ replica }, _, request: Plain<api.ConfigureRequest>) => {
        const change = parseStorageSettings(request.settings ?? {});
        const command = encodeStorageCommand({ kind: "configure", change });
        await executeCommand(replica, command);
        return { settings: requireStorage(agent).state.settings };
      },
    }),
    erase: dispatcher.onLeader({
      ...change,
      method: method.erase,
      execute: async ({ replica }) => {
        await executeCommand(
          replica,
          requireStorage(agent).createEraseCommand(),
        );
        return { erasureIndex: requireStorage(agent).state.erasure.index };
      },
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

async function acceptLoss(
  group: RaftGroup,
  { storage, call }: StorageContext,
  { log, dryRun }: Plain<api.AcceptLossRequest>,
): Promise<Fields<api.AcceptLossResponse>> {
  const logId = log === "" ? undefined : group.replica.logs.findId(log);
  if (log !== "" && logId === undefined) {
    throw noSuchLogError(group, log, call.peer);
  }
  const lost = await storage.acceptLoss({ logId, dryRun }).catch(
    rethrowStoreError,
  );
  return { lostRangeCount: lost.length, lost: lost.slice(0, LOST_RANGES_MAX) };
}

function requireStorage({ storage }: AgentProcess): NodeStorage {
  if (storage !== undefined) return storage;
  throw new ProglogError("unavailable", "This node does not manage packs");
}

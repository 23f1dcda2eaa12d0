/**
 * The operations that restore a backup into an unused cluster. Each one is
 * idempotent: records that the log already has are not appended again. Outside such a
 * restore, `appendRecords` takes the job entries of a topic that is being restored.
 */
import {
  encodeRestoreCommand,
  type RestoreCommand,
} from "../../../core/cluster/restore_state.ts";
import {
  proposeFence,
} from "../../../core/cluster/transactions/fence_label.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { APPEND_RUNS_MAX } from "../../../core/limits.ts";
import { checkRecords } from "../../../core/log/record/record_walk.ts";
import * as api from "../../rpc/gen/proglog/v1/backups_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
} from "../requests/dispatcher.ts";
import type { RaftGroup } from "../raft_group.ts";
import { type RunProposal, toRunProposals } from "../records/sparse_append.ts";
import {
  executeCommand,
  type GroupReplica,
  type ServedLog,
} from "../replica.ts";
import type { Call } from "../types.ts";
import { authorizeAdmin } from "./admin_access.ts";
import {
  authorizeRestoredRecords,
  checkNoneDenied,
} from "../access/rules/indirect_access.ts";
import { isTopicRestore, restoreJobEntries } from "./restore_job_entries.ts";
import { RESTORE } from "../../../core/cluster/section_tags.ts";

/** The steps of a restore, in their order. All of them run on the leader. */
export interface RestoreOperations {
  readonly loadState: ApiOperation<api.LoadStateRequest, api.LoadStateResponse>;
  readonly begin: ApiOperation<
    api.BeginRestoreRequest,
    api.BeginRestoreResponse
  >;
  readonly appendRecords: ApiOperation<
    api.RestoreRecordsRequest,
    api.RestoreRecordsResponse
  >;
  readonly end: ApiOperation<api.EndRestoreRequest, api.EndRestoreResponse>;
}

/** Returns the operations that restore a backup. */
export function restoreOperations(dispatcher: Dispatcher): RestoreOperations {
  const { method } = api.Backups;
  const spec = {
    isUnlimited: true,
    isRepeatable: "yes",
    authorize: (call: Call) => {
      const { guard, replica } = dispatcher.node.raftGroup;
      const log = authorizeAdmin(dispatcher.node, call);
      // Once the logs exist, `restoreRecords` checks each of them.
      if (!replica.restored.isInProgress) {
        checkNoneDenied(guard, call.peer, ["create", "produce"]);
      }
      return log;
    },
  } as const;
  return {
    loadState: dispatcher.onLeader({
      ...spec,
      method: method.loadState,
      execute: ({ replica }, _call, { backupId: backup, position, bytes }) =>
        execute(replica, { kind: "part", backup, position, bytes }),
    }),
    begin: dispatcher.onLeader({
      ...spec,
      method: method.beginRestore,
      isAudited: always,
      execute: ({ replica }, _call, { backupId: backup, epochsBefore }) =>
        execute(replica, { kind: "begin", backup, epochsBefore }),
    }),
    appendRecords: dispatcher.onLeader({
      ...spec,
      method: method.restoreRecords,
      execute: restoreRecords,
    }),
    end: dispatcher.onLeader({
      ...spec,
      method: method.endRestore,
      isAudited: always,
      execute: ({ replica }, _call, { backupId }) =>
        endRestore(replica, backupId),
    }),
  };
}

async function execute(
  replica: GroupReplica,
  command: RestoreCommand,
): Promise<Record<never, never>> {
  const bytes = encodeRestoreCommand(command);
  await executeCommand(replica, { section: RESTORE, bytes });
  if (command.kind === "end") await replica.restoredLogs.check();
  return {};
}

/** Ends a restore, after which no earlier transactional producer may continue. */
async function endRestore(
  replica: GroupReplica,
  backup: string,
): Promise<Record<never, never>> {
  if (replica.restored.isInProgress) await proposeFence(replica);
  return await execute(replica, { kind: "end", backup });
}

async function restoreRecords(
  raftGroup: RaftGroup,
  call: Call,
  { backupId, records }: Plain<api.RestoreRecordsRequest>,
): Promise<Fields<api.RestoreRecordsResponse>> {
  const { restored, logs } = raftGroup.replica;
  if (records !== undefined && !restored.isInProgress) {
    const ownerId = records.logId as LogId;
    if (isTopicRestore(raftGroup, ownerId, backupId)) {
      await restoreJobEntries(raftGroup, call, { ...records, ownerId });
      return { nextOffset: 0 };
    }
  }
  const isInProgress = restored.isInProgress && restored.backup === backupId;
  if (!isInProgress || records === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot append records of a backup that is not being restored here. Another run may have completed the restore",
    );
  }
  const name = logs.get(records.logId as LogId)?.name;
  const log = name === undefined ? undefined : raftGroup.log(name);
  if (name === undefined || log === undefined) {
    throw new ProglogError(
      "not_found",
      `The backup has no partition with the ID ${records.logId}`,
    );
  }
  authorizeRestoredRecords(raftGroup.guard, call.peer, name);
  const proposals = toProposals(records);
  for (let start = 0; start < proposals.length; start += APPEND_RUNS_MAX) {
    await appendMissing(log, proposals.slice(start, start + APPEND_RUNS_MAX));
  }
  return { nextOffset: log.stableOffset };
}

/** Proposes all missing records at once, so that they share one disk sync. */
async function appendMissing(
  log: ServedLog,
  proposals: readonly RunProposal[],
): Promise<void> {
  const isPresent = ({ expectedOffset, skipCount, count }: RunProposal) =>
    expectedOffset + skipCount + count <= log.stableOffset;
  const missing = proposals.filter((proposal) => !isPresent(proposal));
  const results = await Promise.allSettled(
    missing.map((proposal) => log.propose(proposal)),
  );
  for (const [index, result] of results.entries()) {
    if (result.status === "fulfilled") continue;
    // A conflict is harmless if an earlier attempt has appended the records.
    const isConflict = isProglogError(result.reason, "conflict");
    if (!isConflict || !isPresent(missing[index]!)) throw result.reason;
  }
}

/**
 * Returns one proposal for each group of records, because a log entry has a
 * single append time and consecutive offsets.
 */
function toProposals(
  { baseOffset, appends, records }: Plain<api.LogRecords>,
): RunProposal[] {
  const validation = checkRecords(records);
  const expectedCount = appends.reduce((sum, { count }) => sum + count, 0);
  if (!validation.ok || validation.count !== expectedCount) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot append records of a backup: they are damaged",
    );
  }
  const runs = appends.map(({ count, skipCount, timeMs }) => ({
    count,
    skipCount,
    appendTimeMs: timeMs,
  }));
  return toRunProposals(records, { from: baseOffset, runs });
}

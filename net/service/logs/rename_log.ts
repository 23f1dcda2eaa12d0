/**
 * Renames a log together with its dead-letter log.
 *
 * Version 0.2.0 did not rename the dead-letter log, so existing scripts rename
 * it in a second request. The label `FORMER_NAME_LABEL` lets that request find
 * the log under its new name.
 */
import {
  DEAD_LETTER_LOG_SUFFIX,
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../core/cluster/queues/dead_letter_log.ts";
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import {
  encodeLogCommand,
  type LogCommand,
} from "../../../core/cluster/logs/log_commands.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import { type Cold, isCold, whenWarm } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { decodeLetterHead } from "../../../core/log/record/dead_letter.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import { DEFAULT_LOG, isShortName } from "../../../core/names.ts";
import { readUnlessLost } from "../../../core/pack/lost_records.ts";
import { executeCommand, readNextRecord } from "../replica.ts";
import type { Caller } from "../types.ts";
import type { RaftGroup } from "../raft_group.ts";
import { authorizeRename } from "../access/rules/indirect_access.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

const FORMER_NAME_LABEL = LOG_SETTINGS.formerName.label;

/** A request to rename a log. */
export interface RenameOptions {
  readonly name: string;
  readonly newName: string;
  readonly caller: Caller;
}

/**
 * Renames a log. Its dead-letter log is renamed too, unless the new name is
 * taken, it has partitions, or the caller lacks the permission. Throws the error of the rename
 * command. If it returns `Cold`, it has changed nothing.
 */
export async function renameLog(
  raftGroup: RaftGroup,
  id: LogId,
  options: RenameOptions,
): Promise<Cold | undefined> {
  // The dead-letter log must keep its name if the level cannot be raised.
  if (!isShortName(options.newName)) {
    await raftGroup.replica.featureGate.require(FEATURES.longNames);
  }
  const command = { kind: "rename", id, name: options.newName } as const;
  const canRename = options.name !== DEFAULT_LOG &&
    raftGroup.replica.logs.findId(options.newName) === undefined;
  const deadLetterLog = canRename
    ? findDeadLetterLogToRename(raftGroup, id, options)
    : undefined;
  if (isCold(deadLetterLog)) return deadLetterLog;
  if (deadLetterLog === undefined) {
    await execute(raftGroup, command);
    // The dead-letter log may have been created while the command was in
    // flight.
    const created = await whenWarm(() =>
      findDeadLetterLogToRename(raftGroup, id, options)
    );
    if (created !== undefined) {
      await renameDeadLetterLog(raftGroup, created, options);
    }
    return undefined;
  }
  // Both renames are proposed in the same turn of the event loop, so that no
  // dead-letter log can be created under the new name between them.
  const [logResult, deadLetterLogResult] = await Promise.allSettled([
    execute(raftGroup, command),
    renameDeadLetterLog(raftGroup, deadLetterLog, options),
  ]);
  if (logResult.status === "rejected") {
    if (isProglogError(logResult.reason, "already_exists")) {
      await renameAndLabel(raftGroup, deadLetterLog.id, {
        name: deadLetterLog.name,
        formerName: "",
      });
    }
    throw logResult.reason;
  }
  if (deadLetterLogResult.status === "rejected") {
    throw deadLetterLogResult.reason;
  }
  return undefined;
}

/**
 * Completes a request to rename a dead-letter log that was already renamed
 * together with its parent log, and returns its ID. Returns undefined for any
 * other request.
 */
export async function completeDeadLetterLogRename(
  raftGroup: RaftGroup,
  { name, newName, caller }: RenameOptions,
): Promise<LogId | undefined> {
  if (!name.endsWith(DEAD_LETTER_LOG_SUFFIX)) return undefined;
  const { logs } = raftGroup.replica;
  const hadRequestedName = (log: LogState | undefined) =>
    log?.labels.get(FORMER_NAME_LABEL) === name;
  const targetId = logs.findId(newName);
  if (targetId !== undefined && hadRequestedName(logs.get(targetId))) {
    await execute(raftGroup, labelCommand(targetId, ""));
    return targetId;
  }
  if (logs.findId(name) !== undefined || targetId !== undefined) {
    return undefined;
  }
  for (const log of logs.labeledLogs()) {
    if (hadRequestedName(log)) {
      raftGroup.guard.authorize(caller, log.name, "admin");
      authorizeRename(raftGroup.guard, caller, { name: log.name, newName });
      await renameAndLabel(raftGroup, log.id, {
        name: newName,
        formerName: "",
      });
      return log.id;
    }
    await raftGroup.timeSlicer.yieldIfDue();
  }
  return undefined;
}

/**
 * Returns the dead-letter log to rename together with a log, if there is one.
 */
function findDeadLetterLogToRename(
  raftGroup: RaftGroup,
  id: LogId,
  { name, newName, caller }: RenameOptions,
): LogState | undefined | Cold {
  const { logs, queues, topics } = raftGroup.replica;
  const deadLetterLog = findDeadLetterLog(logs, name);
  if (deadLetterLog === undefined || deadLetterLog.id === id) return undefined;
  if (findDeadLetterLog(logs, newName) !== undefined) return undefined;
  if (topics.findByLog(deadLetterLog.id)!.topic.logIds.length > 1) {
    return undefined;
  }
  const hasQueue = queues.listByLog(id).length > 0;
  const hasDeadLetters = hasQueue ||
    startsWithDeadLetter(raftGroup, deadLetterLog);
  if (isCold(hasDeadLetters)) return hasDeadLetters;
  if (!hasDeadLetters) return undefined;
  try {
    raftGroup.guard.authorize(caller, deadLetterLog.name, "admin");
    raftGroup.guard.authorize(caller, deadLetterLogName(newName), "create");
    authorizeRename(raftGroup.guard, caller, {
      name: deadLetterLog.name,
      newName: deadLetterLogName(newName),
    });
    return deadLetterLog;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

/** Reports whether the first record of a log is a dead letter, or returns `Cold`. */
export function startsWithDeadLetter(
  raftGroup: RaftGroup,
  { name }: LogState,
): boolean | Cold {
  const log = raftGroup.log(name);
  const batch = log &&
    readUnlessLost(() => readNextRecord(log, log.lowestOffset));
  if (isCold(batch)) return batch;
  if (batch === undefined || "endOffset" in batch) return false;
  const record = decodeRecord(batch.buffer, batch.recordsStart);
  return decodeLetterHead(record) !== undefined;
}

function renameDeadLetterLog(
  raftGroup: RaftGroup,
  deadLetterLog: LogState,
  { newName }: RenameOptions,
): Promise<void> {
  const name = deadLetterLogName(newName);
  return renameAndLabel(raftGroup, deadLetterLog.id, {
    name,
    formerName: deadLetterLog.name,
  });
}

async function renameAndLabel(
  raftGroup: RaftGroup,
  id: LogId,
  { name, formerName }: { readonly name: string; readonly formerName: string },
): Promise<void> {
  await execute(raftGroup, { kind: "rename", id, name });
  try {
    await execute(raftGroup, labelCommand(id, formerName));
  } catch (error) {
    // The log has no capacity for another label. The rename itself has succeeded.
    if (!isProglogError(error, "too_large")) throw error;
  }
}

function labelCommand(id: LogId, formerName: string): LogCommand {
  const labels = new Map([[FORMER_NAME_LABEL, formerName]]);
  return { kind: "alter", id, change: { labels } };
}

async function execute(
  raftGroup: RaftGroup,
  command: LogCommand,
): Promise<void> {
  const bytes = encodeLogCommand(command);
  await executeCommand(raftGroup.replica, { section: LOGS, bytes });
  if (command.kind === "rename") {
    raftGroup.consumers.queues.logChanged(command.id);
  }
}

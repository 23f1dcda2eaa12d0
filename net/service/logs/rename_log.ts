/**
 * Renames a log together with its dead-letter log.
 *
 * Version 0.2.0 left the dead-letter log behind, so scripts rename it themselves.
 * The label `FORMER_NAME_LABEL` lets such a request find the log that has moved.
 */
import {
  DEAD_LETTER_LOG_SUFFIX,
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../core/cluster/dead_letter_log.ts";
import {
  encodeLogCommand,
  type LogCommand,
} from "../../../core/cluster/log_commands.ts";
import { LOGS, type LogState } from "../../../core/cluster/logs.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { decodeLetterHead } from "../../../core/log/dead_letter.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import { executeCommand, readSingleRecord } from "../replica.ts";
import type { Caller } from "../types.ts";
import type { Group } from "../group.ts";

/**
 * The label that holds a dead-letter log's name from before it was renamed with
 * its log. The key is permanent.
 */
const FORMER_NAME_LABEL = "dead.former-name";

/** A request to rename a log. */
export interface Renaming {
  readonly name: string;
  readonly newName: string;
  readonly caller: Caller;
}

/**
 * Renames a log. Its dead-letter log is renamed too, unless the new name is
 * taken or the caller lacks the permission. Throws the error of the rename
 * command.
 */
export async function renameLog(
  group: Group,
  id: LogId,
  renaming: Renaming,
): Promise<void> {
  const rename = { kind: "rename", id, name: renaming.newName } as const;
  const isValid = renaming.name !== DEFAULT_LOG &&
    group.replica.logs.findId(renaming.newName) === undefined;
  const deadLog = isValid ? findDeadLogToMove(group, id, renaming) : undefined;
  if (deadLog === undefined) {
    await execute(group, rename);
    // The first dead letter may have created its log while the command was in
    // flight.
    const created = findDeadLogToMove(group, id, renaming);
    if (created !== undefined) await moveDeadLog(group, created, renaming);
    return;
  }
  // Both are proposed in one turn, so that no dead letter can create the new
  // log in between.
  const [renamed, moved] = await Promise.allSettled([
    execute(group, rename),
    moveDeadLog(group, deadLog, renaming),
  ]);
  if (renamed.status === "rejected") {
    if (isProglogError(renamed.reason, "already_exists")) {
      await moveAndLabel(group, deadLog.id, { name: deadLog.name, label: "" });
    }
    throw renamed.reason;
  }
  if (moved.status === "rejected") throw moved.reason;
}

/**
 * Completes a request to rename a dead-letter log that has already moved with
 * its log, and returns its ID. Returns undefined for any other request.
 */
export async function renameMovedDeadLog(
  group: Group,
  { name, newName, caller }: Renaming,
): Promise<LogId | undefined> {
  if (!name.endsWith(DEAD_LETTER_LOG_SUFFIX)) return undefined;
  const { logs } = group.replica;
  const hasMoved = (log: LogState | undefined) =>
    log?.labels.get(FORMER_NAME_LABEL) === name;
  const targetId = logs.findId(newName);
  if (targetId !== undefined && hasMoved(logs.get(targetId))) {
    await execute(group, labelCommand(targetId, ""));
    return targetId;
  }
  if (logs.findId(name) !== undefined || targetId !== undefined) {
    return undefined;
  }
  for (const log of logs.labeledLogs()) {
    if (hasMoved(log)) {
      group.guard.authorize(caller, log.name, "admin");
      await moveAndLabel(group, log.id, { name: newName, label: "" });
      return log.id;
    }
    await group.consumers.timeSlicer.yieldIfDue();
  }
  return undefined;
}

/**
 * Returns the dead-letter log to rename together with a log, if there is one.
 */
function findDeadLogToMove(
  group: Group,
  id: LogId,
  { name, newName, caller }: Renaming,
): LogState | undefined {
  const { logs, queues } = group.replica;
  const deadLog = findDeadLetterLog(logs, name);
  if (deadLog === undefined || deadLog.id === id) return undefined;
  if (findDeadLetterLog(logs, newName) !== undefined) return undefined;
  const hasQueue = [...queues.values()].some(({ logId }) => logId === id);
  if (!hasQueue && !beginsWithLetter(group, deadLog)) return undefined;
  try {
    group.guard.authorize(caller, deadLog.name, "admin");
    group.guard.authorize(caller, deadLetterLogName(newName), "create");
    return deadLog;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

/** Reports whether the first record of a log is a dead letter. */
export function beginsWithLetter(group: Group, { name }: LogState): boolean {
  const log = group.log(name);
  const batch = log && readSingleRecord(log, log.lowestOffset);
  if (batch === undefined) return false;
  const record = decodeRecord(batch.buffer, batch.recordsStart);
  return decodeLetterHead(record) !== undefined;
}

function moveDeadLog(
  group: Group,
  deadLog: LogState,
  { newName }: Renaming,
): Promise<void> {
  const name = deadLetterLogName(newName);
  return moveAndLabel(group, deadLog.id, { name, label: deadLog.name });
}

async function moveAndLabel(
  group: Group,
  id: LogId,
  { name, label }: { readonly name: string; readonly label: string },
): Promise<void> {
  await execute(group, { kind: "rename", id, name });
  try {
    await execute(group, labelCommand(id, label));
  } catch (error) {
    // The log has no capacity for another label. The rename itself has succeeded.
    if (!isProglogError(error, "too_large")) throw error;
  }
}

function labelCommand(id: LogId, formerName: string): LogCommand {
  const labels = new Map([[FORMER_NAME_LABEL, formerName]]);
  return { kind: "alter", id, change: { labels } };
}

async function execute(group: Group, command: LogCommand): Promise<void> {
  const bytes = encodeLogCommand(command);
  await executeCommand(group.replica, { section: LOGS, bytes });
  if (command.kind === "rename") group.consumers.queues.logChanged(command.id);
}

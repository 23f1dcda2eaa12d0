/** Renames a log together with its dead-letter log. */
import {
  deadLetterLogName,
  findDeadLetterLog,
} from "../../../core/cluster/queues/dead_letter_log.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { type Cold, isCold, whenWarm } from "../../../core/cold_read.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { decodeLetterHead } from "../../../core/log/record/dead_letter.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import { readUnlessLost } from "../../../core/pack/lost_records.ts";
import { executeCommand, readNextRecord } from "../replica.ts";
import type { Caller } from "../types.ts";
import type { RaftGroup } from "../raft_group.ts";
import { authorizeRename } from "../access/rules/indirect_access.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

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
  const { newName } = options;
  const canRename = options.name !== DEFAULT_LOG &&
    raftGroup.replica.logs.findId(newName) === undefined;
  const deadLetterLog = canRename
    ? findDeadLetterLogToRename(raftGroup, id, options)
    : undefined;
  if (isCold(deadLetterLog)) return deadLetterLog;
  if (deadLetterLog === undefined) {
    await rename(raftGroup, id, newName);
    // The dead-letter log may have been created while the command was in
    // flight.
    const created = await whenWarm(() =>
      findDeadLetterLogToRename(raftGroup, id, options)
    );
    if (created !== undefined) {
      await rename(raftGroup, created.id, deadLetterLogName(newName));
    }
    return undefined;
  }
  // Both renames are proposed in the same turn of the event loop, so that no
  // dead-letter log can be created under the new name between them.
  const [logResult, deadLetterLogResult] = await Promise.allSettled([
    rename(raftGroup, id, newName),
    rename(raftGroup, deadLetterLog.id, deadLetterLogName(newName)),
  ]);
  if (logResult.status === "rejected") {
    if (isProglogError(logResult.reason, "already_exists")) {
      await rename(raftGroup, deadLetterLog.id, deadLetterLog.name);
    }
    throw logResult.reason;
  }
  if (deadLetterLogResult.status === "rejected") {
    throw deadLetterLogResult.reason;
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

async function rename(
  { replica, consumers }: RaftGroup,
  id: LogId,
  name: string,
): Promise<void> {
  const bytes = encodeLogCommand({ kind: "rename", id, name });
  await executeCommand(replica, { section: LOGS, bytes });
  consumers.queues.logChanged(id);
}

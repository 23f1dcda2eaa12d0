/**
 * Decides whether an interrupted restore can continue in a log that it has created.
 * The restore and its dry run share these checks. None of them changes the log.
 */
import { ProglogError } from "../../../core/errors.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import type { LogInfo } from "../../../net/client/mod.ts";
import { type CopySide, findLog } from "../copy/copy_side.ts";
import {
  type CopyPosition,
  CopyTarget,
  isLostPositionError,
  readPositions,
} from "../copy/copy_target.ts";
import type { BackupLog } from "./read_backup.ts";

/**
 * Throws the error with which the restore of `original` would stop when it resumes in
 * the log of `side`. It accepts a log that does not exist, or has no position for `source`.
 */
export async function checkResumable(
  side: CopySide,
  original: BackupLog,
  source: string,
): Promise<void> {
  const info = await findLog(side);
  if (info === undefined) return;
  const position = readPositions(info).find((it) => it.source === source);
  if (position === undefined) return;
  checkPosition(info, position);
  // The earlier run has not appended any record after the reserved offsets.
  if (info.nextOffset <= position.endOffset) return;
  const target = await CopyTarget.resume({ ...side, info }, position)
    .catch((error) => {
      throw findLostPosition([side.log], error) ?? error;
    });
  // The restore makes this check before it appends a batch.
  if (original.committedCount > 0) checkNotShifted(target);
}

/** Throws unless a log can take the records of its original at their offsets. */
export function checkPosition(
  info: LogInfo,
  position: CopyPosition,
): void {
  if (
    !position.keepsOffsets && position.endOffset !== position.nextSourceOffset
  ) {
    throw new ProglogError(
      "conflict",
      `Cannot resume the restore of topic "${info.name}": an earlier version began it with other offsets; delete the topic and restore it again`,
    );
  }
}

/**
 * Throws if the records of another writer have moved the end of a target. That is possible
 * after `topics release`, and in a topic that the restore could not close.
 */
export function checkNotShifted(
  { endOffset, nextSourceOffset }: CopyTarget,
): void {
  if (endOffset > nextSourceOffset) throw foreignRecordError(nextSourceOffset);
}

/** Returns the error for a record that another writer has appended to a restored log. */
export function foreignRecordError(offset: number): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot continue the restore: another writer appended to the restored topic near offset ${offset}. Stop that writer, and restore the topic under another name, or save its new records with \`proglog consume\` and delete it first`,
    { details: { kind: "restore_disturbed" } },
  );
}

/** Returns the error to report if a trim has deleted the position of the restore in a log. */
export function findLostPosition(
  logs: readonly string[],
  cause: unknown,
): ProglogError | undefined {
  const lost = logs.find((log) => isLostPositionError(cause, log));
  if (lost === undefined) return undefined;
  const reason = "the records that were restored last have been deleted";
  return unresumableError(lost, { code: "not_found", reason });
}

/** Returns the error for a topic that has changed so that its restore can never resume. */
export function unresumableError(
  log: string,
  { code, reason }: {
    readonly code: ProglogError["code"];
    readonly reason: string;
  },
): ProglogError {
  return new ProglogError(
    code,
    `Cannot continue the restore of topic "${
      parsePartition(log).topic
    }": ${reason}. Delete the topic, and restore it again`,
    { details: { kind: "restore_disturbed" } },
  );
}

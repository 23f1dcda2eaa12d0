/**
 * Brings single logs of a backup into a cluster that works. They are new logs: no log
 * that is there is touched, and offsets begin at 0. A restore that was interrupted
 * continues, as a copy does (cli/commands/copy).
 */
import {
  type BackupBatch,
  batchEndOffset,
} from "../../../core/cluster/backup_codec.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { skipRecords } from "../../../core/log/record_walk.ts";
import type { ConsumeBatch, ProglogClient } from "../../../net/client/mod.ts";
import { findLog } from "../copy/copy_end.ts";
import {
  CopyTarget,
  isPlaceLabel,
  placeLabelOf,
  positionsIn,
} from "../copy/copy_target.ts";
import { isOffsetLabel, streamLabels } from "../copy/stream_metadata.ts";
import type { BackupDisk } from "./backup_file.ts";
import {
  type BackupContents,
  type BackupLog,
  recordsIn,
} from "./read_backup.ts";
import { restoreQueues } from "./restore_queues.ts";

/** A log of the backup, and the name that it gets. */
export interface LogChoice {
  readonly log: BackupLog;
  readonly name: string;
}

export interface RestoreLogsOptions {
  readonly client: ProglogClient;
  readonly disk: BackupDisk;
  readonly path: string;
  readonly contents: BackupContents;
  readonly choices: readonly LogChoice[];
  readonly onRecords: (count: number) => void;
}

type Target = Pick<RestoreLogsOptions, "client" | "contents">;

/** Throws `already_exists` where a log has one of the names, but for this restore. */
export async function checkNames(
  { client, contents }: Target,
  choices: readonly LogChoice[],
): Promise<void> {
  const names = new Set<string>();
  for (const { log, name } of choices) {
    if (names.has(name)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot restore two logs under the same name "${name}"`,
      );
    }
    names.add(name);
    const existing = await findLog({ client, log: name });
    const label = placeLabelOf(sourceOf(contents, log));
    if (existing === undefined || label in existing.labels) continue;
    throw nameTaken({ log, name });
  }
}

export async function restoreLogs(options: RestoreLogsOptions): Promise<void> {
  const { client, disk, path, contents, choices, onRecords } = options;
  // One log of the backup may be restored under several names.
  const targets = new Map<LogId, CopyTarget[]>();
  for (const choice of choices) {
    const others = targets.get(choice.log.id) ?? [];
    targets.set(choice.log.id, [...others, await open(options, choice)]);
  }
  for await (const batch of recordsIn(disk, path)) {
    for (const target of targets.get(batch.logId) ?? []) {
      if (batchEndOffset(batch) > target.next) {
        await target.append(appendsOf(batch));
      }
      onRecords(batchEndOffset(batch) - batch.baseOffset);
    }
  }
  for (const choice of choices) {
    await restoreCursors(options, choice);
    await restoreQueues(client, { ...choice, sections: contents.sections });
    const label = placeLabelOf(sourceOf(contents, choice.log));
    await client.logs.alter(choice.name, { labels: { [label]: "" } });
  }
}

/** The place is there from the first moment on: so a second try knows its log. */
async function open(
  { client, contents }: Target,
  { log, name }: LogChoice,
): Promise<CopyTarget> {
  const source = sourceOf(contents, log);
  const { retentionBytes = "default", retentionMs = "default" } = log;
  const labels = [...log.labels].filter(([label]) =>
    !isPlaceLabel(label) && !isOffsetLabel(label)
  );
  const end = { client, log: name };
  const info = await findLog(end) ?? await client.logs.create(name, {
    retentionBytes,
    retentionMs,
    labels: {
      ...Object.fromEntries(labels),
      ...streamLabels(Object.fromEntries(log.labels), log.firstOffset),
      [placeLabelOf(source)]: `${log.firstOffset} 0`,
    },
  });
  const position = positionsIn(info).find((found) => found.source === source);
  if (position === undefined) throw nameTaken({ log, name });
  return await CopyTarget.resume({ ...end, info }, position);
}

function nameTaken({ log, name }: LogChoice): ProglogError {
  return new ProglogError(
    "already_exists",
    `Cannot restore log "${log.name}" as "${name}": a log with this name already exists`,
    { details: { kind: "restored_log", log: name } },
  );
}

async function restoreCursors(
  { client, contents }: Target,
  { log, name }: LogChoice,
): Promise<void> {
  for (const cursor of contents.sections.cursors.values()) {
    if (cursor.logId !== log.id) continue;
    await client.cursors.put({
      log: name,
      cursor: cursor.name,
      offset: Math.max(cursor.offset - log.firstOffset, 0),
      holdBytesMax: cursor.holdBytesMax,
    });
  }
}

function sourceOf({ head }: BackupContents, { id }: BackupLog): string {
  return `${head.backupId}.${id}`;
}

/** Records of one append time each. */
function appendsOf(batch: BackupBatch): ConsumeBatch[] {
  const nextOffset = batchEndOffset(batch);
  let { baseOffset } = batch;
  let at = 0;
  return batch.appends.map(({ count, timeMs: appendTimeMs }) => {
    const end = skipRecords(batch.records, at, count);
    const records = batch.records.subarray(at, end);
    const piece = { baseOffset, count, appendTimeMs, nextOffset, records };
    at = end;
    baseOffset += count;
    return piece;
  });
}

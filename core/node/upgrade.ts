/**
 * Converts a data directory in format 1, the oldest on-disk format, to the
 * current format, in place or into another directory, for `proglog repair
 * upgrade`. Entries keep their indexes and terms, so the nodes of a cluster can
 * be upgraded independently, and their first leader raises the feature level. The
 * old files are never modified, and core/migration reads them.
 *
 * Writing the file `node`, which happens last, commits the upgrade. Until then,
 * a marker file identifies the new files as incomplete, and the next attempt
 * starts over.
 */
import type { AppliedState } from "../cluster/applied_state.ts";
import { isClusterId } from "../cluster/node_identity.ts";
import { loadSection } from "../cluster/section_codec.ts";
import { Sections } from "../cluster/sections.ts";
import {
  makeDirectoryDurably,
  readWholeFile,
  replaceFileDurably,
} from "../disk/directories.ts";
import type { Disk, Random } from "../env.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { DEFAULT_LOG_ID, LOG_START } from "../ids.ts";
import { entryLengthBytes, type NewEntry } from "../log/entry.ts";
import { LOCK_FILE_NAME } from "../log/file_names.ts";
import { Log } from "../log/log.ts";
import { verifyLogFiles } from "../log/recovery/verify.ts";
import {
  corruptUpgradeError,
  decodeFormat1ClusterId,
  Format1Log,
} from "../migration/format_1_log.ts";
import { decodeFormat1Snapshot } from "../migration/format_1_snapshot.ts";
import { formatMiB } from "../text/units.ts";
import { groupZeroDirectory } from "./inspect.ts";
import {
  FORMAT_1_LOG_DIRECTORY,
  NODE_FILE_NAME,
  readIdentity,
  writeIdentity,
} from "./node_file.ts";
import {
  BASE_FILE_NAME,
  saveState,
} from "../replica/stored/applied_state_file.ts";
import { StateFile, type StoredState } from "../replica/stored/state_file.ts";

/** The name of the file that marks an upgrade as unfinished. */
const UNFINISHED_MARKER_NAME = "upgrade_unfinished";
/** The approximate size of the entries that are written per sync. */
const BATCH_BYTES = 1024 * 1024;
/** Files whose format is unchanged and that are copied as they are. */
const UNCHANGED_FILES = ["gossip_keyring.json"];

/** Options for `upgradeData`. */
export interface UpgradeOptions {
  readonly disk: Disk;
  readonly random: Random;
  /** The format 1 data directory. */
  readonly from: string;
  /**
   * The destination: either `from` or a directory that holds no node's data.
   */
  readonly to: string;
  /** Called once with the total size of the old segments. */
  readonly onBegin: (sizeBytes: number) => void;
  /** Called after each batch is copied, to report progress. */
  readonly onProgress: (
    progress: { sizeBytes: number; recordCount: number },
  ) => void;
}

/** The outcome of an upgrade and the amount of data copied. */
export interface UpgradeResult {
  /**
   * "upgraded" if this call converted the directory, or "done_before" if it had
   * already been upgraded.
   */
  readonly outcome: "upgraded" | "done_before";
  readonly entryCount: number;
  readonly recordCount: number;
}

/**
 * Upgrades a data directory. It is safe to rerun after a failure or a crash.
 *
 * @throws ProglogError `not_found` if `from` has no format 1 data,
 *   `already_exists` if `to` holds another node's data, `locked` if an agent is
 *   running, `disk_full` or `corrupt`.
 */
export async function upgradeData(
  options: UpgradeOptions,
): Promise<UpgradeResult> {
  const { disk, from, to } = options;
  if (isUpgraded(options)) {
    await removeMarker(disk, to);
    return { outcome: "done_before", entryCount: 0, recordCount: 0 };
  }
  const oldDirectory = `${from}/${FORMAT_1_LOG_DIRECTORY}`;
  if (!disk.exists(`${oldDirectory}/log`)) {
    throw new ProglogError(
      "not_found",
      `Cannot find data of an older proglog in ${from}: ${FORMAT_1_LOG_DIRECTORY} does not exist`,
    );
  }
  await makeDirectoryDurably(disk, to);
  const locks = [
    `${to}/${LOCK_FILE_NAME}`,
    `${oldDirectory}/log/${LOCK_FILE_NAME}`,
  ]
    .filter((path, n) => n === 0 || disk.exists(path))
    .map((path) => disk.lock(path));
  try {
    return await upgradeLocked(options, oldDirectory);
  } finally {
    for (const lock of locks) lock.release();
  }
}

/**
 * Reports whether the upgrade is already complete. Throws `already_exists` if
 * `to` holds data that is not from an earlier attempt.
 */
function isUpgraded({ disk, from, to }: UpgradeOptions): boolean {
  const identity = disk.exists(`${to}/${NODE_FILE_NAME}`)
    ? readIdentity({ disk, directory: to })
    : undefined;
  if (identity !== undefined) {
    const oldState = StateFile.read(disk, `${from}/${FORMAT_1_LOG_DIRECTORY}`);
    if (from === to || oldState?.nodeId === identity.nodeId) return true;
  }
  const canOverwrite = !disk.exists(`${to}/groups`) ||
    disk.exists(`${to}/${UNFINISHED_MARKER_NAME}`);
  if (identity === undefined && canOverwrite) return false;
  throw new ProglogError(
    "already_exists",
    `Cannot upgrade ${from} into ${to}: it holds the data of another node`,
    { details: { kind: "upgrade" } },
  );
}

async function upgradeLocked(
  options: UpgradeOptions,
  oldDirectory: string,
): Promise<UpgradeResult> {
  const { disk, from, to } = options;
  await replaceFileDurably(
    disk,
    `${to}/${UNFINISHED_MARKER_NAME}`,
    new Uint8Array(0),
  );
  removeNewFiles(disk, to);
  try {
    const raftState = readOldRaftState(disk, oldDirectory);
    const counts = await writeGroup(options, { oldDirectory, raftState });
    for (const name of UNCHANGED_FILES) {
      if (from === to || !disk.exists(`${from}/${name}`)) continue;
      const bytes = readWholeFile(disk, `${from}/${name}`)!;
      await replaceFileDurably(disk, `${to}/${name}`, bytes);
    }
    const clusterId = readOldClusterId(disk, from);
    const identity = { nodeId: raftState.nodeId, clusterId };
    await writeIdentity({ disk, directory: to }, identity);
    await removeMarker(disk, to);
    return { outcome: "upgraded", ...counts };
  } catch (error) {
    // Remove the incomplete files, which may be what filled the disk.
    const isCommitted = disk.exists(`${to}/${NODE_FILE_NAME}`);
    if (isProglogError(error) && !isCommitted) removeNewFiles(disk, to);
    throw error;
  }
}

async function removeMarker(disk: Disk, to: string): Promise<void> {
  if (disk.exists(`${to}/${UNFINISHED_MARKER_NAME}`)) {
    disk.remove(`${to}/${UNFINISHED_MARKER_NAME}`);
  }
  await disk.syncDirectory(to);
}

function removeNewFiles(disk: Disk, to: string): void {
  const group = groupZeroDirectory(to);
  for (const directory of [`${group}/log`, group]) {
    const entries = disk.exists(directory) ? disk.list(directory) : [];
    for (const { name, kind } of entries) {
      if (kind === "file") disk.remove(`${directory}/${name}`);
    }
  }
}

function readOldRaftState(disk: Disk, oldDirectory: string): StoredState {
  const raftState = StateFile.read(disk, oldDirectory);
  if (raftState !== undefined) return raftState;
  throw corruptUpgradeError(
    `${oldDirectory}/state`,
    0,
    "the file with its term and vote is missing",
  );
}

/** Writes the converted log, snapshot and Raft state, and verifies the log. */
async function writeGroup(
  options: UpgradeOptions,
  { oldDirectory, raftState }: {
    readonly oldDirectory: string;
    readonly raftState: StoredState;
  },
): Promise<Pick<UpgradeResult, "entryCount" | "recordCount">> {
  const { disk, random, to } = options;
  const group = groupZeroDirectory(to);
  const base = readOldBase(disk, `${oldDirectory}/${BASE_FILE_NAME}`);
  const source = new Format1Log(
    disk,
    `${oldDirectory}/log`,
    raftState.commitHint,
  );
  checkFreeSpace(options, source.sizeBytes);
  options.onBegin(source.sizeBytes);
  const directory = `${group}/log`;
  const { log } = await Log.open({ disk, directory, random });
  let counts = { entryCount: 0, recordCount: 0 };
  try {
    const start = base?.lastIncluded ?? LOG_START;
    if (start.index > 0) await log.resetTo(start);
    const entries = source.entriesAfter(start, {
      isReset: base?.reason === "reset",
    });
    counts = await copyEntries(options, log, entries);
  } finally {
    await log.close();
  }
  const { damage, entries, records } = verifyLogFiles(disk, directory);
  const isIntact = damage.length === 0 && entries === counts.entryCount &&
    records === counts.recordCount;
  if (!isIntact) {
    throw corruptUpgradeError(directory, 0, "the new log failed verification");
  }
  if (base !== undefined) {
    await saveState(disk, { directory: group, name: BASE_FILE_NAME }, base);
  }
  await writeRaftState(disk, group, raftState);
  return counts;
}

function checkFreeSpace(
  { disk, from, to }: UpgradeOptions,
  neededBytes: number,
) {
  const freeBytes = disk.freeBytes(to);
  if (freeBytes > neededBytes) return;
  throw new ProglogError(
    "disk_full",
    `Cannot upgrade ${from}: the new files need ${
      formatMiB(neededBytes)
    }, and the disk of ${to} has ${formatMiB(freeBytes)} free`,
    { details: { kind: "upgrade" } },
  );
}

async function copyEntries(
  { onProgress }: Pick<UpgradeOptions, "onProgress">,
  log: Log,
  entries: Iterable<NewEntry>,
): Promise<Pick<UpgradeResult, "entryCount" | "recordCount">> {
  const counts = { entryCount: 0, recordCount: 0 };
  let batch: NewEntry[] = [];
  let [sizeBytes, recordCount] = [0, 0];
  const flushBatch = async () => {
    log.append(...batch);
    await log.sync();
    counts.entryCount += batch.length;
    counts.recordCount += recordCount;
    onProgress({ sizeBytes, recordCount });
    [batch, sizeBytes, recordCount] = [[], 0, 0];
  };
  for (const entry of entries) {
    batch.push(entry);
    sizeBytes += entryLengthBytes(entry);
    recordCount += entry.recordCount ?? 0;
    if (sizeBytes >= BATCH_BYTES) await flushBatch();
  }
  if (batch.length > 0) await flushBatch();
  return counts;
}

async function writeRaftState(
  disk: Disk,
  directory: string,
  { nodeId, hardState, commitHint }: StoredState,
): Promise<void> {
  await StateFile.create(disk, { directory, nodeId });
  const fsync = { kind: "always" } as const;
  const file = await StateFile.open(disk, { directory, fsync });
  try {
    file.writeCommitHint(commitHint);
    await file.save(hardState);
  } finally {
    file.close();
  }
}

/** Returns the cluster ID of a format 1 directory, or "" if it has none. */
function readOldClusterId(disk: Disk, from: string): string {
  const path = `${from}/cluster_id`;
  const file = readWholeFile(disk, path);
  if (file === undefined) return "";
  const id = decodeFormat1ClusterId(file);
  if (id !== undefined && isClusterId(id)) return id;
  throw corruptUpgradeError(path, 0, "it is damaged");
}

/** Returns the base snapshot of a format 1 log in the current form, if it has one. */
function readOldBase(disk: Disk, path: string): AppliedState | undefined {
  const file = readWholeFile(disk, path);
  if (file === undefined) return undefined;
  const { nextOffset, producers, ...state } = decodeFormat1Snapshot(file, path);
  const sections = new Sections({});
  sections.logs.raiseNextOffset(DEFAULT_LOG_ID, nextOffset);
  loadSection(sections.producers, producers);
  return { ...state, sections: sections.encode() };
}

/**
 * Takes a backup of some topics from an archive, into a temporary file.
 * `proglog backup restore URL --topic` then restores it like any other backup file.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  type ArchivedState,
  readArchivedRecords,
} from "../../../core/node/archived_state.ts";
import type { ObjectStore } from "../../../core/object_store.ts";
import { formatIsoTime } from "../../../core/text/iso_time.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { getEnv } from "../../../net/os/process.ts";
import { createTemporaryFile } from "../../../net/os/seekable_input.ts";
import { compress, decompress } from "../../../net/os/zstd.ts";
import { parseArchiveAddress } from "../../../net/store/address.ts";
import { openObjectStore } from "../../../net/store/open.ts";
import { printNotice } from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import { formatRecordCount } from "../../text/units.ts";
import { readDeletedState, readTargetState } from "./select_state.ts";
import { findLog } from "../copy/copy_side.ts";
import { readPositions } from "../copy/copy_target.ts";
import { type BackupInput, toBackupInput } from "./backup.ts";
import {
  type ArchiveSource,
  chooseCluster,
  getTarget,
  withProgress,
} from "./restore_archive.ts";
import { type LogNameMapping, nameTakenError } from "./restore_logs.ts";
import { type BackupSource, writeBackup } from "./take_backup.ts";
import { Throttle } from "./throttle.ts";

/** The arguments of {@link extractTopics}. */
export interface ExtractOptions extends ArchiveSource {
  /** The cluster into which the topics are to be restored. */
  readonly client: ProglogClient;
  readonly names: readonly LogNameMapping[];
}

/** An archive, and the state that has been read from it. */
interface OpenArchive {
  readonly store: ObjectStore;
  readonly clusterId: string;
  readonly state: ArchivedState;
}

/** The source ID in the position label of a restore from an archive: cluster and entry. */
const SOURCE_ID = /^(.+)-(\d+)-archive\.\d+$/;

/**
 * Resolves to a backup of the named topics. It only reads the archive. Before it reads
 * any pack, it rejects if a topic did not exist or its new name is taken.
 */
export async function extractTopics(
  options: ExtractOptions,
): Promise<BackupInput> {
  const address = parseArchiveAddress(options);
  const store = openObjectStore(address, { ...options.settings, getEnv });
  try {
    const { url } = address;
    const clusterId = await chooseCluster(store, {
      ...options,
      url,
      findConnected: () => findConnectedCluster(options.client),
    });
    const state = await readState(store, clusterId, options);
    const time = formatIsoTime(state.timeMs);
    for (const { from } of options.names) {
      if (state.sections.logs.findId(from) !== undefined) continue;
      throw new ProglogError(
        "not_found",
        `Cannot restore topic "${from}": it did not exist at ${time}; without --to and --to-entry, the command searches the archive for its last state`,
      );
    }
    if (
      getTarget(options).kind !== "latest" &&
      options.client.clusterId === clusterId
    ) {
      await checkGroupsStopped(state, options);
    }
    printNotice(`reading the state at ${time} (entry ${state.lastIndex})`);
    return await writeTemporaryBackup({ store, clusterId, state }, options);
  } finally {
    store.close();
  }
}

/**
 * Resolves to the ID of the connected cluster, if it backs up under that ID. After a fork,
 * that prefix has another history. It resolves to undefined if the user may not check this.
 */
async function findConnectedCluster(
  client: ProglogClient,
): Promise<string | undefined> {
  try {
    const { clusterId, storage } = await client.status();
    return storage?.prefix === clusterId ? clusterId : undefined;
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return undefined;
    throw error;
  }
}

/**
 * Throws if a group of a topic that is restored under its own name has members. They may have
 * a position in another topic that had the name meanwhile, and would start from the beginning.
 */
async function checkGroupsStopped(
  { sections: { consumerGroups, logs, topics } }: ArchivedState,
  { client, names }: ExtractOptions,
): Promise<void> {
  const logIds = names.filter(({ from, to }) => from === to)
    .flatMap(({ from }) =>
      topics.findByLog(logs.findId(from)!)?.topic.logIds ?? []
    );
  for (const { id, offsets } of consumerGroups.values()) {
    if (!logIds.some((logId) => offsets.has(logId))) continue;
    const group = await client.groups.describe(id).catch((error) => {
      if (
        !isProglogError(error, "not_found") &&
        !isProglogError(error, "permission_denied")
      ) throw error;
    });
    if (!group?.memberCount) continue;
    throw new ProglogError(
      "conflict",
      `Cannot restore a chosen state while group ${
        quoteName(id)
      } has members: they would keep their own positions instead of the restored ones. Stop its consumers first`,
    );
  }
}

/**
 * Reads the requested state. The default is that of an interrupted restore, or else the
 * last one with the topics, which ends right before a deletion.
 */
async function readState(
  store: ObjectStore,
  clusterId: string,
  options: ExtractOptions,
): Promise<ArchivedState> {
  const interrupted = await findInterrupted(clusterId, options);
  const requested = getTarget(options);
  const target = requested.kind === "latest" && interrupted[0] !== undefined
    ? { kind: "entry", index: interrupted[0].index } as const
    : requested;
  const { allowMissingPacks } = options;
  const common = { store, clusterId, target, allowMissingPacks };
  const state = await withProgress((callbacks) => {
    const nowMs = Date.now() + (options.skewMs ?? 0);
    const readOptions = { ...common, ...callbacks, nowMs };
    const read = target.kind === "latest" ? readDeletedState : readTargetState;
    return read(
      options.client,
      options.names.map(({ from }) => from),
      readOptions,
    );
  });
  const other = interrupted.find(({ index }) => index !== state.lastIndex);
  if (other === undefined) return state;
  throw new ProglogError(
    "already_exists",
    `Cannot restore topic "${other.name}" as of entry ${state.lastIndex}: its restore as of entry ${other.index} is incomplete; resume it with --to-entry ${other.index} instead of --to, or delete the topic`,
  );
}

/**
 * Returns the new names that belong to an interrupted restore from this archive, with
 * the entry that it restores. Throws `already_exists` if any other topic has one.
 */
async function findInterrupted(
  clusterId: string,
  { client, names }: ExtractOptions,
): Promise<{ readonly name: string; readonly index: number }[]> {
  const interrupted = [];
  for (const { from, to: name } of names) {
    const existing = await findLog({ client, log: name });
    if (existing === undefined) continue;
    const match = readPositions(existing)
      .map(({ source }) => SOURCE_ID.exec(source))
      .find((match) => match?.[1] === clusterId);
    if (!match) throw nameTakenError({ from, to: name }, existing);
    interrupted.push({ name, index: Number(match[2]) });
  }
  return interrupted;
}

async function writeTemporaryBackup(
  archive: OpenArchive,
  { names }: ExtractOptions,
): Promise<BackupInput> {
  const { clusterId, state } = archive;
  using cleanup = new DisposableStack();
  const file = cleanup.use(createTemporaryFile("the topics of the archive"));
  let progress: Progress | undefined;
  try {
    const { openCount } = await writeBackup({
      client: { backups: toBackupSource(archive) },
      // The ID must not depend on the time, so that --to-entry resumes a restore with --to.
      backupId: `${clusterId}-${state.lastIndex}-archive`,
      patterns: names.map(({ from }) => from),
      throttle: new Throttle({
        clock: createClock(),
        scheduler: createScheduler(),
        bytesPerSecond: Infinity,
      }),
      nowMs: state.timeMs,
      onBegin: (count) => progress = new Progress("records", count),
      onRecords: (count) => progress?.add(count),
    }, file);
    if (openCount > 0) {
      printNotice(
        `the restore omits ${
          formatRecordCount(openCount)
        } of transactions that had not committed`,
      );
    }
  } finally {
    progress?.stop();
  }
  cleanup.move();
  return toBackupInput(file, "taken from the archive");
}

function toBackupSource(
  { store, clusterId, state }: OpenArchive,
): BackupSource {
  const compression = { compress, decompress };
  const options = { store, compression, clock: createClock() };
  const parts = [state.sections.encode()];
  return {
    readState: () =>
      Promise.resolve({ clusterId, index: state.lastIndex, parts }),
    readRecords: (ranges) => readArchivedRecords(state, ranges, options),
  };
}

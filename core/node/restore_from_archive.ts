/**
 * Builds the data directory of a new single-node cluster from an archive. Either it
 * copies the packs to the new cluster's archive, or it holds the old packs, which the
 * new cluster reads until it has copied them to its own prefix.
 *
 * The identity file has a temporary name until all other files are durable. An
 * agent therefore refuses an incomplete directory, and a repeated restore
 * recognizes it and starts again.
 */
import type { RestorePoint } from "../archive/objects.ts";
import { createPrefix } from "../archive/owner_objects.ts";
import {
  readRestore,
  type RestoreRead,
  type RestoreSink,
} from "../archive/restore_reader.ts";
import { byteWindow } from "../bytes/bytes.ts";
import type { AppliedState } from "../cluster/applied_state.ts";
import {
  decodeNodeIdentity,
  encodeNodeIdentity,
  generateClusterId,
  generateNodeId,
  type NodeIdentity,
} from "../cluster/node_identity.ts";
import { CURRENT_LEVEL } from "../cluster/features/feature_levels.ts";
import {
  createPinCommand,
  createRaiseLevelCommand,
} from "../cluster/features/feature_state.ts";
import type { LogState } from "../cluster/logs/logs.ts";
import { splitSections } from "../cluster/section_codec.ts";
import {
  forecastRetention,
  type RetentionRisk,
} from "../cluster/retention/retention_forecast.ts";
import { createPauseCommand } from "../cluster/logs/pause_command.ts";
import { UNCHECKED } from "../cluster/logs/retention_pause.ts";
import type { Sections } from "../cluster/sections.ts";
import { encodeStorageCommand } from "../cluster/storage/storage_state.ts";
import {
  makeDirectoryDurably,
  readWholeFile,
  replaceFileDurably,
} from "../disk/directories.ts";
import type { Disk } from "../env.ts";
import { ProglogError } from "../errors.ts";
import { logIndex, type LogPoint, term } from "../ids.ts";
import type { Entry, NewEntry } from "../log/entry.ts";
import { Log } from "../log/log.ts";
import type { ArchiveAddress } from "../object_store.ts";
import { Manifest } from "../pack/manifest.ts";
import {
  type EncodedManifest,
  encodeManifest,
} from "../pack/manifest_codec.ts";
import { renameManifest } from "../pack/manifest_rename.ts";
import { NameSequence } from "../pack/names.ts";
import { NO_PAUSE } from "../pack/run.ts";
import { makeConfiguration } from "../raft/configuration.ts";
import { encodeConfiguration } from "../raft/configuration_codec.ts";
import { createManifestFiles } from "../replica/pack_store/manifest_store.ts";
import {
  BASE_FILE_NAME,
  CHECKPOINT_FILE_NAME,
  saveState,
} from "../replica/stored/applied_state_file.ts";
import { recover } from "../replica/stored/recover.ts";
import { StateFile } from "../replica/stored/state_file.ts";
import type { ReplicaEnvironment, ReplicaOptions } from "../replica/types.ts";
import { isSystemName } from "../disk/system_files.ts";
import { offlineReplicaOptions } from "./force_new_cluster.ts";
import { groupZeroDirectory } from "./inspect.ts";
import { NODE_FILE_NAME, RESTORING_FILE_NAME } from "./node_file.ts";
import {
  type PackOutcome,
  RestoredPacks,
  type RestoredPacksOptions,
} from "./restored_packs.ts";
import {
  appendCommands,
  appendFenceRequest,
  cancelForget,
  isTransactionEntry,
} from "./restored_transactions.ts";
import { TRANSACTIONS } from "../cluster/section_tags.ts";
import { listUnpackedSpans } from "../replica/reads/reader.ts";

/** The name of the only member until its agent starts and corrects it. */
const PLACEHOLDER_NAME = "restored";

/** The options of `restoreFromArchive`. */
export interface ArchiveRestoreOptions extends RestoredPacksOptions {
  /** The address of the new cluster's archive: that of `destination`, or of `store`. */
  readonly address: ArchiveAddress;
  /** The data directory. It must be empty, or hold an interrupted restore. */
  readonly directory: string;
  /** Options of the replica that differ from those of an agent, for simulators. */
  readonly replica?: Partial<ReplicaOptions>;
}

/** The identity and the state of a restored cluster. */
export interface ArchiveRestoreResult extends NodeIdentity, PackOutcome {
  /** The last entry of the old cluster that was restored. */
  readonly lastIndex: number;
  /** The time up to which the old cluster is known to be restored. */
  readonly timeMs: number;
  readonly sections: Sections;
  /** The records that the settings of their logs would delete, but for the pause. */
  readonly risks: readonly RetentionRisk[];
}

/**
 * Restores a cluster. It rejects with `locked` or `already_exists` if the
 * directory is in use or not empty, and with `corrupt` or `not_found`, naming the
 * times that can be restored, if the archive lacks the requested state.
 */
export async function restoreFromArchive(
  env: ReplicaEnvironment,
  options: ArchiveRestoreOptions,
): Promise<ArchiveRestoreResult> {
  const { disk } = env;
  const { directory } = options;
  const lockPath = `${directory}/lock`;
  // Do not create a lock file in a directory that belongs to something else.
  if (!disk.exists(lockPath)) checkIsEmpty(disk, directory);
  await makeDirectoryDurably(disk, directory);
  const lock = disk.lock(lockPath);
  try {
    checkIsEmpty(disk, directory);
    return await new ArchiveRestore(env, options).run();
  } finally {
    lock.release();
  }
}

/** Writes the entries that `readRestore` reads to a new data directory. */
class ArchiveRestore implements RestoreSink {
  readonly #options: ArchiveRestoreOptions;
  readonly #replica: ReplicaOptions;
  readonly #identity: NodeIdentity;
  readonly #packs: RestoredPacks;
  /** The log of the current attempt. */
  #log: Log | undefined;
  /** Whether the state or the entries of the current attempt use transactions. */
  #hasTransactions = false;

  constructor(env: ReplicaEnvironment, options: ArchiveRestoreOptions) {
    const { disk, random, clock } = env;
    this.#options = options;
    // With the same ID, a repeated restore keeps the packs that it has copied.
    const clusterId = readClusterId(disk, this.#path(RESTORING_FILE_NAME)) ??
      generateClusterId(random, clock.wallMs());
    const nodeId = options.replica?.nodeId ?? generateNodeId(random);
    this.#identity = { nodeId, clusterId };
    this.#packs = new RestoredPacks(options, clock, clusterId);
    this.#replica = {
      ...offlineReplicaOptions(env, { nodeId, directory: options.directory }),
      ...options.replica,
      directory: groupZeroDirectory(options.directory),
    };
  }

  async run(): Promise<ArchiveRestoreResult> {
    const { disk } = this.#replica;
    const result = await this.#build().catch(async (error) => {
      await this.#packs.abandon();
      throw error;
    });
    disk.rename(this.#path(RESTORING_FILE_NAME), this.#path(NODE_FILE_NAME));
    await disk.syncDirectory(this.#options.directory);
    return result;
  }

  /** Writes all files of the node. The identity file keeps its temporary name. */
  async #build(): Promise<ArchiveRestoreResult> {
    const nowMs = this.#replica.clock.wallMs();
    let read: RestoreRead;
    let end: LogPoint;
    try {
      read = await readRestore({ ...this.#options, nowMs }, this);
      this.#appendTakeover(this.#log!, read.timeMs);
      appendFenceRequest(this.#log!, {
        appendTimeMs: read.timeMs,
        hasTransactions: this.#hasTransactions,
      });
      end = this.#log!.endPoint;
    } finally {
      await this.#closeLog();
    }
    const { manifest, lastIndex, timeMs } = read;
    const { sections, risks } = await this.#commit(end, manifest?.manifest);
    const packs = await this.#writeManifest(end, {
      stored: manifest,
      sections,
    });
    return { ...this.#identity, ...packs, lastIndex, timeMs, sections, risks };
  }

  async start(state: AppliedState): Promise<void> {
    const { disk, directory, nodeId } = this.#replica;
    const { destination } = this.#options;
    await this.#closeLog();
    const identity = encodeNodeIdentity(this.#identity);
    await replaceFileDurably(disk, this.#path(RESTORING_FILE_NAME), identity);
    if (destination !== undefined) {
      await createPrefix(destination, this.#identity.clusterId);
    }
    await makeDirectoryDurably(disk, directory);
    await removeFiles(disk, directory);
    await StateFile.create(disk, { directory, nodeId });
    const hasBase = state.lastIncluded.index > 0;
    if (hasBase) {
      const file = { directory, name: BASE_FILE_NAME };
      await saveState(disk, file, { ...state, reason: "trimmed" });
    }
    const log = await this.#openLog();
    this.#hasTransactions = splitSections(state.sections).has(TRANSACTIONS);
    if (hasBase) await log.resetTo(state.lastIncluded);
  }

  async append(entries: readonly Entry[]): Promise<void> {
    if (entries.length === 0) return;
    this.#hasTransactions ||= entries.some(isTransactionEntry);
    appendAll(this.#log!, entries.map(cancelForget));
    await this.#log!.sync();
  }

  finish(
    point: RestorePoint,
    { manifest }: EncodedManifest,
  ): Promise<ProglogError | undefined> {
    return this.#packs.secure(point, manifest);
  }

  async #openLog(): Promise<Log> {
    const { disk, directory, random, config } = this.#replica;
    const { log } = await Log.open({
      disk,
      directory: `${directory}/log`,
      random,
      config,
    });
    return this.#log = log;
  }

  async #closeLog(): Promise<void> {
    const log = this.#log;
    this.#log = undefined;
    await log?.close();
  }

  /**
   * Appends entries in a new term that make this node the only member, point the
   * cluster to its archive, and pause retention. Like any new cluster, it starts at the
   * current feature level and without a pin.
   */
  #appendTakeover(log: Log, appendTimeMs: number): void {
    const { address } = this.#options;
    const { nodeId: id } = this.#identity;
    const member = { id, name: PLACEHOLDER_NAME, address: "" };
    const configuration = makeConfiguration([{ ...member, role: "voter" }]);
    const commands = [
      createRaiseLevelCommand(this.#replica.supported ?? CURRENT_LEVEL),
      createPinCommand(undefined),
      encodeStorageCommand({ kind: "relocate", address }),
      createPauseCommand("all", UNCHECKED),
    ];
    log.append({
      index: logIndex(log.lastIndex + 1),
      term: term(log.lastTerm + 1),
      appendTimeMs,
      kind: "configuration",
      meta: encodeConfiguration(configuration),
    });
    appendCommands(log, commands, appendTimeMs);
  }

  /**
   * Marks all entries as committed, and applies them as an agent would. Resolves to
   * the restored state.
   */
  async #commit(
    end: LogPoint,
    manifest: Manifest = new Manifest(),
  ): Promise<Pick<ArchiveRestoreResult, "sections" | "risks">> {
    const { clock, disk, directory, fsync } = this.#replica;
    const hintFile = await StateFile.open(disk, { directory, fsync });
    try {
      hintFile.writeCommitHint(end.index);
      await hintFile.markCleanShutdown();
      await hintFile.sync();
    } finally {
      hintFile.close();
    }
    const { log, stateFile, pendingEntries, sections } = await recover(
      this.#replica,
    );
    try {
      const file = { directory, name: CHECKPOINT_FILE_NAME };
      await saveState(disk, file, pendingEntries.checkpoint());
      await stateFile.markCleanShutdown();
      const risks = await forecastRestoredNode(
        { log, sections, manifest },
        clock.wallMs(),
      );
      return { sections, risks };
    } finally {
      stateFile.close();
      await log.close();
    }
  }

  /**
   * Writes the manifest of the restore point under a name of the new term. The node
   * then installs none that the restored entries publish, whose packs the old cluster
   * may delete, and replaces them with its own.
   */
  async #writeManifest(
    end: LogPoint,
    { stored, sections: { logs, storage } }: {
      readonly stored: EncodedManifest | undefined;
      readonly sections: Sections;
    },
  ): Promise<PackOutcome> {
    const { disk, directory, random } = this.#replica;
    const names = new NameSequence(end.term, random);
    const { manifest, ...outcome } = await this.#packs.salvage(
      stored?.manifest ?? new Manifest(),
      { logs, names },
    );
    if (storage.published.name === "") return outcome;
    const home = this.#options.destination && this.#identity.clusterId;
    const salvaged = stored && { ...stored, manifest };
    const renamed = salvaged === undefined
      ? await createEmptyManifest(names.next())
      : await renameManifest(salvaged, { names, home, pause: NO_PAUSE });
    await createManifestFiles(disk, directory, renamed);
    return outcome;
  }

  #path(name: string): string {
    return `${this.#options.directory}/${name}`;
  }
}

async function createEmptyManifest(name: string): Promise<EncodedManifest> {
  const manifest = new Manifest({ name });
  return { manifest, bytes: await encodeManifest(manifest, NO_PAUSE) };
}

/** Returns the cluster ID in an identity file, unless it is missing or damaged. */
function readClusterId(disk: Disk, path: string): string | undefined {
  const bytes = readWholeFile(disk, path);
  const decoded = bytes && decodeNodeIdentity(byteWindow(bytes));
  return decoded?.ok ? decoded.identity.clusterId : undefined;
}

/** Appends entries in batches, because a call takes a limited number of arguments. */
function appendAll(log: Log, entries: readonly NewEntry[]): void {
  const batchSize = 1_024;
  for (let start = 0; start < entries.length; start += batchSize) {
    log.append(...entries.slice(start, start + batchSize));
  }
}

/** Throws unless a directory is missing, empty or holds an interrupted restore. */
function checkIsEmpty(disk: Disk, directory: string): void {
  if (!disk.exists(directory)) return;
  const ownNames = ["lock", RESTORING_FILE_NAME, `${RESTORING_FILE_NAME}.new`];
  if (disk.exists(`${directory}/${RESTORING_FILE_NAME}`)) {
    ownNames.push("groups");
  }
  const other = disk.list(directory).find(({ name }) =>
    !ownNames.includes(name) && !isSystemName(name)
  );
  if (other === undefined) return;
  throw new ProglogError(
    "already_exists",
    `Cannot restore into ${directory}: it is not empty (it has "${other.name}")`,
    { details: { kind: "restore_directory" } },
  );
}

/** Durably removes all files in a directory and in its subdirectories. */
async function removeFiles(disk: Disk, directory: string): Promise<void> {
  for (const { name, kind } of disk.list(directory)) {
    const path = `${directory}/${name}`;
    if (kind === "directory") await removeFiles(disk, path);
    else disk.remove(path);
  }
  await disk.syncDirectory(directory);
}

/** The contents of a restored node. */
interface RestoredNode {
  readonly log: Log;
  readonly sections: Sections;
  readonly manifest: Manifest;
}

/**
 * Estimates what retention would delete from a restored data directory. It reads
 * no pack. It applies only the settings of the logs, because the limits of the
 * future agents are not known yet.
 */
function forecastRestoredNode(
  { log, sections, manifest }: RestoredNode,
  nowMs: number,
): Promise<RetentionRisk[]> {
  const { logs } = sections;
  return forecastRetention(logs.ids().map((id) => logs.get(id)!), {
    sections,
    defaults: { bytesMax: Infinity, ageMaxMs: Infinity },
    nowMs,
    offsetAtTime: (state, fromMs) => {
      const { id: logId, nextOffset } = state;
      const places = listUnpackedSpans(logs, manifest, logId);
      return estimatePackedOffset(manifest, state, fromMs) ??
        log.records.offsetAtTime({ logId, fromMs, nowMs, places }) ??
        nextOffset;
    },
  });
}

/** Returns the packed offset at a time, assuming a constant rate within each extent. */
function estimatePackedOffset(
  manifest: Manifest,
  { id }: LogState,
  timeMs: number,
): number | undefined {
  for (const extent of manifest.logs.get(id)?.extents ?? []) {
    const { fromOffset, endOffset, timeMinMs, timeMaxMs } = extent;
    if (timeMaxMs < timeMs) continue;
    if (timeMinMs >= timeMs) return fromOffset;
    const fraction = (timeMs - timeMinMs) / (timeMaxMs - timeMinMs);
    return fromOffset + Math.ceil(fraction * (endOffset - fromOffset));
  }
  return undefined;
}

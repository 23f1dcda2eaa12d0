/**
 * Builds the data directory of a new single-node cluster from an archive. It only
 * reads the archive. The new cluster reads the old packs until it has copied them
 * to its own prefix.
 *
 * The identity file has a temporary name until all other files are durable. An
 * agent therefore refuses an incomplete directory, and a repeated restore
 * recognizes it and starts again.
 */
import { Catalog, type ClusterArchive } from "../archive/catalog.ts";
import { readManifest } from "../archive/manifests.ts";
import { decodeRestorePoint, decodeTail } from "../archive/objects.ts";
import {
  downloadTails,
  isObjectError,
  notRestorableError,
  PackListing,
  planRestore,
  type RestorePlan,
} from "../archive/restore_plan.ts";
import type { ArchiveProgress } from "../archive/types.ts";
import type { AppliedState } from "../cluster/applied_state.ts";
import { encodeCommand } from "../cluster/command_codec.ts";
import {
  encodeNodeIdentity,
  generateClusterId,
  generateNodeId,
  type NodeIdentity,
} from "../cluster/node_identity.ts";
import type { Sections } from "../cluster/sections.ts";
import { encodeStorageCommand } from "../cluster/storage_state.ts";
import { makeDirectoryDurably, replaceFileDurably } from "../directories.ts";
import type { Disk } from "../env.ts";
import { ProglogError } from "../errors.ts";
import { logIndex, term } from "../ids.ts";
import type { Entry } from "../log/entry.ts";
import { Log } from "../log/log.ts";
import type { ArchiveAddress } from "../object_store.ts";
import type { EncodedManifest } from "../pack/manifest_codec.ts";
import { packKey } from "../pack/names.ts";
import { NO_PAUSE } from "../pack/run.ts";
import { makeConfiguration } from "../raft/configuration.ts";
import { encodeConfiguration } from "../raft/configuration_codec.ts";
import { createManifestFiles } from "../replica/packs/manifest_store.ts";
import {
  BASE_FILE_NAME,
  CHECKPOINT_FILE_NAME,
  saveState,
} from "../replica/stored/applied_state_file.ts";
import { recover } from "../replica/stored/recover.ts";
import { StateFile } from "../replica/stored/state_file.ts";
import type { ReplicaEnvironment, ReplicaOptions } from "../replica/types.ts";
import { isSystemName } from "../system_files.ts";
import { offlineReplicaOptions } from "./force_new_cluster.ts";
import { groupZeroDirectory } from "./inspect.ts";
import { NODE_FILE_NAME, RESTORING_FILE_NAME } from "./node_file.ts";

/** The name of the only member until its agent starts and corrects it. */
const PLACEHOLDER_NAME = "restored";
/** Maximum number of times that the archive is listed again after a failed plan. */
const RELISTS_MAX = 3;

/** The options of `restoreFromArchive`. */
export interface ArchiveRestoreOptions extends ClusterArchive {
  /** The address of `store`, which becomes the archive of the new cluster. */
  readonly address: ArchiveAddress;
  /** The data directory. It must be empty, or hold an interrupted restore. */
  readonly directory: string;
  /** The time after which entries are left out. By default, all are restored. */
  readonly toMs?: number | undefined;
  /** Whether to restore even if packs are missing. Reading their records fails. */
  readonly allowMissingPacks?: boolean | undefined;
  /** Options of the replica that differ from those of an agent, for simulators. */
  readonly replica?: Partial<ReplicaOptions>;
  readonly onProgress?: (progress: ArchiveProgress) => void;
  /** Called for a missing or damaged object, before others are tried instead. */
  readonly onDamage?: (error: ProglogError) => void;
}

/** The identity and the state of a restored cluster. */
export interface ArchiveRestoreResult extends NodeIdentity {
  /** The last entry of the old cluster that was restored. */
  readonly lastIndex: number;
  /** The time up to which the old cluster is known to be restored. */
  readonly timeMs: number;
  readonly sections: Sections;
  /** The size of the packs that remain under the prefixes of earlier clusters. */
  readonly packBytes: number;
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

/** A missing or damaged object, without which another plan may succeed. */
interface Damage {
  readonly key: string;
  readonly error: ProglogError;
}

class ArchiveRestore {
  readonly #options: ArchiveRestoreOptions;
  readonly #replica: ReplicaOptions;
  readonly #identity: NodeIdentity;
  #packs: PackListing;
  /** The latest append time of the restored entries. */
  #timeMs = 0;

  constructor(env: ReplicaEnvironment, options: ArchiveRestoreOptions) {
    const { random, clock } = env;
    const nodeId = options.replica?.nodeId ?? generateNodeId(random);
    const clusterId = generateClusterId(random, clock.wallMs());
    this.#options = options;
    this.#identity = { nodeId, clusterId };
    this.#replica = {
      ...offlineReplicaOptions(env, { nodeId, directory: options.directory }),
      ...options.replica,
      directory: groupZeroDirectory(options.directory),
    };
    this.#packs = new PackListing(options.store);
  }

  async run(): Promise<ArchiveRestoreResult> {
    const { toMs, onDamage } = this.#options;
    let catalog = await Catalog.loadNeeded(this.#options);
    const target = { lastIndex: catalog.lastIndex, toMs };
    const damages: Damage[] = [];
    for (;;) {
      const plan = planRestore(catalog, target);
      if (plan === undefined) {
        throw notRestorableError(catalog, target, damages[0]?.error);
      }
      const result = await this.#tryPlan(plan);
      if (!("error" in result)) return result;
      onDamage?.(result.error);
      // If the old cluster is running, it may have replaced the object.
      if (damages.push(result) > RELISTS_MAX) {
        catalog = catalog.without(result.key);
        continue;
      }
      catalog = await Catalog.loadNeeded(this.#options);
      for (const { key } of damages) catalog = catalog.without(key);
      this.#packs = new PackListing(this.#options.store);
    }
  }

  async #tryPlan(plan: RestorePlan): Promise<ArchiveRestoreResult | Damage> {
    const { disk, directory, random, config } = this.#replica;
    const { point } = plan;
    const start = await this.#readStart(plan).catch((error) => {
      if (!isObjectError(error)) throw error;
      return { key: point.key, error };
    });
    if ("error" in start) return start;
    await this.#createFiles(start);
    const { log } = await Log.open({
      disk,
      directory: `${directory}/log`,
      random,
      config,
    });
    let lastIndex: number;
    try {
      if (point.baseIndex > 0) await log.resetTo(start.state.lastIncluded);
      const damage = await this.#appendEntries(log, plan, start.entries);
      if (damage !== undefined) return damage;
      lastIndex = log.lastIndex;
      this.#appendTakeover(log);
    } finally {
      await log.close();
    }
    const sections = await this.#commit(log.lastIndex);
    const packs = start.manifest?.manifest.packs.values() ?? [];
    return {
      ...this.#identity,
      lastIndex,
      timeMs: this.#timeMs,
      sections,
      packBytes: [...packs].reduce((sum, pack) => sum + pack.sizeBytes, 0),
    };
  }

  /** Reads the restore point and its manifest, and checks that the packs exist. */
  async #readStart({ point }: RestorePlan) {
    const { key, baseIndex, endIndex, manifestName } = point;
    const bytes = await this.#options.store.get(key);
    const { state, entries } = decodeRestorePoint(point, bytes);
    const manifest = manifestName === ""
      ? undefined
      : await readManifest(this.#options, manifestName, NO_PAUSE);
    if (manifest !== undefined && !this.#options.allowMissingPacks) {
      await this.#checkPacks(manifest);
    }
    const range = { key, firstIndex: baseIndex + 1, lastIndex: endIndex };
    return { state, manifest, entries: decodeTail(range, entries) };
  }

  async #checkPacks({ manifest }: EncodedManifest): Promise<void> {
    const keys: string[] = [];
    for (const pack of manifest.packs.values()) {
      const sizeBytes = await this.#packs.getSize(pack);
      if (sizeBytes !== pack.sizeBytes) keys.push(packKey(pack));
    }
    if (keys.length === 0) return;
    throw new ProglogError(
      "corrupt",
      `Cannot read ${keys.length} of ${manifest.packs.size} packs, such as ${
        keys[0]
      }: missing or truncated`,
      { details: { kind: "restore_packs" } },
    );
  }

  /** Replaces the files of any earlier attempt with all files except the log. */
  async #createFiles({ state, manifest }: {
    readonly state: AppliedState;
    readonly manifest: EncodedManifest | undefined;
  }): Promise<void> {
    const { disk, directory, nodeId } = this.#replica;
    const identity = encodeNodeIdentity(this.#identity);
    await replaceFileDurably(disk, this.#path(RESTORING_FILE_NAME), identity);
    await makeDirectoryDurably(disk, directory);
    await removeFiles(disk, directory);
    await StateFile.create(disk, { directory, nodeId });
    if (state.lastIncluded.index > 0) {
      const file = { directory, name: BASE_FILE_NAME };
      await saveState(disk, file, { ...state, reason: "trimmed" });
    }
    if (manifest === undefined) return;
    await createManifestFiles(disk, directory, manifest);
  }

  /** Appends the entries of a plan, up to the requested time. */
  async #appendEntries(
    log: Log,
    { point, tails }: RestorePlan,
    pointEntries: readonly Entry[],
  ): Promise<Damage | undefined> {
    const { store, toMs = Infinity, onProgress } = this.#options;
    this.#timeMs = point.timeMs;
    /** Appends the entries that are new, and reports whether to continue. */
    const append = (entries: readonly Entry[]): boolean => {
      const late = entries.findIndex(({ index, appendTimeMs }) =>
        index > point.validIndex && appendTimeMs > toMs
      );
      const wanted = entries.slice(0, late === -1 ? undefined : late)
        .filter(({ index }) => index > log.lastIndex);
      appendAll(log, wanted);
      for (const { appendTimeMs } of wanted) {
        this.#timeMs = Math.max(this.#timeMs, appendTimeMs);
      }
      return late === -1;
    };
    append(pointEntries);
    const totalBytes = tails.reduce((sum, tail) => sum + tail.sizeBytes, 0);
    const total = { totalObjects: tails.length, totalBytes };
    let [doneObjects, doneBytes] = [0, 0];
    for await (const download of downloadTails(store, tails)) {
      const { key, sizeBytes } = download.tail;
      if ("error" in download) {
        if (!isObjectError(download.error)) throw download.error;
        return { key, error: download.error };
      }
      if (!append(download.entries)) break;
      await log.sync();
      doneObjects += 1;
      doneBytes += sizeBytes;
      onProgress?.({ ...total, doneObjects, doneBytes });
    }
    return undefined;
  }

  /**
   * Appends entries in a new term that make this node the only member, and point
   * the cluster to the archive as it was reached now.
   */
  #appendTakeover(log: Log): void {
    const { address } = this.#options;
    const { nodeId: id } = this.#identity;
    const member = { id, name: PLACEHOLDER_NAME, address: "" };
    const configuration = makeConfiguration([{ ...member, role: "voter" }]);
    const command = encodeStorageCommand({ kind: "relocate", address });
    const common = { term: term(log.lastTerm + 1), appendTimeMs: this.#timeMs };
    log.append({
      ...common,
      index: logIndex(log.lastIndex + 1),
      kind: "configuration",
      meta: encodeConfiguration(configuration),
    }, {
      ...common,
      index: logIndex(log.lastIndex + 2),
      kind: "control",
      meta: encodeCommand(command),
    });
  }

  /**
   * Marks all entries as committed, applies them as an agent would, and gives the
   * identity file its name. Resolves to the restored state.
   */
  async #commit(lastIndex: number): Promise<Sections> {
    const { disk, directory, fsync } = this.#replica;
    const hintFile = await StateFile.open(disk, { directory, fsync });
    try {
      hintFile.writeCommitHint(logIndex(lastIndex));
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
    } finally {
      stateFile.close();
      await log.close();
    }
    disk.rename(this.#path(RESTORING_FILE_NAME), this.#path(NODE_FILE_NAME));
    await disk.syncDirectory(this.#options.directory);
    return sections;
  }

  #path(name: string): string {
    return `${this.#options.directory}/${name}`;
  }
}

/** Appends entries in batches, because a call takes a limited number of arguments. */
function appendAll(log: Log, entries: readonly Entry[]): void {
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

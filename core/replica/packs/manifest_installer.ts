/**
 * Installs the manifests that leaders publish. A node fetches the manifest and its
 * local packs, checks that they hold every live record that it is about to
 * delete (core/pack/coverage.ts), and only then replaces its own manifest.
 *
 * A node cannot run the check if it needs a snapshot, if damaged entries make
 * its state stale, if a damaged pack may hide a tombstone, or if its disk cannot
 * hold both copies. In the first case it stages the leader's manifest, which it
 * trusts like the snapshot itself. In the other cases it waits until a majority
 * of the voters has installed the manifest.
 */
import { assert } from "../../assert.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { ManifestReference } from "../../cluster/storage/storage_state.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { listReplacedExtents } from "../../pack/coverage.ts";
import type { LogStarts, Manifest } from "../../pack/manifest.ts";
import {
  decodeRoot,
  type EncodedManifest,
  isRoot,
} from "../../pack/manifest_codec.ts";
import { loadManifest } from "../../pack/manifest_loader.ts";
import { checkPart, type PartReference } from "../../pack/manifest_part.ts";
import { type Home, LOCAL, manifestKey, partKey } from "../../pack/names.ts";
import { type Pause, pausePeriodically } from "../../pack/run.ts";
import { measurePack } from "../../pack/usage.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { Leadership, ReplicaOptions } from "../types.ts";
import { EntryScan } from "./entry_scan.ts";
import type { LocalPacks } from "./local_packs.ts";
import { isLater, type ManifestStore } from "../pack_store/manifest_store.ts";
import type { NewestManifest } from "../pack_store/newest_manifest.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { PeerFiles } from "./peer_files.ts";
import type { PackCounters } from "./types.ts";
import { listCheckInput } from "./worker/job_input.ts";
import type { PackWorker } from "./worker/pack_worker.ts";

/** The dependencies of `ManifestInstaller`. */
export interface ManifestInstallerParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly sections: Sections;
  readonly pendingEntries: PendingEntries;
  readonly leadership: Readonly<Leadership>;
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly storage: PackStorage;
  readonly peers: PeerFiles;
  readonly localPacks: LocalPacks;
  readonly reports: StorageReports;
  readonly space: DiskSpace;
  readonly checkpoints: Checkpoints;
  readonly counters: PackCounters;
  readonly worker: PackWorker;
}

/** The next step that brings this node's manifest up to date. */
type Step =
  | { readonly kind: "install" | "stage"; readonly target: ManifestReference }
  | { readonly kind: "unstage" };

/** Brings the manifest of a replica up to date. */
export class ManifestInstaller {
  readonly #parts: ManifestInstallerParts;
  readonly #fetcher: ManifestFetcher;

  constructor(parts: ManifestInstallerParts) {
    this.#parts = parts;
    this.#fetcher = new ManifestFetcher(parts);
  }

  /** Whether there is a manifest to install or stage. */
  get isDue(): boolean {
    return this.#findStep() !== undefined;
  }

  /** Takes the next step, and resolves to whether there was one. */
  async run(pause: Pause): Promise<boolean> {
    const { manifests, space } = this.#parts;
    const step = this.#findStep();
    if (step === undefined) return false;
    if (step.kind === "unstage") await manifests.stage(undefined, space);
    else if (step.kind === "stage") await this.#stage(step.target, pause);
    else await this.#install(step.target, pause);
    return true;
  }

  #findStep(): Step | undefined {
    const { manifests: { stored, staged }, reports, sections } = this.#parts;
    const { pendingEntries: { applied }, leadership } = this.#parts;
    const leader = leadership.role === "leader" ? undefined : reports.leader;
    const leaders = leader?.packs && {
      name: leader.packs.manifestName,
      index: leader.packs.manifestIndex,
      home: LOCAL,
    };
    if (leader !== undefined && leader.baseIndex > applied.index) {
      if (leaders !== undefined && isLater(leaders, stored.manifest)) {
        const isStaged = staged?.manifest.name === leaders.name;
        return isStaged ? undefined : { kind: "stage", target: leaders };
      }
      if (staged !== undefined) return { kind: "unstage" };
    }
    const target = this.#mayLackCommands && leaders !== undefined
      ? leaders
      : sections.storage.published;
    return isLater(target, stored.manifest) && target.index <= applied.index
      ? { kind: "install", target }
      : undefined;
  }

  /** Whether this node may be unable to apply the leader's latest commands. */
  get #mayLackCommands(): boolean {
    const { sections, space } = this.#parts;
    return sections.isSuspended || space.fullError !== undefined;
  }

  async #stage(target: ManifestReference, pause: Pause): Promise<void> {
    const { manifests, localPacks, space } = this.#parts;
    const next = await this.#fetcher.get(target, pause);
    await localPacks.removeUnlisted(next.manifest);
    // The state of this node is too old to tell which packs are dead.
    await this.#copyPacks(next.manifest, undefined, pause).catch((error) => {
      if (!isProglogError(error, "disk_full")) throw error;
      if (!this.#isOnMajority(target)) throw error;
    });
    await pause();
    await manifests.stage(next, space);
  }

  async #install(target: ManifestReference, pause: Pause): Promise<void> {
    const { localPacks, manifests, sections } = this.#parts;
    const next = await this.#fetcher.get(target, pause);
    const manifest = manifests.resolve(next.manifest);
    await localPacks.removeUnlisted(next.manifest);
    const starts = sections.isSuspended ? undefined : sections.logs;
    try {
      await this.#copyPacks(manifest, starts, pause);
      await this.check(next.manifest, pause);
    } catch (error) {
      const kind = isProglogError(error) ? error.details["kind"] : undefined;
      const mayTrust = isProglogError(error, "disk_full") ||
        kind === "manifest_unverified" ||
        (isProglogError(error, "corrupt") && this.#mayLackCommands &&
          kind !== "manifest_not_lost");
      if (!mayTrust || !this.#isOnMajority(target)) throw error;
    }
    await pause();
    assert(
      next.manifest.index <= this.#parts.pendingEntries.applied.index,
      "A manifest must cover only applied entries",
    );
    await this.commit(next);
  }

  /** Reports whether the leader says that a majority has installed a manifest. */
  #isOnMajority({ name }: ManifestReference): boolean {
    const { reports, leadership } = this.#parts;
    const packs = reports.leader?.packs;
    return leadership.role !== "leader" && packs?.manifestName === name &&
      packs.isOnMajority;
  }

  /**
   * Durably copies the new local packs of a manifest that are not on the disk. It
   * omits those that are dead according to `starts`, if that is given.
   */
  async #copyPacks(
    manifest: Manifest,
    starts: LogStarts | undefined,
    pause: Pause,
  ): Promise<void> {
    const { storage, peers, counters, manifests: { current } } = this.#parts;
    const step = pausePeriodically(pause);
    for (const name of storage.deadOnPeer) {
      if (!current.packs.has(name)) storage.deadOnPeer.delete(name);
    }
    const changes = current.tables.packs.diff(manifest.tables.packs);
    for (const { after: pack } of changes) {
      await step();
      if (pack?.home !== LOCAL || storage.files.has(pack.name)) continue;
      const { name } = pack;
      const usage = starts &&
        await measurePack(pack, { manifest, starts, step });
      if (usage?.extentCount === 0) continue;
      // This node loses nothing by lacking a pack that it lacks already.
      if (storage.damaged.has(name)) continue;
      try {
        await peers.copyPack(pack, pause);
        counters.copiedBytes += pack.sizeBytes;
      } catch (error) {
        // This node may not have applied the deletion yet. If the peer is wrong,
        // the check of the manifest fails.
        if (!isProglogError(error) || error.details["kind"] !== "dead_pack") {
          throw error;
        }
        storage.deadOnPeer.add(name);
      }
    }
    await storage.files.sync();
  }

  /**
   * Rejects unless a manifest and its packs hold every live record that this
   * node would delete after installing it.
   */
  async check(next: Manifest, pause: Pause): Promise<void> {
    const { manifests, worker, sections, log, options } = this.#parts;
    const { current } = manifests;
    if (sections.isSuspended) {
      throw new ProglogError(
        "corrupt",
        `Cannot check manifest ${next.name}: damaged entries hide which records are live`,
        { details: { kind: "manifest_incomplete" } },
      );
    }
    const { logs, transactions } = sections;
    if (next.index >= transactions.firstOpenIndex) {
      throw new ProglogError(
        "corrupt",
        `Cannot use manifest ${next.name}: it covers entry ${transactions.firstOpenIndex}, whose transaction is open`,
        { details: { kind: "manifest_incomplete" } },
      );
    }
    const fromIndex = manifests.findFirstUnpackedIndex();
    const pair = { current, next: manifests.resolve(next) };
    const replaced = await listReplacedExtents({
      ...pair,
      starts: logs,
      pause,
    });
    if (replaced.size === 0 && fromIndex > next.index) return;
    await worker.run({
      spec: { kind: "check", manifestName: next.name },
      input: listCheckInput({ ...pair, replaced: replaced.values(), logs }),
      scanEntries: () =>
        new EntryScan({
          log,
          logs,
          transactions,
          manifest: current,
          fromIndex,
          toIndex: next.index,
          onDamage: "skip",
          nowMs: options.clock.wallMs(),
          pause,
        }),
      pause,
    }).catch(async (error) => {
      await this.#discardIfDamaged(error);
      throw error;
    });
  }

  /** Removes a new pack that failed to read, so that it is copied again. */
  async #discardIfDamaged(error: unknown): Promise<void> {
    const { storage, manifests } = this.#parts;
    if (!isProglogError(error, "corrupt")) return;
    const name = String(error.details["pack"] ?? "");
    if (name === "" || manifests.stored.manifest.packs.has(name)) return;
    await storage.files.remove([name], async () => {});
  }

  /** Makes a manifest, whose packs are durable, the manifest of this node. */
  async commit(next: EncodedManifest): Promise<void> {
    const { manifests, checkpoints, space } = this.#parts;
    // The manifest omits deleted records, so a restart must know of the deletions.
    if (!await checkpoints.syncApplied()) {
      throw new ProglogError(
        "unavailable",
        `Cannot install manifest ${next.manifest.name}: the log is not durable yet`,
      );
    }
    await manifests.replace(next, space);
  }
}

/** The dependencies of `ManifestFetcher`. */
interface ManifestFetcherParts {
  readonly manifests: ManifestStore;
  readonly newestManifest: NewestManifest;
  readonly storage: PackStorage;
  readonly peers: PeerFiles;
}

/** A place from which a manifest and its parts are read. */
type Source = (name: string, toKey: typeof manifestKey) => Promise<Uint8Array>;

/**
 * Fetches the manifests that a replica installs or stages, from the archive or
 * from peers. It fetches only the parts that this node lacks, and keeps them if an
 * attempt fails, so that even a large manifest arrives while jobs keep replacing
 * it.
 */
class ManifestFetcher {
  readonly #parts: ManifestFetcherParts;
  /** The parts that failed attempts have fetched, by name. */
  #pendingParts = new Map<string, Uint8Array>();

  constructor(parts: ManifestFetcherParts) {
    this.#parts = parts;
  }

  /** Fetches a manifest from its home in the archive or, failing that, from a peer. */
  async get(
    { name, index, home }: ManifestReference,
    pause: Pause,
  ): Promise<EncodedManifest> {
    const { manifests: { stored, staged }, newestManifest } = this.#parts;
    const base = [staged, newestManifest.fetched].reduce(selectNewer, stored);
    if (base.manifest.name === name && base.manifest.index === index) {
      return base;
    }
    const sources = this.#listSources(home);
    const options = { source: `manifest ${name}`, base, pause };
    const readPart = (part: PartReference) => this.#readPart(part, sources);
    // A source whose copy is damaged counts as failed.
    const encoded = await readAny(sources, async (read) => {
      const bytes = await read(name, manifestKey);
      if (isRoot(bytes)) {
        this.#keepParts((await decodeRoot(bytes, options)).parts);
      }
      return loadManifest(bytes, { ...options, readPart });
    });
    this.#pendingParts.clear();
    const { manifest } = encoded;
    if (manifest.name === name && manifest.index === index) {
      newestManifest.recordFetched(encoded);
      return encoded;
    }
    throw new ProglogError(
      "corrupt",
      `Cannot read manifest ${name}: received ${manifest.name} at entry ${manifest.index}`,
    );
  }

  #listSources(home: Home): Source[] {
    const { peers, storage } = this.#parts;
    const fromPeer: Source = (name) => peers.fetchManifest(name);
    const fromArchive: Source = (name, toKey) =>
      storage.getArchive().get(toKey({ home, name }));
    // A new leader would otherwise wait for the peer that it has just replaced.
    return home === LOCAL ? [fromPeer] : [fromArchive, fromPeer];
  }

  /** Forgets the pending parts that a root does not list. */
  #keepParts(parts: readonly PartReference[]): void {
    const names = new Set(parts.map(({ name }) => name));
    this.#pendingParts = new Map(
      this.#pendingParts.entries().filter(([name]) => names.has(name)),
    );
  }

  async #readPart(part: PartReference, sources: Source[]): Promise<Uint8Array> {
    const { name } = part;
    const bytes = this.#pendingParts.get(name) ??
      await readAny(sources, async (read) => {
        const received = await read(name, partKey);
        checkPart(part, received, `part ${name} of a manifest`);
        return received;
      });
    this.#pendingParts.set(name, bytes);
    return bytes;
  }
}

function selectNewer(
  a: EncodedManifest,
  b: EncodedManifest | undefined,
): EncodedManifest {
  return b !== undefined && b.manifest.name > a.manifest.name ? b : a;
}

/**
 * Returns the result of the first source that does not fail, and moves that source
 * to the front, so that later reads do not wait for one that is down. Rejects with
 * the first error.
 */
async function readAny<T>(
  sources: Source[],
  read: (source: Source) => Promise<T>,
): Promise<T> {
  let firstError: ProglogError | undefined;
  for (const source of sources.slice()) {
    try {
      const result = await read(source);
      sources.unshift(...sources.splice(sources.indexOf(source), 1));
      return result;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      firstError ??= error;
    }
  }
  throw firstError;
}

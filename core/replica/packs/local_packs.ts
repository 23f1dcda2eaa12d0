/**
 * Keeps the pack files on this node's disk in line with its manifest: it removes
 * the packs that are no longer needed, and replaces missing or damaged ones with
 * copies from peers. A pack is dead if all its records have been deleted.
 */
import type { Sections } from "../../cluster/sections.ts";
import { crc32 } from "../../crc32.ts";
import { isProglogError, type ProglogError } from "../../errors.ts";
import type { Manifest, Pack } from "../../pack/manifest.ts";
import { LOCAL } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";
import { NO_PAUSE } from "../../pack/run.ts";
import { measureUsage, type PackUsage } from "../../pack/usage.ts";
import { sleep } from "../../time.ts";
import { TimeSlicer } from "../../time_slicer.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { ReplicaOptions } from "../types.ts";
import type { ManifestStore } from "./manifest_store.ts";
import type { PackStorage } from "./pack_storage.ts";
import type { PeerFiles } from "./peer_files.ts";
import type { PackCounters } from "./types.ts";

/** The dependencies of `LocalPacks`. */
export interface LocalPacksParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly missing: { readonly mayExist: boolean };
  readonly storage: PackStorage;
  readonly peers: PeerFiles;
  readonly checkpoints: Checkpoints;
  readonly counters: PackCounters;
  readonly signal: AbortSignal;
  /** Called when the set of damaged packs changes. */
  readonly onChange: () => void;
}

/** Maintains the pack files of a replica. */
export class LocalPacks {
  readonly #parts: LocalPacksParts;
  readonly #slicer: TimeSlicer;
  #usages: readonly PackUsage[] = [];
  /** The manifest and the deletions that `#usages` reflects. */
  #measuredKey = "";
  /** The dead packs whose removal has finished. */
  #removed: ReadonlySet<string> = new Set();
  #repairing: Promise<void> | undefined;
  #scrubbing: Promise<void> | undefined;

  constructor(parts: LocalPacksParts) {
    this.#parts = parts;
    this.#slicer = new TimeSlicer(parts.options);
    parts.storage.onDamage = (pack, cause) => {
      parts.onChange();
      if (parts.storage.mayBeDead(pack)) return;
      parts.options.watcher.warn?.("found a missing or damaged pack", cause, {
        pack: pack.name,
      });
    };
  }

  /** The usage of each pack, as of the last call of `measure`. */
  get usages(): readonly PackUsage[] {
    return this.#usages;
  }

  /** Measures the usage of the current manifest's packs. */
  async measure(): Promise<readonly PackUsage[]> {
    const { manifests, sections: { logs } } = this.#parts;
    for (;;) {
      const manifest = manifests.current;
      if (manifest.packs.size === 0) return this.#usages = [];
      const { logCount, offsetSum } = logs.deletionMark;
      const key = `${manifest.name} ${logCount} ${offsetSum}`;
      if (key === this.#measuredKey) return this.#usages;
      const pause = () => this.#slicer.yieldIfDue();
      const usages = await measureUsage(manifest, { starts: logs, pause });
      if (manifests.current !== manifest) continue;
      this.#measuredKey = key;
      return this.#usages = usages;
    }
  }

  /** Removes the dead packs from the disk. */
  async removeDead(): Promise<void> {
    const { sections, checkpoints, storage } = this.#parts;
    // After a skipped command, the state may lack a log that exists.
    if (sections.isSuspended) return;
    const dead = (await this.measure())
      .filter(({ pack, extentCount }) => extentCount === 0 && isLocal(pack))
      .map(({ pack }) => pack);
    const names = new Set(dead.map(({ name }) => name));
    if (names.isSubsetOf(this.#removed) || sections.isSuspended) return;
    if (!await checkpoints.syncApplied()) return;
    // Reads continue during the removal, and must not report these packs as lost.
    storage.removedDead = names;
    await this.#remove((name) => names.has(name));
    this.#removed = names;
  }

  /**
   * Removes the packs that neither this node's manifests nor `target` list. No
   * job may be running. While records may be missing, it removes nothing and
   * resolves to false, because the manifest that lists their packs may be lost.
   */
  async removeUnlisted(target?: Manifest): Promise<boolean> {
    const { manifests, missing } = this.#parts;
    if (missing.mayExist) return false;
    await this.#remove((name) =>
      ![manifests.stored.manifest, manifests.staged?.manifest, target]
        .some((manifest) => manifest?.packs.has(name))
    );
    return true;
  }

  #remove(isObsolete: (name: string) => boolean): Promise<void> {
    const { storage, options: { scheduler }, signal } = this.#parts;
    return storage.files.remove(isObsolete, () => sleep(scheduler, 0, signal));
  }

  /** Records the live packs that are not on the disk as damaged. */
  async findMissing(): Promise<void> {
    const { storage } = this.#parts;
    const usages = await this.measure();
    const present = storage.files.list();
    for (const { pack, extentCount } of usages) {
      if (extentCount === 0 || !isLocal(pack) || present.has(pack.name)) {
        continue;
      }
      const error = damagedPackError(pack, "this node does not have it");
      storage.handleFailure(pack, error);
    }
  }

  /** Attempts once to replace each damaged pack. Concurrent calls share a round. */
  repair(): Promise<void> {
    if (this.#parts.storage.damaged.size === 0) return Promise.resolve();
    return this.#repairing ??= this.#repairAll()
      .finally(() => this.#repairing = undefined);
  }

  async #repairAll(): Promise<void> {
    const { storage, onChange, signal } = this.#parts;
    const live = new Map(
      (await this.measure()).filter(({ extentCount }) => extentCount > 0)
        .map(({ pack }) => [pack.name, pack]),
    );
    for (const name of [...storage.damaged]) {
      const pack = live.get(name);
      if (signal.aborted) return;
      if (pack !== undefined && !await this.#tryRepair(pack)) continue;
      storage.damaged.delete(name);
      storage.reader.cache.clearFailures();
      onChange();
    }
  }

  /** Reports whether a pack is intact again. */
  async #tryRepair(pack: Pack): Promise<boolean> {
    const { peers, counters, manifests, storage, signal } = this.#parts;
    const { watcher } = this.#parts.options;
    try {
      // An operator may have put the pack back, or its read failed only once.
      const damage = await this.#verify(pack, Infinity);
      if (signal.aborted) return false;
      if (damage === undefined) return true;
      if (!isLocal(pack)) return false;
      await peers.copyPack(pack, NO_PAUSE);
      // The pack may have become obsolete during the copy.
      await this.#remove((name) =>
        name === pack.name &&
        (!manifests.stored.manifest.packs.has(name) ||
          storage.removedDead.has(name))
      );
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return false;
    }
    counters.repairs += 1;
    counters.copiedBytes += pack.sizeBytes;
    watcher.warn?.("repaired a pack", undefined, { pack: pack.name });
    return true;
  }

  /**
   * Reads a pack at a limited rate, and returns the damage that it finds, if
   * any. It returns early if the replica stops.
   */
  async #verify(
    pack: Pack,
    bytesPerSecond: number,
  ): Promise<ProglogError | undefined> {
    const { storage, options: { scheduler }, signal } = this.#parts;
    const { chunkBytes } = storage.limits;
    let checksum = 0;
    try {
      for (let position = 0; position < pack.sizeBytes;) {
        const length = Math.min(chunkBytes, pack.sizeBytes - position);
        const bytes = await storage.read(pack, { position, length });
        checksum = crc32(bytes, checksum);
        position += length;
        await sleep(scheduler, 1_000 * length / bytesPerSecond, signal);
        if (signal.aborted) return undefined;
      }
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      return error;
    }
    if (checksum === pack.checksum) return undefined;
    return damagedPackError(pack, "its checksum does not match");
  }

  /**
   * Starts to scrub the local packs, unless that is disabled or under way. It
   * reads them slowly, so that damage is found while a peer has an intact copy.
   */
  scrub(): Promise<void> | undefined {
    const { scrub } = this.#parts.options;
    if (scrub === undefined || this.#usages.length === 0) return undefined;
    return this.#scrubbing ??= this.#scrubAll(scrub)
      .finally(() => this.#scrubbing = undefined);
  }

  async #scrubAll(
    { bytesPerSecond, pauseMs }: NonNullable<ReplicaOptions["scrub"]>,
  ): Promise<void> {
    const { storage, options: { scheduler }, signal } = this.#parts;
    for (const { pack } of this.#usages) {
      if (!isLocal(pack) || storage.removedDead.has(pack.name)) continue;
      const damage = await this.#verify(pack, bytesPerSecond);
      if (signal.aborted) return;
      if (damage !== undefined) storage.handleFailure(pack, damage);
    }
    await sleep(scheduler, pauseMs, signal);
  }

  /** Resolves when no repair or scrub is running. */
  async waitUntilIdle(): Promise<void> {
    await Promise.allSettled([this.#repairing, this.#scrubbing]);
  }
}

function isLocal({ home }: Pack): boolean {
  return home === LOCAL;
}

/**
 * Keeps the pack files on this node's disk in line with its manifest: it removes
 * the packs that are no longer needed, and replaces missing or damaged ones with
 * copies from peers. A pack is dead if all its records have been deleted.
 */
import type { Sections } from "../../cluster/sections.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { isProglogError, type ProglogError } from "../../errors.ts";
import { Manifest, type Pack } from "../../pack/manifest.ts";
import { LOCAL } from "../../pack/names.ts";
import { damagedPackError } from "../../pack/pack_format.ts";
import { NO_PAUSE, type Pause, pausePeriodically } from "../../pack/run.ts";
import {
  listByHome,
  NO_USAGES,
  type Usages,
  UsageTracker,
} from "../../pack/usage_tracker.ts";
import { sleep } from "../../timing/time.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { Passes, PassPosition } from "../tasks/passes.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions, ScrubOptions } from "../types.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { PeerFiles } from "./peer_files.ts";
import type { PackCounters } from "./types.ts";

/**
 * The number of older packs whose files are checked for existence with each new
 * manifest.
 */
const OLD_PACKS_PER_SEARCH = 512;
/** The number of damaged packs above which further ones are not logged. */
const DAMAGE_WARNINGS_MAX = 100;

const SCRUB_TASK = "pack_scrub";
/** The delay of the first scrub, which must make progress even between frequent restarts. */
const SCRUB_START_DELAY_MS = 1_000;

/** The part of a pack that has been read. */
type ReadProgress = Pick<PassPosition, "readBytes" | "checksum">;

const UNREAD: ReadProgress = { readBytes: 0, checksum: 0 };

/** The dependencies of `LocalPacks`. */
export interface LocalPacksParts {
  readonly options: ReplicaOptions;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly installer: { readonly isResetting: boolean };
  readonly missing: { readonly mayExist: boolean };
  readonly storage: PackStorage;
  readonly peers: PeerFiles;
  readonly space: DiskSpace;
  readonly checkpoints: Checkpoints;
  readonly counters: PackCounters;
  readonly tasks: TaskScheduler;
  readonly passes: Passes;
  readonly signal: AbortSignal;
  /** Called when the set of damaged packs changes. */
  readonly onChange: () => void;
}

/** Maintains the pack files of a replica. */
export class LocalPacks {
  readonly #parts: LocalPacksParts;
  readonly #pause: Pause;
  readonly #tracker: UsageTracker;
  #usages = NO_USAGES;
  /** The manifest and the deletions that `#usages` reflects. */
  #measuredKey = "";
  #measuring: Promise<void> | undefined;
  /** The dead packs whose removal has finished. */
  #removed = NO_USAGES.dead;
  /**
   * The pack files that may be absent from the manifest `#compared`. All other
   * files are known to be listed in it.
   */
  readonly #maybeUnlisted = new Set<string>();
  #compared = new Manifest();
  /** The live packs at the last search for missing files, and where it stopped. */
  #searched = { live: NO_USAGES.live, nextName: "" };
  readonly #repairTask: Task;
  readonly #scrubTask: Task | undefined;
  /** The number of chunks and parts that repairs and scrubs have checked. */
  #checkedCount = 0;

  constructor(parts: LocalPacksParts) {
    const { storage, options, manifests, tasks } = this.#parts = parts;
    this.#pause = () => options.timeSlicer.yieldIfDue();
    this.#tracker = new UsageTracker(storage.limits);
    storage.onDamage = (pack, cause) => {
      parts.onChange();
      if (storage.damaged.size > DAMAGE_WARNINGS_MAX) return;
      if (storage.mayBeDead(pack)) return;
      options.watcher.warn?.("found a missing or damaged pack", cause, {
        pack: pack.name,
      });
    };
    this.#repairTask = tasks.add({
      name: "pack repair",
      isDue: () => storage.damaged.size > 0,
      run: () => this.#repairAll(),
      getProgress: () => this.#checkedCount + parts.counters.repairs,
    });
    const { scrub } = options;
    this.#scrubTask = options.packs && scrub && tasks.add({
      name: "pack scrub",
      isDue: () => manifests.current.packs.size > 0,
      run: () => this.#scrubAll(scrub),
      getProgress: () => this.#checkedCount,
    });
    this.#scrubTask?.wake(SCRUB_START_DELAY_MS);
  }

  /** The usage of the packs, as of the last call of `measure`. */
  get usages(): Usages {
    return this.#usages;
  }

  /**
   * Measures the usage of the current manifest's packs. While a snapshot is being
   * installed, it returns the last result: the manifest is replaced before the
   * state, so the logs that only the snapshot has would count as deleted.
   */
  async measure(): Promise<Usages> {
    const { manifests, installer } = this.#parts;
    while (this.#measuring !== undefined) await this.#measuring;
    if (installer.isResetting) return this.#usages;
    const { stored } = manifests;
    const key = this.#getUsageKey();
    if (key === this.#measuredKey) return this.#usages;
    await (this.#measuring = this.#update(key)
      .finally(() => this.#measuring = undefined));
    return manifests.stored === stored ? this.#usages : await this.measure();
  }

  /** Returns a cache key that changes whenever the usages may have changed. */
  #getUsageKey(): string {
    const { manifests: { current }, sections: { logs } } = this.#parts;
    if (current.packs.size === 0) return "";
    const { logCount, offsetSum } = logs.deletionMark;
    return `${current.name} ${logCount} ${offsetSum}`;
  }

  async #update(key: string): Promise<void> {
    const { manifests: { current }, sections: { logs: starts } } = this.#parts;
    const pause = this.#pause;
    this.#usages = await this.#tracker.update(current, { starts, pause });
    this.#measuredKey = key;
  }

  /** Removes the dead packs from the disk. */
  async removeDead(): Promise<void> {
    const { sections, checkpoints, storage } = this.#parts;
    // After a skipped command, the state may lack a log that exists.
    if (sections.isSuspended) return;
    const { dead } = await this.measure();
    const step = pausePeriodically(this.#pause);
    const names = new Set<string>();
    const added: string[] = [];
    for (const usage of listByHome(dead, LOCAL)) {
      await step();
      names.add(usage.pack.name);
      if (!this.#removed.get(usage)) added.push(usage.pack.name);
    }
    if (added.length === 0 || sections.isSuspended) return;
    if (!await checkpoints.syncApplied()) return;
    // Reads continue during the removal, and must not report these packs as lost.
    storage.removedDead = names;
    await this.#remove(added);
    this.#removed = dead;
  }

  /**
   * Removes the packs that neither this node's manifests nor `target` list. No
   * job may be running. While records may be missing, it removes nothing and
   * resolves to false, because the manifest that lists their packs may be lost.
   */
  async removeUnlisted(target?: Manifest): Promise<boolean> {
    if (this.#parts.missing.mayExist) return false;
    await this.#collectUnlisted();
    await this.#remove(this.#takeUnlisted(target));
    return true;
  }

  /** Updates `#maybeUnlisted` with the new files and the current manifest. */
  async #collectUnlisted(): Promise<void> {
    const { manifests: { stored: { manifest } }, storage } = this.#parts;
    const step = pausePeriodically(this.#pause);
    const { packs } = this.#compared.tables;
    for (const { before, after } of packs.diff(manifest.tables.packs)) {
      await step();
      if (after === undefined && isLocal(before!)) {
        this.#maybeUnlisted.add(before!.name);
      }
      if (after !== undefined) this.#maybeUnlisted.delete(after.name);
    }
    this.#compared = manifest;
    for (const name of storage.files.takeNewNames()) {
      await step();
      if (!manifest.packs.has(name)) this.#maybeUnlisted.add(name);
    }
  }

  async *#takeUnlisted(target: Manifest | undefined): AsyncGenerator<string> {
    const { manifests } = this.#parts;
    const step = pausePeriodically(this.#pause);
    for (const name of this.#maybeUnlisted) {
      await step();
      // A snapshot may be installed during each pause.
      const isListed = [
        manifests.stored.manifest,
        manifests.staged?.manifest,
        target,
      ].some((manifest) => manifest?.packs.has(name));
      if (isListed) continue;
      yield name;
      this.#maybeUnlisted.delete(name);
    }
  }

  #remove(names: Iterable<string> | AsyncIterable<string>): Promise<void> {
    const { storage, options: { timeSlicer } } = this.#parts;
    return storage.files.remove(
      names,
      () => timeSlicer.nextTurn("maintenance"),
    );
  }

  /**
   * Records live packs that are not on the disk as damaged. It looks for all new
   * packs, and for some old ones in rotation.
   */
  async findMissing(): Promise<void> {
    const { live } = await this.measure();
    const step = pausePeriodically(this.#pause);
    for (const { before, after } of this.#searched.live.diff(live)) {
      await step();
      if (before === undefined) this.#checkPresent(after!.pack);
    }
    const old = listByHome(live, LOCAL, this.#searched.nextName)
      .take(OLD_PACKS_PER_SEARCH).toArray();
    for (const { pack } of old) {
      await step();
      this.#checkPresent(pack);
    }
    const nextName = old[OLD_PACKS_PER_SEARCH - 1]?.pack.name ?? "";
    this.#searched = { live, nextName };
  }

  #checkPresent(pack: Pack): void {
    const { storage } = this.#parts;
    if (!isLocal(pack) || storage.files.has(pack.name)) return;
    const error = damagedPackError(pack, "this node does not have it");
    storage.handleFailure(pack, error);
  }

  /** Attempts once to replace each damaged pack. Concurrent calls share a round. */
  repair(): Promise<void> {
    if (this.#parts.storage.damaged.size === 0) return Promise.resolve();
    return this.#repairTask.run();
  }

  async #repairAll(): Promise<void> {
    const { storage, manifests, onChange, signal } = this.#parts;
    const names = [...storage.damaged];
    await this.measure();
    for (const name of names) {
      await this.#pause();
      if (signal.aborted) return;
      const pack = manifests.current.packs.get(name);
      const isLive = pack !== undefined &&
        this.#usages.live.get({ pack }) !== undefined;
      if (isLive && !await this.#tryRepair(pack)) continue;
      storage.clearDamage(name);
      onChange();
    }
  }

  /** Reports whether a pack is intact again. */
  async #tryRepair(pack: Pack): Promise<boolean> {
    const { peers, counters, manifests, storage, signal } = this.#parts;
    const { watcher } = this.#parts.options;
    try {
      // An operator may have put the pack back, or its read failed only once.
      const damage = await this.#verify(pack, { bytesPerSecond: Infinity });
      if (signal.aborted) return false;
      if (damage === undefined) return true;
      if (!isLocal(pack)) return false;
      await peers.copyPack(pack, NO_PAUSE);
      // The pack may have become obsolete during the copy.
      const isObsolete = !manifests.stored.manifest.packs.has(pack.name) ||
        storage.removedDead.has(pack.name);
      if (isObsolete) await this.#remove([pack.name]);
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
    { bytesPerSecond, start = UNREAD, onProgress }: {
      readonly bytesPerSecond: number;
      readonly start?: ReadProgress;
      readonly onProgress?: (progress: ReadProgress) => void;
    },
  ): Promise<ProglogError | undefined> {
    const { storage, options: { scheduler }, signal } = this.#parts;
    const { chunkBytes } = storage.limits;
    let { checksum } = start;
    try {
      for (let position = start.readBytes; position < pack.sizeBytes;) {
        const length = Math.min(chunkBytes, pack.sizeBytes - position);
        const bytes = await storage.read(pack, { position, length });
        checksum = crc32(bytes, checksum);
        position += length;
        onProgress?.({ readBytes: position, checksum });
        this.#checkedCount += 1;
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
   * Scrubs the parts of the manifest and the local packs, and resolves to the pause
   * before the next pass. It reads them slowly, so that damage is found while there
   * is an intact copy. It continues a pass that a restart has interrupted.
   */
  async #scrubAll({ bytesPerSecond, pauseMs }: ScrubOptions): Promise<number> {
    const { storage, manifests, passes, signal } = this.#parts;
    passes.track(SCRUB_TASK, () => manifests.current.packs.size > 0);
    const resumed = passes.getPosition(SCRUB_TASK);
    if (resumed === undefined) await this.#scrubParts(bytesPerSecond);
    const { live } = await this.measure();
    // Names sort by age, and a manifest is newer than its packs.
    const last = resumed?.last ?? manifests.current.name;
    for (const { pack } of listByHome(live, LOCAL, resumed?.next)) {
      if (signal.aborted || (resumed !== undefined && pack.name > last)) break;
      if (storage.removedDead.has(pack.name)) continue;
      const damage = await this.#verify(pack, {
        bytesPerSecond,
        start: pack.name === resumed?.next ? resumed : UNREAD,
        onProgress: (progress) =>
          passes.setPosition(SCRUB_TASK, {
            ...progress,
            next: pack.name,
            last,
          }),
      });
      if (damage !== undefined && !signal.aborted) {
        storage.handleFailure(pack, damage);
      }
    }
    if (!signal.aborted) passes.complete(SCRUB_TASK);
    return pauseMs;
  }

  /** Rewrites the damaged parts of the manifest, which this node has in memory. */
  async #scrubParts(bytesPerSecond: number): Promise<void> {
    const { manifests, space, options, signal } = this.#parts;
    for (const part of manifests.stored.parts ?? []) {
      if (signal.aborted) return;
      this.#checkedCount += 1;
      const details = { part: part.name };
      try {
        if (await manifests.repairPart(part, space)) {
          options.watcher.warn?.(
            "repaired a part of the manifest",
            undefined,
            details,
          );
        }
      } catch (error) {
        if (!isProglogError(error)) throw error;
        options.watcher.warn?.(
          "cannot check a part of the manifest",
          error,
          details,
        );
      }
      await sleep(
        options.scheduler,
        2_000 * part.sizeBytes / bytesPerSecond,
        signal,
      );
    }
  }

  /** Prevents further repairs and scrubs. `signal` ends those in progress. */
  stop(): void {
    this.#repairTask.stop();
    this.#scrubTask?.stop();
  }
}

function isLocal({ home }: Pack): boolean {
  return home === LOCAL;
}

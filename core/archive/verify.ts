/**
 * Checks that a cluster can be restored from its archive. It only reads, and may
 * run while the cluster uploads and deletes objects.
 */
import { crc32 } from "../bytes/crc32.ts";
import { getLiveRange, type Manifest, type Pack } from "../pack/manifest.ts";
import {
  damagedPackError,
  decodePackIndex,
  decodeStoredBlock,
  getIndexRange,
} from "../pack/pack_format.ts";
import { NO_PAUSE, type Pause } from "../pack/run.ts";
import {
  describeRanges,
  getEarlierPeriods,
  isHiddenByStepBack,
} from "./catalog.ts";
import { readManifest, type Reference } from "./manifests.ts";
import { getObjectName, isObjectError, type ListedObject } from "./objects.ts";
import { planRestore } from "./restore_plan.ts";
import { type Defect, readObject, type Survey, Surveyor } from "./survey.ts";
import type {
  ArchiveProblem,
  ArchiveReport,
  LostRange,
  VerifyArchiveOptions,
} from "./types.ts";

/** Maximum number of packs whose lost records are looked up. */
const LOST_PACKS_MAX = 100;

/** An object and the check that rejects if it is missing or damaged. */
interface ObjectCheck extends ListedObject {
  readonly run: () => Promise<void>;
}

/**
 * Checks that the latest state can be restored, and that every object that a
 * restore or a read needs exists with its size. With `deep`, it also reads every
 * object. It rejects if the archive cannot be accessed, because that says nothing
 * about the objects.
 */
export function verifyArchive(
  options: VerifyArchiveOptions,
): Promise<ArchiveReport> {
  return new Verification(options).run();
}

class Verification {
  readonly #options: VerifyArchiveOptions;
  readonly #pause: Pause;
  readonly #surveyor: Surveyor;
  /** The last manifest that was read to find a pack. */
  #lastManifest: Manifest | undefined;

  constructor(options: VerifyArchiveOptions) {
    this.#options = options;
    this.#pause = options.pause ?? NO_PAUSE;
    this.#surveyor = new Surveyor(options.clusterId);
  }

  async run(): Promise<ArchiveReport> {
    const { deep, nowMs } = this.#options;
    let survey = await this.#survey();
    const checks = await this.#createChecks(survey);
    const packCount = checks.length - survey.chains.points.length -
      survey.chains.tails.length;
    if (deep) await this.#runChecks(checks);
    // The cluster may have replaced or swept an object since the first listing.
    if (deep || !isIntact(survey)) survey = await this.#survey();
    const ranges = survey.restorable.getRanges(nowMs);
    const range = ranges.at(-1);
    const oldestMs = range?.points[0]?.timeMs ?? 0;
    const times = isHiddenByStepBack(oldestMs, this.#options)
      ? undefined
      : range;
    return {
      problems: await this.#describeProblems(survey),
      restorePointCount: survey.chains.points.length,
      tailCount: survey.chains.tails.length,
      packCount,
      sizeBytes: sumSizes(checks),
      restorableIndex: range?.lastIndex ?? 0,
      restorableFromMs: times?.fromMs,
      restorableToMs: times?.toMs,
      earlierPeriods: times === undefined ? [] : getEarlierPeriods(ranges),
    };
  }

  #survey(): Promise<Survey> {
    const { store, getCurrent } = this.#options;
    const current = getCurrent?.();
    return this.#surveyor.run({
      store,
      current,
      pause: this.#pause,
      readsUnreceipted: true,
    });
  }

  /** Returns a check for each object that holds records. */
  async #createChecks({ chains }: Survey): Promise<ObjectCheck[]> {
    const { store } = this.#options;
    const checks: ObjectCheck[] = [...chains.points, ...chains.tails]
      .map((object) => ({ ...object, run: () => readObject(store, object) }));
    const byManifest = new Map<string, ObjectCheck[]>();
    for (const reference of this.#surveyor.references.values()) {
      await this.#pause();
      const { key, kind, sizeBytes, lastManifest } = reference;
      if (kind !== "pack") continue;
      if (!byManifest.has(lastManifest)) byManifest.set(lastManifest, []);
      byManifest.get(lastManifest)!.push({
        key,
        sizeBytes,
        run: () => this.#checkPack(reference),
      });
    }
    // In this order, each manifest is read once.
    return checks.concat(...byManifest.values());
  }

  async #runChecks(checks: readonly ObjectCheck[]): Promise<void> {
    const total = { totalObjects: checks.length, totalBytes: sumSizes(checks) };
    let doneBytes = 0;
    for (const [n, { key, sizeBytes, run }] of checks.entries()) {
      await this.#pause();
      await run().catch((error) => {
        if (!isObjectError(error)) throw error;
        // The next survey sees for itself whether an object is still missing.
        if (error.code === "corrupt") this.#surveyor.markDamaged(key, error);
      });
      doneBytes += sizeBytes;
      this.#options.onProgress?.({ ...total, doneObjects: n + 1, doneBytes });
    }
  }

  async #checkPack({ key, lastManifest }: Reference): Promise<void> {
    const { store, compression } = this.#options;
    const manifest = await this.#loadManifest(lastManifest);
    const pack: Pack | undefined = manifest?.packs.get(getObjectName(key));
    if (pack === undefined) return;
    const bytes = await store.get(key);
    if (crc32(bytes) !== pack.checksum) {
      throw damagedPackError(pack, "its checksum does not match");
    }
    const { position, length } = getIndexRange(pack);
    const index = bytes.subarray(position, position + length);
    for (const info of decodePackIndex(pack, index)) {
      const end = info.position + info.storedBytes;
      const stored = bytes.subarray(info.position, end);
      await decodeStoredBlock(stored, { pack, info, compression });
      await this.#pause();
    }
  }

  async #describeProblems(survey: Survey): Promise<ArchiveProblem[]> {
    const problems = this.#findChainProblems(survey);
    let packCount = 0;
    for (const defect of survey.defects) {
      const { kind, key, message } = defect;
      const isLookedUp = defect.role === "pack" &&
        ++packCount <= LOST_PACKS_MAX;
      problems.push({
        kind,
        key,
        message,
        lost: isLookedUp ? await this.#findLost(defect) : [],
      });
    }
    return problems;
  }

  /** Returns the problem of entries that the latest state lacks, unless a defect explains it. */
  #findChainProblems(
    { chains, restorable, defects }: Survey,
  ): ArchiveProblem[] {
    const { clusterId, nowMs } = this.#options;
    if (defects.some(({ role }) => role === "tail" || role === "point")) {
      return [];
    }
    if (planRestore(chains, { kind: "latest" }) !== undefined) return [];
    const newest = chains.points.at(-1);
    const message = newest === undefined
      ? "The archive has no restore point yet"
      : `The archive lacks entry ${chains.findEnd(newest.endIndex) + 1}; ${
        describeRanges(restorable.getRanges(nowMs))
      }`;
    const key = `${clusterId}/${newest === undefined ? "bases" : "tail"}/`;
    return [{ kind: "incomplete", key, message, lost: [] }];
  }

  /**
   * Returns the records in a pack. There are none if the running node has since
   * deleted or rewritten them, because only earlier states then need the pack.
   */
  async #findLost(defect: Defect): Promise<LostRange[]> {
    if (defect.role !== "pack") return [];
    const current = this.#options.getCurrent?.();
    const { key, lastManifest } = defect;
    const manifest =
      current !== undefined && current.stored.manifest.name >= lastManifest
        ? current.stored.manifest
        : await this.#loadManifest(lastManifest);
    const packName = getObjectName(key);
    const lost: LostRange[] = [];
    for (const [logId, { extents }] of manifest?.logs ?? []) {
      await this.#pause();
      for (const extent of extents) {
        if (extent.pack.name !== packName) continue;
        const range = current ? getLiveRange(extent, current.starts) : extent;
        if (range === undefined) continue;
        const { fromOffset, endOffset } = range;
        lost.push({ logId, fromOffset, endOffset });
      }
    }
    return lost;
  }

  /** Resolves to a manifest, or to undefined if a sweep has deleted it. */
  async #loadManifest(name: string): Promise<Manifest | undefined> {
    if (this.#lastManifest?.name === name) return this.#lastManifest;
    const current = this.#options.getCurrent?.().stored.manifest;
    if (current?.name === name) return this.#lastManifest = current;
    try {
      const { manifest } = await readManifest(this.#options, name, this.#pause);
      return this.#lastManifest = manifest;
    } catch (error) {
      if (!isObjectError(error)) throw error;
      return undefined;
    }
  }
}

function isIntact({ defects, restorable }: Survey): boolean {
  return defects.length === 0 &&
    planRestore(restorable, { kind: "latest" }) !== undefined;
}

function sumSizes(objects: readonly ListedObject[]): number {
  return objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

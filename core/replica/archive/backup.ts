/**
 * Uploads a leader's committed entries and restore points. It derives its work
 * from a listing of the archive, so a new leader continues where the last one
 * stopped. If entries were dropped before their upload, a new restore point
 * starts a new chain.
 *
 * Invariants:
 * 1. A restore point is written after its manifest and its entries.
 * 2. Its manifest is the last published one, and lists no local packs.
 * 3. Its `baseIndex` and `endIndex` are not below those of any listed restore
 *    point, because a sweep may be deleting the entries before them.
 * 4. An entry is uploaded only after the claim has advanced past it, and so after
 *    it is durable on a majority of the voters.
 * 5. No chain crosses the floor of the claim.
 *
 * A segment waits only briefly for its upload, because a slow archive must not fill the
 * disk with deleted records.
 */
import { Catalog, isInFuture } from "../../archive/catalog.ts";
import { writeManifest } from "../../archive/manifests.ts";
import {
  encodeRestorePoint,
  type IndexRange,
  type ListedObject,
  receiptKey,
  type RestorePoint,
  restorePointKey,
  type Tail,
  tailKey,
} from "../../archive/objects.ts";
import type { ArchiveCounters } from "../../archive/types.ts";
import { assert } from "../../assert.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Log } from "../../log/log.ts";
import { isStoreFull } from "../../object_store.ts";
import type { EncodedManifest } from "../../pack/manifest_codec.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PackManager } from "../packs/pack_manager.ts";
import type { PackStorage } from "../pack_store/pack_storage.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { SnapshotStore } from "../stored/snapshot_store.ts";
import type { ReplicaOptions } from "../types.ts";
import type { Claim } from "./claim.ts";
import {
  advanceSnapshot,
  type EncodedEntries,
  type EntrySource,
  readCommitted,
} from "./entry_source.ts";
import type { ArchiveTerm } from "./term.ts";

/** The number of small tail objects that are merged into one. */
const MERGE_COUNT = 32;
/**
 * The size of the entries that justify a new restore point, as a multiple of the
 * size of the last one.
 */
const POINT_COST_FACTOR = 4;

/** The dependencies of `Backup`. */
export interface BackupParts {
  readonly term: ArchiveTerm;
  readonly claim: Claim;
  readonly log: Log;
  readonly sections: Sections;
  readonly options: ReplicaOptions;
  readonly snapshots: SnapshotStore;
  readonly pendingEntries: PendingEntries;
  readonly manifests: ManifestStore;
  readonly storage: PackStorage;
  readonly packs: Pick<PackManager, "lastError">;
  readonly missing: MissingRecords;
  readonly counters: ArchiveCounters;
}

/** The entries that the backup believes the archive to hold without a hole. */
export interface Chain {
  /** The entry after which they start. A restore point leads up to them. */
  readonly fromIndex: number;
  readonly lastIndex: number;
  /** The time of the last object. */
  readonly toMs: number;
}

/** The defects that an inspection has found. */
export interface Repair {
  /** The tail objects that are to be uploaded again. */
  readonly tails: readonly IndexRange[];
  /** Whether the manifest of the anchor is missing or damaged. */
  readonly lacksManifest: boolean;
  /** The objects that must not be relied on, although they may be listed. */
  readonly damagedKeys: ReadonlySet<string>;
}

/** A restore point that has not been uploaded yet. */
interface Draft {
  readonly point: RestorePoint;
  readonly bytes: Uint8Array;
  readonly stored: EncodedManifest;
  /** Whether the job that published the manifest wrote it under this prefix. */
  readonly isManifestUploaded: boolean;
}

/** The backup of one leader's term. */
export class Backup {
  /** The chain of the newest restore point, if it is complete. */
  chain: Chain | undefined;
  /** A counter that grows with each restore point and each completed repair. */
  revision = 0;
  /** The number of restore points that this leader has written. */
  pointCount = 0;
  /** Whether each new manifest gets a restore point, whatever that costs. */
  wantsPointPerManifest = false;
  /** Whether the last round failed because the store is full. */
  isStoreFull = false;
  readonly #parts: BackupParts;
  readonly #source: EntrySource;
  /** The known objects, except for the tail objects before the last restore point. */
  #catalog = new Catalog([], []);
  #needsListing = true;
  /** The last restore point that this leader has written, and the monotonic time of that. */
  #written: { readonly point: RestorePoint; readonly atMs: number } | undefined;
  #bytesSinceWritten = 0;
  #repair: Repair | undefined;

  constructor(parts: BackupParts) {
    const { log, sections, term } = parts;
    this.#parts = parts;
    this.#source = {
      log,
      sections,
      slicer: parts.options.timeSlicer,
      checkLeadership: term.check,
      pause: term.pause,
    };
  }

  /** The newest known restore point, if its chain is complete. */
  get anchor(): RestorePoint | undefined {
    return this.chain && this.#catalog.points.at(-1);
  }

  /** The last entry of the chain, or 0. */
  get backedUpIndex(): number {
    return this.chain?.lastIndex ?? 0;
  }

  /** Whether a repair is waiting for the next round. */
  get needsRepair(): boolean {
    return this.#repair !== undefined;
  }

  /** The size at which a tail object is complete. */
  get tailBytes(): number {
    return this.#parts.storage.limits.packBytes / 2;
  }

  /** Makes the next round list the archive again, and replace defective objects. */
  repair(repair: Repair): void {
    this.#repair = repair;
    this.#needsListing = true;
  }

  /**
   * Uploads the applied entries, and a restore point if one is needed, is cheap,
   * or has been outdated for `pointAgeMaxMs`. Resolves to whether all entries
   * that were applied at the start are in the chain.
   */
  async run(pointAgeMaxMs: number): Promise<boolean> {
    try {
      const isComplete = await this.#run(pointAgeMaxMs, this.#repair);
      this.isStoreFull = false;
      return isComplete;
    } catch (error) {
      this.isStoreFull ||= isStoreFull(error);
      throw error;
    }
  }

  async #run(
    pointAgeMaxMs: number,
    repair: Repair | undefined,
  ): Promise<boolean> {
    const { pendingEntries, claim, packs } = this.#parts;
    if (this.#needsListing) await this.#list(repair);
    const draft = this.#isPointDue(pointAgeMaxMs)
      ? await this.#draftPoint()
      : undefined;
    const point = draft?.point ?? this.#catalog.points.at(-1);
    if (point === undefined || point.endIndex < claim.floorIndex) return false;
    const lastIndex = pendingEntries.applied.index;
    if (!draft && !repair && this.backedUpIndex >= lastIndex) return true;
    // Packs need less space than the entries with which a new chain would fill it.
    const isNewChain = point.endIndex > this.backedUpIndex ||
      this.chain === undefined;
    if (isNewChain && isStoreFull(packs.lastError)) throw packs.lastError;
    if (!await claim.advance()) return false;
    if (!await this.#uploadTails(point.endIndex, lastIndex)) return false;
    if (draft !== undefined) await this.#uploadPoint(draft, repair);
    if (repair !== undefined) await this.#finishRepair(repair, point);
    await this.#mergeTails();
    return this.backedUpIndex >= lastIndex;
  }

  async #list(repair: Repair | undefined): Promise<void> {
    const { term, claim } = this.#parts;
    await claim.check();
    const listed = await Catalog.load(term.archive);
    const { points, tails } = listed.without(repair?.damagedKeys ?? new Set());
    this.#needsListing = this.#repair !== repair;
    this.chain = undefined;
    this.#setCatalog(points, tails);
    if (
      repair?.lacksManifest || points.at(-1)?.key !== this.#written?.point.key
    ) {
      this.#written = undefined;
    }
  }

  #setCatalog(points: readonly RestorePoint[], tails: readonly Tail[]): void {
    const newest = points.at(-1);
    const endIndex = newest?.endIndex ?? 0;
    const catalog = this.#catalog = new Catalog(
      points,
      tails.filter(({ lastIndex }) => lastIndex > endIndex),
    );
    const lastTail = catalog.getTailsAfter(endIndex).at(-1);
    const lastIndex = lastTail?.lastIndex ?? endIndex;
    const previous = this.chain;
    // A restore point from a clock that was ahead must not hide the times of later tails.
    const nowMs = this.#parts.options.clock.wallMs();
    const isAhead = lastTail !== undefined &&
      isInFuture(newest?.timeMs ?? 0, nowMs);
    this.chain = newest === undefined || lastIndex < newest.validIndex
      ? undefined
      : {
        fromIndex: previous && endIndex <= previous.lastIndex
          ? previous.fromIndex
          : endIndex,
        lastIndex,
        toMs: Math.max(isAhead ? 0 : newest.timeMs, lastTail?.timeMs ?? 0),
      };
  }

  #isPointDue(ageMaxMs: number): boolean {
    const { snapshots, manifests, log, term, claim } = this.#parts;
    if (this.#written === undefined) return true;
    const { point, atMs } = this.#written;
    const hasHole = this.#catalog.findEnd(point.endIndex) + 1 < log.firstIndex;
    if (hasHole || point.endIndex < claim.floorIndex) return true;
    const { manifest, bytes } = manifests.stored;
    const { lastIncluded, sections } = snapshots.current;
    const hasNewManifest = manifest.name !== point.manifestName;
    if (hasNewManifest && this.wantsPointPerManifest) return true;
    if (!hasNewManifest && lastIncluded.index <= point.baseIndex) return false;
    const costBytes = sections.length + bytes.length;
    // Packing can catch up long after the last append, and then shortens a
    // restore although no entry has been uploaded.
    const savedBytes = this.#sumTailBytes(point.endIndex, lastIncluded.index);
    const benefitBytes = Math.max(this.#bytesSinceWritten, savedBytes);
    return benefitBytes >= POINT_COST_FACTOR * costBytes ||
      term.nowMs - atMs >= ageMaxMs;
  }

  /** Returns the size of the tail objects after `endIndex` and up to `lastIndex`. */
  #sumTailBytes(endIndex: number, lastIndex: number): number {
    return this.#catalog.getTailsAfter(endIndex)
      .filter((tail) => tail.lastIndex <= lastIndex)
      .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /**
   * Whether the manifest, the base snapshot and the entries after it hold all
   * live records, without any pack that is outside the archive.
   */
  get #mayDraftPoint(): boolean {
    const { manifests, sections, missing } = this.#parts;
    const { current, stored } = manifests;
    return !missing.mayExist && !sections.isSuspended &&
      current === stored.manifest &&
      current.name === sections.storage.published.name &&
      !current.hasLocalPacks;
  }

  /** Resolves to a restore point for the current state, if one can be made. */
  async #draftPoint(): Promise<Draft | undefined> {
    const parts = this.#parts;
    parts.term.check();
    const { points, tails } = this.#catalog;
    const validIndex = parts.pendingEntries.applied.index;
    // Later objects are from a leader that has replaced this one.
    if (!this.#mayDraftPoint || this.#catalog.lastIndex > validIndex) return;
    const timeMs = Math.floor(parts.options.clock.wallMs());
    const { stored } = parts.manifests;
    const isManifestUploaded =
      parts.sections.storage.published.home === parts.term.prefix;
    const base = parts.snapshots.current;
    let baseIndex = Math.max(base.lastIncluded.index, parts.claim.floorIndex);
    let endIndex = baseIndex;
    for (const point of points) {
      baseIndex = Math.max(baseIndex, point.baseIndex);
      endIndex = Math.max(endIndex, point.endIndex);
    }
    for (const { firstIndex, lastIndex } of tails) {
      if (firstIndex <= baseIndex) endIndex = Math.max(endIndex, lastIndex);
    }
    if (baseIndex > validIndex) return undefined;
    const state = await advanceSnapshot(this.#source, base, baseIndex);
    const entries = await readCommitted(this.#source, {
      firstIndex: baseIndex + 1,
      lastIndex: endIndex,
      bytesMax: Infinity,
    });
    if (state === undefined || entries === undefined) return undefined;
    const bytes = await this.#source.slicer.run(
      encodeRestorePoint({ state, entries: entries.bytes }),
      { throwIfAborted: parts.term.check },
    );
    const manifestName = stored.manifest.name;
    const fields = { validIndex, baseIndex, endIndex, timeMs, manifestName };
    const key = restorePointKey(parts.term.prefix, fields);
    const point = { ...fields, key, sizeBytes: bytes.length };
    return { point, bytes, stored, isManifestUploaded };
  }

  async #uploadPoint(
    { point, bytes, stored, isManifestUploaded }: Draft,
    repair: Repair | undefined,
  ): Promise<void> {
    const { term } = this.#parts;
    assert(
      !stored.manifest.hasLocalPacks,
      "A restore point must not depend on local packs",
    );
    const isStored = isManifestUploaded ||
      [this.#written?.point.manifestName, ""].includes(point.manifestName);
    if (point.manifestName !== "" && (!isStored || repair?.lacksManifest)) {
      await writeManifest(
        { store: term.store, clusterId: term.prefix },
        stored,
        () => false,
      );
    }
    // The write may take effect even if it fails, so its indexes must be known.
    this.#needsListing = true;
    await this.#put(point, bytes);
    this.#needsListing = this.#repair !== repair;
    this.pointCount += 1;
    this.revision += 1;
    this.#written = { point, atMs: term.nowMs };
    this.#bytesSinceWritten = 0;
    this.#setCatalog([point], this.#catalog.tails);
  }

  /** Uploads again the tail objects that only restore points before `point` need. */
  async #finishRepair(repair: Repair, point: RestorePoint): Promise<void> {
    for (const { firstIndex, lastIndex } of repair.tails) {
      if (firstIndex > point.endIndex) continue;
      const range = { firstIndex, lastIndex, bytesMax: Infinity };
      const entries = await readCommitted(this.#source, range);
      if (entries !== undefined) await this.#uploadTail(entries);
    }
    if (this.#repair === repair) this.#repair = undefined;
    this.revision += 1;
  }

  /**
   * Extends the chain that starts after `endIndex` up to `lastIndex`. Resolves to
   * false if the entries that it lacks have been dropped.
   */
  async #uploadTails(endIndex: number, lastIndex: number): Promise<boolean> {
    const { log } = this.#parts;
    for (let uploadedIndex = endIndex;;) {
      const firstIndex = this.#catalog.findEnd(uploadedIndex) + 1;
      if (firstIndex > lastIndex) return true;
      // The base snapshot moves to the ends of segments, so objects end there too.
      const segmentEnd = log.segmentStats().find((segment) =>
        segment.lastIndex >= firstIndex
      )?.lastIndex;
      const entries = await readCommitted(this.#source, {
        firstIndex,
        lastIndex: Math.min(lastIndex, segmentEnd ?? Infinity),
        bytesMax: this.tailBytes,
      });
      if (entries === undefined) return false;
      await this.#uploadTail(entries);
      uploadedIndex = entries.lastIndex;
      this.#bytesSinceWritten += entries.bytes.length;
      // A buffer that has outlasted an upload would wait for a full collection.
      entries.bytes.buffer.transfer(0);
    }
  }

  /**
   * Uploads a run of small tail objects again as one, so that a cluster with few
   * writes does not accumulate objects. A sweep deletes the small ones.
   */
  async #mergeTails(): Promise<void> {
    const { log, claim } = this.#parts;
    const fromIndex = Math.max(log.firstIndex, claim.floorIndex + 1);
    const tails = this.#catalog.getTailsAfter(fromIndex - 1)
      .filter(({ firstIndex }) => firstIndex >= fromIndex);
    const run = findMergeableRun(tails, this.tailBytes);
    if (run === undefined) return;
    const entries = await readCommitted(this.#source, {
      firstIndex: run[0]!.firstIndex,
      lastIndex: Math.min(
        run.at(-1)!.lastIndex,
        this.#parts.pendingEntries.applied.index,
      ),
      bytesMax: Infinity,
    });
    if (entries?.lastIndex === run.at(-1)!.lastIndex) {
      await this.#uploadTail(entries);
    }
  }

  async #uploadTail({ bytes, ...fields }: EncodedEntries): Promise<void> {
    const key = tailKey(this.#parts.term.prefix, fields);
    const tail = { ...fields, key, sizeBytes: bytes.length };
    await this.#put(tail, bytes);
    this.#parts.counters.tails += 1;
    this.#setCatalog(this.#catalog.points, [...this.#catalog.tails, tail]);
  }

  /** Uploads an object, and then its receipt. */
  async #put(object: ListedObject, bytes: Uint8Array): Promise<void> {
    const { term, counters } = this.#parts;
    await term.store.put(object.key, bytes);
    counters.uploadedBytes += bytes.length;
    await term.store.put(receiptKey(object), EMPTY_BYTES);
  }
}

/**
 * Returns the first run of consecutive tail objects that fit into one. No object
 * may exceed a quarter of the run, which limits how often an entry is uploaded.
 */
function findMergeableRun(
  tails: readonly Tail[],
  bytesMax: number,
): Tail[] | undefined {
  let totalBytes = 0;
  for (const [n, { sizeBytes }] of tails.entries()) {
    totalBytes += sizeBytes - (tails[n - MERGE_COUNT]?.sizeBytes ?? 0);
    if (n + 1 < MERGE_COUNT || totalBytes > bytesMax) continue;
    const run = tails.slice(n + 1 - MERGE_COUNT, n + 1);
    if (run.every((tail) => 4 * tail.sizeBytes <= totalBytes)) return run;
  }
  return undefined;
}

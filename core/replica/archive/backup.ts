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
 * 4. An entry is uploaded only after it is durable on a majority of the voters.
 */
import { Catalog } from "../../archive/catalog.ts";
import { writeManifest } from "../../archive/manifests.ts";
import {
  encodeRestorePoint,
  type RestorePoint,
  restorePointKey,
  type Tail,
  tailKey,
} from "../../archive/objects.ts";
import type { ArchiveCounters } from "../../archive/types.ts";
import type { LogIndex } from "../../ids.ts";
import type { EncodedManifest } from "../../pack/manifest_codec.ts";
import { LOCAL } from "../../pack/names.ts";
import type { MissingRecords } from "../missing_records.ts";
import type { ManifestStore } from "../packs/manifest_store.ts";
import type { PackStorage } from "../packs/pack_storage.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { SnapshotStore } from "../stored/snapshot_store.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  advanceSnapshot,
  type EncodedEntries,
  type EntrySource,
  readCommitted,
} from "./entry_source.ts";

/** The number of small tail objects that are merged into one. */
const MERGE_COUNT = 32;
/**
 * The size of the entries that justify a new restore point, as a multiple of the
 * size of the last one.
 */
const POINT_COST_FACTOR = 4;

/** The dependencies of `Backup`. */
export interface BackupParts extends EntrySource {
  readonly options: ReplicaOptions;
  readonly snapshots: SnapshotStore;
  readonly pendingEntries: PendingEntries;
  readonly manifests: ManifestStore;
  readonly storage: PackStorage;
  readonly missing: MissingRecords;
  readonly counters: ArchiveCounters;
  /**
   * Syncs the log up to a committed entry on this node and on a majority of the
   * voters. Resolves to whether it succeeded.
   */
  readonly syncOnMajority: (index: LogIndex) => Promise<boolean>;
}

/** A restore point that has not been uploaded yet. */
interface Draft {
  readonly point: RestorePoint;
  readonly bytes: Uint8Array;
  readonly stored: EncodedManifest;
}

/** The backup of one leader's term. */
export class Backup {
  readonly #parts: BackupParts;
  /** The known objects, except for the tail objects before the last restore point. */
  #catalog = new Catalog([], []);
  #needsListing = true;
  #anchor: RestorePoint | undefined;
  /** The monotonic time at which the anchor was written. */
  #anchorAtMs = 0;
  #bytesSinceAnchor = 0;
  /** The last entry that can be restored, or 0. */
  backedUpIndex = 0;
  /** The earliest and the latest time that can be restored. */
  restorable: { readonly fromMs: number; readonly toMs: number } | undefined;

  constructor(parts: BackupParts) {
    this.#parts = parts;
  }

  /** The last restore point that this leader has written, if any. */
  get anchor(): RestorePoint | undefined {
    return this.#anchor;
  }

  /** The number of restore points in the archive. */
  get restorePointCount(): number {
    return this.#catalog.points.length;
  }

  /** The size at which a tail object is complete. */
  get tailBytes(): number {
    return this.#parts.storage.limits.packBytes / 2;
  }

  /** Makes the next round list the archive again. */
  forgetListing(): void {
    this.#needsListing = true;
  }

  /** Makes the next round write a restore point, with its manifest. */
  forgetAnchor(): void {
    this.#anchor = undefined;
  }

  /**
   * Uploads the applied entries, and a restore point if one is needed, is cheap,
   * or has been outdated for `pointAgeMaxMs`. Resolves to whether all entries
   * that were applied at the start can be restored.
   */
  async run(pointAgeMaxMs: number): Promise<boolean> {
    const { pendingEntries, syncOnMajority } = this.#parts;
    if (this.#needsListing) await this.#list();
    const draft = this.#isPointDue(pointAgeMaxMs)
      ? await this.#draftPoint()
      : undefined;
    const point = draft?.point ?? this.#catalog.points.at(-1);
    if (point === undefined) return false;
    const lastIndex = pendingEntries.applied.index;
    if (!await syncOnMajority(lastIndex)) return false;
    if (!await this.#uploadTails(point.endIndex, lastIndex)) return false;
    if (draft !== undefined) await this.#uploadPoint(draft);
    await this.#mergeTails();
    return this.backedUpIndex >= lastIndex;
  }

  async #list(): Promise<void> {
    const { storage } = this.#parts;
    this.#needsListing = false;
    const { prefix: clusterId } = storage;
    try {
      const store = storage.getArchive();
      const catalog = await Catalog.load({ store, clusterId });
      this.restorable = catalog.getRanges().at(0);
      this.#setCatalog(catalog.points, catalog.tails);
    } catch (error) {
      this.#needsListing = true;
      throw error;
    }
    const isListed = this.#catalog.points.at(-1)?.key === this.#anchor?.key;
    if (!isListed) this.#anchor = undefined;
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
    const isComplete = newest !== undefined && lastIndex >= newest.validIndex;
    this.backedUpIndex = isComplete ? lastIndex : 0;
    if (!isComplete) return;
    this.restorable = {
      fromMs: this.restorable?.fromMs ?? newest.timeMs,
      toMs: Math.max(newest.timeMs, lastTail?.timeMs ?? 0),
    };
  }

  #isPointDue(ageMaxMs: number): boolean {
    const { snapshots, manifests, log, options: { clock } } = this.#parts;
    const anchor = this.#anchor;
    if (anchor === undefined) return true;
    const hasHole = this.#catalog.findEnd(anchor.endIndex) + 1 < log.firstIndex;
    if (hasHole) return true;
    const { manifest, bytes } = manifests.stored;
    const { lastIncluded, sections } = snapshots.current;
    const isOutdated = lastIncluded.index > anchor.baseIndex ||
      manifest.name !== anchor.manifestName;
    if (!isOutdated) return false;
    const costBytes = sections.length + bytes.length;
    // Packing can catch up long after the last append, and then shortens a
    // restore although no entry has been uploaded.
    const savedBytes = this.#sumTailBytes(anchor.endIndex, lastIncluded.index);
    const benefitBytes = Math.max(this.#bytesSinceAnchor, savedBytes);
    return benefitBytes >= POINT_COST_FACTOR * costBytes ||
      clock.monotonicMs() - this.#anchorAtMs >= ageMaxMs;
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
      current.packs.values().every(({ home }) => home !== LOCAL);
  }

  /** Resolves to a restore point for the current state, if one can be made. */
  async #draftPoint(): Promise<Draft | undefined> {
    const parts = this.#parts;
    parts.checkLeadership();
    const { points, tails } = this.#catalog;
    const validIndex = parts.pendingEntries.applied.index;
    // Later objects are from a leader that has replaced this one.
    if (!this.#mayDraftPoint || this.#catalog.lastIndex > validIndex) return;
    const timeMs = Math.floor(parts.options.clock.wallMs());
    const { stored } = parts.manifests;
    const base = parts.snapshots.current;
    let baseIndex: number = base.lastIncluded.index;
    let endIndex = baseIndex;
    for (const point of points) {
      baseIndex = Math.max(baseIndex, point.baseIndex);
      endIndex = Math.max(endIndex, point.endIndex);
    }
    for (const { firstIndex, lastIndex } of tails) {
      if (firstIndex <= baseIndex) endIndex = Math.max(endIndex, lastIndex);
    }
    const state = await advanceSnapshot(parts, base, baseIndex);
    const entries = await readCommitted(parts, {
      firstIndex: baseIndex + 1,
      lastIndex: endIndex,
      bytesMax: Infinity,
    });
    if (state === undefined || entries === undefined) return undefined;
    const bytes = encodeRestorePoint({ state, entries: entries.bytes });
    const manifestName = stored.manifest.name;
    const fields = { validIndex, baseIndex, endIndex, timeMs, manifestName };
    const key = restorePointKey(parts.storage.prefix, fields);
    const point = { ...fields, key, sizeBytes: bytes.length };
    return { point, bytes, stored };
  }

  async #uploadPoint({ point, bytes, stored }: Draft): Promise<void> {
    const { storage, counters, options: { clock } } = this.#parts;
    const { manifestName: name } = point;
    // The published manifest may be local, or under another cluster's prefix.
    if (name !== "" && name !== this.#anchor?.manifestName) {
      const store = { put: this.#put.bind(this) };
      await writeManifest(
        { store, clusterId: storage.prefix },
        stored,
        () => false,
      );
    }
    // The write may take effect even if it fails, so its indexes must be known.
    this.#needsListing = true;
    await this.#put(point.key, bytes);
    this.#needsListing = false;
    counters.restorePoints += 1;
    this.#anchor = point;
    this.#anchorAtMs = clock.monotonicMs();
    this.#bytesSinceAnchor = 0;
    this.#setCatalog([...this.#catalog.points, point], this.#catalog.tails);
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
      const entries = await readCommitted(this.#parts, {
        firstIndex,
        lastIndex: Math.min(lastIndex, segmentEnd ?? Infinity),
        bytesMax: this.tailBytes,
      });
      if (entries === undefined) return false;
      await this.#uploadTail(entries);
      uploadedIndex = entries.lastIndex;
      this.#bytesSinceAnchor += entries.bytes.length;
    }
  }

  /**
   * Uploads a run of small tail objects again as one, so that a cluster with few
   * writes does not accumulate objects. A sweep deletes the small ones.
   */
  async #mergeTails(): Promise<void> {
    const { log } = this.#parts;
    const tails = this.#catalog.getTailsAfter(log.firstIndex - 1)
      .filter(({ firstIndex }) => firstIndex >= log.firstIndex);
    const run = findMergeableRun(tails, this.tailBytes);
    if (run === undefined) return;
    const entries = await readCommitted(this.#parts, {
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
    const key = tailKey(this.#parts.storage.prefix, fields);
    await this.#put(key, bytes);
    this.#parts.counters.tails += 1;
    const tail = { ...fields, key, sizeBytes: bytes.length };
    this.#setCatalog(this.#catalog.points, [...this.#catalog.tails, tail]);
  }

  async #put(key: string, bytes: Uint8Array): Promise<void> {
    const { storage, counters, checkLeadership } = this.#parts;
    checkLeadership();
    await storage.getArchive().put(key, bytes);
    counters.uploadedBytes += bytes.length;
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

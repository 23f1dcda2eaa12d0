/**
 * Schedules and runs the sweeps of one leader's term. core/archive/sweep.ts chooses
 * the objects; this file decides when it is safe to delete them.
 *
 * A full store accepts no head and no restore point, so a sweep must not depend on
 * either. It then also deletes the packs whose records have all been deleted for as
 * long as the archive keeps history, although the newest restore point lists them.
 */
import { readManifest, type ReferenceIndex } from "../../archive/manifests.ts";
import { getObjectName, type RestorePoint } from "../../archive/objects.ts";
import type { Survey } from "../../archive/survey.ts";
import { planSweep } from "../../archive/sweep.ts";
import type { ArchiveCounters } from "../../archive/types.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError } from "../../errors.ts";
import { term as toTerm } from "../../ids.ts";
import { formatIsoTime } from "../../text/iso_time.ts";
import { deleteObjects, isStoreFull } from "../../object_store.ts";
import { isPackName, packKey } from "../../pack/names.ts";
import { measureUsage } from "../../pack/usage.ts";
import { HOUR_MS } from "../../timing/time.ts";
import type { ExpiryClock } from "../retention/expiry_clock.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { PackManager } from "../packs/pack_manager.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { Passes } from "../tasks/passes.ts";
import type { Backup } from "./backup.ts";
import type { OwnerTerm } from "./ownership.ts";
import type { QuorumSync } from "./quorum_sync.ts";

/** The number of sweeps during the time for which the archive keeps history. */
const SWEEPS_PER_KEEP_TIME = 24;
/** The number of sweeps during the time within which records are erased. */
const SWEEPS_PER_ERASURE = 8;
/** The longest time between sweeps while the store is full, in check intervals. */
const FULL_INTERVAL_CHECKS = 12;

/** The dependencies of `Sweeper`. */
export interface SweeperParts extends OwnerTerm {
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly pendingEntries: PendingEntries;
  readonly reports: StorageReports;
  readonly expiryClock: ExpiryClock;
  readonly quorumSync: QuorumSync;
  readonly packs: Pick<PackManager, "lastError" | "retryNow">;
  readonly backup: Backup;
  readonly passes: Passes;
  readonly counters: ArchiveCounters;
  /** Resolves when a quorum has confirmed that this node is the leader. */
  readonly confirmLeadership: (signal: AbortSignal) => Promise<void>;
}

/** The state from before a survey on which a sweep relies. */
export interface PreparedSweep {
  readonly anchor: RestorePoint;
  readonly publishedName: string;
}

/** The input of one sweep. */
interface SweepRun extends PreparedSweep {
  readonly survey: Survey;
  readonly references: ReferenceIndex;
  /** Called with the keys of the expired restore points, before they are deleted. */
  readonly onPlanned: (expiredPoints: ReadonlySet<string>) => void;
}

/** Deletes the objects that the cluster no longer needs. */
export class Sweeper {
  readonly #parts: SweeperParts;
  #sweptAtMs = -Infinity;
  /** The number of expired objects that the last sweep kept for other clusters. */
  #heldCount = 0;
  /** The monotonic time since which each pack has been known to be dead, by key. */
  #deadSinceMs = new Map<string, number>();

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    parts.passes.track("archive_sweep", () => parts.term.isCurrent);
  }

  /** The time between sweeps, by which the deletion of an object may be late. */
  get intervalMs(): number {
    const { backupIntervalMs, archiveKeepMs, eraseWithinMs } =
      this.#parts.sections.storage.settings;
    return Math.max(
      backupIntervalMs,
      Math.min(
        this.#isFull
          ? FULL_INTERVAL_CHECKS * this.#parts.term.checkIntervalMs
          : HOUR_MS,
        archiveKeepMs / SWEEPS_PER_KEEP_TIME,
        eraseWithinMs / SWEEPS_PER_ERASURE,
      ),
    );
  }

  /** Whether a sweep should run, and may. */
  get isDue(): boolean {
    const { term, claim, backup: { anchor }, reports, manifests, sections } =
      this.#parts;
    const isReleased = this.#heldCount > 0 && claim.holds.length === 0;
    const isTime = isReleased ||
      term.nowMs - this.#sweptAtMs >= this.intervalMs;
    // Followers read the old packs until they have checked the new manifest.
    return isTime && anchor !== undefined &&
      (claim.isSettled ||
        (this.#isFull && claim.isOwner && !claim.isClaimed)) &&
      manifests.stored.manifest.name === sections.storage.published.name &&
      reports.hasMajorityInstalled(anchor.manifestName);
  }

  /** The error that says that holds prevent the deletion of expired objects, if they do. */
  get heldError(): ProglogError | undefined {
    const { term: { prefix }, claim: { holds: [hold] } } = this.#parts;
    if (this.#heldCount === 0 || hold === undefined) return undefined;
    const holder = hold.holder === prefix
      ? "a copy of this cluster"
      : `cluster ${hold.holder}`;
    return new ProglogError(
      "conflict",
      `Cannot delete ${this.#heldCount} expired objects: ${holder} has held them since ${
        formatIsoTime(hold.timeMs)
      }`,
      { details: { kind: "archive_held" } },
    );
  }

  /** Resolves to the basis of a sweep if one is due. The survey must start at once. */
  async prepare(): Promise<PreparedSweep | undefined> {
    const { term, backup: { anchor }, sections, confirmLeadership } =
      this.#parts;
    if (anchor === undefined || !this.isDue) return undefined;
    // Every later leader now finds the anchor in its first listing.
    await confirmLeadership(term.signal);
    term.check();
    return this.isDue
      ? { anchor, publishedName: sections.storage.published.name }
      : undefined;
  }

  /** Runs a sweep. Rejects with `corrupt` if the anchor cannot be restored. */
  async run({ onPlanned, ...sweep }: SweepRun): Promise<void> {
    const { term, claim, sections, expiryClock, counters, packs } = this.#parts;
    const keepMs = sections.storage.settings.archiveKeepMs;
    const startMs = term.nowMs;
    const { expiredPoints, phases } = await planSweep({
      ...sweep,
      ...term.archive,
      // A leader that has no head of its own may be that of a copy.
      term: claim.isSettled ? term.number : toTerm(0),
      nowMs: expiryClock.nowMs(keepMs),
      keepMs,
      pause: term.pause,
    });
    onPlanned(expiredPoints);
    const wasFull = this.#isFull;
    const deadKeys = wasFull && claim.isSettled
      ? await this.#findDeadPacks(sweep)
      : [];
    const { deletedObjects } = counters;
    this.#heldCount = await this.#delete([...phases, deadKeys]);
    this.#sweptAtMs = startMs;
    counters.sweeps += 1;
    this.#parts.passes.complete("archive_sweep");
    if (wasFull && counters.deletedObjects > deletedObjects) packs.retryNow();
  }

  /** Deletes lists of objects in order, and resolves to the number that are held. */
  async #delete(phases: readonly (readonly string[])[]): Promise<number> {
    const { term, claim, counters } = this.#parts;
    let heldCount = 0;
    // A hold or a denial may appear at any time during a long sweep.
    const mayDelete = (key: string): boolean => {
      if (claim.denial !== undefined) throw claim.denial;
      const name = getObjectName(key);
      const isHeld = isPackName(name) &&
        claim.holds.some(({ bound }) => name <= bound);
      if (isHeld) heldCount += 1;
      return !isHeld;
    };
    for (const keys of phases.filter(({ length }) => length > 0)) {
      // A restore places its hold, and then checks that its restore point exists.
      await claim.check();
      await deleteObjects(term.store, keys.values().filter(mayDelete), {
        beforeBatch: async () => {
          await term.pause();
          await claim.confirm();
        },
        onDeleted: () => counters.deletedObjects += 1,
      });
    }
    return heldCount;
  }

  /** Returns the keys of the listed packs that have been dead for the time to keep. */
  async #findDeadPacks(
    { anchor, survey }: Pick<SweepRun, "anchor" | "survey">,
  ): Promise<string[]> {
    const { term, sections, manifests, quorumSync, pendingEntries } =
      this.#parts;
    const { pause, prefix } = term;
    const candidates = [manifests.stored];
    if (![manifests.stored.manifest.name, ""].includes(anchor.manifestName)) {
      candidates.push(
        await readManifest(term.archive, anchor.manifestName, pause),
      );
    }
    const deadSinceMs = new Map<string, number>();
    for (const { manifest } of candidates) {
      const usages = await measureUsage(manifests.resolve(manifest), {
        starts: sections.logs,
        pause,
      });
      for (const { pack, extentCount } of usages) {
        await pause();
        if (extentCount > 0 || pack.home !== prefix) continue;
        const key = packKey(pack);
        if (survey.objects.getSize(key) === undefined) continue;
        deadSinceMs.set(key, this.#deadSinceMs.get(key) ?? term.nowMs);
      }
    }
    // After a skipped command, the state may lack a log that exists.
    if (sections.isSuspended) return [];
    this.#deadSinceMs = deadSinceMs;
    // A power loss must not undo the deletions.
    if (!await quorumSync.sync(pendingEntries.applied.index, term)) return [];
    const latestMs = term.nowMs - sections.storage.settings.archiveKeepMs;
    return [...deadSinceMs].filter(([, sinceMs]) => sinceMs <= latestMs).map((
      [key],
    ) => key);
  }

  get #isFull(): boolean {
    const { backup, packs } = this.#parts;
    return backup.isStoreFull || isStoreFull(packs.lastError);
  }
}

/** The status of the continuous backup, and the types of an archive check. */
import type { ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import type { ObjectStore } from "../object_store.ts";
import type { LogStarts } from "../pack/manifest.ts";
import type { Compression } from "../pack/pack_format.ts";
import type { OffsetRange, Pause } from "../pack/run.ts";
import type { Period } from "./catalog.ts";
import type { Hold } from "./owner_objects.ts";
import type { NodeManifest } from "./survey.ts";

/** The totals of a replica's work on the archive since it was opened. */
export interface ArchiveCounters {
  /** The number of tail objects that this node has uploaded. */
  tails: number;
  /** The size of those tail objects and restore points. */
  uploadedBytes: number;
  /** The number of completed sweeps. */
  sweeps: number;
  /** The number of objects that sweeps have deleted. */
  deletedObjects: number;
  /** The number of attempts to back up or to sweep that failed. */
  failures: number;
}

/**
 * The state of the continuous backup on one node. Only the leader backs up, so
 * on other nodes all fields except `prefix` and `counters` are zero, empty, false or undefined.
 */
export interface ArchiveStatus {
  /** Whether this node is the leader of a cluster that has an archive. */
  readonly isActive: boolean;
  /** The cluster's prefix in the archive, or "" while its ID is unknown. */
  readonly prefix: string;
  /** The last entry that can be restored, or 0 if none is known to be. */
  readonly backedUpIndex: number;
  /** The number of committed entries after `backedUpIndex`. */
  readonly pendingEntries: number;
  /**
   * The time for which the oldest of those entries has been waiting, or 0 if
   * there are none. It is normally below the backup interval.
   */
  readonly lagMs: number;
  /** Whether `lagMs` counts from when this leader took over, and is only a lower bound. */
  readonly isLagPartial: boolean;
  /** The number of restore points in the archive. */
  readonly restorePointCount: number;
  /** The time from which every later time can be restored, if there is one. */
  readonly restorableFromMs: number | undefined;
  /** The latest time to which the cluster can be restored, if there is one. */
  readonly restorableToMs: number | undefined;
  /** The periods before `restorableFromMs`, oldest first. A gap follows each one. */
  readonly earlierPeriods: readonly Period[];
  /** The size of the packs under other prefixes that a restore still needs. */
  readonly borrowedBytes: number;
  /** The requests of other clusters that this one keep its packs. */
  readonly holds: readonly Hold[];
  /**
   * The most important reason why the archive needs attention: a task fails, the
   * cluster does not own its prefix, or the latest state cannot be restored.
   */
  readonly lastError: ProglogError | undefined;
  readonly counters: Readonly<ArchiveCounters>;
}

/** The problems of an archive that do not end by themselves, as in `details.kind`. */
export const ARCHIVE_PROBLEMS = [
  /** The prefix holds the history of a copy of the cluster, or one that it has lost. */
  "archive_foreign",
  /** The cluster may be a copy of the one that owns the prefix. */
  "archive_copy",
  /** The store shows no trace of the cluster. */
  "archive_missing",
  /** An object that the latest state needs is missing or damaged. */
  "archive_damaged",
  /** Another cluster's hold prevents the deletion of expired objects. */
  "archive_held",
  /** The store has no space left. */
  "archive_full",
] as const;

/** Returns the problem that an error reports, or undefined for any other error. */
export function getArchiveProblem(
  error: ProglogError | undefined,
): typeof ARCHIVE_PROBLEMS[number] | undefined {
  return ARCHIVE_PROBLEMS.find((kind) => kind === error?.details["kind"]);
}

/** The options of `verifyArchive`. */
export interface VerifyArchiveOptions {
  readonly store: Pick<ObjectStore, "get" | "list">;
  readonly clusterId: string;
  readonly compression: Compression;
  /** Whether to read every object and check its checksums and blocks. */
  readonly deep: boolean;
  /** The current time, by which wrong timestamps are recognized. */
  readonly nowMs: number;
  /** An upper bound on the time, if the clock may have stepped back. */
  readonly nowMaxMs?: number;
  /**
   * Returns the manifest and the start offsets of a running node. Its archived
   * packs are checked in addition to those of the restore points.
   */
  readonly getCurrent?: () => NodeManifest & { readonly starts: LogStarts };
  /** Called between steps. It may throw to cancel the check. */
  readonly pause?: Pause;
  readonly onProgress?: (progress: ArchiveProgress) => void;
}

/** The progress of a check or a restore. */
export interface ArchiveProgress {
  readonly doneObjects: number;
  readonly totalObjects: number;
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/** Offsets of one log whose records cannot be read from the archive. */
export interface LostRange extends OffsetRange {
  readonly logId: LogId;
}

/** A defect in an archive. */
export interface ArchiveProblem {
  readonly kind:
    /** An object that is needed does not exist. */
    | "missing"
    /** An object has the wrong size or content. */
    | "damaged"
    /** No restore point exists, or entries after the last one are missing. */
    | "incomplete"
    /** The objects are not known to be from the history of the running cluster. */
    | "foreign";
  /** The key of the object, or the prefix that lacks one. */
  readonly key: string;
  /** A description for the operator, without a final period. */
  readonly message: string;
  /** The records in the object, if it is a pack. */
  readonly lost: readonly LostRange[];
}

/** The result of `verifyArchive`. The archive is intact if `problems` is empty. */
export interface ArchiveReport {
  readonly problems: readonly ArchiveProblem[];
  readonly restorePointCount: number;
  readonly tailCount: number;
  readonly packCount: number;
  /** The total size of the checked objects. */
  readonly sizeBytes: number;
  /** The last entry that can be restored, or 0. */
  readonly restorableIndex: number;
  /** The time from which every later time can be restored, if there is one. */
  readonly restorableFromMs: number | undefined;
  /** The latest time to which the cluster can be restored, if there is one. */
  readonly restorableToMs: number | undefined;
  /** The periods before `restorableFromMs`, oldest first. A gap follows each one. */
  readonly earlierPeriods: readonly Period[];
}

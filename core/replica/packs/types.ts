/** The options and the status of a replica's packs. */
import type { ErasureRequest } from "../../cluster/storage/storage_state.ts";
import type { ProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import type { ArchiveAddress, ObjectStore } from "../../object_store.ts";
import type { PackLimits } from "../../pack/limits.ts";
import type { Compression } from "../../pack/pack_format.ts";
import type { LostRange } from "../../pack/salvage.ts";
import type { WorkerListener, WorkerThread } from "./worker/messages.ts";

/** The options for writing and reading packs. */
export interface PackOptions {
  readonly compression: Compression;
  /** Starts a thread for pack jobs. By default, they share the replica's thread. */
  readonly startWorker?: (listener: WorkerListener) => WorkerThread;
  /** Returns a client for an archive. It must not throw or perform I/O. */
  readonly openArchive: (address: ArchiveAddress) => ObjectStore;
  /** Returns the ID of the cluster, or "" while it is unknown. */
  readonly getClusterId: () => string;
  /**
   * The size of the segments above which the oldest are packed. The default
   * depends on whether the cluster has an archive. Without one, short-lived
   * records do not count toward the default.
   */
  readonly localBytes?: number | undefined;
  /** The size of the cache of decompressed blocks. */
  readonly cacheBytes?: number | undefined;
  readonly limits?: PackLimits;
  readonly throttle?: ThrottleLimits | undefined;
}

/** The limits of the throttle on appends. Simulators use smaller ones. */
export interface ThrottleLimits {
  /** Minimum distance from the limit of the segments to their ceiling. */
  readonly spanBytesMin: number;
  /** The lowest rate to which appends are throttled. */
  readonly bytesPerSecondMin: number;
  /** The time without progress in packing after which the throttle is lifted. */
  readonly stallTimeoutMs: number;
}

/** The limit that a leader puts on appends because packing is behind. */
export interface ThrottleStatus {
  readonly bytesPerSecond: number;
  /** The name of the node whose segments determine the limit. */
  readonly node: string;
}

/**
 * The purpose of a pack job, which is one run of the leader that writes packs
 * and publishes a manifest.
 */
export type PackJobReason =
  /** Segments are packed to free them. */
  | "pack"
  /** Packs are rewritten to erase deleted records. */
  | "erase"
  /** Packs are rewritten because much of them is deleted. */
  | "free_space"
  /** Packs are moved to this cluster's part of the archive. */
  | "move"
  /** Superseded records and expired tombstones are removed from packs. */
  | "compact"
  /** Small packs are merged. */
  | "merge"
  /** Damaged packs are rewritten because an operator has accepted a loss. */
  | "salvage"
  /** Only the manifest is written, or one that cannot be installed is replaced. */
  | "manifest";

/** The options of `Replica.acceptLoss`. */
export interface AcceptLossOptions {
  /** Whether the lost records are only listed. */
  readonly dryRun: boolean;
  /** The only log whose loss is accepted. By default, that of all logs is. */
  readonly logId?: LogId | undefined;
  /** Called with the lost ranges before they are given up. It throws to prevent that. */
  readonly checkLoss?: (lost: readonly LostRange[]) => void;
}

/** A range of records that no node can read. */
export interface LostRecords extends LostRange {
  /** The name of their log. */
  readonly log: string;
}

/** The totals of a replica's work on packs since it was opened. */
export interface PackCounters {
  /** The number of manifests that this node has published, by reason. */
  readonly jobs: Map<PackJobReason, number>;
  /** The number of attempts to pack or to install a manifest that failed. */
  failures: number;
  /** The size of the entries and packs that jobs and checks have read. */
  readBytes: number;
  /** The size of the packs that this node has written as the leader. */
  writtenBytes: number;
  /** The size of the packs that this node has copied from peers. */
  copiedBytes: number;
  /** The number of missing or damaged packs that were replaced from a peer. */
  repairs: number;
}

/** The state of the packs on one node. */
export interface PackStatus {
  /** The name of this node's manifest, or "" if it has none. */
  readonly manifestName: string;
  /** The last entry that the manifest covers. */
  readonly manifestIndex: number;
  /** Whether this node has the last published manifest. */
  readonly isCurrent: boolean;
  /** The number of packs with live records. */
  readonly packCount: number;
  /** The size of the packs on this node's disk. */
  readonly localBytes: number;
  /** The size of the packs in the archive. */
  readonly archivedBytes: number;
  /** The size that the records of all packs had in their segments. */
  readonly sourceBytes: number;
  /** The size of the packs that are yet to be moved to this cluster's archive. */
  readonly unmovedBytes: number;
  /** The size of this node's segments. */
  readonly segmentBytes: number;
  /** The size of the segments that are due to be packed. */
  readonly backlogBytes: number;
  /** The size by which short-lived records let the segments exceed their limit. */
  readonly deferredBytes: number;
  /** The limit on appends, if this node is the leader and is delaying them. */
  readonly throttle: ThrottleStatus | undefined;
  /** The total time for which the throttle has delayed appends on this node. */
  readonly throttledMs: number;
  /** The names of the packs that are missing, damaged or unreadable. */
  readonly damagedPacks: readonly string[];
  /** The reason for the job that is running on this node, if any. */
  readonly runningJob: PackJobReason | undefined;
  /** The ID of the open transaction that keeps due entries from being packed, if any. */
  readonly blockingTransaction: string | undefined;
  /** Whether this leader delays a compaction for a backup file. */
  readonly isWaitingForBackup: boolean;
  /**
   * The error of the last attempt to pack or to install a manifest, unless a later
   * attempt has succeeded.
   */
  readonly lastError: ProglogError | undefined;
  /**
   * The time by which the records that are now deleted must have left the
   * disks, or undefined if none are known to remain.
   */
  readonly erasureDeadlineMs: number | undefined;
  /**
   * Whether the last requested erasure is complete. On the leader, that includes
   * the followers that respond.
   */
  readonly isErased: boolean;
  /** Whether the last requested erasure is complete on this node. */
  readonly isErasedLocally: boolean;
  /** The members that have not confirmed that erasure. A follower lists only itself. */
  readonly unerasedNodes: readonly string[];
  /** The oldest request that one of those members has not confirmed. */
  readonly oldestErasure: ErasureRequest | undefined;
  /** The number of logs whose compaction lag protects records from that erasure. */
  readonly laggedLogCount: number;
  readonly counters: Readonly<PackCounters>;
}

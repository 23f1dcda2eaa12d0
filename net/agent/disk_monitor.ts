/**
 * Monitors the free space and sync latency of the node's disk.
 *
 * When space is low, the node rejects new records early, so that it still has
 * room for trims, deletions and replicated entries. If the disk stays full or
 * slow, a leader transfers leadership to a voter with a healthier disk. Nodes
 * advertise their disk problems in gossip tags. Both conditions clear
 * automatically.
 */
import {
  DiskHealth,
  type DiskProblem,
  LOW_SPACE_CLEAR_FACTOR,
} from "../../core/membership/disk_health.ts";
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import { ProglogError } from "../../core/errors.ts";
import type { Histogram } from "../../core/collections/histogram.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { formatMiB } from "../../core/text/units.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { StorageSpace } from "../os/storage.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Metric } from "../telemetry/metrics.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import { TAG_DISK, UnfitLeaderTransfer } from "./unfit_leader.ts";

const INTERVAL_MS = 1_000;
/** The interval while appends wait for segments to move to the archive. */
const ARCHIVING_INTERVAL_MS = 50;
/**
 * The default minimum of free space: enough for one more segment, but at most
 * 5% of the disk.
 */
const FREE_BYTES_MIN_DEFAULT = 256 * 1024 * 1024;
const FREE_FRACTION_MIN_DEFAULT = 1 / 20;
/**
 * Minimum number of bytes that must be written before a check runs ahead of
 * schedule.
 */
const UNCHECKED_BYTES_MIN = 256 * 1024;
/** Disk problems in order of increasing severity. */
const PROBLEMS_BY_SEVERITY: readonly DiskProblem[] = ["slow", "low"];

/** The subset of `Replica` that the monitor uses. */
export type MonitoredReplica =
  & Pick<
    Replica,
    | "isLeader"
    | "nodeId"
    | "isArchivingSegments"
    | "transferBeforeStop"
    | "resumeCampaigning"
  >
  & {
    status(): Pick<ReplicaStatus, "configuration" | "lastSyncMs">;
    readonly stats: {
      readonly measures: { readonly syncSeconds: Pick<Histogram, "counts"> };
    };
  };

/** The dependencies and settings of a `DiskMonitor`. */
export interface DiskMonitorOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  /** Returns the space of the data directory's file system, if it is known. */
  readonly getStorageSpace: () => StorageSpace | undefined;
  /**
   * The object through which the monitor blocks appends. The replica rejects
   * appends with `error` while it is set.
   */
  readonly appendGate: { error: ProglogError | undefined };
  /**
   * The minimum free space. If undefined, it depends on the size of the disk.
   */
  readonly freeBytesMin: number | undefined;
  readonly replica: () => MonitoredReplica | undefined;
  readonly members: () => readonly MemberView[];
  /** Advertises the state of the disk through gossip. */
  readonly advertise: (tags: Tags) => void;
  /**
   * Reports whether the node is draining, in which case it has already given up
   * leadership.
   */
  readonly isDraining: () => boolean;
}

/** Checks the disk once a second and reacts to low space and slow syncs. */
export class DiskMonitor implements Part {
  readonly name = "disk monitor";
  readonly #options: DiskMonitorOptions;
  readonly #transfer: UnfitLeaderTransfer;
  readonly #health = new DiskHealth();
  #freeBytesMin: number | undefined;
  #problem: DiskProblem | undefined;
  /** Bytes that may be written before the free space is checked again. */
  #uncheckedBytesLeft = Infinity;
  #cancelTimer: () => void = () => undefined;

  constructor(options: DiskMonitorOptions) {
    this.#options = options;
    this.#transfer = new UnfitLeaderTransfer(options);
    this.#freeBytesMin = options.freeBytesMin;
  }

  set freeBytesMin(bytes: number | undefined) {
    this.#freeBytesMin = bytes;
  }

  /** The metrics that report the current disk problem. */
  get metrics(): readonly Metric[] {
    return [{
      name: "proglog_disk_trouble",
      help:
        "1 while the disk has too little free space (low) or slow syncs (slow), else 0.",
      type: "gauge",
      read: () =>
        PROBLEMS_BY_SEVERITY.map((kind) => ({
          labels: { kind },
          value: this.#problem === kind ? 1 : 0,
        })),
    }];
  }

  start(): Promise<void> {
    this.#check();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancelTimer();
    this.#uncheckedBytesLeft = Infinity;
    return Promise.resolve();
  }

  /**
   * Records bytes written by the replica, and triggers an early check once
   * enough have accumulated. Otherwise a fast writer could use up the remaining
   * free space between two periodic checks.
   */
  recordWrite(bytes: number): void {
    this.#uncheckedBytesLeft -= bytes;
    if (this.#uncheckedBytesLeft > 0) return;
    this.#uncheckedBytesLeft = Infinity;
    this.#scheduleCheck(0);
  }

  #scheduleCheck(delayMs: number): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#options.host.scheduler.after(
      delayMs,
      () => this.#check(),
    );
  }

  #check(): void {
    const { host, replica } = this.#options;
    this.#scheduleCheck(alignDelayToSecond(host.clock.wallMs(), INTERVAL_MS));
    const currentReplica = replica();
    if (currentReplica === undefined) return;
    this.#setProblem(this.#detectProblem(currentReplica));
    // Space is about to be freed. A leadership transfer would abort that job.
    if (this.#problem === "low" && currentReplica.isArchivingSegments) {
      return this.#scheduleCheck(ARCHIVING_INTERVAL_MS);
    }
    if (this.#problem === undefined) return;
    this.#transfer.run(currentReplica, this.#problem).catch((cause) =>
      host.fail(cause)
    );
  }

  #detectProblem(replica: MonitoredReplica): DiskProblem | undefined {
    const { getStorageSpace, host } = this.#options;
    const storage = getStorageSpace();
    if (storage === undefined) return this.#problem;
    const { freeBytes, totalBytes } = storage;
    const requiredFreeBytes = this.#freeBytesMin ??
      Math.min(FREE_BYTES_MIN_DEFAULT, totalBytes * FREE_FRACTION_MIN_DEFAULT);
    // Allow only half of the headroom, because the disk reserve (a file that
    // holds space for emergencies) grows along with the log.
    this.#uncheckedBytesLeft = Math.max(
      (freeBytes - requiredFreeBytes) / 2,
      UNCHECKED_BYTES_MIN,
    );
    const { counts } = replica.stats.measures.syncSeconds;
    const problem = this.#health.update({
      nowMs: host.clock.monotonicMs(),
      freeBytes,
      freeBytesMin: requiredFreeBytes,
      syncCount: counts.reduce((sum, count) => sum + count, 0),
      lastSyncDurationMs: replica.status().lastSyncMs,
    });
    this.#options.appendGate.error = problem === "low"
      ? lowSpaceError({ freeBytes, requiredFreeBytes })
      : undefined;
    return problem;
  }

  #setProblem(problem: DiskProblem | undefined): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    const { host: { logger }, advertise } = this.#options;
    if (problem === undefined) logger.info(LOG_MESSAGES.diskRecovered);
    else {
      const reason = this.#options.appendGate.error?.message ??
        "disk syncs have been slow for too long";
      logger.warn(LOG_MESSAGES.diskDegraded, { disk: problem, reason });
    }
    advertise(problem === undefined ? {} : { [TAG_DISK]: problem });
  }
}

function lowSpaceError(
  { freeBytes, requiredFreeBytes }: {
    readonly freeBytes: number;
    readonly requiredFreeBytes: number;
  },
): ProglogError {
  return new ProglogError(
    "disk_full",
    `Cannot append: the disk is full: only ${
      formatMiB(freeBytes)
    } are left, and ${
      formatMiB(requiredFreeBytes)
    } of space are kept free; appends resume at ${
      formatMiB(requiredFreeBytes * LOW_SPACE_CLEAR_FACTOR)
    }`,
    { outcome: "not_done" },
  );
}

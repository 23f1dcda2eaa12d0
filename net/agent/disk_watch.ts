/**
 * Monitors the free space and sync latency of the node's disk.
 *
 * When space is low, the node rejects new records while it can still write
 * trims, deletions and replicated entries. If the disk stays full or slow, a
 * leader transfers leadership to a voter with a healthier disk, which it learns
 * about from gossip tags. Both conditions clear automatically.
 */
import {
  DiskHealth,
  type DiskProblem,
} from "../../core/cluster/disk_health.ts";
import { TAG_NODE_ID } from "../../core/cluster/node_view.ts";
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { Histogram } from "../../core/histogram.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { toWholeSecond } from "../../core/whole_second.ts";
import { storageIfKnown } from "../os/storage.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { WORDS } from "../telemetry/log_words.ts";
import type { Metric } from "../telemetry/metrics.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

const INTERVAL_MS = 1_000;
/**
 * How long to wait after a leadership transfer timed out. Each attempt blocks
 * writes, so it must not be repeated often.
 */
const REFUSED_PAUSE_MS = 60_000;
const TAG_DISK = "disk";
/**
 * The default minimum of free space: enough for one more segment, but at most
 * 5% of the disk.
 */
const KEPT_BYTES_DEFAULT = 256 * 1024 * 1024;
const KEPT_SHARE_DEFAULT = 1 / 20;
/** Minimum number of bytes written between two early checks. */
const UNCHECKED_BYTES_MIN = 256 * 1024;
/** Disk problems in order of increasing severity. */
const TROUBLES: readonly DiskProblem[] = ["slow", "low"];

/** The subset of `Replica` that the monitor uses. */
export type WatchedReplica =
  & Pick<
    Replica,
    "isLeader" | "nodeId" | "transferBeforeStop" | "leadAgain"
  >
  & {
    status(): Pick<ReplicaStatus, "configuration" | "lastSyncMs">;
    readonly facts: {
      readonly measures: { readonly syncSeconds: Pick<Histogram, "counts"> };
    };
  };

/** The dependencies and settings of a `DiskWatch`. */
export interface DiskWatchOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly directory: string;
  /**
   * Shared with the replica. The monitor stores here the error with which
   * appends are rejected.
   */
  readonly room: { refusal: ProglogError | undefined };
  /**
   * The minimum free space. If undefined, it depends on the size of the disk.
   */
  readonly keptBytes: number | undefined;
  readonly replica: () => WatchedReplica | undefined;
  readonly members: () => readonly MemberView[];
  /** Advertises the state of the disk through gossip. */
  readonly tell: (tags: Tags) => void;
  /**
   * Reports whether the node is draining, in which case it has already given up
   * leadership.
   */
  readonly isDraining: () => boolean;
}

/** Checks the disk once a second and reacts to low space and slow syncs. */
export class DiskWatch implements Part {
  readonly name = "disk watch";
  readonly #options: DiskWatchOptions;
  readonly #health = new DiskHealth();
  #keptBytes: number | undefined;
  #trouble: DiskProblem | undefined;
  #isLeaving = false;
  #leaveFromMs = -Infinity;
  /** Bytes that may be written before the free space is checked again. */
  #uncheckedBytesLeft = Infinity;
  #cancel: () => void = () => undefined;

  constructor(options: DiskWatchOptions) {
    this.#options = options;
    this.#keptBytes = options.keptBytes;
  }

  set keptBytes(bytes: number | undefined) {
    this.#keptBytes = bytes;
  }

  /** The metrics that report the current disk problem. */
  get metrics(): readonly Metric[] {
    return [{
      name: "proglog_disk_trouble",
      help:
        "1 while the disk has too little free space (low) or slow syncs (slow), else 0.",
      type: "gauge",
      read: () =>
        TROUBLES.map((kind) => ({
          labels: { kind },
          value: this.#trouble === kind ? 1 : 0,
        })),
    }];
  }

  start(): Promise<void> {
    this.#look();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancel();
    this.#uncheckedBytesLeft = Infinity;
    return Promise.resolve();
  }

  /**
   * Counts bytes that the replica writes, and checks the disk early after many:
   * a fast writer can take all the space that is kept free within one interval.
   */
  noteWritten(bytes: number): void {
    this.#uncheckedBytesLeft -= bytes;
    if (this.#uncheckedBytesLeft > 0) return;
    this.#uncheckedBytesLeft = Infinity;
    this.#cancel();
    this.#cancel = this.#options.host.scheduler.after(0, () => this.#look());
  }

  #look(): void {
    const { host, replica } = this.#options;
    this.#cancel = host.scheduler.after(
      toWholeSecond(host.clock.wallMs(), INTERVAL_MS),
      () => this.#look(),
    );
    const of = replica();
    if (of === undefined) return;
    this.#changed(this.#troubleOf(of));
    if (this.#trouble === undefined || !of.isLeader) return;
    this.#leave(of, this.#trouble).catch((cause) => host.fail(cause));
  }

  #troubleOf(replica: WatchedReplica): DiskProblem | undefined {
    const { directory, host } = this.#options;
    const storage = storageIfKnown(directory);
    if (storage === undefined) return this.#trouble;
    const { freeBytes, totalBytes } = storage;
    const keptBytes = this.#keptBytes ??
      Math.min(KEPT_BYTES_DEFAULT, totalBytes * KEPT_SHARE_DEFAULT);
    // Half, because the reserve grows with the log.
    this.#uncheckedBytesLeft = Math.max(
      (freeBytes - keptBytes) / 2,
      UNCHECKED_BYTES_MIN,
    );
    const { counts } = replica.facts.measures.syncSeconds;
    const trouble = this.#health.update({
      nowMs: host.clock.monotonicMs(),
      freeBytes,
      freeBytesMin: keptBytes,
      syncCount: counts.reduce((sum, count) => sum + count, 0),
      lastSyncMs: replica.status().lastSyncMs,
    });
    this.#options.room.refusal = trouble === "low"
      ? tooLow({ freeBytes, keptBytes })
      : undefined;
    return trouble;
  }

  #changed(trouble: DiskProblem | undefined): void {
    if (trouble === this.#trouble) return;
    this.#trouble = trouble;
    const { host: { logger }, tell } = this.#options;
    if (trouble === undefined) logger.info(WORDS.diskWell);
    else {
      const reason = this.#options.room.refusal?.message ??
        "disk syncs have been slow for too long";
      logger.warn(WORDS.diskTrouble, { disk: trouble, reason });
    }
    tell(trouble === undefined ? {} : { [TAG_DISK]: trouble });
  }

  /** Transfers leadership to a voter with a healthier disk, if there is one. */
  async #leave(replica: WatchedReplica, trouble: DiskProblem): Promise<void> {
    const { host: { clock, logger }, members, isDraining } = this.#options;
    if (this.#isLeaving || isDraining()) return;
    if (clock.monotonicMs() < this.#leaveFromMs) return;
    const avoid = noBetter(members(), trouble);
    const isBetter = ({ id, role }: { id: string; role: string }) =>
      role === "voter" && id !== replica.nodeId && !avoid.has(id);
    const { configuration } = replica.status();
    if (!configuration.members.some(isBetter)) return;
    this.#isLeaving = true;
    try {
      const outcome = await replica.transferBeforeStop(avoid);
      if (outcome === "transferred") {
        logger.info(WORDS.leftForDisk, { disk: trouble });
      } else if (outcome === "timed_out") {
        this.#leaveFromMs = clock.monotonicMs() + REFUSED_PAUSE_MS;
      }
      if (!isDraining()) await replica.leadAgain();
    } catch (error) {
      // The replica is stopping or fenced, so there is nothing to transfer.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isLeaving = false;
    }
  }
}

/**
 * Returns the IDs of nodes that are not alive or whose disk problem is at least
 * as severe as the given one.
 */
function noBetter(
  members: readonly MemberView[],
  trouble: DiskProblem,
): ReadonlySet<string> {
  const least = TROUBLES.indexOf(trouble);
  const isWorse = ({ status, tags }: MemberView) =>
    status !== "alive" ||
    TROUBLES.findIndex((one) => one === tags[TAG_DISK]) >= least;
  return new Set(
    members.filter(isWorse).map(({ tags }) => tags[TAG_NODE_ID] ?? ""),
  );
}

function tooLow(
  { freeBytes, keptBytes }: {
    readonly freeBytes: number;
    readonly keptBytes: number;
  },
): ProglogError {
  const mib = (bytes: number) => `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  return new ProglogError(
    "disk_full",
    `Cannot append: the disk is full but for ${mib(freeBytes)}, and ${
      mib(keptBytes)
    } of space are kept free`,
    { outcome: "not_done" },
  );
}

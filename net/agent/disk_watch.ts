/**
 * Watches the disk of a node. With too little room left the node refuses records, while
 * there is still room for what gives some back: trims, deletions, what others lead.
 * With a disk that stays full or slow it transfers leadership to a node with a better
 * disk: gossip tells nodes of each other's. All of it ends by itself.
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
/** Writes wait while another node is asked to lead: not again soon, if it did not. */
const REFUSED_PAUSE_MS = 60_000;
const TAG_DISK = "disk";
/** Room for one more segment, or a twentieth of a small disk. */
const KEPT_BYTES_DEFAULT = 256 * 1024 * 1024;
const KEPT_SHARE_DEFAULT = 1 / 20;
const UNCHECKED_BYTES_MIN = 256 * 1024;
const TROUBLES: readonly DiskProblem[] = ["slow", "low"];

/** What the watch wants of a replica. */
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

export interface DiskWatchOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly directory: string;
  /** Where it says why records are refused. */
  readonly room: { refusal: ProglogError | undefined };
  /** Undefined: by the size of the disk. */
  readonly keptBytes: number | undefined;
  readonly replica: () => WatchedReplica | undefined;
  readonly members: () => readonly MemberView[];
  /** Has gossip say it. */
  readonly tell: (tags: Tags) => void;
  /** Then it leads no more as it is. */
  readonly isDraining: () => boolean;
}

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
        "its syncs have been slow for too long";
      logger.warn(WORDS.diskTrouble, { disk: trouble, reason });
    }
    tell(trouble === undefined ? {} : { [TAG_DISK]: trouble });
  }

  /** To one whose disk is better; where there is none, this one leads on. */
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
      // The replica stops, or is fenced: it leads nothing.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isLeaving = false;
    }
  }
}

/** Nodes that are gone, or whose disks are no better than one in this trouble. */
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

/**
 * Runs a production replica as a process on a simulated machine. The log engine
 * and Raft are real. Time is virtual, and the in-memory disk can lose or tear
 * writes and fill up.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type { SectionDefinition } from "../../../core/cluster/life_cycle.ts";
import { decodeState } from "../../../core/cluster/applied_state.ts";
import type { SectionOptions } from "../../../core/cluster/sections.ts";
import { Reserve } from "../../../core/disk/reserve.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { PackOptions } from "../../../core/replica/packs/types.ts";
import { decodeMessage, encodeMessage } from "../../../core/raft/codec.ts";
import type { Message, Outgoing } from "../../../core/raft/messages.ts";
import type { RaftEvent } from "../../../core/raft/ready.ts";
import { parseEntries } from "../../../core/replica/stored/entries.ts";
import {
  decodeRepairMessage,
  isRepairMessage,
} from "../../../core/replica/repair/messages.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import { isDamageError } from "../../../core/replica/errors.ts";
import { Replica } from "../../../core/replica/replica.ts";
import type {
  BootstrapMember,
  ReplicaOptions,
} from "../../../core/replica/types.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { isColdAt } from "../world/cold_reads.ts";
import { readWarmRecords } from "../world/log_reads.ts";
import { SIM_RAFT_CONFIG } from "../world/options.ts";
import {
  createClock,
  createScheduler,
  type Machine,
  type Process,
} from "../world/host.ts";
import { SyncPolicy } from "../../../net/os/disk.ts";
import type { Random } from "../../../core/env.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { checkSnapshots } from "../world/snapshot_check.ts";

/**
 * Returns a `MemoryDisk.beforeSync` hook that gives each sync a random
 * duration. If the production `SyncPolicy` would run the sync on the event
 * loop, the whole process blocks. The hook is valid until the machine stops.
 */
function createSyncDelay(machine: Machine, options: {
  readonly maxMs: () => number;
  readonly countEvent: (eventName: string) => void;
}): () => Promise<void> {
  const policy = new SyncPolicy();
  return async () => {
    const delayMs = machine.random.between({ from: 0, to: options.maxMs() });
    const mode = policy.mode;
    options.countEvent(`sync_on_${mode}`);
    if (mode === "loop") machine.block(delayMs);
    else await new Promise<void>((resolve) => machine.after(delayMs, resolve));
    policy.record(mode, delayMs);
  };
}

/** The data directory of each node. */
export const DATA_DIRECTORY = "/data";
/** The directory of each replica, where a restore from an archive puts it. */
export const DIRECTORY = `${DATA_DIRECTORY}/groups/0`;
/** The ID of the original cluster, and so its prefix in the archive. */
export const CLUSTER_ID = "cluster";
const REOPEN_MS = 100;
const PACK_DAMAGE_WARNING = "found a missing or damaged pack";
const SAVED_WARNING = "saved entries";
/** Limits so low that one-shot producers evict each other. */
const SIM_PRODUCER_LIMITS = {
  ageMaxMs: 8_000,
  countMax: 120,
  requestsMax: 500,
};
/** Higher limits, so that a pipelining producer does not evict slow ones. */
const WIDE_PRODUCER_LIMITS = {
  ageMaxMs: 20_000,
  countMax: 2_000,
  requestsMax: 10_000,
};
/**
 * Scrubbing that is fast enough to repair all corruption in the liveness phase.
 */
const SCRUB = { bytesPerSecond: 40_000, pauseMs: 500 };

/** Receives the events, messages and failures of all nodes. */
export interface NodeObserver {
  event(node: ReplicaNode, event: RaftEvent): void;
  onSend(node: ReplicaNode, message: Outgoing): void;
  /** Called when a replica fails or cannot be opened. */
  onFailure(node: ReplicaNode, cause: unknown): void;
  /** Called when a read encounters corruption. */
  onCorruptRead(node: ReplicaNode, cause: unknown): void;
  /** Called when a replica reports that a pack is missing or damaged. */
  onPackDamage(node: ReplicaNode, cause: unknown): void;
  /** Called when a replica has saved entries before discarding them. */
  onEntriesSaved(node: ReplicaNode): void;
  /** The interval at which the leaders of new processes check who owns the archive. */
  readonly ownerCheckIntervalMs: number;
  /** Returns the options for the packs of the process on `machine`. */
  getPackOptions(
    machine: Machine,
    node: ReplicaNode,
  ): Omit<PackOptions, "getClusterId">;
  addTrace(text: string): void;
  countEvent(eventName: string): void;
}

/** A short interval, so that many records are packed, also during faults. */
const RETENTION_EVERY_MS = 300;

/** A node of the replica simulator. It keeps its disk across restarts. */
export class ReplicaNode {
  readonly id: string;
  /** The name of the node's host, which equals its ID. */
  readonly name: string;
  disk = new MemoryDisk();
  clusterId = CLUSTER_ID;
  /** The initial voters; empty for a node that joins later. */
  readonly initialVoters: readonly BootstrapMember[];
  readonly segmentBytesMax: number;
  readonly checkpointBytes: number;
  readonly watcher: NodeObserver;
  readonly fsync: FsyncPolicy;
  readonly retention: ReplicaOptions["retention"];
  readonly #producerLimits: typeof SIM_PRODUCER_LIMITS;
  readonly section: SectionDefinition;
  readonly reserveBytes: number;
  syncMaxMs: number;
  /** The running replica; undefined while the node is down or starting. */
  replica: Replica | undefined;
  /**
   * Incremented on every start and stop, so that callbacks of an earlier
   * process can be ignored.
   */
  incarnation = 0;
  /** The number of snapshot messages that the node has received. */
  snapshotCount = 0;
  /** The highest index of a snapshot message that this process has received. */
  snapshotIndex = 0;
  /** Whether a fault has damaged or removed durable data. */
  hasDamagedFiles = false;
  /**
   * Whether the disk has been full or has failed. It is cleared when the node has
   * recovered, until it restarts.
   */
  hasHadDiskFault = false;
  /** Whether `hasHadDiskFault` was ever cleared. */
  #hasRecovered = false;
  /**
   * The highest base index that another node has advertised or sent in a
   * snapshot.
   */
  #offeredBase = 0;
  /** The offset at which `readNewRecords` continues. */
  #readTo = 0;

  constructor(options: {
    readonly id: string;
    readonly initialVoters: readonly BootstrapMember[];
    readonly segmentBytesMax: number;
    readonly checkpointBytes: number;
    readonly syncMaxMs: number;
    readonly watcher: NodeObserver;
    readonly fsync: FsyncPolicy;
    readonly retention: ReplicaOptions["retention"];
    /**
     * Whether to use the higher producer limits, as pipelining and clock jumps
     * require.
     */
    readonly hasWideProducerLimits: boolean;
    /** Whether producers must outlast an election that waits for a lost voter. */
    readonly mayLoseVoter: boolean;
    readonly section: SectionDefinition;
    readonly reserveBytes: number;
  }) {
    this.id = options.id;
    this.name = options.id;
    this.initialVoters = options.initialVoters;
    this.segmentBytesMax = options.segmentBytesMax;
    this.checkpointBytes = options.checkpointBytes;
    this.syncMaxMs = options.syncMaxMs;
    this.watcher = options.watcher;
    this.fsync = options.fsync;
    this.retention = options.retention;
    const { ageMaxMs } = WIDE_PRODUCER_LIMITS;
    this.#producerLimits = options.hasWideProducerLimits
      ? WIDE_PRODUCER_LIMITS
      : { ...SIM_PRODUCER_LIMITS, ...(options.mayLoseVoter && { ageMaxMs }) };
    this.section = options.section;
    this.reserveBytes = options.reserveBytes;
  }

  /** The options of the replicated state. */
  get sectionOptions(): SectionOptions {
    return {
      sections: [this.section],
      producerLimits: this.#producerLimits,
    };
  }

  /** Starts a process that opens the replica. */
  boot(machine: Machine): Process {
    this.incarnation += 1;
    this.snapshotIndex = 0;
    // A torn commit hint can undo the trims with which the node recovered.
    this.hasHadDiskFault ||= this.#hasRecovered;
    const { incarnation } = this;
    this.disk.beforeSync = createSyncDelay(machine, {
      maxMs: () => this.syncMaxMs,
      countEvent: (eventName) => this.watcher.countEvent(eventName),
    });
    this.#open(machine, incarnation);
    return {
      receive: (bytes) => this.#receive(bytes),
      wake: () => {},
      nextWakeMs: Infinity,
    };
  }

  #receive(bytes: Uint8Array): void {
    if (isRepairMessage(bytes)) {
      const message = decodeRepairMessage(bytes);
      const isState = message.kind === "entry_response" &&
        ["not_available", "packed"].includes(message.outcome) &&
        message.raw.length > 0;
      if (isState) {
        this.#recordOffer(decodeState(message.raw, "state").lastIncluded.index);
      }
      return this.replica?.receiveRepair(message);
    }
    const message = decodeMessage(bytes, parseEntries);
    if (message?.kind === "snapshot") {
      this.snapshotCount += 1;
      this.snapshotIndex = Math.max(this.snapshotIndex, message.start.index);
    }
    if (message !== undefined) this.#recordOffer(baseOfferedBy(message));
    if (message !== undefined) this.replica?.receive(message);
  }

  #recordOffer(baseIndex: number): void {
    this.#offeredBase = Math.max(this.#offeredBase, baseIndex);
  }

  /**
   * Whether the node has dropped entries beyond every base index that other
   * nodes offered.
   */
  get hasDroppedOnItsOwn(): boolean {
    const { firstIndex = 0 } = this.replica?.status() ?? {};
    return firstIndex - 1 > this.#offeredBase;
  }

  /**
   * Whether an injected fault may keep the node from serving live records. A
   * node with a full or failing disk may free what the leader has freed before it
   * has applied the trims.
   */
  get isImpaired(): boolean {
    return this.hasDamagedFiles || this.hasHadDiskFault;
  }

  /**
   * Clears `hasHadDiskFault` if the disk works again and the node has applied
   * `commitIndex`, the highest of any node.
   */
  checkRecovery(commitIndex: number): void {
    const { capacityBytes, failOperation, operationCount } = this.disk;
    const willFail = operationCount < failOperation && failOperation < Infinity;
    if (!this.hasHadDiskFault || capacityBytes < Infinity || willFail) return;
    const { replica } = this;
    if (replica === undefined || replica.stats.appendBlocked !== "") return;
    if (replica.status().appliedIndex < commitIndex) return;
    this.hasHadDiskFault = false;
    this.#hasRecovered = true;
    this.watcher.countEvent("disk_fault_recovered");
  }

  /** Replaces the disk with an older copy. The node must be down. */
  restoreDisk(disk: MemoryDisk): void {
    this.disk = disk;
    this.hasDamagedFiles = true;
    this.#readTo = 0;
  }

  /** Handles a power loss, which may lose or tear unsynced writes. */
  powerLoss(random: Machine["random"]): void {
    this.countPackEvents();
    this.incarnation += 1;
    this.replica = undefined;
    // Read all records again, to check that they survived unchanged.
    this.#readTo = 0;
    const countEvent = (eventName: string) =>
      this.watcher.countEvent(eventName);
    crashDisk(this.disk, { random, countEvent });
  }

  /**
   * Handles the end of the process without a power loss. Unsynced writes
   * survive.
   */
  killed(): void {
    this.countPackEvents();
    this.incarnation += 1;
    this.replica = undefined;
    this.disk.kill();
  }

  /** Counts the work on packs that the running process has done, for coverage. */
  countPackEvents(): void {
    const { jobs = [], copiedBytes = 0 } = this.replica?.packStatus.counters ??
      {};
    for (const [reason] of jobs) this.watcher.countEvent(`job_${reason}`);
    if (copiedBytes > 0) this.watcher.countEvent("pack_copied");
    if (this.replica?.packStatus.deferredBytes) {
      this.watcher.countEvent("packing_deferred");
    }
  }

  /**
   * Yields the committed records that earlier calls have not returned, in
   * order.
   */
  *readNewRecords(): Generator<{ offset: number; value: string }> {
    const { replica } = this;
    if (replica === undefined) return;
    this.#readTo = Math.max(this.#readTo, replica.lowestOffset);
    try {
      if (isColdAt(this.disk, replica, this.#readTo)) return;
      const source = { disk: this.disk, log: replica };
      for (const record of readWarmRecords(source, this.#readTo)) {
        yield record;
        this.#readTo = record.offset + 1;
      }
    } catch (error) {
      if (isProglogError(error, "unavailable")) return;
      if (!isDamageError(error)) throw error;
      this.watcher.onCorruptRead(this, error);
    }
  }

  #open(machine: Machine, incarnation: number): void {
    const opening = Replica.open(this.#options(machine, incarnation));
    opening.then((replica) => {
      if (incarnation !== this.incarnation) return;
      this.replica = replica;
      checkSnapshots(
        replica,
        () => this.watcher.countEvent("snapshot_during_writes"),
      );
      if (replica.recovery.cutBytes > 0) {
        this.watcher.countEvent("torn_tail_cut");
      }
      this.#bootstrap(replica, machine, incarnation);
    }, (error) => {
      this.#retry(
        error,
        { machine, incarnation },
        () => this.#open(machine, incarnation),
      );
    });
  }

  #bootstrap(replica: Replica, machine: Machine, incarnation: number): void {
    if (this.initialVoters.length === 0) return;
    replica.bootstrap(this.initialVoters).catch((error) => {
      this.#retry(error, { machine, incarnation }, () => {
        this.#bootstrap(replica, machine, incarnation);
      });
    });
  }

  /**
   * Retries an open or a bootstrap that failed because the disk is full, and
   * reports any other error.
   */
  #retry(
    error: unknown,
    { machine, incarnation }: { machine: Machine; incarnation: number },
    retry: () => void,
  ): void {
    if (incarnation !== this.incarnation) return;
    if (isProglogError(error, "disk_full")) machine.after(REOPEN_MS, retry);
    else this.watcher.onFailure(this, error);
  }

  #options(machine: Machine, incarnation: number): ReplicaOptions {
    const packs = this.watcher.getPackOptions(machine, this);
    const time = {
      clock: createClock(machine),
      scheduler: createScheduler(machine),
    };
    return {
      disk: this.disk,
      directory: DIRECTORY,
      group: "0",
      nodeId: this.id,
      ...time,
      random: machine.random,
      config: {
        segmentBytesMax: this.segmentBytesMax,
        segmentAgeMaxMs: Infinity,
      },
      retention: this.retention,
      fsync: this.fsync,
      raft: SIM_RAFT_CONFIG,
      checkpointBytes: this.checkpointBytes,
      // Frequent checkpoints are also slow, so that entries are applied meanwhile.
      // Exemption: not with a throttle, whose hundreds of tiny jobs each move the base.
      timeSlicer: new TimeSlicer({
        ...time,
        stepsPerSliceMax: this.checkpointBytes < 1_000 && !packs.throttle
          ? 8
          : Infinity,
      }),
      retentionIntervalMs: RETENTION_EVERY_MS,
      ownerCheckIntervalMs: this.watcher.ownerCheckIntervalMs,
      scrub: SCRUB,
      packs: {
        ...packs,
        getClusterId: () => this.clusterId,
      },
      ...this.sectionOptions,
      reserve: new Reserve({
        disk: this.disk,
        path: `${DIRECTORY}/reserve`,
        bytesMax: this.reserveBytes,
      }),
      network: {
        send: (message, attachment) => {
          if (incarnation !== this.incarnation) return;
          this.watcher.onSend(this, message);
          const bytes = concatBytes(encodeMessage(message, attachment));
          machine.send(message.to, bytes);
        },
        sendRepair: (to, pieces) => {
          if (incarnation === this.incarnation) {
            machine.send(to, concatBytes(pieces));
          }
        },
      },
      watcher: {
        event: (event) => {
          if (incarnation !== this.incarnation) return;
          this.watcher.event(this, event);
        },
        failed: (cause) => {
          if (incarnation === this.incarnation) {
            this.watcher.onFailure(this, cause);
          }
        },
        warn: (text, cause, fields) => {
          if (incarnation !== this.incarnation) return;
          this.watcher.countEvent(text.replaceAll(" ", "_"));
          const damage = fields?.["damage"] ?? "";
          this.watcher.addTrace(`${this.id} ${text} ${damage} ${cause ?? ""}`);
          if (text.startsWith(SAVED_WARNING)) this.watcher.onEntriesSaved(this);
          if (text === PACK_DAMAGE_WARNING) {
            this.watcher.onPackDamage(this, cause);
          }
        },
      },
    };
  }
}

/**
 * Returns the index up to which `message` allows its receiver to drop entries,
 * or 0.
 */
function baseOfferedBy(message: Message): number {
  if (message.kind === "snapshot") return message.start.index;
  if (message.kind !== "heartbeat") return 0;
  const { baseIndex = 0, hasMissingRecords } = message.storage ?? {};
  return hasMissingRecords ? 0 : baseIndex;
}

/**
 * Simulates a power loss, and counts lost directory entries, lost writes and
 * torn writes for coverage.
 */
function crashDisk(
  disk: MemoryDisk,
  { random, countEvent }: {
    random: Random;
    countEvent: (eventName: string) => void;
  },
): void {
  const before = readAllFiles(disk);
  disk.crash(random);
  const after = readAllFiles(disk);
  for (const path of new Set([...before.keys(), ...after.keys()])) {
    const oldContent = before.get(path);
    const newContent = after.get(path);
    if (oldContent === undefined || newContent === undefined) {
      countEvent("lost_name");
    } else if (!startsWith(oldContent, newContent)) countEvent("torn_write");
    else if (newContent.length < oldContent.length) countEvent("lost_write");
  }
}

function readAllFiles(disk: MemoryDisk): Map<string, Uint8Array> {
  return new Map(disk.paths().map((path) => [path, disk.contentOf(path)]));
}

function startsWith(bytes: Uint8Array, start: Uint8Array): boolean {
  return start.length <= bytes.length &&
    start.every((byte, at) => byte === bytes[at]);
}

/**
 * Runs a production replica as a process on a simulated machine. The log engine
 * and Raft are real. Time is virtual, and the in-memory disk can lose or tear
 * writes and fill up.
 */
import { concatBytes } from "../../../core/bytes.ts";
import type { SectionDefinition } from "../../../core/cluster/replicated_state.ts";
import { decodeState } from "../../../core/cluster/applied_state.ts";
import type { SectionOptions } from "../../../core/cluster/sections.ts";
import { Reserve } from "../../../core/reserve.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { decodeRecords } from "../../../core/log/record_walk.ts";
import { decodeMessage, encodeMessage } from "../../../core/raft/codec.ts";
import type { Message, Outgoing } from "../../../core/raft/messages.ts";
import type { RaftEvent } from "../../../core/raft/ready.ts";
import { parseEntries } from "../../../core/replica/stored/entries.ts";
import {
  decodeEntryMessage,
  isEntryMessage,
} from "../../../core/replica/repair/entry_messages.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import { isDamage } from "../../../core/replica/errors.ts";
import { Replica } from "../../../core/replica/replica.ts";
import type {
  BootstrapMember,
  ReplicaOptions,
} from "../../../core/replica/types.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { fail } from "../world/fail.ts";
import { SIM_RAFT_CONFIG } from "../world/options.ts";
import {
  clockOf,
  type Machine,
  type Process,
  schedulerOf,
} from "../world/host.ts";
import { SyncPolicy } from "../../../net/os/disk.ts";
import type { Random } from "../../../core/env.ts";

/**
 * Returns a `MemoryDisk.beforeSync` hook that gives each sync a random
 * duration. If the production `SyncPolicy` would run the sync on the event
 * loop, the whole process blocks. The hook is valid until the machine stops.
 */
function syncTime(machine: Machine, options: {
  readonly maxMs: () => number;
  readonly saw: (sight: string) => void;
}): () => Promise<void> {
  const pace = new SyncPolicy();
  return async () => {
    const delayMs = machine.random.between({ from: 0, to: options.maxMs() });
    const place = pace.mode;
    options.saw(`sync_on_${place}`);
    if (place === "loop") machine.standStill(delayMs);
    else await new Promise<void>((resolve) => machine.after(delayMs, resolve));
    pace.record(place, delayMs);
  };
}

/** The data directory of each replica. */
export const DIRECTORY = "/data/default";
const REOPEN_MS = 100;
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
const READ_BYTES = 400;
/**
 * Scrubbing that is fast enough to repair all corruption in the liveness phase.
 */
const SCRUB = { bytesPerSecond: 40_000, pauseMs: 500 };

/** Receives the events, messages and failures of all nodes. */
export interface NodeWatcher {
  event(node: ReplicaNode, event: RaftEvent): void;
  sent(node: ReplicaNode, message: Outgoing): void;
  /** Called when a replica fails or cannot be opened. */
  broken(node: ReplicaNode, cause: unknown): void;
  /** Called when a read encounters corruption. */
  damageRead(node: ReplicaNode, cause: unknown): void;
  note(text: string): void;
  saw(sight: string): void;
}

/**
 * A short interval, so that many records are carried forward, also during
 * faults.
 */
const RETENTION_EVERY_MS = 300;

/** A node of the replica simulator. It keeps its disk across restarts. */
export class ReplicaNode {
  readonly id: string;
  /** The name of the node's host, which equals its ID. */
  readonly name: string;
  disk = new MemoryDisk();
  /** The initial voters; empty for a node that joins later. */
  readonly founders: readonly BootstrapMember[];
  readonly segmentBytesMax: number;
  readonly checkpointBytes: number;
  readonly watcher: NodeWatcher;
  readonly fsync: FsyncPolicy;
  readonly retention: ReplicaOptions["retention"];
  readonly isBusy: boolean;
  readonly section: SectionDefinition;
  readonly reserveBytes: number;
  syncMaxMs: number;
  /** The running replica; undefined while the node is down or starting. */
  replica: Replica | undefined;
  /**
   * Incremented on every start and stop, so that callbacks of an earlier
   * process can be ignored.
   */
  life = 0;
  /**
   * The highest base index that another node has advertised or sent in a
   * snapshot.
   */
  #offeredBase = 0;
  /** The offset at which `readNewRecords` continues. */
  #readTo = 0;

  constructor(options: {
    readonly id: string;
    readonly founders: readonly BootstrapMember[];
    readonly segmentBytesMax: number;
    readonly checkpointBytes: number;
    readonly syncMaxMs: number;
    readonly watcher: NodeWatcher;
    readonly fsync: FsyncPolicy;
    readonly retention: ReplicaOptions["retention"];
    /**
     * Whether to use the higher producer limits, as pipelining and clock jumps
     * require.
     */
    readonly isBusy: boolean;
    readonly section: SectionDefinition;
    readonly reserveBytes: number;
  }) {
    this.id = options.id;
    this.name = options.id;
    this.founders = options.founders;
    this.segmentBytesMax = options.segmentBytesMax;
    this.checkpointBytes = options.checkpointBytes;
    this.syncMaxMs = options.syncMaxMs;
    this.watcher = options.watcher;
    this.fsync = options.fsync;
    this.retention = options.retention;
    this.isBusy = options.isBusy;
    this.section = options.section;
    this.reserveBytes = options.reserveBytes;
  }

  /** The options of the replicated state. */
  get sectionOptions(): SectionOptions {
    return {
      sections: [this.section],
      producerLimits: this.isBusy ? WIDE_PRODUCER_LIMITS : SIM_PRODUCER_LIMITS,
    };
  }

  /** Starts a process that opens the replica. */
  boot(machine: Machine): Process {
    this.life += 1;
    const { life } = this;
    this.disk.beforeSync = syncTime(machine, {
      maxMs: () => this.syncMaxMs,
      saw: (sight) => this.watcher.saw(sight),
    });
    this.#open(machine, life);
    return {
      receive: (bytes) => this.#receive(bytes),
      wake: () => {},
      nextWakeMs: Infinity,
    };
  }

  #receive(bytes: Uint8Array): void {
    if (isEntryMessage(bytes)) {
      const message = decodeEntryMessage(bytes);
      const isState = message.kind === "entry_response" &&
        message.outcome === "not_here" && message.raw.length > 0;
      if (isState) {
        this.#noteOffer(decodeState(message.raw, "state").lastIncluded.index);
      }
      return this.replica?.receiveRepair(message);
    }
    const message = decodeMessage(bytes, parseEntries);
    if (message !== undefined) this.#noteOffer(baseOfferedBy(message));
    if (message !== undefined) this.replica?.receive(message);
  }

  #noteOffer(baseIndex: number): void {
    this.#offeredBase = Math.max(this.#offeredBase, baseIndex);
  }

  /**
   * Whether the node has dropped entries beyond every base index that other
   * nodes offered.
   */
  get isBaseItsOwn(): boolean {
    const { firstIndex = 0 } = this.replica?.status() ?? {};
    return firstIndex - 1 > this.#offeredBase;
  }

  /** Replaces the disk with an older copy. The node must be down. */
  putBack(disk: MemoryDisk): void {
    this.disk = disk;
    this.#readTo = 0;
  }

  /** Handles a power loss, which may lose or tear unsynced writes. */
  powerLoss(random: Machine["random"]): void {
    this.life += 1;
    this.replica = undefined;
    // Read all records again, to check that they survived unchanged.
    this.#readTo = 0;
    const saw = (sight: string) => this.watcher.saw(sight);
    crashDisk(this.disk, { random, saw });
  }

  /**
   * Handles the end of the process without a power loss. Unsynced writes
   * survive.
   */
  killed(): void {
    this.life += 1;
    this.replica = undefined;
    this.disk.kill();
  }

  /**
   * Yields the committed records that earlier calls have not returned, in
   * order.
   */
  *unread(): Generator<{ offset: number; value: string }> {
    const { replica } = this;
    if (replica === undefined) return;
    this.#readTo = Math.max(this.#readTo, replica.lowestOffset);
    try {
      yield* readValues(replica, this.#readTo);
    } catch (error) {
      if (isProglogError(error, "unavailable")) return;
      if (!isDamage(error)) throw error;
      return this.watcher.damageRead(this, error);
    }
    this.#readTo = Math.max(this.#readTo, replica.nextOffset);
  }

  #open(machine: Machine, life: number): void {
    const opening = Replica.open(this.#options(machine, life));
    opening.then((replica) => {
      if (life !== this.life) return;
      this.replica = replica;
      if (replica.recovery.cutBytes > 0) this.watcher.saw("torn_tail_cut");
      this.#found(replica, machine, life);
    }, (error) => {
      this.#retry(error, { machine, life }, () => this.#open(machine, life));
    });
  }

  #found(replica: Replica, machine: Machine, life: number): void {
    if (this.founders.length === 0) return;
    replica.bootstrap(this.founders).catch((error) => {
      this.#retry(error, { machine, life }, () => {
        this.#found(replica, machine, life);
      });
    });
  }

  /**
   * Retries an open or a bootstrap that failed because the disk is full, and
   * reports any other error.
   */
  #retry(
    error: unknown,
    { machine, life }: { machine: Machine; life: number },
    again: () => void,
  ): void {
    if (life !== this.life) return;
    if (isProglogError(error, "disk_full")) machine.after(REOPEN_MS, again);
    else this.watcher.broken(this, error);
  }

  #options(machine: Machine, life: number): ReplicaOptions {
    return {
      disk: this.disk,
      directory: DIRECTORY,
      group: "0",
      nodeId: this.id,
      clock: clockOf(machine),
      scheduler: schedulerOf(machine),
      random: machine.random,
      config: {
        segmentBytesMax: this.segmentBytesMax,
        segmentAgeMaxMs: Infinity,
      },
      retention: this.retention,
      fsync: this.fsync,
      raft: SIM_RAFT_CONFIG,
      checkpointBytes: this.checkpointBytes,
      retentionEveryMs: RETENTION_EVERY_MS,
      scrub: SCRUB,
      ...this.sectionOptions,
      reserve: new Reserve({
        disk: this.disk,
        path: `${DIRECTORY}/reserve`,
        bytesMax: this.reserveBytes,
      }),
      network: {
        send: (message, attachment) => {
          if (life !== this.life) return;
          this.watcher.sent(this, message);
          const bytes = concatBytes(encodeMessage(message, attachment));
          machine.send(message.to, bytes);
        },
        sendRepair: (to, pieces) => {
          if (life === this.life) machine.send(to, concatBytes(pieces));
        },
      },
      watcher: {
        event: (event) => {
          if (life === this.life) this.watcher.event(this, event);
        },
        failed: (cause) => {
          if (life === this.life) this.watcher.broken(this, cause);
        },
        warn: (text, cause, fields) => {
          if (life !== this.life) return;
          this.watcher.saw(text.replaceAll(" ", "_"));
          const damage = fields?.["damage"] ?? "";
          this.watcher.note(`${this.id} ${text} ${damage} ${cause ?? ""}`);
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

const text = new TextDecoder();

/**
 * Yields the records of a log from offset `from` to its end, with their values
 * as text.
 */
export function* readValues(
  replica: Pick<Replica, "nextOffset" | "read">,
  from: number,
): Generator<{ offset: number; value: string }> {
  for (let next = from; next < replica.nextOffset;) {
    const batch = replica.read({
      offset: offset(next),
      bytesMax: READ_BYTES,
      endOffset: offset(Number.MAX_SAFE_INTEGER),
      headroomBytes: 0,
    });
    if (batch === undefined) {
      return fail(
        `No gaps: a read at offset ${next} returned nothing before the end of the log`,
      );
    }
    const records = decodeRecords(batch.buffer.subarray(batch.recordsStart));
    for (const [n, { value }] of records.entries()) {
      yield { offset: batch.baseOffset + n, value: text.decode(value) };
    }
    next = batch.baseOffset + batch.count;
  }
}

/**
 * Simulates a power loss, and counts lost directory entries, lost writes and
 * torn writes for coverage.
 */
function crashDisk(
  disk: MemoryDisk,
  { random, saw }: { random: Random; saw: (sight: string) => void },
): void {
  const before = contentsOf(disk);
  disk.crash(random);
  const after = contentsOf(disk);
  for (const path of new Set([...before.keys(), ...after.keys()])) {
    const had = before.get(path);
    const has = after.get(path);
    if (had === undefined || has === undefined) {
      saw("lost_name");
    } else if (!startsWith(had, has)) saw("torn_write");
    else if (has.length < had.length) saw("lost_write");
  }
}

function contentsOf(disk: MemoryDisk): Map<string, Uint8Array> {
  return new Map(disk.paths().map((path) => [path, disk.contentOf(path)]));
}

function startsWith(whole: Uint8Array, start: Uint8Array): boolean {
  return start.length <= whole.length &&
    start.every((byte, at) => byte === whole[at]);
}

/**
 * The production replica as a process on a simulated machine: real log engine,
 * real Raft, the memory disk that loses, tears and fills, virtual time.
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
 * How long the syncs of a simulated disk take, and who waits: what runs on the
 * machine stands still for those that the production's rule puts on the loop.
 *
 * For `MemoryDisk.beforeSync`, from one start of a machine to its end.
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

export const DIRECTORY = "/data/default";
const REOPEN_MS = 100;
/** So few that those of single requests push each other out. */
const SIM_PRODUCER_LIMITS = {
  ageMaxMs: 8_000,
  countMax: 120,
  requestsMax: 500,
};
/** One that has many under way must not push out those that are slow. */
const WIDE_PRODUCER_LIMITS = {
  ageMaxMs: 20_000,
  countMax: 2_000,
  requestsMax: 10_000,
};
const READ_BYTES = 400;
/** Often enough for the calm to mend all. */
const SCRUB = { bytesPerSecond: 40_000, pauseMs: 500 };

export interface NodeWatcher {
  event(node: ReplicaNode, event: RaftEvent): void;
  sent(node: ReplicaNode, message: Outgoing): void;
  /** A replica ended by itself, or could not be opened. */
  broken(node: ReplicaNode, cause: unknown): void;
  /** A reader met damage. */
  damageRead(node: ReplicaNode, cause: unknown): void;
  note(text: string): void;
  saw(sight: string): void;
}

/** So often that much is carried forward, also while nodes fail. */
const RETENTION_EVERY_MS = 300;

export class ReplicaNode {
  readonly id: string;
  /** Of its machine: the same. */
  readonly name: string;
  disk = new MemoryDisk();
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
  /** Up, opened, and not thrown away. */
  replica: Replica | undefined;
  /** Counts starts. */
  life = 0;
  /** The highest base that another node has named as dead or sent to this one. */
  #offeredBase = 0;
  /** Where a reader goes on that has seen all before. */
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
    /** Producers have many requests under way, or clocks are turned. */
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

  get sectionOptions(): SectionOptions {
    return {
      sections: [this.section],
      producerLimits: this.isBusy ? WIDE_PRODUCER_LIMITS : SIM_PRODUCER_LIMITS,
    };
  }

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

  /** Whether its log begins later than any other node has given it reason for. */
  get isBaseItsOwn(): boolean {
    const { firstIndex = 0 } = this.replica?.status() ?? {};
    return firstIndex - 1 > this.#offeredBase;
  }

  /** While it is down: another disk, with less on it. */
  putBack(disk: MemoryDisk): void {
    this.disk = disk;
    this.#readTo = 0;
  }

  powerLoss(random: Machine["random"]): void {
    this.life += 1;
    this.replica = undefined;
    // What is read again must be the same, unless all have lost it.
    this.#readTo = 0;
    const saw = (sight: string) => this.watcher.saw(sight);
    crashDisk(this.disk, { random, saw });
  }

  /** kill -9, or its own end: what was written and not synced stays. */
  killed(): void {
    this.life += 1;
    this.replica = undefined;
    this.disk.kill();
  }

  /** New committed records, in order. */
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

  /** A full disk may refuse to open or to found a log, too. */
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

function baseOfferedBy(message: Message): number {
  if (message.kind === "snapshot") return message.start.index;
  if (message.kind !== "heartbeat") return 0;
  const { baseIndex = 0, hasMissingRecords } = message.storage ?? {};
  return hasMissingRecords ? 0 : baseIndex;
}

const text = new TextDecoder();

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
      return fail(`Gapless: offset ${next} is in the log and reads as its end`);
    }
    const records = decodeRecords(batch.buffer.subarray(batch.recordsStart));
    for (const [n, { value }] of records.entries()) {
      yield { offset: batch.baseOffset + n, value: text.decode(value) };
    }
    next = batch.baseOffset + batch.count;
  }
}

/** A power loss, and what it took: names, whole writes, parts of writes. */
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

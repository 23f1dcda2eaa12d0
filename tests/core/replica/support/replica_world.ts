/**
 * An in-process test cluster of replicas, with crashable in-memory disks, a
 * network that can be partitioned, and virtual time. Messages are encoded and
 * decoded as on a real network.
 */
import type { Random } from "../../../../core/env.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../../../core/cluster/logs/log_commands.ts";
import { type LogId, offset } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import type { TornTail } from "../../../../core/log/recovery/torn_tail.ts";
import {
  type Attachment,
  decodeMessage,
  encodeMessage,
} from "../../../../core/raft/codec.ts";
import type { Message, Outgoing } from "../../../../core/raft/messages.ts";
import type { RaftEvent } from "../../../../core/raft/ready.ts";
import type { FsyncPolicy } from "../../../../core/replica/fsync.ts";
import { parseEntries } from "../../../../core/replica/stored/entries.ts";
import { decodeRepairMessage } from "../../../../core/replica/repair/messages.ts";
import { Replica } from "../../../../core/replica/replica.ts";
import type {
  BootstrapMember,
  ReplicaOptions,
} from "../../../../core/replica/types.ts";
import { isCold } from "../../../../core/cold_read.ts";
import type { PackOptions } from "../../../../core/replica/packs/types.ts";
import { SYNC_COMPRESSION } from "../../../support/sync_compression.ts";
import { Reserve } from "../../../../core/disk/reserve.ts";
import { assertWarm } from "../../../support/cold_reads.ts";
import { deleteLocally } from "../../../support/local_deletion.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import {
  TimeSlicer,
  type TimeSlicerOptions,
} from "../../../../core/timing/time_slicer.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const DELIVERY_MS = 1;

/** The default options of packs, with sizes that suit small segments. */
export const PACK_OPTIONS: PackOptions = {
  compression: SYNC_COMPRESSION,
  openArchive: () => {
    throw new Error("This cluster has no archive");
  },
  getClusterId: () => "cluster",
  limits: {
    blockBytes: 1_000,
    batchBytes: 8_000,
    packBytes: 8_000,
    dedicatedBytes: 2_000,
    sortBytes: 16_000,
    jobBytes: 64_000,
    chunkBytes: 2_000,
    partBytes: 64_000,
  },
};

/** The options shared by all nodes of a test cluster. */
export interface WorldOptions {
  readonly segmentBytesMax?: number;
  readonly fsync?: FsyncPolicy;
  readonly seed?: number;
  readonly raft?: ReplicaOptions["raft"];
  readonly checkpointBytes?: number;
  /** The append gate that all nodes share. */
  readonly appendGate?: ReplicaOptions["appendGate"];
  readonly scrub?: ReplicaOptions["scrub"];
  readonly retention?: ReplicaOptions["retention"];
  readonly sections?: ReplicaOptions["sections"];
  /** Overrides for the options of packs, or false for nodes that do not pack. */
  readonly packs?: Partial<PackOptions> | false;
  /** The size of each node's disk reserve. Defaults to none. */
  readonly reserveBytes?: number;
}

/** One node of a test cluster, which keeps its disk across restarts. */
export class WorldNode {
  readonly id: string;
  /** The node's disk. Tests replace it to simulate restoring a backup. */
  disk = new MemoryDisk();
  readonly events: RaftEvent[] = [];
  readonly warnings: string[] = [];
  /** The torn tails that recovery has reported. */
  readonly tornTails: TornTail[] = [];
  failure: Error | undefined;
  instance: Replica | undefined;
  /**
   * A counter of starts and crashes. Timers from an earlier incarnation do not
   * fire.
   */
  incarnation = 0;

  constructor(id: string) {
    this.id = id;
  }

  /** The running replica. Throws if the node is down. */
  get replica(): Replica {
    if (this.instance === undefined) throw new Error(`${this.id} is down`);
    return this.instance;
  }
}

/** A test cluster. */
export class ReplicaWorld {
  readonly time = new VirtualTime();
  readonly nodes = new Map<string, WorldNode>();
  readonly #options: WorldOptions;
  readonly #random;
  readonly #blockedLinks = new Set<string>();
  /** Inspects each Raft message, and drops it by returning false. */
  filter: (message: Message) => boolean = () => true;
  /** The time that a repair message takes to arrive. */
  repairDelayMs = DELIVERY_MS;
  sentCount = 0;

  constructor(options: WorldOptions = {}) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed ?? 1);
  }

  /** Returns a bootstrapped cluster of the given nodes. */
  static async create(
    ids: readonly string[],
    options: WorldOptions = {},
  ): Promise<ReplicaWorld> {
    const world = new ReplicaWorld(options);
    for (const id of ids) await world.open(id);
    for (const id of ids) await world.bootstrap(id, ids);
    return world;
  }

  node(id: string): WorldNode {
    const node = this.nodes.get(id) ?? new WorldNode(id);
    this.nodes.set(id, node);
    return node;
  }

  async open(
    id: string,
    overrides: Partial<ReplicaOptions & TimeSlicerOptions> = {},
  ): Promise<Replica> {
    const node = this.node(id);
    node.failure = undefined;
    node.incarnation += 1;
    const options = { ...this.#buildOptions(node), ...overrides };
    node.instance = await this.time.settled(
      Replica.open({ timeSlicer: new TimeSlicer(options), ...options }),
    );
    return node.instance;
  }

  async bootstrap(id: string, ids: readonly string[]): Promise<void> {
    const members = ids.map(bootstrapMember);
    await this.time.settled(this.node(id).replica.bootstrap(members));
  }

  /** Simulates a power loss. `random` decides which unsynced writes survive. */
  crash(id: string, random: Random = this.#random): void {
    const node = this.node(id);
    node.instance = undefined;
    node.incarnation += 1;
    node.disk.crash(random);
  }

  /** Simulates SIGKILL, after which all writes survive. */
  kill(id: string): void {
    const node = this.node(id);
    node.instance = undefined;
    node.incarnation += 1;
    node.disk.kill();
  }

  /** Restarts a node without its sealed segments, so that it lacks live records. */
  async dropOldSegments(id: string): Promise<void> {
    const { disk, replica } = this.node(id);
    const { commitIndex } = replica.status();
    await this.stop(id);
    const isDeleted = await deleteLocally(disk, {
      directory: "/data/default",
      commitIndex,
      sections: { sections: this.#options.sections ?? [] },
      pick: (lastIndexes) => lastIndexes.at(-1)!,
    });
    if (!isDeleted) throw new Error(`${id} has no sealed segment`);
    await this.open(id);
  }

  /** Simulates a power loss and reopens the node. */
  async restart(id: string): Promise<Replica> {
    this.crash(id);
    return await this.open(id);
  }

  async stop(id: string): Promise<void> {
    const node = this.node(id);
    const { instance: replica } = node;
    if (replica !== undefined) await this.time.settled(replica.stop());
    node.instance = undefined;
  }

  async stopAll(): Promise<void> {
    for (const id of this.nodes.keys()) await this.stop(id);
  }

  /** Partitions a node from all others until `heal`. */
  isolate(id: string): void {
    for (const other of this.nodes.keys()) {
      this.#blockedLinks.add(`${id}>${other}`);
      this.#blockedLinks.add(`${other}>${id}`);
    }
  }

  heal(): void {
    this.#blockedLinks.clear();
  }

  /**
   * Runs until one of `ids` is the leader and has committed its entire log, and
   * returns it.
   */
  async leader(ids = [...this.nodes.keys()]): Promise<WorldNode> {
    const find = () =>
      ids.map((id) => this.node(id)).find(({ instance: replica }) => {
        const status = replica?.status();
        return status?.role === "leader" &&
          status.commitIndex === status.lastIndex;
      });
    await this.time.until(() => find() !== undefined);
    const leader = find();
    if (leader === undefined) throw new Error("No leader was elected");
    return leader;
  }

  /**
   * Crashes `leader` and returns its successor, which cannot commit anything
   * until `filter` is reset.
   */
  async electSuccessor(leader: WorldNode): Promise<WorldNode> {
    this.crash(leader.id);
    this.filter = ({ from, kind }) =>
      from !== leader.id && kind !== "append_accepted";
    const others = this.getFollowers(leader);
    const find = () =>
      others.find(({ instance: replica }) => replica?.isLeader);
    await this.time.until(() => find() !== undefined);
    const next = find();
    if (next === undefined) throw new Error("No leader was elected");
    return next;
  }

  getFollowers(leader: WorldNode): WorldNode[] {
    return [...this.nodes.values()].filter((node) => node !== leader);
  }

  /**
   * Appends values to the default log, and runs until the request completes.
   */
  produce(
    node: WorldNode,
    values: readonly string[],
    producer?: { id: bigint; sequence: number },
  ) {
    const records = encodeValues(values);
    const proposal = { records, count: values.length };
    const result = node.replica.propose(
      producer === undefined ? proposal : { ...proposal, producer },
    );
    return this.time.settled(result);
  }

  /** Returns the values of a log from an offset on, and waits for cold reads. */
  async readValues(
    log: ReadableLog,
    from = log.lowestOffset,
  ): Promise<string[]> {
    const values: string[] = [];
    for (;;) {
      const result = readWarmValues(log, from + values.length, values);
      if (result === undefined) return values;
      await this.time.settled(result.cold);
    }
  }

  /** Runs until all running nodes have the same committed records. */
  async converge(): Promise<void> {
    const hasConverged = () => {
      const running = [...this.nodes.values()].flatMap((node) =>
        node.instance ?? []
      );
      const logPositions = running.map((replica) => {
        const { commitIndex, lastIndex } = replica.status();
        return `${commitIndex} ${lastIndex} ${replica.stableOffset}`;
      });
      return new Set(logPositions).size === 1;
    };
    await this.time.until(hasConverged);
  }

  #buildOptions(node: WorldNode): Omit<ReplicaOptions, "timeSlicer"> {
    const { disk, incarnation } = node;
    return {
      disk,
      clock: this.time,
      scheduler: {
        after: (delayMs, callback) =>
          this.time.after(delayMs, () => {
            if (incarnation === node.incarnation) callback();
          }),
      },
      random: this.#random,
      directory: "/data/default",
      group: "0",
      nodeId: node.id,
      config: {
        segmentBytesMax: this.#options.segmentBytesMax ?? 1_000_000,
        segmentAgeMaxMs: Infinity,
      },
      retention: this.#options.retention ??
        { bytesMax: undefined, ageMaxMs: undefined },
      ...(this.#options.sections && { sections: this.#options.sections }),
      ...(this.#options.appendGate && { appendGate: this.#options.appendGate }),
      ...(this.#options.scrub && { scrub: this.#options.scrub }),
      ...(this.#options.packs !== false && {
        packs: { ...PACK_OPTIONS, ...this.#options.packs },
      }),
      reserve: new Reserve({
        disk,
        path: "/data/reserve",
        bytesMax: this.#options.reserveBytes ?? 0,
      }),
      fsync: this.#options.fsync ?? { kind: "always" },
      network: {
        send: (message, attachment) => {
          if (incarnation === node.incarnation) this.#send(message, attachment);
        },
        sendRepair: (to, pieces) => {
          if (incarnation === node.incarnation) {
            this.#sendRepair(node.id, to, pieces);
          }
        },
      },
      watcher: {
        event: (event) => node.events.push(event),
        warn: (text) => node.warnings.push(text),
        truncatingTail: (tail) => node.tornTails.push(tail),
        failed: (cause) => {
          if (incarnation === node.incarnation) node.failure = cause;
        },
      },
      ...(this.#options.raft && { raft: this.#options.raft }),
      ...(this.#options.checkpointBytes !== undefined && {
        checkpointBytes: this.#options.checkpointBytes,
      }),
    };
  }

  #sendRepair(
    from: string,
    to: string,
    pieces: readonly Uint8Array[],
  ): void {
    const message = decodeRepairMessage(concatBytes(pieces));
    this.time.after(this.repairDelayMs, () => {
      if (this.#blockedLinks.has(`${from}>${to}`)) return;
      this.nodes.get(to)?.instance?.receiveRepair(message);
    });
  }

  #send(message: Outgoing, attachment: Attachment | undefined): void {
    const bytes = concatBytes(encodeMessage(message, attachment));
    const { from, to } = message;
    this.sentCount += 1;
    this.time.after(DELIVERY_MS, () => {
      if (this.#blockedLinks.has(`${from}>${to}`)) return;
      const received = decodeMessage(bytes, parseEntries);
      if (received === undefined || !this.filter(received)) return;
      this.nodes.get(to)?.instance?.receive(received);
    });
  }
}

export function bootstrapMember(id: string): BootstrapMember {
  return { id, name: id, address: `${id}:8400` };
}

/** Creates a log and resolves to its ID. */
export async function createLog(
  replica: Replica,
  name: string,
  change: LogChange = {},
): Promise<LogId> {
  await executeOnLogs(replica, { kind: "create", name, createdBy: "", change });
  return replica.sections.logs.findId(name)!;
}

/** Executes a log command, and throws if it is rejected. */
export async function executeOnLogs(
  replica: Replica,
  command: LogCommand,
): Promise<void> {
  const bytes = encodeLogCommand(command);
  const result = await replica.execute({ section: LOGS, bytes });
  if (!result.ok) throw new Error(result.message);
}

/** Encodes strings as records. */
export function encodeValues(values: readonly string[]): Uint8Array {
  return encodeRecords(
    values.map((value) => ({ value: encoder.encode(value) })),
  );
}

type ReadableLog = Pick<Replica, "lowestOffset" | "stableOffset" | "read">;

/** Returns the values of all committed records in a log. No read may be cold. */
export function readValues(log: ReadableLog): string[] {
  const values: string[] = [];
  assertWarm(readWarmValues(log, log.lowestOffset, values));
  return values;
}

/** Adds the values from an offset on to `values`, up to the first cold read. */
function readWarmValues(log: ReadableLog, from: number, values: string[]) {
  for (let next = offset(from); next < log.stableOffset;) {
    const batch = log.read({
      offset: next,
      bytesMax: 1_000,
      endOffset: offset(Number.MAX_SAFE_INTEGER),
      headroomBytes: 0,
    });
    if (isCold(batch)) return batch;
    if (batch === undefined) throw new Error(`Nothing at offset ${next}`);
    if (batch.baseOffset !== next) throw new Error(`Got ${batch.baseOffset}`);
    const records = decodeRecords(batch.buffer.subarray(batch.recordsStart));
    values.push(...records.map(({ value }) => decoder.decode(value)));
    next = offset(next + batch.count);
  }
  return undefined;
}

/** A signal that never aborts. */
export const NEVER_ABORTED = new AbortController().signal;

/** A test cluster whose nodes share an in-memory archive. */
import assert from "node:assert/strict";
import { Catalog } from "../../../core/archive/catalog.ts";
import { readRestore } from "../../../core/archive/restore_reader.ts";
import { verifyArchive } from "../../../core/archive/verify.ts";
import {
  encodeStorageCommand,
  type StorageCommand,
  type StorageSettings,
} from "../../../core/cluster/storage/storage_state.ts";
import {
  type ArchiveRestoreOptions,
  restoreFromArchive,
} from "../../../core/node/restore_from_archive.ts";
import type { FsyncPolicy } from "../../../core/replica/fsync.ts";
import type { PackOptions } from "../../../core/replica/packs/types.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { MemoryBucket } from "../../support/memory_store.ts";
import { SYNC_COMPRESSION } from "../../support/sync_compression.ts";
import {
  PACK_OPTIONS,
  ReplicaWorld,
  type WorldNode,
} from "../replica/support/replica_world.ts";

export const ADDRESS = { url: "s3://bucket/prefix", endpoint: "", region: "" };
/** The ID of the first cluster. */
export const CLUSTER = "first";
/** The interval at which leaders check who owns the archive. */
export const CHECK_INTERVAL_MS = 200;

export class ArchiveWorld {
  readonly world: ReplicaWorld;
  readonly time: ReplicaWorld["time"];
  readonly random = new SeededRandom(7);
  readonly bucket: MemoryBucket;
  /** The values that the default log has acknowledged, by offset. */
  readonly values: string[] = [];
  /** The amount by which the wall clocks of all nodes are ahead. */
  clockAheadMs = 0;
  /** The stores of the nodes that do not use `bucket`, by node. */
  readonly otherBuckets = new Map<string, MemoryBucket>();
  ids: string[] = [];
  /** The sizes of packs on the nodes that are opened from now on. */
  limits = PACK_OPTIONS.limits!;
  /** The fsync policy of the nodes that are opened from now on. */
  fsync: FsyncPolicy = { kind: "always" };
  /** Returns the overrides for the pack options of a node that is being opened. */
  getPackOptions: (id: string) => Partial<PackOptions> = () => ({});

  constructor({ segmentBytesMax = 2_000 } = {}) {
    this.world = new ReplicaWorld({ segmentBytesMax });
    this.time = this.world.time;
    this.bucket = new MemoryBucket({
      scheduler: this.time,
      random: this.random,
      faults: { pageSize: 5 },
    });
  }

  /** Returns a cluster with an archive and a backup interval of 100 ms. */
  static async create(
    ids: string[],
    settings: Partial<StorageSettings> = {},
  ): Promise<ArchiveWorld> {
    const cluster = await ArchiveWorld.createWithoutArchive(ids);
    await cluster.enable(settings);
    return cluster;
  }

  static async createWithoutArchive(ids: string[]): Promise<ArchiveWorld> {
    const cluster = new ArchiveWorld();
    await cluster.start(ids);
    return cluster;
  }

  /** Opens and bootstraps the nodes. */
  async start(ids: string[]) {
    this.ids = ids;
    for (const id of ids) await this.open(id);
    for (const id of ids) await this.world.bootstrap(id, ids);
  }

  async enable(settings: Partial<StorageSettings> = {}) {
    const change = { backupIntervalMs: 100, ...settings };
    await this.execute({ kind: "configure", change });
    const { replica } = await this.leader();
    await this.time.settled(replica.archiveOwnership.enable(ADDRESS));
  }

  open(id: string, clusterId = CLUSTER, overrides = {}) {
    return this.world.open(id, {
      ownerCheckIntervalMs: CHECK_INTERVAL_MS,
      clock: {
        wallMs: () => this.time.wallMs() + this.clockAheadMs,
        monotonicMs: () => this.time.monotonicMs(),
      },
      ...overrides,
      directory: "/data/groups/0",
      fsync: this.fsync,
      packs: {
        ...PACK_OPTIONS,
        localBytes: 6_000,
        limits: this.limits,
        openArchive: () => (this.otherBuckets.get(id) ?? this.bucket).open(id),
        getClusterId: () => clusterId,
        ...this.getPackOptions(id),
      },
    });
  }

  /**
   * Gives the node `copyId` a copy of the disk of a single-node cluster. A copy of
   * the files has new creation times, and a copy of the device does not.
   */
  copyDisk(id: string, copyId: string, kind: "files" | "device") {
    const disk = this.world.node(id).disk.clone();
    if (kind === "files") disk.filesCreatedMs += 1;
    this.world.node(copyId).disk = disk;
  }

  /** Starts a copy of the node "a", and returns it once it leads. */
  async openCopy(copyId: string): Promise<WorldNode> {
    await this.time.run(5);
    await this.open(copyId, CLUSTER, { nodeId: "a" });
    return await this.world.leader([copyId]);
  }

  /** Runs until the backup of a node reports a problem of this kind. */
  async untilProblem({ replica }: WorldNode, kind: string | undefined) {
    await this.time.until(() => {
      const { isActive, lastError, pendingEntries } = replica.archiveStatus;
      return kind === undefined
        ? isActive && lastError === undefined && pendingEntries === 0
        : lastError?.details["kind"] === kind;
    }, 30_000).catch(() =>
      assert.fail(
        `Expected the problem ${kind}, found ${replica.archiveStatus.lastError}`,
      )
    );
  }

  /** Returns the keys of a cluster's holds and of its other objects. */
  listPrefix(prefix = CLUSTER) {
    const keys = this.bucket.keys(`${prefix}/`);
    return {
      holds: keys.filter((key) => key.includes("/owner/hold-")),
      objects: keys.filter((key) => !key.includes("/owner/hold-")),
    };
  }

  leader(): Promise<WorldNode> {
    return this.world.leader(this.ids);
  }

  async execute(command: StorageCommand, node?: WorldNode) {
    const { replica } = node ?? await this.leader();
    const result = await this.time.settled(
      replica.execute(encodeStorageCommand(command)),
    );
    assert.ok(result.ok);
  }

  /** Appends records of about 200 bytes, one every 10 ms. */
  async produce(count: number) {
    for (let n = 0; n < count; n++) {
      const value = `value-${this.values.length}-`.padEnd(200, "x");
      await this.world.produce(await this.leader(), [value]);
      this.values.push(value);
      await this.time.run(10);
    }
  }

  /** Runs until the leader has backed up all entries and moved all packs. */
  async backUp(node?: WorldNode): Promise<WorldNode> {
    const leader = node ?? await this.leader();
    await this.time.until(() => {
      const { archiveStatus, packStatus } = leader.replica;
      return archiveStatus.isActive && archiveStatus.pendingEntries === 0 &&
        archiveStatus.borrowedBytes === 0 && packStatus.unmovedBytes === 0 &&
        packStatus.backlogBytes === 0 &&
        packStatus.runningJob === undefined;
    }, 30_000);
    return leader;
  }

  /** Returns the keys of the objects that contain a text, uncompressed. */
  findObjects(text: string): string[] {
    return this.bucket.keys().filter((key) =>
      new TextDecoder().decode(this.bucket.objects.get(key)).includes(text)
    );
  }

  catalog(clusterId = CLUSTER) {
    const store = this.bucket.open();
    return this.time.settled(Catalog.load({ store, clusterId }));
  }

  /** The options of a deep check of `bucket`. */
  get verifyOptions() {
    return {
      store: this.bucket.open(),
      compression: SYNC_COMPRESSION,
      deep: true,
    };
  }

  verify(options = {}) {
    return this.time.settled(verifyArchive({
      ...this.verifyOptions,
      clusterId: CLUSTER,
      nowMs: this.time.wallMs(),
      ...options,
    }));
  }

  /** Checks that the latest state can be restored, as `restore --dry-run` does. */
  dryRun() {
    return this.time.settled(readRestore({
      store: this.bucket.open(),
      clusterId: CLUSTER,
      target: { kind: "latest" },
      nowMs: this.time.wallMs(),
    }));
  }

  /** Starts to restore into "/data" on a disk, as the node with this ID. */
  startRestore(
    disk: MemoryDisk,
    nodeId: string,
    options: Partial<ArchiveRestoreOptions> = {},
  ) {
    const { time, random } = this;
    return restoreFromArchive(
      { disk, clock: time, scheduler: time, random },
      {
        store: this.bucket.open("restore"),
        clusterId: CLUSTER,
        address: ADDRESS,
        compression: SYNC_COMPRESSION,
        target: { kind: "latest" },
        directory: "/data",
        replica: { nodeId },
        ...options,
      },
    );
  }

  /** Runs `startRestore` to its end. */
  restoreOn(...args: Parameters<ArchiveWorld["startRestore"]>) {
    return this.time.settled(this.startRestore(...args));
  }

  /** Returns the options that restore the state at a time. */
  to(toMs: number) {
    return {
      target: { kind: "time", toMs, nowMs: this.time.wallMs() },
    } as const;
  }

  /** Restores a new node and starts it. */
  async restore(id: string, options: Partial<ArchiveRestoreOptions> = {}) {
    const { disk } = this.world.node(id);
    const { clusterId } = await this.restoreOn(disk, id, options);
    return { replica: await this.open(id, clusterId), clusterId };
  }

  /** Returns the values of the default log in a restored copy of the cluster. */
  async readRestored(options: Partial<ArchiveRestoreOptions> = {}) {
    const id = `copy${this.world.nodes.size}`;
    const { replica } = await this.restore(id, options);
    const values = await this.world.readValues(replica);
    await this.world.stop(id);
    return values;
  }

  /** Simulates the loss of all nodes. */
  destroy() {
    for (const id of this.ids) this.world.crash(id);
    this.ids = [];
  }

  /** Stops all nodes, and throws if one has failed. */
  async [Symbol.asyncDispose]() {
    for (const { failure } of this.world.nodes.values()) {
      assert.ifError(failure);
    }
    await this.world.stopAll();
  }
}

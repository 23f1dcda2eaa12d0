/** The worker of manifest_bench.ts, which runs and measures one replica. */
import { randomBytes } from "node:crypto";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { COMPACTION_LABELS } from "../../../core/cluster/logs/compaction_settings.ts";
import type { Disk } from "../../../core/env.ts";
import { type LogId, offset, term } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import type { ObjectStore } from "../../../core/object_store.ts";
import { PACK_LIMITS } from "../../../core/pack/limits.ts";
import { splitManifest } from "../../../core/pack/manifest_splitter.ts";
import { NameSequence } from "../../../core/pack/names.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { decodeMessage, encodeMessage } from "../../../core/raft/codec.ts";
import { createManifestFiles } from "../../../core/replica/pack_store/manifest_store.ts";
import { decodeRepairMessage } from "../../../core/replica/repair/messages.ts";
import { Replica } from "../../../core/replica/replica.ts";
import { parseEntries } from "../../../core/replica/stored/entries.ts";
import { ArchiveAccess } from "../../../net/agent/archive_access.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { createRandom } from "../../../net/os/random.ts";
import {
  buildSyntheticManifest,
  countSyntheticPacks,
  FIRST_LOG_ID,
  getSyntheticName,
  type Shape,
  SHARED_EXTENTS_PER_LOG,
  SYNTHETIC_HOME,
  SYNTHETIC_PACK_BYTES,
} from "../../core/pack/support/synthetic_manifest.ts";
import {
  createLog,
  executeOnLogs,
} from "../../core/replica/support/replica_world.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

const MIB = 1024 * 1024;
const PAGE_SIZE = 1_000;
const LONG_TURN_MS = 20;

/** What a node has spent since it was last asked. */
export interface Cost {
  /** The number of manifests that the node has stored. */
  jobCount: number;
  /** The most bytes of manifest and parts that one job has written. */
  diskBytesMax: number;
  archiveBytesMax: number;
  /** The CPU time of the node's thread, including that of the appends. */
  cpuMs: number;
  /** The most CPU time that has passed between two runs of a 1 ms timer. */
  turnMsMax: number;
  longTurnCount: number;
}

interface Settings {
  readonly id: string;
  readonly ids: readonly string[];
  readonly root: string;
  readonly shape: Shape;
}

/** One replica, with the steps of the benchmark. */
export class BenchNode {
  #settings!: Settings;
  #replica: Replica | undefined;
  #cost = createCost();
  readonly #pendingBytes = { diskBytesMax: 0, archiveBytesMax: 0 };
  /** The manifest before the last step. */
  #previousName = "";

  configure(settings: Settings): void {
    this.#settings = settings;
    let lastMs = threadCpuMs();
    setInterval(() => {
      const turnMs = threadCpuMs() - lastMs;
      lastMs += turnMs;
      this.#cost.cpuMs += turnMs;
      this.#cost.turnMsMax = Math.max(this.#cost.turnMsMax, turnMs);
      if (turnMs > LONG_TURN_MS) this.#cost.longTurnCount += 1;
    }, 1);
  }

  /** Opens the replica. While it is being seeded, it packs nothing. */
  async open(phase: "seed" | "measure"): Promise<void> {
    const { id, ids, root } = this.#settings;
    const { packOptions } = new ArchiveAccess({ warn: () => {} });
    const bytesMax = phase === "seed" ? 1024 * MIB : MIB;
    const replica = this.#replica = await Replica.open({
      timeSlicer: new TimeSlicer({
        clock: createClock(),
        scheduler: createScheduler(),
      }),
      disk: this.#wrapDisk(createDisk()),
      clock: createClock(),
      scheduler: createScheduler(),
      random: createRandom(),
      directory: `${root}/${id}`,
      group: "0",
      nodeId: id,
      config: { segmentBytesMax: bytesMax, segmentAgeMaxMs: Infinity },
      retention: { bytesMax: undefined, ageMaxMs: undefined },
      fsync: { kind: "always" },
      // Other load on the machine must not cause an election.
      raft: { electionTimeoutMs: 5_000 },
      packs: {
        ...packOptions,
        openArchive: (address) =>
          this.#wrapStore(packOptions.openArchive(address)),
        getClusterId: () => SYNTHETIC_HOME,
        localBytes: bytesMax,
      },
      network: {
        send: (message, attachment) =>
          post({
            to: message.to,
            raft: concatBytes(encodeMessage(message, attachment)),
          }),
        sendRepair: (to, pieces) => post({ to, repair: concatBytes(pieces) }),
      },
      watcher: { event: () => {}, failed: reportError },
    });
    if (phase === "measure") return;
    await replica.bootstrap(ids.map((id) => ({ id, name: id, address: id })));
  }

  isLeader(): boolean {
    const { role, commitIndex, lastIndex } = this.#replica!.status();
    return role === "leader" && commitIndex === lastIndex;
  }

  /** Creates the logs with one record per extent, and returns the last index. */
  async createLogs(): Promise<number> {
    const replica = this.#replica!;
    const { root, shape } = this.#settings;
    const address = { url: `file://${root}/archive`, endpoint: "", region: "" };
    await replica.archiveOwnership.enable(address);
    const fill = async (n: number) => {
      const isSmall = n >= shape.largeLogCount;
      const labels = new Map(
        isSmall && shape.isCompacted ? [[COMPACTION_LABELS.mode, "on"]] : [],
      );
      const id = await createLog(replica, `log-${n}`, { labels });
      const record = { key: Uint8Array.of(1), value: Uint8Array.of(1) };
      let remaining = isSmall
        ? SHARED_EXTENTS_PER_LOG
        : shape.packCount / shape.largeLogCount;
      for (; remaining > 0; remaining -= PAGE_SIZE) {
        const count = Math.min(remaining, PAGE_SIZE);
        const records = encodeRecords(Array(count).fill(record));
        await replica.propose({ records, count }, id);
      }
    };
    const logCount = shape.largeLogCount + shape.smallLogCount;
    for (let from = 0; from < logCount; from += 200) {
      const length = Math.min(200, logCount - from);
      await Promise.all(Array.from({ length }, (_, n) => fill(from + n)));
    }
    return replica.status().lastIndex;
  }

  /** Stops the replica, and gives it a manifest that covers the entries up to `index`. */
  async writeManifest(index: number): Promise<void> {
    const { id, root, shape } = this.#settings;
    await until(() => this.#replica!.status().commitIndex >= index);
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    await this.stop();
    const encoded = await splitManifest(
      await buildSyntheticManifest(shape, index),
      {
        names: new NameSequence(term(1), new SeededRandom(1)),
        partBytes: PACK_LIMITS.partBytes,
        pause: NO_PAUSE,
      },
    );
    await createManifestFiles(createDisk(), `${root}/${id}`, encoded);
  }

  /** Appends enough to the default log to start a job. */
  async append(): Promise<void> {
    this.#previousName = this.#replica!.manifest.name;
    for (let n = 0; n < 24; n++) {
      const records = encodeRecords([{ value: randomBytes(MIB / 16) }]);
      await this.#replica!.propose({ records, count: 1 });
    }
  }

  /** Trims 100 packs off the first synthetic log. */
  async trim(): Promise<void> {
    const replica = this.#replica!;
    this.#previousName = replica.manifest.name;
    const id = FIRST_LOG_ID as LogId;
    await replica.trim(offset(replica.log(id).lowestOffset + 100), id);
  }

  /** Deletes the first synthetic log. */
  async deleteLog(): Promise<void> {
    this.#previousName = this.#replica!.manifest.name;
    await executeOnLogs(this.#replica!, {
      kind: "delete",
      id: FIRST_LOG_ID as LogId,
    });
  }

  /** Waits for the jobs of the last step, and returns the name of their manifest. */
  async waitForJobs(): Promise<string> {
    await until(() => {
      const status = this.#replica!.packStatus;
      if (status.counters.failures > 10) throw status.lastError;
      return status.manifestName > this.#previousName &&
        status.runningJob === undefined && status.backlogBytes === 0;
    });
    return this.#replica!.manifest.name;
  }

  waitForManifest(name: string): Promise<void> {
    return until(() => this.#replica!.packStatus.manifestName >= name);
  }

  /** Returns the cost since the last call, once the work of the last job has ended. */
  async takeCost(): Promise<Cost> {
    await new Promise((resolve) => setTimeout(resolve, 200));
    const cost = this.#cost;
    this.#cost = createCost();
    return cost;
  }

  async stop(): Promise<void> {
    await this.#replica!.stop();
    this.#replica = undefined;
  }

  receive({ raft, repair }: { raft?: Uint8Array; repair?: Uint8Array }): void {
    if (repair) this.#replica?.receiveRepair(decodeRepairMessage(repair));
    const message = raft && decodeMessage(raft, parseEntries);
    if (message) this.#replica?.receive(message);
  }

  /** Counts a write. That of the manifest itself is the last one of a job. */
  #count(
    field: "diskBytesMax" | "archiveBytesMax",
    path: string,
    bytes: number,
  ) {
    if (!/\/(parts\/|manifest)/.test(path)) return;
    this.#pendingBytes[field] += bytes;
    if (path.includes("/parts/")) return;
    this.#cost[field] = Math.max(this.#cost[field], this.#pendingBytes[field]);
    this.#pendingBytes[field] = 0;
    if (field === "diskBytesMax") this.#cost.jobCount += 1;
  }

  #wrapDisk(disk: Disk): Disk {
    const open = disk.open.bind(disk);
    disk.open = (path, mode) => {
      const file = open(path, mode);
      const writeAt = file.writeAt.bind(file);
      file.writeAt = (bytes, position) => {
        this.#count("diskBytesMax", path, bytes.length);
        return writeAt(bytes, position);
      };
      return file;
    };
    return disk;
  }

  /** Counts the writes to a store, and adds the synthetic packs to its listings. */
  #wrapStore(store: ObjectStore): ObjectStore {
    const [put, list] = [store.put.bind(store), store.list.bind(store)];
    const packCount = countSyntheticPacks(this.#settings.shape);
    store.put = (key, bytes, options) => {
      this.#count("archiveBytesMax", key, bytes.length);
      return put(key, bytes, options);
    };
    store.list = async (prefix, token = "0") => {
      const from = Number(token);
      if (!prefix.endsWith("/packs/") || !(from < packCount)) {
        return await list(prefix, Number.isNaN(from) ? token : undefined);
      }
      await new Promise((resolve) => setTimeout(resolve, 1));
      const length = Math.min(PAGE_SIZE, packCount - from);
      const objects = Array.from({ length }, (_, n) => ({
        key: prefix + getSyntheticName(from + n),
        sizeBytes: SYNTHETIC_PACK_BYTES,
      }));
      return { objects, nextToken: `${from + length}` };
    };
    return store;
  }
}

function createCost(): Cost {
  const bytes = { diskBytesMax: 0, archiveBytesMax: 0 };
  return { ...bytes, jobCount: 0, cpuMs: 0, turnMsMax: 0, longTurnCount: 0 };
}

async function until(isDone: () => boolean): Promise<void> {
  while (!isDone()) await new Promise((resolve) => setTimeout(resolve, 10));
}

function post(message: object): void {
  self.postMessage(message);
}

const node = new BenchNode();
self.onmessage = async ({ data }) => {
  if ("to" in data) node.receive(data);
  else post({ result: await node[data.method](...data.args) });
};

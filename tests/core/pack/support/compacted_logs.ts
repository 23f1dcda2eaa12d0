/** Compacted logs in memory, with a list of every record that was appended. */
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { logIndex, term } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { PackBlockCache } from "../../../../core/pack/block_cache.ts";
import { compactLogs } from "../../../../core/pack/compaction/compactor.ts";
import { checkCoverage } from "../../../../core/pack/coverage.ts";
import { hashKey } from "../../../../core/pack/key_table.ts";
import { Manifest } from "../../../../core/pack/manifest.ts";
import {
  decodeManifest,
  encodeManifest,
} from "../../../../core/pack/manifest_codec.ts";
import { applyManifestChange } from "../../../../core/pack/manifest_editor.ts";
import { NameSequence } from "../../../../core/pack/names.ts";
import { PackReader } from "../../../../core/pack/pack_reader.ts";
import { PackWriter } from "../../../../core/pack/pack_writer.ts";
import { rewritePacks } from "../../../../core/pack/rewrite.ts";
import { clipRun, NO_PAUSE, type Run } from "../../../../core/pack/run.ts";
import { RunSorter } from "../../../../core/pack/run_sorter.ts";
import {
  type CompactionInput,
  planCompaction,
} from "../../../../core/replica/packs/compaction_planner.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export const LIMITS = {
  blockBytes: 80,
  batchBytes: 0,
  packBytes: 300,
  dedicatedBytes: 400,
  sortBytes: 256,
  jobBytes: 600,
  chunkBytes: 500,
  partBytes: 200,
};

/** A codec that stores every block plain. */
const NO_COMPRESSION = {
  compress: (bytes) => Promise.resolve(bytes),
  decompress: () => Promise.reject(new Error("No block is compressed")),
};

/** A record of the model. A value of null is a tombstone, and a key of "" is none. */
export interface ModelRecord {
  offset: number;
  key: string;
  value: string | null;
  timeMs: number;
}

/** Encodes pairs of key and value. */
export function encodePairs(pairs) {
  return encodeRecords(pairs.map(([key, value]) => ({
    key: encoder.encode(key),
    value: encoder.encode(value ?? ""),
    flags: value === null ? 1 : 0,
  })));
}

/** Decodes the records of a run or batch. */
export function toModelRecords(
  { baseOffset, appendTimeMs },
  bytes,
): ModelRecord[] {
  return decodeRecords(bytes).map(({ key, value, tombstone }, n) => ({
    offset: baseOffset + n,
    key: decoder.decode(key),
    value: tombstone ? null : decoder.decode(value),
    timeMs: appendTimeMs,
  }));
}

/** Returns two keys of equal length that have the same hash in a log. */
export function findCollidingKeys(logId): [string, string] {
  const seen = new Map();
  const bytes = new Uint8Array(8);
  for (let n = 0;; n++) {
    const key = (Math.imul(n, 0x2545f491) >>> 0).toString(36).padEnd(8, "_");
    encoder.encodeInto(key, bytes);
    const hash = hashKey(logId, { bytes, keyStart: 0, keyEnd: 8 });
    if (seen.has(hash)) return [seen.get(hash), key];
    seen.set(hash, key);
  }
}

/** The packs and unpacked runs of some compacted logs. */
export class CompactedLogs {
  readonly objects = new Map<string, Uint8Array>();
  readonly damaged = new Set<string>();
  /** Every record that was appended, by log. */
  readonly appended = new Map<number, ModelRecord[]>();
  readonly startOffsets = new Map<number, number>();
  /** Every run that was appended, and the number of those that are packed. */
  readonly runs: Run[] = [];
  packedRunCount = 0;
  manifest = new Manifest();
  erasure: { index: number; timeMs: number } | undefined;
  nowMs = 1_000;
  hasKeyTables = true;
  readCount = 0;
  /** The total size of all reads and writes of packs. */
  transferredBytes = 0;
  /** The size up to which a job may grow, as a multiple of `limits.jobBytes`. */
  jobGrowthMax = 1;
  cacheBytes = 1_000_000;
  readonly scratch = { disk: new MemoryDisk(), directory: "/packs" };
  readonly settings;
  readonly limits;
  readonly #names = new NameSequence(term(1), new SeededRandom(1));

  readonly clock = {
    getCutoffMs: (ageMs) => this.nowMs - ageMs,
    getStampMs: () => this.nowMs,
  };

  readonly logs = {
    startOffset: (id) => this.startOffsets.get(id) ?? 0,
    mayHaveGaps: () => true,
    scanNonEmptyLogs: () => [...this.appended.keys()].sort(),
    get: (id) => ({
      id,
      startOffset: this.logs.startOffset(id),
      nextOffset: this.appended.get(id).length,
      sizeBytes: 0,
      labels: new Map([
        [COMPACTION_LABELS.mode, "on"],
        [COMPACTION_LABELS.lagMs, `${this.settings.lagMs}`],
        [COMPACTION_LABELS.tombstoneAgeMs, `${this.settings.tombstoneAgeMs}`],
      ]),
    }),
  };

  constructor({ lagMs = 0, tombstoneAgeMs = 100, limits = LIMITS } = {}) {
    this.settings = { lagMs, tombstoneAgeMs };
    this.limits = limits;
  }

  /** Appends pairs of key and value as one run. */
  append(logId, pairs): void {
    if (!this.appended.has(logId)) this.appended.set(logId, []);
    const records = this.appended.get(logId)!;
    this.runs.push(this.createRun(logId, records.length, pairs));
    for (const [key, value] of pairs) {
      records.push({ offset: records.length, key, value, timeMs: this.nowMs });
    }
  }

  createRun(logId, baseOffset, pairs) {
    return {
      logId,
      fromOffset: baseOffset,
      baseOffset,
      count: pairs.length,
      appendTimeMs: this.nowMs,
      searchTimeMs: this.nowMs,
      overheadBytes: 10,
      records: encodePairs(pairs),
    };
  }

  createReader(): PackReader {
    const read = ({ name }, { position, length }) => {
      this.readCount += 1;
      this.transferredBytes += length;
      const bytes = this.objects.get(name)?.slice(position, position + length);
      return bytes
        ? Promise.resolve(bytes)
        : Promise.reject(new ProglogError("corrupt", `${name} is missing`));
    };
    return new PackReader(
      new PackBlockCache({
        source: { read },
        compression: NO_COMPRESSION,
        clock: { monotonicMs: () => this.nowMs },
        bytesMax: this.cacheBytes,
      }),
    );
  }

  /** Runs a job, and returns its manifest after encoding and decoding it. */
  async build(write): Promise<Manifest> {
    const { manifest, limits, logs: starts } = this;
    const index = logIndex(manifest.index + 1);
    const pause = NO_PAUSE;
    const writer = new PackWriter({
      compression: NO_COMPRESSION,
      limits,
      needsKeyTable: () => this.hasKeyTables,
      nextIdentity: () => ({
        name: this.#names.next(),
        home: "",
        level: 0,
        writtenAtIndex: index,
      }),
      store: ({ name }, bytes) => {
        this.transferredBytes += bytes.length;
        return Promise.resolve(void this.objects.set(name, bytes.slice()));
      },
      pause,
    });
    const context = {
      manifest,
      starts,
      reader: this.createReader(),
      writer,
      pause,
    };
    const result = await write(context);
    const added = await writer.finish();
    const change = {
      name: this.#names.next(),
      index,
      reliableTimeMs: 0,
      removed: new Set(),
      added,
      ...result,
    };
    const next = await applyManifestChange(manifest, change, context);
    return await decodeManifest(await encodeManifest(next, pause), {
      source: "manifest",
      pause,
    });
  }

  /** Packs all unpacked runs. */
  async pack(): Promise<void> {
    const runs = this.#listLiveRuns(this.packedRunCount, Infinity);
    const manifest = await this.build(async ({ writer }) => {
      const sorter = new RunSorter(writer, 100_000);
      await sorter.add(runs);
      await sorter.flush();
    });
    this.manifest = manifest;
    this.packedRunCount = this.runs.length;
  }

  /** Rewrites all packs without compacting them. */
  async merge(): Promise<void> {
    const packs = new Set(this.manifest.packs.values());
    this.manifest = await this.build(async (context) => ({
      removed: await rewritePacks(packs, context),
    }));
  }

  /** Packs all runs, and requests an erasure. */
  async erase(): Promise<void> {
    await this.pack();
    this.erasure = { index: this.manifest.index, timeMs: this.nowMs };
  }

  /** The input of the planner. */
  get state(): CompactionInput {
    const { manifest, logs, erasure, damaged, limits, clock, nowMs } = this;
    const state = { manifest, logs, erasure, damaged, limits, clock, nowMs };
    const topics = { findByLog: () => undefined };
    const cursors = { values: () => [] };
    return {
      ...state,
      cursors,
      topics,
      pause: NO_PAUSE,
    } as unknown as CompactionInput;
  }

  /** Runs a compaction job, and resolves to whether one was due. */
  async compact(): Promise<boolean> {
    const plan = await planCompaction(this.state);
    if (plan.tasks.length === 0) return false;
    const options = {
      ...plan,
      jobBytes: this.limits.jobBytes,
      jobBytesMax: this.jobGrowthMax * this.limits.jobBytes,
      scratch: this.scratch,
      clock: this.clock,
    };
    this.manifest = await this.build((context) =>
      compactLogs(options, context)
    );
    return true;
  }

  /** Checks a manifest as a node does that has `manifest` and the later runs. */
  check({ manifest, packedRunCount }, next = this.manifest): Promise<void> {
    const runs = this.#listLiveRuns(packedRunCount, this.packedRunCount);
    return checkCoverage({
      current: manifest,
      next,
      async *scanEntries() {
        for (const run of runs) yield [run];
      },
      starts: this.logs,
      memoryBytes: 2 * this.limits.sortBytes,
      scratch: this.scratch,
      reader: this.createReader(),
      pause: NO_PAUSE,
    });
  }

  /** Returns the live records of a log in the packs. */
  async readPacked(logId): Promise<ModelRecord[]> {
    const range = {
      fromOffset: this.logs.startOffset(logId),
      endOffset: Infinity,
    };
    const reader = this.createReader();
    const records = [];
    for (const extent of this.manifest.extentsIn(logId, range)) {
      for await (const runs of reader.scan(extent, range)) {
        for (const run of runs) {
          records.push(...toModelRecords(run, run.records));
        }
      }
    }
    return records;
  }

  #listLiveRuns(from, end) {
    return this.runs.slice(from, end).flatMap((run) =>
      clipRun(run, {
        fromOffset: this.logs.startOffset(run.logId),
        endOffset: Infinity,
      }) ?? []
    );
  }
}

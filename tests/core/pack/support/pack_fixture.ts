/** Writes packs to memory and reads them back, for the tests of core/pack. */
import { ProglogError } from "../../../../core/errors.ts";
import { type LogId, logIndex, term } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { PackBlockCache } from "../../../../core/pack/block_cache.ts";
import type { PackLimits } from "../../../../core/pack/limits.ts";
import { type Extent, Manifest } from "../../../../core/pack/manifest.ts";
import { applyManifestChange } from "../../../../core/pack/manifest_editor.ts";
import { NameSequence } from "../../../../core/pack/names.ts";
import { PackReader } from "../../../../core/pack/pack_reader.ts";
import { PackWriter } from "../../../../core/pack/pack_writer.ts";
import { NO_PAUSE, type Run } from "../../../../core/pack/run.ts";
import { RunSorter } from "../../../../core/pack/run_sorter.ts";
import { UsageTracker } from "../../../../core/pack/usage_tracker.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { SYNC_COMPRESSION } from "../../../support/sync_compression.ts";

export const LIMITS: PackLimits = {
  blockBytes: 200,
  batchBytes: 0,
  packBytes: 1_500,
  dedicatedBytes: 700,
  sortBytes: 4_000,
  jobBytes: 20_000,
  chunkBytes: 500,
  partBytes: 200,
};

/** Returns a run of text values. */
export function createRun(
  logId: number,
  baseOffset: number,
  values: readonly string[],
  timeMs = 1_000,
): Run {
  return {
    logId: logId as LogId,
    fromOffset: baseOffset,
    baseOffset,
    count: values.length,
    appendTimeMs: timeMs,
    searchTimeMs: timeMs,
    overheadBytes: 68,
    records: encodeRecords(
      values.map((value) => ({ value: new TextEncoder().encode(value) })),
    ),
  };
}

/** A set of packs in memory, with its manifest. */
export class PackFixture {
  readonly objects = new Map<string, Uint8Array>();
  /** The names of the packs whose reads fail with `unavailable`. */
  readonly unreachable = new Set<string>();
  /** The start offsets that differ from 0. Undefined marks a deleted log. */
  readonly startOffsets = new Map<number, number | undefined>();
  readonly starts = {
    startOffset: (id: LogId) =>
      this.startOffsets.has(id) ? this.startOffsets.get(id) : 0,
  };
  manifest = new Manifest();
  readonly usage: UsageTracker;
  keepsBatches = true;
  readCount = 0;
  nowMs = 0;
  readonly #names = new NameSequence(term(1), new SeededRandom(1));
  readonly #limits: PackLimits;

  constructor(limits = LIMITS) {
    this.#limits = limits;
    this.usage = new UsageTracker(limits);
  }

  createReader(bytesMax = 100_000): PackReader {
    const read = (
      { name }: { name: string },
      { position, length }: { position: number; length: number },
    ) => {
      this.readCount += 1;
      if (this.unreachable.has(name)) {
        return Promise.reject(new ProglogError("unavailable", "Timed out"));
      }
      const bytes = this.objects.get(name)?.slice(position, position + length);
      return bytes?.length === length
        ? Promise.resolve(bytes)
        : Promise.reject(new ProglogError("corrupt", `${name} is missing`));
    };
    const clock = { monotonicMs: () => this.nowMs };
    return new PackReader(
      new PackBlockCache({
        source: { read },
        compression: SYNC_COMPRESSION,
        clock,
        bytesMax,
      }),
    );
  }

  /** Runs a job that writes packs, and returns the next manifest without installing it. */
  async build(
    write: (writer: PackWriter) => Promise<ReadonlySet<Extent> | void>,
    level = 0,
  ): Promise<Manifest> {
    const index = logIndex(this.manifest.index + 1);
    const writer = new PackWriter({
      compression: SYNC_COMPRESSION,
      limits: this.#limits,
      keepsBatch: () => this.keepsBatches,
      nextIdentity: () => ({
        name: this.#names.next(),
        home: "",
        level,
        writtenAtIndex: index,
      }),
      store: ({ name }, bytes) =>
        Promise.resolve(void this.objects.set(name, bytes.slice())),
      pause: NO_PAUSE,
    });
    const removed = await write(writer) ?? new Set<Extent>();
    const added = await writer.finish();
    const change = {
      name: this.#names.next(),
      index,
      reliableTimeMs: 0,
      removed,
      added,
    };
    return await applyManifestChange(this.manifest, change, {
      starts: this.starts,
      pause: NO_PAUSE,
    });
  }

  /** Returns the manifest that results from packing runs. */
  buildFromRuns(runs: readonly Run[]): Promise<Manifest> {
    return this.build(async (writer) => {
      const sorter = new RunSorter(writer, this.#limits.sortBytes);
      await sorter.add(runs);
      await sorter.flush();
    });
  }

  /** Packs runs, and installs the result. */
  async pack(runs: readonly Run[]): Promise<void> {
    this.manifest = await this.buildFromRuns(runs);
  }
}

/**
 * Serves the requests of one job of the pack worker, on the replica's thread. It
 * performs the job's I/O, supplies the state of the logs, and collects the output.
 *
 * Damage, the disk reserve and the archive's credentials thus have one owner, and a
 * worker that exits loses nothing.
 */
import { assert } from "../../../assert.ts";
import { releaseBytes } from "../../../bytes/releasable_bytes.ts";
import { isCompacted } from "../../../cluster/logs/compaction_settings.ts";
import type { Sections } from "../../../cluster/sections.ts";
import type { LogId } from "../../../ids.ts";
import type { ByteRange } from "../../../object_store.ts";
import type { PackSource } from "../../../pack/block_cache.ts";
import type { CompactionTimes } from "../../../pack/compaction/compactor.ts";
import type { CompactionProgress } from "../../../pack/compaction/progress.ts";
import type { Extent, Pack } from "../../../pack/manifest.ts";
import type { PackIdentity } from "../../../pack/pack_builder.ts";
import type { PackWriterOptions } from "../../../pack/pack_writer.ts";
import { type Pause, pausePeriodically } from "../../../pack/run.ts";
import type { LostRange } from "../../../pack/salvage.ts";
import { stoppingError } from "../../errors.ts";
import type { EntryChunk } from "../entry_chunk.ts";
import type { PackStorage } from "../../pack_store/pack_storage.ts";
import type { PackCounters } from "../types.ts";
import {
  decodeError,
  type EncodedError,
  type HostMethods,
  type InputRow,
  type JobSpec,
  type LogRow,
  type OutputRow,
  type Page,
  PAGE_ROWS_MAX,
  type WorkerRequest,
} from "./messages.ts";

/** Maximum number of chunks in a page of entries. */
const PAGE_CHUNKS_MAX = 4;
/** The size at which a page of entries is complete. */
const PAGE_BYTES_TARGET = 1536 * 1024;

/** The dependencies of `JobHost`. */
export interface JobHostParts {
  readonly sections: Pick<Sections, "logs">;
  readonly storage: PackStorage;
  readonly counters: PackCounters;
}

/** A job, with the resources that its requests may use. */
export interface WorkerJob {
  readonly spec: JobSpec;
  /** The input. An undefined item only gives the host a chance to pause. */
  readonly input: Iterable<InputRow | undefined>;
  /** Starts a pass over the entries that the job packs or checks. */
  readonly scanEntries: () => AsyncIterable<EntryChunk>;
  readonly pause: Pause;
  /** The destination of the packs, if the job writes any. */
  readonly target?: Pick<PackWriterOptions, "nextIdentity" | "store">;
  /** The clock of a compaction. */
  readonly clock?: CompactionTimes | undefined;
  /** The copies of the local packs on other nodes, for a salvage. */
  readonly peers?: readonly PackSource[] | undefined;
}

/** The changes that a job makes to the manifest. */
export class JobOutput {
  readonly added: Extent[] = [];
  readonly removed = new Set<Extent>();
  readonly compactions = new Map<LogId, CompactionProgress>();
  readonly lost: LostRange[] = [];
}

const EMPTY_PAGE: Page<never> = { items: [], logs: [], isLast: true };

/** The host of one job. */
export class JobHost implements HostMethods {
  readonly output = new JobOutput();
  readonly #parts: JobHostParts;
  readonly #job: WorkerJob;
  readonly #source: PackSource;
  readonly #input: AsyncIterator<Page<InputRow>, undefined>;
  /** The start offsets of the logs, as the worker knows them. */
  readonly #sentStarts = new Map<LogId, number | undefined>();
  readonly #scans = new Map<
    number,
    AsyncIterator<Page<EntryChunk>, undefined>
  >();
  readonly #stores: Promise<void>[] = [];
  #isClosed = false;

  constructor(parts: JobHostParts, job: WorkerJob) {
    this.#parts = parts;
    this.#job = job;
    this.#source = parts.storage.createSource(this.#pause);
    this.#input = this.#pageInput();
  }

  readonly #pause: Pause = () => {
    if (this.#isClosed) throw stoppingError();
    return this.#job.pause();
  };

  /** Returns the response to a request, and the buffers that move with it. */
  async serve(
    { method, args }: WorkerRequest,
  ): Promise<{ readonly value: unknown; readonly transfer: ArrayBuffer[] }> {
    const value: unknown = await Reflect.apply(this[method], this, args);
    const payloads = method === "readEntries"
      ? (value as Page<EntryChunk>).items.map(({ bytes }) => bytes)
      : method === "readPack"
      ? [value as Uint8Array<ArrayBuffer>]
      : [];
    for (const { length } of payloads) this.#parts.counters.readBytes += length;
    return { value, transfer: payloads.map(({ buffer }) => buffer) };
  }

  /** Abandons the reads in flight, and waits for the writes. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#stores);
  }

  async readInput(): Promise<Page<InputRow>> {
    return (await this.#input.next()).value ?? EMPTY_PAGE;
  }

  async *#pageInput(): AsyncGenerator<Page<InputRow>, undefined> {
    const step = pausePeriodically(this.#pause);
    let [items, logs]: [InputRow[], LogRow[]] = [[], []];
    for (const row of this.#job.input) {
      await step();
      if (row === undefined) continue;
      if ("extent" in row) this.#addIfNew(logs, row.extent.logId);
      if (items.push(row) < PAGE_ROWS_MAX) continue;
      yield { items, logs, isLast: false };
      [items, logs] = [[], []];
    }
    yield { items, logs, isLast: true };
  }

  async readEntries(scanId: number): Promise<Page<EntryChunk>> {
    if (!this.#scans.has(scanId)) this.#scans.set(scanId, this.#pageEntries());
    // A generator serves concurrent calls in order.
    return (await this.#scans.get(scanId)!.next()).value ?? EMPTY_PAGE;
  }

  async *#pageEntries(): AsyncGenerator<Page<EntryChunk>, undefined> {
    let [items, logs, sizeBytes]: [EntryChunk[], LogRow[], number] = [
      [],
      [],
      0,
    ];
    for await (const chunk of this.#job.scanEntries()) {
      if (this.#isClosed) return;
      for (const logId of chunk.logIds) this.#addIfNew(logs, logId);
      items.push(chunk);
      sizeBytes += chunk.bytes.length;
      if (items.length < PAGE_CHUNKS_MAX && sizeBytes < PAGE_BYTES_TARGET) {
        continue;
      }
      yield { items, logs, isLast: false };
      [items, logs, sizeBytes] = [[], [], 0];
    }
    yield { items, logs, isLast: true };
  }

  async readPack(
    pack: Pack,
    range: ByteRange,
    peer?: number,
  ): Promise<Uint8Array> {
    const source = peer === undefined ? this.#source : this.#job.peers![peer]!;
    const bytes = await source.read(pack, range);
    // A buffer that may have other users must not be transferred.
    const isShared = peer !== undefined ||
      bytes.length < bytes.buffer.byteLength;
    if (!isShared) return bytes;
    const copy = new Uint8Array(bytes);
    releaseBytes(bytes);
    return copy;
  }

  reportFailure(pack: Pack, error: EncodedError): Promise<void> {
    this.#parts.storage.handleFailure(pack, decodeError(error));
    return Promise.resolve();
  }

  async poll(): Promise<LogRow[]> {
    const { logs } = this.#parts.sections;
    const step = pausePeriodically(this.#pause);
    const rows: LogRow[] = [];
    await step();
    for (const [logId, startOffset] of this.#sentStarts) {
      const wait = step();
      if (wait !== undefined) await wait;
      if (logs.startOffset(logId) === startOffset) continue;
      if (rows.push(this.#describeLog(logId)) === PAGE_ROWS_MAX) break;
    }
    return rows;
  }

  #addIfNew(rows: LogRow[], logId: LogId): void {
    if (!this.#sentStarts.has(logId)) rows.push(this.#describeLog(logId));
  }

  /** Returns the state of a log, and records it as sent. */
  #describeLog(logId: LogId): LogRow {
    const { logs } = this.#parts.sections;
    const startOffset = logs.startOffset(logId);
    const settings = logs.settings(logId);
    this.#sentStarts.set(logId, startOffset);
    return {
      logId,
      startOffset,
      isCompacted: settings !== undefined && isCompacted(settings),
      mayHaveGaps: logs.mayHaveGaps(logId),
    };
  }

  getStampMs(): Promise<number> {
    assert(this.#job.clock !== undefined, "Only a compaction has a clock");
    return Promise.resolve(this.#job.clock.getStampMs());
  }

  async nextIdentity(): Promise<PackIdentity> {
    return await this.#target.nextIdentity();
  }

  async storePack(pack: Pack, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    await this.#pause();
    if (this.#isClosed) throw stoppingError();
    const stored = this.#target.store(pack, bytes);
    this.#stores.push(stored);
    await stored;
    // Free the buffer without a garbage collection.
    bytes.buffer.transfer(0);
  }

  get #target(): NonNullable<WorkerJob["target"]> {
    assert(this.#job.target !== undefined, "A check must not write packs");
    return this.#job.target;
  }

  async writeOutput(rows: readonly OutputRow[]): Promise<void> {
    const { added, removed, compactions, lost } = this.output;
    await this.#pause();
    for (const row of rows) {
      if (row.kind === "progress") compactions.set(row.logId, row.progress);
      else if (row.kind === "lost") lost.push(row.range);
      else if (row.kind === "added") added.push(row.extent);
      else removed.add(row.extent);
    }
  }
}

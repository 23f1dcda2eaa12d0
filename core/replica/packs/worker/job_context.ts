/**
 * Gives a job in the pack worker the readers, the writer and the log state that
 * core/pack expects, and implements them with requests to the host. A busy host
 * responds late, so requests are pipelined.
 *
 * Packs keep Kafka batches of 8 KiB or more, because decoding and recompressing dominate
 * the cost of packing and of a replay. Smaller batches compress poorly.
 */
import type { Clock, Disk } from "../../../env.ts";
import type { LogId } from "../../../ids.ts";
import { PackBlockCache, type PackSource } from "../../../pack/block_cache.ts";
import type { BufferPool } from "../../../pack/buffer_pool.ts";
import type { ScratchSpace } from "../../../pack/compaction/spill_file.ts";
import type { PackLimits } from "../../../pack/limits.ts";
import type { LogStarts, Pack } from "../../../pack/manifest.ts";
import type { Compression } from "../../../pack/pack_format.ts";
import { PackReader } from "../../../pack/pack_reader.ts";
import { PackWriter } from "../../../pack/pack_writer.ts";
import { getRecordBytes, type Pause, type Run } from "../../../pack/run.ts";
import { decodeRuns } from "../entry_chunk.ts";
import {
  encodeError,
  type HostMethods,
  type InputRow,
  type LogRow,
  type OutputRow,
  type Page,
  PAGE_ROWS_MAX,
} from "./messages.ts";

/** The interval at which a job polls its host. */
const POLL_INTERVAL_MS = 200;
/** Maximum number of requests for entries in flight. */
const ENTRY_REQUESTS_MAX = 3;
/** Maximum number of packs that are being stored. */
const STORES_MAX = 4;

/** The platform of a worker. */
export interface JobEnvironment {
  readonly compression: Compression;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The file system for temporary files. */
  readonly disk: Disk;
  /** Called with the size of each short-lived buffer that a job receives. */
  readonly recordBuffer?: (bytes: number) => void;
}

/** Sends a request to the host, and resolves to its response. */
export type Call = <Method extends keyof HostMethods>(
  method: Method,
  args: Parameters<HostMethods[Method]>,
  transfer?: ArrayBuffer[],
) => Promise<Awaited<ReturnType<HostMethods[Method]>>>;

/** The resources of one job. */
export class JobContext implements LogStarts {
  readonly environment: JobEnvironment;
  readonly call: Call;
  readonly limits: PackLimits;
  readonly buffers: BufferPool;
  readonly scratch: ScratchSpace;
  readonly #logs = new Map<LogId, LogRow>();
  #scanCount = 0;
  #polledAtMs: number;
  #polling: Promise<void> | undefined;
  /** The packs that may not be durable yet, oldest first. */
  readonly #stores: { sizeBytes: number; done: Promise<void> }[] = [];

  constructor(
    environment: JobEnvironment,
    { call, limits, buffers, scratch }: Pick<
      JobContext,
      "call" | "limits" | "buffers" | "scratch"
    >,
  ) {
    this.environment = environment;
    this.call = call;
    this.limits = limits;
    this.buffers = buffers;
    this.scratch = scratch;
    this.#polledAtMs = environment.clock.monotonicMs();
  }

  /** Returns a start offset that may be outdated, which only keeps more records. */
  startOffset(id: LogId): number | undefined {
    return this.#logs.get(id)?.startOffset;
  }

  /** Reports whether a log is or was compacted. */
  mayHaveGaps(id: LogId): boolean {
    return this.#logs.get(id)?.mayHaveGaps ?? false;
  }

  /**
   * Reports whether new packs store the batch of a run unchanged. The batches of a
   * compacted log are decoded, so that the lookup of a key reads only a small block.
   */
  readonly keepsBatch = (run: Run): boolean => {
    const log = this.#logs.get(run.logId);
    return log !== undefined && !log.isCompacted &&
      getRecordBytes(run) >= this.limits.batchBytes;
  };

  /** Polls the host periodically, and rejects if the previous poll has failed. */
  readonly pause: Pause = () => {
    const nowMs = this.environment.clock.monotonicMs();
    if (nowMs - this.#polledAtMs < POLL_INTERVAL_MS) return undefined;
    this.#polledAtMs = nowMs;
    const previous = this.#polling;
    this.#polling = sendAhead(this.#refreshLogs());
    return previous;
  };

  async #refreshLogs(): Promise<void> {
    await this.#polling;
    for (;;) {
      const rows = await this.call("poll", []);
      for (const row of rows) this.#logs.set(row.logId, row);
      if (rows.length < PAGE_ROWS_MAX) return;
    }
  }

  /** Waits for a page, and records its logs unless a poll has overtaken it. */
  async #receive<T>(response: Promise<Page<T>>): Promise<Page<T>> {
    const page = await response;
    for (const row of page.logs) {
      if (!this.#logs.has(row.logId)) this.#logs.set(row.logId, row);
    }
    return page;
  }

  /** Yields the input of the job. */
  async *readInput(): AsyncGenerator<InputRow> {
    for (;;) {
      const { items, isLast } = await this.#receive(this.call("readInput", []));
      yield* items;
      if (isLast) return;
    }
  }

  /**
   * Yields the live records of the job's entries, in the order of the entries. The
   * records are valid only until the next iteration.
   */
  async *scanEntries(): AsyncGenerator<Run[]> {
    const scanId = this.#scanCount++;
    const request = () =>
      sendAhead(this.#receive(this.call("readEntries", [scanId])));
    for (const inFlight = [request()];;) {
      const { items, isLast } = await inFlight.shift()!;
      while (!isLast && inFlight.length < ENTRY_REQUESTS_MAX) {
        inFlight.push(request());
      }
      for (const chunk of items) {
        yield* decodeRuns(chunk);
        this.environment.recordBuffer?.(chunk.bytes.length);
        // A chunk that has waited for its turn would survive young collections.
        chunk.bytes.buffer.transfer(0);
      }
      if (isLast) break;
    }
    // The job must know of every trim for which the scan has omitted records.
    await (this.#polling = this.#refreshLogs());
  }

  /** Returns a reader of this node's packs, or of the local packs of a peer. */
  createReader(peer?: number): PackReader {
    const source: PackSource = {
      read: (pack, range) => {
        this.environment.recordBuffer?.(range.length);
        return this.call("readPack", [pack, range, peer]);
      },
      handleFailure: (pack, error) => {
        if (peer !== undefined) return;
        void this.call("reportFailure", [pack, encodeError(error)]);
      },
    };
    const bytesMax = this.limits.packBytes;
    return new PackReader(
      new PackBlockCache({
        ...this.environment,
        source,
        bytesMax,
        retainsBlocks: true,
      }),
    );
  }

  /** Returns a writer that builds each pack while the host stores earlier ones. */
  createWriter(): PackWriter {
    return new PackWriter({
      compression: this.environment.compression,
      limits: this.limits,
      buffers: this.buffers,
      needsKeyTable: (id) => this.#logs.get(id)?.isCompacted ?? false,
      keepsBatch: this.keepsBatch,
      nextIdentity: () => this.call("nextIdentity", []),
      store: (pack, bytes) => this.#store(pack, bytes),
      pause: this.pause,
    });
  }

  /**
   * Starts to store a pack. Small packs are stored concurrently, up to the size of
   * a full one, because the latency of each request would limit the job.
   */
  async #store(pack: Pack, bytes: Uint8Array): Promise<void> {
    const stores = this.#stores;
    while (stores.length > 0) {
      const totalBytes = stores.reduce(
        (sum, { sizeBytes }) => sum + sizeBytes,
        bytes.length,
      );
      if (stores.length < STORES_MAX && totalBytes <= this.limits.packBytes) {
        break;
      }
      await stores.shift()!.done;
    }
    const copy = bytes.slice();
    const done = this.call("storePack", [pack, copy], [copy.buffer]);
    stores.push({ sizeBytes: bytes.length, done });
  }

  /** Waits until all packs are durable, and sends the output of the job. */
  async finish(rows: Iterable<OutputRow>): Promise<void> {
    for (const { done } of this.#stores) await done;
    const page: OutputRow[] = [];
    for (const row of rows) {
      if (page.push(row) < PAGE_ROWS_MAX) continue;
      await this.call("writeOutput", [page.splice(0)]);
    }
    await this.call("writeOutput", [page]);
  }
}

/** Marks a promise as handled, because a job that ends early never awaits it. */
function sendAhead<T>(response: Promise<T>): Promise<T> {
  response.catch(() => undefined);
  return response;
}

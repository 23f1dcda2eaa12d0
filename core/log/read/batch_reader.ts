/**
 * Decodes the Kafka batches that a read has gathered. A batch of which a read
 * takes only some records is cached, because its reader probably wants the rest.
 */
import { releaseBytes } from "../../bytes/releasable_bytes.ts";
import type { LogId, LogIndex, Offset } from "../../ids.ts";
import { DECODED_ENTRIES_CACHED_MAX } from "../../limits.ts";
import { getCacheBytesMax, type NodeBudget } from "../../node_budget.ts";
import { decodeEntryRecords, decodeStoredBatch } from "../compressed_batch.ts";
import { type EntryHeader, getEntrySourceBytes } from "../entry.ts";
import { LruCache } from "../lru_cache.ts";
import {
  type GatheredBatch,
  maySplit,
  needsSlice,
  type ReadRequest,
  type ReadResult,
  type RecordRun,
  type SegmentBatch,
} from "./record_run.ts";
import { recordEnd } from "../record/record_walk.ts";
import { getVisibleTimeMs } from "../record/import_marker.ts";

type SuccessfulRead = ReadResult & { readonly ok: true };
/** A read request with the offset at which it stops. */
type BoundedRequest = ReadRequest & { readonly endOffset: Offset };

/** The decoded records of an entry. */
interface DecodedEntry {
  readonly header: EntryHeader;
  readonly records: Uint8Array;
  /** The position of each record, followed by the end of the last. */
  readonly positions: Uint32Array;
}

/** Decodes compressed batches for a `RecordReader`. */
export class BatchReader {
  readonly #entriesByLog = new Map<LogId, Set<DecodedEntry>>();
  readonly #entries: LruCache<LogIndex, DecodedEntry>;

  constructor(budget: NodeBudget) {
    const bytesMax = getCacheBytesMax(budget, "decoded_batches");
    this.#entries = new LruCache(
      bytesMax,
      (entry) => this.#release(entry),
      ({ header, positions }) =>
        Math.max(
          getEntrySourceBytes(header) + positions.byteLength,
          bytesMax / DECODED_ENTRIES_CACHED_MAX,
        ),
    );
    budget.track("batch_cache", () => this.#entries.totalSize);
  }

  /** Serves a request for part of a cached batch. Returns undefined for any other. */
  readCached(request: BoundedRequest): SuccessfulRead | undefined {
    const { logId, offset, fromIndex = 0, limitIndex = Infinity } = request;
    for (const { header } of this.#entriesByLog.get(logId) ?? []) {
      const { index, baseOffset, recordCount } = header;
      if (offset < baseOffset || offset >= baseOffset + recordCount) continue;
      // A restored backup reuses log IDs and offsets.
      if (index < fromIndex || index >= limitIndex) continue;
      const mayKeep = request.keepsBatch !== undefined && offset === baseOffset;
      if (mayKeep || !needsSlice(header, request)) return undefined;
      return slice(this.#entries.get(index)!, request);
    }
    return undefined;
  }

  /** Returns the result of a run, with the batches decoded that it does not keep. */
  decode(
    run: RecordRun,
    result: SuccessfulRead,
    request: BoundedRequest,
  ): SuccessfulRead {
    const { batches } = run;
    if (batches.length === 0) return result;
    if (batches.every(({ isKept }) => isKept)) {
      return { ...result, keptBatches: batches };
    }
    try {
      if (!run.needsSlice) return expand(result, batches, request);
      const { header } = batches[0]!;
      const entry = this.#entries.get(header.index) ??
        this.#load(header, result, request);
      return slice(entry, request);
    } finally {
      request.buffers?.giveBack(result.records.buffer);
    }
  }

  /** Empties the cache. */
  clear(): void {
    this.#entries.clear();
  }

  #load(
    header: EntryHeader,
    result: SuccessfulRead,
    request: ReadRequest,
  ): DecodedEntry {
    const { index, logId, recordCount } = header;
    request.checkMemory?.(getEntrySourceBytes(header) / recordCount);
    request.beforeDecode?.(getEntrySourceBytes(header));
    const records = decodeEntryRecords({ ...header, records: result.records });
    const positions = new Uint32Array(recordCount + 1);
    for (let n = 0; n < recordCount; n++) {
      positions[n + 1] = recordEnd(records, positions[n]!);
    }
    const entry = { header, records, positions };
    this.#entries.set(index, entry);
    const entries = this.#entriesByLog.get(logId) ?? new Set();
    this.#entriesByLog.set(logId, entries.add(entry));
    return entry;
  }

  #release(entry: DecodedEntry): void {
    const entries = this.#entriesByLog.get(entry.header.logId)!;
    entries.delete(entry);
    if (entries.size === 0) this.#entriesByLog.delete(entry.header.logId);
    releaseBytes(entry.records);
  }
}

/** Returns a copy of the records of an entry that a request selects. */
function slice(entry: DecodedEntry, request: BoundedRequest): SuccessfulRead {
  const { header: { baseOffset, recordCount, term }, positions } = entry;
  const bytesMax = maySplit(entry.header, request)
    ? request.bytesMax
    : Infinity;
  const first = Math.max(0, request.offset - baseOffset);
  const limit = Math.min(recordCount, request.endOffset - baseOffset);
  const start = positions[first]!;
  let end = first + 1;
  while (end < limit && positions[end + 1]! - start <= bytesMax) end += 1;
  const records = allocateResult(positions[end]! - start, request);
  records.set(entry.records.subarray(start, positions[end]));
  return {
    ok: true,
    baseOffset: baseOffset + first as Offset,
    count: end - first,
    records,
    codec: "none",
    appendTimeMs: getVisibleTimeMs(entry.header),
    term,
  };
}

/** Copies a result to a new buffer, and decodes the batches that are not kept. */
function expand(
  result: SuccessfulRead,
  batches: readonly GatheredBatch[],
  request: ReadRequest,
): SuccessfulRead {
  const source = result.records;
  const sizeBytes = batches.reduce(
    (sum, { header, isKept }) => isKept ? sum : sum + header.expansionBytes!,
    source.length,
  );
  request.beforeDecode?.(sizeBytes);
  const records = allocateResult(sizeBytes, request);
  const keptBatches: SegmentBatch[] = [];
  let [copiedEnd, shift] = [0, 0];
  for (const batch of batches) {
    const { header, start, end } = batch;
    if (batch.isKept) {
      keptBatches.push({ ...batch, start: start + shift, end: end + shift });
      continue;
    }
    records.set(source.subarray(copiedEnd, start), copiedEnd + shift);
    decodeStoredBatch(source.subarray(start, end), {
      count: header.recordCount,
      name: `entry ${header.index}`,
      target: records.subarray(
        start + shift,
        end + shift + header.expansionBytes!,
      ),
    });
    copiedEnd = end;
    shift += header.expansionBytes!;
  }
  records.set(source.subarray(copiedEnd), copiedEnd + shift);
  return { ...result, records, ...(keptBatches.length > 0 && { keptBatches }) };
}

/** Returns space for the records of a result, after the requested headroom. */
function allocateResult(
  sizeBytes: number,
  { headroomBytes = 0, buffers, checkMemory }: ReadRequest,
): Uint8Array<ArrayBuffer> {
  checkMemory?.(sizeBytes);
  const totalBytes = headroomBytes + sizeBytes;
  return (buffers?.take(totalBytes) ?? new Uint8Array(totalBytes)).subarray(
    headroomBytes,
  );
}

/**
 * Caches the chunk checksums of recently read large entries, so that later
 * reads can fetch and verify only the part they need.
 */
import { binarySearch } from "../../collections/binary_search.ts";
import { tryCall } from "../../errors.ts";
import type { LogId, LogIndex } from "../../ids.ts";
import { LARGE_ENTRY_CACHE_BYTES } from "../../limits.ts";
import type { ScanStep } from "../segment/entry_scanner.ts";
import {
  LARGE_ENTRY_BYTES,
  LargeEntry,
  type LargeEntryRequest,
} from "./large_entry.ts";
import { LruCache } from "../lru_cache.ts";
import {
  maySplit,
  type ReadRequest,
  type ReadResult,
  type RecordRun,
} from "./record_run.ts";

/** A read request that may be served from part of a large entry. */
export type PartialReadRequest = ReadRequest & LargeEntryRequest;

/** An LRU cache of `LargeEntry` objects, keyed by Raft index. */
export class LargeEntryCache {
  readonly #entries = new LruCache<LogIndex, LargeEntry>(
    LARGE_ENTRY_CACHE_BYTES,
    (entry) => this.#removeFromLog(entry),
    (entry) => entry.memoryBytes,
  );
  /** The cached entries of each log, in the order of their first offsets. */
  readonly #entriesByLog = new Map<LogId, LargeEntry[]>();

  /**
   * Caches an entry if it is large and `run`, the result of the current read,
   * includes only some of its records, since the reader will probably request
   * the next part.
   */
  addIfLarge(
    step: Extract<ScanStep, { kind: "entry" }>,
    run: RecordRun,
    segmentFirstIndex: LogIndex,
  ): void {
    const { codec, lengthBytes, recordCount } = step.header;
    if (codec !== "none" || lengthBytes < LARGE_ENTRY_BYTES) return;
    if (run.isEmpty || run.count === recordCount) return;
    const entry = new LargeEntry(step, segmentFirstIndex);
    const { index, logId, baseOffset } = entry.header;
    this.#entries.set(index, entry);
    const entries = this.#entriesByLog.get(logId) ?? [];
    entries.splice(countStartingBy(entries, baseOffset), 0, entry);
    this.#entriesByLog.set(logId, entries);
  }

  /**
   * Returns the cached entry that contains the requested offset, if the request
   * allows a partial read.
   */
  find(request: PartialReadRequest): LargeEntry | undefined {
    const entries = this.#entriesByLog.get(request.logId);
    const entry = entries?.[countStartingBy(entries, request.offset) - 1];
    if (!entry?.has(request.offset)) return undefined;
    if (!maySplit(entry.header, request)) return undefined;
    const { index } = entry.header;
    // A restored backup reuses the log IDs and offsets of earlier entries.
    const isReadable = index >= (request.fromIndex ?? 0) &&
      index < (request.limitIndex ?? Infinity);
    return isReadable ? this.#entries.get(index) : undefined;
  }

  /** Removes an entry from the cache. */
  delete({ header }: LargeEntry): void {
    this.#entries.delete(header.index);
  }

  /** Empties the cache. */
  clear(): void {
    this.#entriesByLog.clear();
    this.#entries.clear();
  }

  #removeFromLog(entry: LargeEntry): void {
    const { logId } = entry.header;
    const entries = this.#entriesByLog.get(logId);
    entries?.splice(entries.indexOf(entry), 1);
    if (entries?.length === 0) this.#entriesByLog.delete(logId);
  }
}

/** Returns the number of sorted entries that start at or before an offset. */
function countStartingBy(entries: LargeEntry[], offset: number): number {
  return binarySearch(entries, ({ header }) => header.baseOffset > offset);
}

/**
 * Copies the records out of their buffer if they use less than half of it, so
 * that a caller who retains them does not pin a large buffer.
 */
export function copyIfBufferOversized(
  result: ReadResult & { readonly ok: true },
  { headroomBytes = 0, buffers }: ReadRequest,
): ReadResult {
  if (buffers?.isTransient) return result;
  const { records } = result;
  const neededBytes = headroomBytes + records.length;
  if (2 * neededBytes >= records.buffer.byteLength) return result;
  const copy = new Uint8Array(neededBytes);
  copy.set(records, headroomBytes);
  buffers?.giveBack(records.buffer);
  return { ...result, records: copy.subarray(headroomBytes) };
}

/**
 * Calls `read` and returns undefined if it throws `disk_failed`. The caller
 * then falls back to a full read, which reports the damage.
 */
export function tryRead<T>(read: () => T | undefined): T | undefined {
  return tryCall(read, "disk_failed");
}

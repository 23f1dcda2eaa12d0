/**
 * The large entries of one log that were read last, and what reading parts of
 * them needs.
 */
import { isProglogError } from "../errors.ts";
import type { LogIndex } from "../ids.ts";
import { LARGE_ENTRIES_CACHED_MAX } from "../limits.ts";
import type { ScanStep } from "./entry_scanner.ts";
import {
  LARGE_ENTRY_BYTES,
  LargeEntry,
  type LargeEntryRequest,
} from "./large_entry.ts";
import { LruCache } from "./lru_cache.ts";
import type { ReadRequest, ReadResult, RecordRun } from "./record_run.ts";

export type PartRequest = ReadRequest & LargeEntryRequest;

export class LargeEntries {
  readonly #entries = new LruCache<LogIndex, LargeEntry>(
    LARGE_ENTRIES_CACHED_MAX,
  );

  /** Keeps a large entry: the reader of one part is likely to ask for the next. */
  note(
    step: Extract<ScanStep, { kind: "entry" }>,
    run: RecordRun,
    segmentFirstIndex: LogIndex,
  ): void {
    const { codec, lengthBytes, recordCount } = step.header;
    if (codec !== "none" || lengthBytes < LARGE_ENTRY_BYTES) return;
    if (run.isEmpty || run.count === recordCount) return;
    const entry = new LargeEntry(step, segmentFirstIndex);
    this.#entries.set(entry.header.index, entry);
  }

  /** A kept entry that has the requested records. */
  find(request: PartRequest): LargeEntry | undefined {
    if (request.oversized !== "split") return undefined;
    for (const entry of this.#entries.values()) {
      const { index, logId } = entry.header;
      if (logId !== request.logId || !entry.has(request.offset)) continue;
      const isReadable = index < (request.limitIndex ?? Infinity);
      return isReadable ? this.#entries.get(index) : undefined;
    }
    return undefined;
  }

  forget({ header }: LargeEntry): void {
    this.#entries.delete(header.index);
  }

  clear(): void {
    this.#entries.clear();
  }
}

/** A small part of a large buffer is copied: its reader may keep it. */
export function unpinned(
  result: ReadResult & { readonly ok: true },
  { headroomBytes = 0, buffers }: ReadRequest,
): ReadResult {
  const { records } = result;
  const neededBytes = headroomBytes + records.length;
  if (2 * neededBytes >= records.buffer.byteLength) return result;
  const copy = new Uint8Array(neededBytes);
  copy.set(records, headroomBytes);
  buffers?.release(records.buffer);
  return { ...result, records: copy.subarray(headroomBytes) };
}

/** A sector that cannot be read is damage: the caller that reads all of it reports it. */
export function readOrNone<T>(read: () => T | undefined): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isProglogError(error, "disk_failed")) return undefined;
    throw error;
  }
}

/**
 * Adapts the storage engine to Raft's `LogView`, and reads raw entries for
 * outgoing messages. For Raft the log starts at the base snapshot (the saved
 * state that replaces dropped entries), although the engine may still hold
 * earlier entries that are about to be dropped.
 */
import { assert } from "../../assert.ts";
import { isCold } from "../../cold_read.ts";
import {
  type LogIndex,
  logIndex,
  type LogPoint,
  type Term,
} from "../../ids.ts";
import { BLOCKS_PER_READ_MAX } from "../../limits.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Log } from "../../log/log.ts";
import { isDamageError } from "../errors.ts";
import type { LogView } from "../../raft/log_view.ts";
import type { PendingEntries } from "./pending_entries.ts";

/**
 * The number of recent reads that stay cached between iterations of the
 * replica's event loop, so that one read can serve all followers.
 */
const CACHED_READS_MAX = 4;

/** The encoded entries of an inclusive index range. */
interface RawRange {
  readonly from: LogIndex;
  readonly to: LogIndex;
  readonly chunks: readonly Uint8Array[];
  readonly sizeBytes: number;
}

/** The `LogView` of a replica. */
export class ReplicaLogView implements LogView {
  /** Called when a read that would have blocked on disk I/O can be retried. */
  onFetched: () => void = () => {};
  readonly #log: Log;
  readonly #entries: PendingEntries;
  #start: LogPoint;
  #cachedReads: RawRange[] = [];
  /** The start indexes of the reads that are waiting for disk I/O. */
  readonly #coldIndexes = new Set<LogIndex>();

  constructor(log: Log, base: AppliedState, entries: PendingEntries) {
    this.#log = log;
    this.#entries = entries;
    this.#start = base.lastIncluded;
  }

  get start(): LogPoint {
    return this.#start;
  }

  get lastIndex(): LogIndex {
    return this.#log.lastIndex;
  }

  termAt(index: LogIndex): Term | undefined {
    if (index === this.#start.index) return this.#start.term;
    return tryRead(() => {
      const term = this.#log.termAt(index);
      assert(term !== undefined, `Entry ${index} is not in the log`);
      return term;
    });
  }

  tryTermAt(index: LogIndex): Term | undefined {
    // The terms of the active segment are in memory.
    if (index >= this.#log.activeIndex) return this.termAt(index);
    return this.#readIfWarm(index, () => this.termAt(index));
  }

  mayEndAt(last: LogPoint): boolean {
    return this.#log.repairer.mayEndAt(last);
  }

  /**
   * Implements `LogView.measure`. It also loads the entries into the cache, so
   * that sending them does not block on disk I/O.
   */
  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } {
    const { from } = range;
    const emptyResult = { to: logIndex(from - 1), sizeBytes: 0 };
    const to = logIndex(
      Math.min(range.to, this.#log.damage.firstFrom(from) - 1),
    );
    if (to < from) return emptyResult;
    const intactRange = { ...range, to };
    if (this.#coldIndexes.has(from)) return emptyResult;
    return this.#readIfWarm(from, () => this.#load(intactRange)) ?? emptyResult;
  }

  /**
   * Reads the longest prefix of a range that fits in `bytesMax` into the cache.
   * Returns its last index and size, or undefined if it is unreadable.
   */
  #load(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } | undefined {
    const { from } = range;
    if (this.#entries.hasCachedSize(from)) {
      const { to } = this.#entries.measure(range);
      const run = tryRead(() => this.#readPrefix({ from, to }, LOAD_READS_MAX));
      return run && { to: run.to, sizeBytes: run.sizeBytes };
    }
    const cached = this.#findCachedPrefix(range);
    const run = cached !== undefined && cached.sizeBytes <= range.bytesMax
      ? cached
      : tryRead(() => this.#addToCache(this.#readRange(range)));
    return run && { to: run.to, sizeBytes: run.sizeBytes };
  }

  /**
   * Returns the result of a read at `index`. If it would block, returns
   * undefined and calls `onFetched` when it can be repeated.
   */
  #readIfWarm<T>(index: LogIndex, read: () => T): T | undefined {
    const result = this.#log.withoutBlocking(read);
    if (!isCold(result)) return result;
    if (this.#coldIndexes.has(index)) return undefined;
    this.#coldIndexes.add(index);
    result.cold.then(() => {
      this.#coldIndexes.delete(index);
      this.onFetched();
    });
    return undefined;
  }

  /** Returns the longest cached read that is a prefix of the range. */
  #findCachedPrefix(
    { from, to }: { from: LogIndex; to: LogIndex },
  ): RawRange | undefined {
    let longest: RawRange | undefined;
    for (const read of this.#cachedReads) {
      const isPrefix = read.from === from && read.to <= to;
      if (isPrefix && read.to > (longest?.to ?? 0)) longest = read;
    }
    return longest;
  }

  /**
   * Returns the raw bytes of the entries in an inclusive range. Throws
   * `corrupt` if one is damaged.
   */
  readRaw(range: { from: LogIndex; to: LogIndex }): readonly Uint8Array[] {
    return this.#readPrefix(range, Infinity).chunks;
  }

  /** Reads as much of a range as `readsMax` reads from the engine return. */
  #readPrefix(
    range: { from: LogIndex; to: LogIndex },
    readsMax: number,
  ): RawRange {
    const { from, to } = range;
    const prefix = this.#findCachedPrefix(range);
    if (prefix?.to === to) return prefix;
    const written = this.#readFromWriteBuffer(from, to);
    if (written !== undefined) return this.#addToCache(written);
    const chunks = [...prefix?.chunks ?? []];
    let sizeBytes = prefix?.sizeBytes ?? 0;
    let next = prefix ? logIndex(prefix.to + 1) : from;
    for (let count = 0; next <= to && count < readsMax; count++) {
      const bytesMax = this.#entries.hasCachedSize(next)
        ? this.#entries.measure({ from: next, to, bytesMax: Infinity })
          .sizeBytes
        : Number.MAX_SAFE_INTEGER;
      const run = this.#readRange({ from: next, to, bytesMax });
      chunks.push(...run.chunks);
      sizeBytes += run.sizeBytes;
      next = logIndex(run.to + 1);
    }
    return this.#addToCache({
      from,
      to: logIndex(next - 1),
      chunks,
      sizeBytes,
    });
  }

  /**
   * Returns the range from the write buffer if it was just written, which is
   * the common case on a leader.
   */
  #readFromWriteBuffer(from: LogIndex, to: LogIndex): RawRange | undefined {
    if (to !== this.#log.lastIndex || !this.#entries.hasCachedSize(from)) {
      return undefined;
    }
    const run = this.#entries.measure({ from, to, bytesMax: Infinity });
    const bytes = this.#log.lastWritten(run.sizeBytes);
    return bytes && { from, ...run, chunks: [bytes] };
  }

  /**
   * Shrinks the read cache. Must be called after each iteration of the event
   * loop, once the entries that `measure` loaded have been sent.
   */
  trimCache(): void {
    const excessCount = this.#cachedReads.length - CACHED_READS_MAX;
    if (excessCount > 0) this.#cachedReads.splice(0, excessCount);
  }

  /** Clears the read cache. Must be called after a truncation or reset. */
  clearCache(): void {
    this.#cachedReads = [];
  }

  /** Moves the start of the log to a new base snapshot. */
  setBase(base: AppliedState): void {
    assert(
      base.lastIncluded.index >= this.#start.index,
      "The start of the log must not move backward",
    );
    this.#start = base.lastIncluded;
  }

  /** Performs one read from the engine, which stops at the end of a segment. */
  #readRange(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): RawRange {
    const { from, to, bytesMax } = range;
    const read = this.#log.entriesFrom({
      from,
      bytesMax: Math.min(bytesMax, READ_BYTES_MAX),
      countMax: to - from + 1,
    });
    assert(read !== undefined, `Entries from ${from} on are not in the log`);
    const { bytes } = read;
    return {
      from,
      to: read.lastIndex,
      chunks: [bytes],
      sizeBytes: bytes.length,
    };
  }

  #addToCache(read: RawRange): RawRange {
    this.#cachedReads.push(read);
    return read;
  }
}

/**
 * Maximum number of reads from the engine for one append message. Each covers one
 * segment, and a non-blocking read blocks once it has fetched too many blocks.
 */
const LOAD_READS_MAX = BLOCKS_PER_READ_MAX / 4;

/** Maximum size of one read from the engine. */
const READ_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Returns the result of `read`, or undefined if the data is corrupt or
 * unreadable.
 */
export function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isDamageError(error)) throw error;
    return undefined;
  }
}

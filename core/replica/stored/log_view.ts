/**
 * Adapts the storage engine to Raft's `LogView`, and reads raw entries for
 * outgoing messages. For Raft the log starts at the base snapshot (the saved
 * state that replaces dropped entries), although the engine may still hold
 * earlier entries that are about to be dropped.
 */
import { assert } from "../../assert.ts";
import {
  type LogIndex,
  logIndex,
  type LogPoint,
  type Term,
} from "../../ids.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Log } from "../../log/log.ts";
import { isDamageError } from "../errors.ts";
import type { LogView } from "../../raft/log_view.ts";
import type { PendingEntries } from "./pending_entries.ts";

/**
 * The number of recent reads that are cached, so that one read can serve all
 * followers.
 */
const CACHED_READS_MAX = 4;

/** The encoded entries of an inclusive index range. */
interface RawRange {
  readonly from: LogIndex;
  readonly to: LogIndex;
  readonly parts: readonly Uint8Array[];
  readonly sizeBytes: number;
}

/** The `LogView` of a replica. */
export class ReplicaLogView implements LogView {
  readonly #log: Log;
  readonly #entries: PendingEntries;
  #start: LogPoint;
  #cachedReads: RawRange[] = [];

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

  mayEndAt(last: LogPoint): boolean {
    return this.#log.repairer.mayEndAt(last);
  }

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
    if (this.#entries.hasCachedSize(from)) {
      return this.#entries.measure(intactRange);
    }
    const run = tryRead(() => this.#readRange(intactRange));
    if (run === undefined) return emptyResult;
    this.#addToCache(run);
    return { to: run.to, sizeBytes: run.sizeBytes };
  }

  /**
   * Returns the raw bytes of the entries in an inclusive range. Throws
   * `corrupt` if one is damaged.
   */
  readRaw(range: { from: LogIndex; to: LogIndex }): readonly Uint8Array[] {
    const { from, to } = range;
    const cached = this.#cachedReads.find((candidate) =>
      candidate.from === from && candidate.to === to
    );
    if (cached !== undefined) return cached.parts;
    const written = this.#readFromWriteBuffer(from, to);
    if (written !== undefined) return this.#addToCache(written).parts;
    const parts: Uint8Array[] = [];
    let sizeBytes = 0;
    for (let next = from; next <= to;) {
      const bytesMax = this.#entries.hasCachedSize(next)
        ? this.#entries.measure({ from: next, to, bytesMax: Infinity })
          .sizeBytes
        : Number.MAX_SAFE_INTEGER;
      const run = this.#readRange({ from: next, to, bytesMax });
      parts.push(...run.parts);
      sizeBytes += run.sizeBytes;
      next = logIndex(run.to + 1);
    }
    return this.#addToCache({ from, to, parts, sizeBytes }).parts;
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
    return bytes && { from, ...run, parts: [bytes] };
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
      parts: [bytes],
      sizeBytes: bytes.length,
    };
  }

  #addToCache(read: RawRange): RawRange {
    this.#cachedReads.push(read);
    if (this.#cachedReads.length > CACHED_READS_MAX) this.#cachedReads.shift();
    return read;
  }
}

/** Maximum size of one read from the engine. */
const READ_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Returns the result of `read`, or undefined if the data is corrupt or
 * unreadable.
 */
function tryRead<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!isDamageError(error)) throw error;
    return undefined;
  }
}

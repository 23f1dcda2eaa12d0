/**
 * Reads the committed entries of a range that have live records. It examines only
 * their headers; the pack worker decodes the records (entry_chunk.ts). It skips
 * long runs of other entries by their summaries, without reading them.
 */
import { assert } from "../../assert.ts";
import { byteWindow } from "../../bytes/bytes.ts";
import type { Logs } from "../../cluster/logs/logs.ts";
import type { Transactions } from "../../cluster/transactions/transactions.ts";
import { whenWarm } from "../../cold_read.ts";
import { ProglogError } from "../../errors.ts";
import { type LogId, type LogIndex, logIndex } from "../../ids.ts";
import { type EntryHeader, peekHeader } from "../../log/entry.ts";
import type { Log } from "../../log/log.ts";
import { damagedRangeError } from "../../log/log_errors.ts";
import { CLOCK_SKEW_MAX_MS } from "../../log/read/time_search.ts";
import type { Manifest } from "../../pack/manifest.ts";
import type { OffsetRange, Pause } from "../../pack/run.ts";
import { isDamageError } from "../errors.ts";
import type { EntryChunk } from "./entry_chunk.ts";

/** The target size and maximum number of the entries that are handled between two pauses. */
const READ_BYTES_MAX = 512 * 1024;
const READ_ENTRIES_MAX = 1_024;
/** The size from which a run of dead entries costs more to read than to skip. */
const SKIP_BYTES_MIN = 32 * 1024;

/** The options of an `EntryScan`. */
export interface EntryScanOptions {
  readonly log: Log;
  readonly logs: Logs;
  /** The transactions. None that is open may have records in the range. */
  readonly transactions: Transactions;
  /** The manifest that covers the entries before the range. */
  readonly manifest: Manifest;
  /** The first and the last index of the range. */
  readonly fromIndex: number;
  readonly toIndex: number;
  /**
   * Whether damaged entries are an error or are skipped. It also applies to entries
   * whose aborted ranges were forgotten.
   */
  readonly onDamage: "fail" | "skip";
  /** An upper bound on the current time. */
  readonly nowMs: number;
  /**
   * Whether the group was restored from a backup. A restore appends one log after
   * another with the original times, so only the times within a log are ordered.
   */
  readonly isRestored?: boolean;
  /** The pause between reads. It must throw while the log may not be read. */
  readonly pause: Pause;
}

/** The next step of a scan: a read, or entries without live records to skip. */
type ReadPlan =
  | { readonly bytesMax: number }
  | { readonly dead: readonly EntryHeader[]; readonly lastIndex: number };

/** One pass over a range of entries. */
export class EntryScan {
  readonly #options: EntryScanOptions;
  readonly #logTimesMs = new Map<LogId, number>();
  /** The search time of the last entry of each log. */
  readonly #searchTimesMs = new Map<LogId, number>();
  #reliableTimeMs: number;
  /** Like `reliableTimeMs`, but of all entries, also those before the range. */
  #precedingTimeMs: number | undefined;
  /** The summaries of consecutive entries, from the start of the last read on. */
  #summaries: readonly EntryHeader[] = [];

  constructor(options: EntryScanOptions) {
    const { manifest: { reliableTimeMs }, nowMs } = options;
    this.#options = options;
    this.#reliableTimeMs = reliableTimeMs <= nowMs ? reliableTimeMs : 0;
  }

  /** The latest append time so far that is not in the future. */
  get reliableTimeMs(): number {
    return this.#reliableTimeMs;
  }

  /** Yields the live entries in order. */
  async *[Symbol.asyncIterator](): AsyncGenerator<EntryChunk> {
    const { log, toIndex } = this.#options;
    let { fromIndex } = this.#options;
    for (;;) {
      const result = await whenWarm(() => {
        // Segments without live records may be dropped during each wait.
        fromIndex = Math.max(fromIndex, log.firstIndex);
        return fromIndex > toIndex ? undefined : this.#read(fromIndex);
      });
      if (result === undefined) return;
      fromIndex = result.lastIndex + 1;
      if ("dead" in result) {
        for (const entry of result.dead) this.#advanceReliableTime(entry);
      }
      if ("bytes" in result) yield this.#toChunk(result.bytes);
    }
  }

  /** Returns consecutive entries, or the dead or damaged ones that are to be skipped. */
  #read(fromIndex: number) {
    const { log, toIndex, onDamage, pause, nowMs } = this.#options;
    const wait = pause();
    if (wait !== undefined) return { cold: wait };
    return log.withoutBlocking(() => {
      const range = {
        from: logIndex(fromIndex),
        countMax: Math.min(READ_ENTRIES_MAX, toIndex - fromIndex + 1),
      };
      this.#precedingTimeMs ??= log.records.findPrecedingTimeMs(
        range.from,
        nowMs,
      );
      const plan = this.#planRead(this.#getSummaries(range));
      if ("dead" in plan) return plan;
      try {
        const entries = log.entriesFrom({ ...range, ...plan });
        assert(entries !== undefined, `Entry ${fromIndex} is not in the log`);
        return entries;
      } catch (error) {
        const damaged = log.damage.find(fromIndex);
        if (!isDamageError(error) || damaged === undefined) throw error;
        if (onDamage === "fail") throw damagedRangeError(damaged);
        return damaged;
      }
    });
  }

  /**
   * Returns the summaries of the first entries of a range. The log decodes hundreds
   * at a time, and a read of large entries uses only a few, so the rest are kept.
   */
  #getSummaries(
    range: { readonly from: LogIndex; readonly countMax: number },
  ): readonly EntryHeader[] {
    const rest = this.#summaries.filter(({ index }) => index >= range.from);
    return this.#summaries = rest.length > 0
      ? rest
      : this.#options.log.summariesFrom(range);
  }

  /**
   * Returns the leading dead entries if they should be skipped, or else the size of
   * a read that ends before the next such run.
   */
  #planRead(summaries: readonly EntryHeader[]): ReadPlan {
    let [count, readBytes, deadBytes] = [0, 0, 0];
    for (const summary of summaries) {
      if (!this.#options.logs.isLive(summary)) deadBytes += summary.lengthBytes;
      else if (deadBytes >= SKIP_BYTES_MIN) break;
      else {
        [readBytes, deadBytes] = [
          readBytes + deadBytes + summary.lengthBytes,
          0,
        ];
      }
      // A read that ends within an entry would have to be repeated for that part.
      if (readBytes >= READ_BYTES_MAX) return { bytesMax: readBytes };
      count += 1;
    }
    if (deadBytes === 0) return { bytesMax: READ_BYTES_MAX };
    if (readBytes > 0) return { bytesMax: readBytes };
    const dead = summaries.slice(0, count);
    return { dead, lastIndex: dead.at(-1)!.index };
  }

  /** Converts the result of a read to a chunk, which takes over its buffer. */
  #toChunk(bytes: Uint8Array<ArrayBuffer>): EntryChunk {
    const { logs } = this.#options;
    const window = byteWindow(bytes);
    let liveBytes = 0;
    const logIds = new Set<LogId>();
    const [startOffsets, searchTimesMs]: [number[], number[]] = [[], []];
    const aborted = new Map<number, OffsetRange[]>();
    for (let at = 0; at < bytes.length;) {
      const entry = peekHeader(window, at);
      if (logs.isLive(entry) && this.#checkOutcomesKnown(entry)) {
        const ranges = this.#listAborted(entry);
        if (ranges !== undefined) aborted.set(startOffsets.length, ranges);
        if (liveBytes < at) {
          bytes.copyWithin(liveBytes, at, at + entry.lengthBytes);
        }
        liveBytes += entry.lengthBytes;
        logIds.add(entry.logId);
        startOffsets.push(logs.startOffset(entry.logId)!);
        searchTimesMs.push(this.#getSearchTimeMs(entry));
      }
      at += entry.lengthBytes;
      this.#advanceReliableTime(entry);
    }
    return {
      bytes: bytes.subarray(0, liveBytes),
      logIds,
      startOffsets,
      searchTimesMs,
      aborted,
    };
  }

  #advanceReliableTime({ recordCount, appendTimeMs }: EntryHeader): void {
    if (appendTimeMs > this.#options.nowMs) return;
    this.#precedingTimeMs = Math.max(this.#precedingTimeMs ?? 0, appendTimeMs);
    if (recordCount === 0) return;
    this.#reliableTimeMs = Math.max(this.#reliableTimeMs, appendTimeMs);
  }

  /**
   * Reports whether the state still tells which records of an entry were aborted.
   * Otherwise it throws, unless such entries are skipped.
   */
  #checkOutcomesKnown({ logId, baseOffset, index }: EntryHeader): boolean {
    const { transactions, logs, onDamage } = this.#options;
    const forgottenOffset = transactions.getForgottenOffset(logId);
    const isKnown = baseOffset >= forgottenOffset ||
      logs.startOffset(logId)! >= forgottenOffset;
    if (isKnown || onDamage === "skip") return isKnown;
    throw new ProglogError(
      "unavailable",
      `Cannot pack entry ${index}: only a manifest that this node lacks tells which of its records were aborted; run "proglog cluster transfer-leader" to let another node try`,
    );
  }

  /** Returns the live ranges of an entry that were aborted, or undefined if there are none. */
  #listAborted(
    { logId, baseOffset, recordCount }: EntryHeader,
  ): OffsetRange[] | undefined {
    const { transactions, logs } = this.#options;
    const aborted = transactions.logs.get(logId)?.aborted;
    if (aborted === undefined) return undefined;
    const end = baseOffset + recordCount;
    let from = Math.max(baseOffset, logs.startOffset(logId)!);
    let ranges: OffsetRange[] | undefined;
    while (from < end) {
      const next = aborted.findFrom(from);
      if (next === undefined || next.from >= end) break;
      (ranges ??= []).push({
        fromOffset: Math.max(from, next.from),
        endOffset: Math.min(end, next.end),
      });
      from = next.end;
    }
    return ranges;
  }

  /**
   * Returns the `Run.searchTimeMs` of an entry's records. A timestamp long
   * before those of the preceding entries means that the clock was wrong, and
   * retention must not treat the records as old. The current time, which is an
   * upper bound on the true time, is used instead. An entry that was carried
   * forward also has an early timestamp, but that is its correct, original
   * time. Imported records are never older than those before them in their log.
   */
  #getSearchTimeMs(entry: EntryHeader): number {
    const { isRestored, nowMs, manifest } = this.#options;
    const { logId, appendTimeMs, isCarried, imported } = entry;
    const previousMs = isRestored
      ? this.#advanceLogTime(entry)
      : this.#reliableTimeMs;
    const isTooEarly = !isCarried &&
      appendTimeMs < previousMs - CLOCK_SKEW_MAX_MS;
    let timeMs = isTooEarly ? Math.floor(nowMs) : appendTimeMs;
    // In an idle cluster, only commands show that the clock was behind. The leader
    // commits one every few minutes, so the last is close to the true time.
    const precedingMs = isCarried || isRestored
      ? 0
      : this.#precedingTimeMs ?? 0;
    if (timeMs < precedingMs - CLOCK_SKEW_MAX_MS) timeMs = precedingMs;
    if (imported?.originalTimeMs) {
      const lastMs = this.#searchTimesMs.get(logId) ??
        manifest.logs.get(logId)?.extents.last?.timeMaxMs ?? 0;
      timeMs = Math.max(imported.originalTimeMs, lastMs);
    }
    this.#searchTimesMs.set(logId, timeMs);
    return timeMs;
  }

  /**
   * Returns the latest plausible append time in an entry's log before that
   * entry, and then advances it to include the entry.
   */
  #advanceLogTime({ logId, appendTimeMs }: EntryHeader): number {
    const { manifest, logs, nowMs } = this.#options;
    const plausible = (timeMs = 0): number => timeMs <= nowMs ? timeMs : 0;
    const previousMs = this.#logTimesMs.get(logId) ?? plausible(
      manifest.logs.get(logId)?.extents.last?.timeMinMs ??
        logs.get(logId)?.createdMs,
    );
    this.#logTimesMs.set(logId, Math.max(previousMs, plausible(appendTimeMs)));
    return previousMs;
  }
}

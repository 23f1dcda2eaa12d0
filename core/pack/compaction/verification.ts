/**
 * Checks that the records which a node loses by installing a manifest are ones
 * that compaction may remove. It shares no logic with the compactor.
 *
 * The check first compares the node's records with the new packs. Survivors must
 * be unaltered, and the newest lost record of each key is noted. It then reads
 * the new packs for a later record of each noted key. If there is none, the lost
 * record must be an expired tombstone, and no record of its key may remain. If
 * the keys do not fit into memory, the check runs for each half of their hashes.
 */
import { ProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { RecordCursor } from "../../log/record_walk.ts";
import { hashKey } from "../key_table.ts";
import { PACK_LIMITS } from "../limits.ts";
import {
  type Extent,
  getLiveRange,
  isLost,
  type LogStarts,
  type Manifest,
} from "../manifest.ts";
import type { PackReader } from "../pack_reader.ts";
import type { OffsetRange, Pause, Run } from "../run.ts";
import { notLostError, scanReadable } from "../salvage.ts";

/** The approximate memory that a noted key needs in addition to its bytes. */
const KEY_OVERHEAD_BYTES = 64;
/** The approximate memory that a buffered run needs in addition to its records. */
const RUN_OVERHEAD_BYTES = 256;
/** The size of the buffered runs that are compared between two pauses. */
const STEP_BYTES = 256 * 1024;
/** Maximum number of arguments of one call of `String.fromCharCode`. */
const CHAR_CODES_MAX = 4_096;
const HASH_COUNT = 2 ** 32;

/** The input of `checkCompaction`. */
export interface CompactionCheckInput {
  /** The manifest that this node is about to install. */
  readonly next: Manifest;
  /** Yields the live records of the local entries that only `next` covers. */
  readonly scanEntries: () => AsyncIterable<readonly Run[]>;
  readonly starts: LogStarts;
  readonly reader: PackReader;
  readonly pause: Pause;
  /** The approximate memory for the keys of the lost records. */
  readonly memoryBytes?: number;
  /** The logs to check, each with the extents that `next` does not keep. */
  readonly replaced: ReadonlyMap<LogId, readonly Extent[]>;
}

/** A range of key hashes. `end` is exclusive. */
interface HashRange {
  readonly from: number;
  readonly end: number;
}

/**
 * The newest lost record of each key of a log. The value is its offset, or
 * `-1 - offset` if it is an expired tombstone.
 */
type LostKeys = Map<string, number>;

/**
 * Rejects with `corrupt` if `next` alters a record of the logs, or lacks one that
 * compaction may not remove. `next` must cover the offsets of all these records.
 */
export async function checkCompaction(
  input: CompactionCheckInput,
): Promise<void> {
  const pending: HashRange[] = [{ from: 0, end: HASH_COUNT }];
  for (let hashes = pending.pop(); hashes; hashes = pending.pop()) {
    if (await new Check(input, hashes).run()) continue;
    const middle = (hashes.from + hashes.end) / 2;
    pending.push({ ...hashes, from: middle }, { ...hashes, end: middle });
  }
}

/** The check of the keys in one range of hashes. */
class Check {
  readonly #input: CompactionCheckInput;
  readonly #hashes: HashRange;
  readonly #memoryBytes: number;
  readonly #lost = new Map<LogId, LostKeys>();
  /** The logs of which this node could not read all its own records. */
  readonly #damagedLogIds = new Set<LogId>();
  #keyCount = 0;
  #keyBytes = 0;

  constructor(input: CompactionCheckInput, hashes: HashRange) {
    this.#input = input;
    this.#hashes = hashes;
    this.#memoryBytes = input.memoryBytes ?? PACK_LIMITS.sortBytes;
  }

  /** Runs the check. Resolves to false if the keys do not fit into memory. */
  async run(): Promise<boolean> {
    const mayDivide = this.#hashes.end - this.#hashes.from > 1;
    for await (const runs of this.#scanOwnRecords()) {
      await this.#compare(runs);
      const isFull = this.#keyBytes > this.#memoryBytes && this.#keyCount > 1;
      if (isFull && mayDivide) return false;
    }
    for (const [logId, keys] of this.#lost) await this.#resolve(logId, keys);
    return true;
  }

  /** Yields this node's records in batches that each belong to one log. */
  async *#scanOwnRecords(): AsyncGenerator<readonly Run[]> {
    const { replaced, starts, reader } = this.#input;
    for (const [logId, extents] of replaced) {
      for (const extent of extents) {
        const range = getLiveRange(extent, starts);
        if (range === undefined) continue;
        for await (const runs of scanReadable([reader], extent, range)) {
          if (Array.isArray(runs)) yield runs;
          // Replacing the damaged blocks of a pack loses nothing.
          else if (!isLost(extent)) this.#damagedLogIds.add(logId);
        }
      }
    }
    // Group the entries by log, so that each new block is loaded only a few times.
    const buffered = new Map<LogId, Run[]>();
    let bufferedBytes = 0;
    for await (const runs of this.#input.scanEntries()) {
      for (const run of runs) {
        if (!replaced.has(run.logId)) continue;
        const copy = { ...run, records: run.records.slice() };
        if (!buffered.has(run.logId)) buffered.set(run.logId, []);
        buffered.get(run.logId)!.push(copy);
        bufferedBytes += run.records.length + RUN_OVERHEAD_BYTES;
      }
      if (bufferedBytes < this.#memoryBytes / 2) continue;
      yield* drain(buffered);
      bufferedBytes = 0;
    }
    yield* drain(buffered);
  }

  /** Compares ascending runs with the new packs, and notes the lost records. */
  async #compare(runs: readonly Run[]): Promise<void> {
    await this.#input.pause();
    const [first, last] = [runs[0], runs.at(-1)];
    if (first === undefined || last === undefined) return;
    const { logId, baseOffset: fromOffset } = first;
    const range = { fromOffset, endOffset: last.baseOffset + last.count };
    const own = new RunCursor(runs);
    for await (const newRuns of this.#scanNext(logId, range)) {
      for (const other = new RunCursor(newRuns); other.isValid; other.next()) {
        for (; own.offset < other.offset; own.next()) this.#noteLost(own);
        // A leader that lacked a manifest publishes records that it had removed.
        if (own.offset > other.offset) continue;
        if (!own.hasSameRecord(other)) {
          throw this.#error(logId, own.offset, "alter");
        }
        own.next();
      }
    }
    for (; own.isValid; own.next()) this.#noteLost(own);
  }

  #noteLost({ run: { logId }, record, offset }: RunCursor): void {
    if (record.keyStart === record.keyEnd) {
      throw this.#error(logId, offset, "lack");
    }
    if (!this.#includes(logId, record)) return;
    let keys = this.#lost.get(logId);
    if (keys === undefined) this.#lost.set(logId, keys = new Map());
    const key = toKeyString(record);
    const previous = keys.get(key);
    if (previous === undefined) {
      this.#keyCount += 1;
      this.#keyBytes += key.length + KEY_OVERHEAD_BYTES;
    } else if (getLostOffset(previous) > offset) return;
    const isExpired = record.isTombstone && offset <
        (this.#input.next.logs.get(logId)?.compaction?.expiredOffset ?? 0);
    keys.set(key, isExpired ? -1 - offset : offset);
  }

  /** Rejects unless the new packs justify the loss of each noted record. */
  async #resolve(logId: LogId, keys: LostKeys): Promise<void> {
    const { next, reader, starts, pause } = this.#input;
    const fromOffset = starts.startOffset(logId) ?? Infinity;
    const range = { fromOffset, endOffset: Infinity };
    // Superseding records are usually among the newest.
    for (const extent of next.extentsBackward(logId, range)) {
      if (isLost(extent)) continue;
      for await (const runs of reader.scan(extent, range)) {
        this.#noteSurvivors(keys, new RunCursor(runs));
        if (keys.size === 0) return;
        await pause();
      }
    }
    // The log may have been trimmed during the check.
    const startOffset = starts.startOffset(logId) ?? Infinity;
    for (const offset of keys.values()) {
      if (offset >= startOffset) throw this.#error(logId, offset, "lack");
    }
  }

  /** Removes the noted keys that records of the new packs supersede. */
  #noteSurvivors(keys: LostKeys, cursor: RunCursor): void {
    for (; cursor.isValid; cursor.next()) {
      if (!this.#includes(cursor.run.logId, cursor.record)) continue;
      const key = toKeyString(cursor.record);
      const lost = keys.get(key);
      if (lost === undefined) continue;
      if (cursor.offset > getLostOffset(lost)) keys.delete(key);
      // An older survivor would revive the key, so the tombstone is still needed.
      else keys.set(key, getLostOffset(lost));
    }
  }

  async *#scanNext(logId: LogId, range: OffsetRange): AsyncGenerator<Run[]> {
    const { next, reader } = this.#input;
    for (const extent of next.extentsIn(logId, range)) {
      if (!isLost(extent)) yield* reader.scan(extent, range);
    }
  }

  #includes(logId: LogId, record: RecordCursor): boolean {
    const { from, end } = this.#hashes;
    if (end - from === HASH_COUNT) return true;
    const hash = hashKey(logId, record);
    return from <= hash && hash < end;
  }

  #error(
    logId: LogId,
    offset: number,
    problem: "lack" | "alter",
  ): ProglogError {
    const { next } = this.#input;
    const extent = next.findExtent(logId, offset);
    if (extent && isLost(extent)) return notLostError(next, logId, offset);
    // The tombstone that justifies the loss may be in the damaged pack.
    const isInconclusive = problem === "lack" && this.#damagedLogIds.has(logId);
    return new ProglogError(
      "corrupt",
      `Cannot use manifest ${next.name}: its packs ${problem} the record at offset ${offset} of compacted log ${logId}`,
      {
        details: {
          kind: isInconclusive ? "manifest_unverified" : "manifest_incomplete",
        },
      },
    );
  }
}

/** Removes the runs from a buffer, and yields them in small ascending batches. */
function* drain(buffered: Map<LogId, Run[]>): Generator<Run[]> {
  for (const logId of Uint32Array.from(buffered.keys()).sort()) {
    let batch: Run[] = [];
    let [bytes, endOffset] = [0, 0];
    for (const run of buffered.get(logId as LogId)!) {
      if (bytes >= STEP_BYTES || run.baseOffset < endOffset) {
        yield batch;
        [batch, bytes] = [[], 0];
      }
      batch.push(run);
      bytes += run.records.length + RUN_OVERHEAD_BYTES;
      endOffset = run.baseOffset + run.count;
    }
    yield batch;
  }
  buffered.clear();
}

function getLostOffset(value: number): number {
  return value < 0 ? -1 - value : value;
}

/** Returns a string with one character for each byte of a record's key. */
function toKeyString({ bytes, keyStart, keyEnd }: RecordCursor): string {
  let key = "";
  for (let at = keyStart; at < keyEnd; at += CHAR_CODES_MAX) {
    const codes = bytes.subarray(at, Math.min(keyEnd, at + CHAR_CODES_MAX));
    key += Reflect.apply(String.fromCharCode, undefined, codes);
  }
  return key;
}

/** Iterates over the records of runs. It starts at the first record. */
class RunCursor {
  /** The offset of the current record, or Infinity after the last one. */
  offset = Infinity;
  run!: Run;
  record!: RecordCursor;
  readonly #runs: Iterator<Run, undefined>;

  constructor(runs: readonly Run[]) {
    this.#runs = runs.values();
    this.#nextRun();
  }

  /** Whether there is a current record. */
  get isValid(): boolean {
    return this.offset !== Infinity;
  }

  /** Advances to the next record. */
  next(): void {
    if (this.record.next()) this.offset += 1;
    else this.#nextRun();
  }

  #nextRun(): void {
    const run = this.#runs.next().value;
    this.offset = run?.baseOffset ?? Infinity;
    if (run === undefined) return;
    this.run = run;
    this.record = new RecordCursor(run.records);
    this.record.next();
  }

  /** Reports whether two records have the same bytes and append time. */
  hasSameRecord(other: RunCursor): boolean {
    const { bytes, start, end } = this.record;
    const { bytes: otherBytes, start: otherStart } = other.record;
    if (this.run.appendTimeMs !== other.run.appendTimeMs) return false;
    if (end - start !== other.record.end - otherStart) return false;
    for (let at = start, otherAt = otherStart; at < end; at++, otherAt++) {
      if (bytes[at] !== otherBytes[otherAt]) return false;
    }
    return true;
  }
}

/**
 * Checks that the records which a node loses by installing a manifest are ones
 * that compaction may remove. It shares no logic with the compactor.
 *
 * The check first compares the node's records with the new packs. Survivors must
 * be unaltered, and the newest lost record of each key is noted. It then reads
 * the new packs for a later record of each noted key. If there is none, the lost
 * record must be an expired tombstone, and no record of its key may remain.
 *
 * If the keys do not fit into memory, they are partitioned into a spill file.
 * Without space for that file, the packs are read again for each range of hashes.
 *
 * The manifest states which tombstones have expired. A node that checked their age with
 * its own clock and later settings could reject a manifest forever.
 */
import { assert } from "../../assert.ts";
import { ProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { RecordCursor } from "../../log/record/record_walk.ts";
import { isAbortMarker } from "../abort_marker.ts";
import { hashKey, type KeySlice } from "../key_table.ts";
import { PACK_LIMITS } from "../limits.ts";
import {
  type Extent,
  getLiveRange,
  isLost,
  type LogStarts,
  type Manifest,
} from "../manifest.ts";
import type { PackReader } from "../pack_reader.ts";
import { decodeRun, type OffsetRange, type Pause, type Run } from "../run.ts";
import { notLostError, scanReadable } from "../salvage.ts";
import {
  type ScratchSpace,
  type SpillFile,
  withSpillFile,
} from "./spill_file.ts";

/** The approximate memory that a noted key needs in addition to its bytes. */
const KEY_OVERHEAD_BYTES = 64;
/** The approximate memory that a buffered run needs in addition to its records. */
const RUN_OVERHEAD_BYTES = 256;
/** The size of the buffered runs that are compared between two pauses. */
const STEP_BYTES = 256 * 1024;
/** Maximum number of arguments of one call of `String.fromCharCode`. */
const CHAR_CODES_MAX = 4_096;
const HASH_COUNT = 2 ** 32;
const ALL_HASHES: HashRange = { from: 0, end: HASH_COUNT };

/** The input of `checkCompaction`. */
export interface CompactionCheckInput {
  /** The manifest that this node has. */
  readonly current: Manifest;
  /** The manifest that this node is about to install. */
  readonly next: Manifest;
  /** See `CoverageInput.scanEntries`. */
  readonly scanEntries: () => AsyncIterable<readonly Run[]>;
  readonly starts: LogStarts;
  readonly reader: PackReader;
  readonly pause: Pause;
  /** The approximate memory for the keys of the lost records. */
  readonly memoryBytes?: number;
  readonly scratch: ScratchSpace;
  /** The logs to check, each with the extents that `next` does not keep. */
  readonly replaced: ReadonlyMap<LogId, readonly Extent[]>;
}

/** A range of key hashes. `end` is exclusive. */
interface HashRange {
  readonly from: number;
  readonly end: number;
}

/**
 * Receives the key of a record. `value` is its offset, or `-1 - offset` if it is a
 * lost tombstone that has expired.
 */
type KeyVisitor = (logId: LogId, key: KeySlice, value: number) => void;

/**
 * The parts of a log in the order in which they are searched for superseding
 * records. The manifest says which records were compacted, and they usually justify
 * every loss. A wrong statement only makes the check slower.
 */
const SEARCH_STAGES = ["compacted", "others"] as const;
type SearchStage = typeof SEARCH_STAGES[number];

/**
 * Rejects with `corrupt` if `next` alters a record of the logs, or lacks one that
 * compaction may not remove. `next` must cover the offsets of all these records.
 */
export async function checkCompaction(
  input: CompactionCheckInput,
): Promise<void> {
  const { memoryBytes = PACK_LIMITS.sortBytes } = input;
  const check = new Check(input, memoryBytes);
  if (await check.runInMemory(ALL_HASHES)) return;
  const isChecked = await withSpillFile(
    { ...input, memoryBytes },
    (file) => check.runSpilled(file).then(() => true),
  );
  if (isChecked) return;
  for (const half of halve(ALL_HASHES)) {
    await bisect(half, (hashes) => check.runInMemory(hashes));
  }
}

/** Runs `attempt` for a range and, if that resolves to false, for each half. */
async function bisect(
  hashes: HashRange,
  attempt: (hashes: HashRange) => Promise<boolean>,
): Promise<void> {
  if (await attempt(hashes)) return;
  for (const half of halve(hashes)) await bisect(half, attempt);
}

function halve({ from, end }: HashRange): HashRange[] {
  const middle = (from + end) / 2;
  return [{ from, end: middle }, { from: middle, end }];
}

/** The check of one manifest. */
class Check {
  readonly #input: CompactionCheckInput;
  readonly #memoryBytes: number;
  /** The logs of which this node could not read all its own records. */
  readonly #damagedLogIds = new Set<LogId>();

  constructor(input: CompactionCheckInput, memoryBytes: number) {
    this.#input = input;
    this.#memoryBytes = memoryBytes;
  }

  /** Checks the keys in a range of hashes. Resolves to false if they do not fit. */
  async runInMemory(hashes: HashRange): Promise<boolean> {
    const lost = new LostKeys(hashes, this.#memoryBytes);
    for await (const runs of this.#scanOwnRecords()) {
      await this.#compare(runs, lost.noteLost);
      if (lost.isFull) return false;
    }
    for (const [logId, keys] of lost.byLog) {
      for await (const runs of this.#scanSurvivors(logId, SEARCH_STAGES)) {
        visitKeys(runs, lost.noteSurvivor);
        if (keys.size === 0) break;
      }
    }
    this.#rejectUnjustified(lost);
    return true;
  }

  /** Checks all keys. In each partition, the lost records precede the survivors. */
  async runSpilled(file: SpillFile): Promise<void> {
    const lostCounts = new Float64Array(file.partitionCount);
    const pendingLogIds = new Set<LogId>();
    const addLost: KeyVisitor = (logId, key, value) => {
      const hash = hashKey(logId, key);
      file.add(hash, key, { tag: logId, value });
      lostCounts[file.findPartition(hash)]! += 1;
      pendingLogIds.add(logId);
    };
    const addSurvivor: KeyVisitor = (logId, key, value) =>
      file.add(hashKey(logId, key), key, { tag: logId, value });
    for await (const runs of this.#scanOwnRecords()) {
      await this.#compare(runs, addLost);
    }
    for (const stage of SEARCH_STAGES) {
      for (const logId of pendingLogIds) {
        for await (const runs of this.#scanSurvivors(logId, [stage])) {
          visitKeys(runs, addSurvivor);
        }
      }
      pendingLogIds.clear();
      await this.#joinPartitions(file, lostCounts, (lost) => {
        if (stage === "others") this.#rejectUnjustified(lost);
        for (const [logId, keys] of lost.byLog) {
          if (keys.size > 0) pendingLogIds.add(logId);
        }
      });
      if (pendingLogIds.size === 0) return;
    }
  }

  /** Passes the lost keys that no survivor in the file supersedes to `report`. */
  async #joinPartitions(
    file: SpillFile,
    lostCounts: Float64Array,
    report: (lost: LostKeys) => void,
  ): Promise<void> {
    const width = HASH_COUNT / file.partitionCount;
    for (const [partition, lostCount] of lostCounts.entries()) {
      const from = partition * width;
      await bisect({ from, end: from + width }, async (hashes) => {
        const lost = new LostKeys(hashes, this.#memoryBytes);
        let rowCount = 0;
        await file.scan(partition, (row) => {
          if (lost.isFull) return;
          const logId = row.tag as LogId;
          if (rowCount++ < lostCount) lost.noteLost(logId, row, row.value);
          else lost.noteSurvivor(logId, row, row.value);
        });
        if (lost.isFull) return false;
        assert(rowCount >= lostCount, "The spill file must return every row");
        report(lost);
        return true;
      });
    }
  }

  /** Yields this node's records in batches that each belong to one log. */
  async *#scanOwnRecords(): AsyncGenerator<readonly Run[]> {
    const { replaced, starts, reader } = this.#input;
    for (const [logId, extents] of replaced) {
      for (const extent of extents) {
        const range = getLiveRange(extent, starts);
        if (range === undefined) continue;
        for await (const runs of scanReadable([reader], extent, range)) {
          if (Array.isArray(runs)) yield runs.map(decodeRun);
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
        const copy = { ...run, records: decodeRun(run).records.slice() };
        if (!buffered.has(run.logId)) buffered.set(run.logId, []);
        buffered.get(run.logId)!.push(copy);
        bufferedBytes += copy.records.length + RUN_OVERHEAD_BYTES;
      }
      if (bufferedBytes < this.#memoryBytes / 2) continue;
      yield* drain(buffered);
      bufferedBytes = 0;
    }
    yield* drain(buffered);
  }

  /** Compares ascending runs with the new packs, and visits the lost records. */
  async #compare(runs: readonly Run[], visit: KeyVisitor): Promise<void> {
    await this.#input.pause();
    const [first, last] = [runs[0], runs.at(-1)];
    if (first === undefined || last === undefined) return;
    const { logId, baseOffset: fromOffset } = first;
    const range = { fromOffset, endOffset: last.baseOffset + last.count };
    const own = new RunCursor(runs);
    for await (const newRuns of this.#scanNext(logId, range)) {
      for (const other = new RunCursor(newRuns); other.isValid; other.next()) {
        for (; own.offset < other.offset; own.next()) {
          this.#visitLost(own, visit);
        }
        // A leader that lacked a manifest publishes records that it had removed.
        if (own.offset > other.offset) continue;
        if (!own.hasSameRecord(other)) {
          throw this.#error(logId, own.offset, "alter");
        }
        own.next();
      }
    }
    for (; own.isValid; own.next()) this.#visitLost(own, visit);
  }

  #visitLost(
    { run, record, offset }: RunCursor,
    visit: KeyVisitor,
  ): void {
    if (isAbortMarker(run)) return;
    const { logId } = run;
    if (record.keyStart === record.keyEnd) {
      throw this.#error(logId, offset, "lack");
    }
    const isExpired = record.isTombstone && offset <
        (this.#input.next.logs.get(logId)?.compaction?.expiredOffset ?? 0);
    visit(logId, record, isExpired ? -1 - offset : offset);
  }

  /** Yields the live records of the new packs that the given stages search. */
  async *#scanSurvivors(
    logId: LogId,
    stages: readonly SearchStage[],
  ): AsyncGenerator<Run[]> {
    const { starts, pause } = this.#input;
    for (
      const range of stages.flatMap((stage) => this.#listRanges(logId, stage))
    ) {
      const startOffset = starts.startOffset(logId) ?? Infinity;
      const fromOffset = Math.max(range.fromOffset, startOffset);
      if (fromOffset >= range.endOffset) continue;
      for await (
        const runs of this.#scanNext(logId, { ...range, fromOffset })
      ) {
        yield runs;
        await pause();
      }
    }
  }

  /** Returns the offsets of a stage. All stages together cover the entire log. */
  #listRanges(logId: LogId, stage: SearchStage): OffsetRange[] {
    const { current, next } = this.#input;
    const fromOffset = current.logs.get(logId)?.compaction?.cleanOffset ?? 0;
    const progress = next.logs.get(logId)?.compaction;
    const endOffset = progress?.pass?.endOffset ?? progress?.cleanOffset ?? 0;
    if (stage === "compacted") return [{ fromOffset, endOffset }];
    return [
      { fromOffset: Math.max(fromOffset, endOffset), endOffset: Infinity },
      { fromOffset: 0, endOffset: fromOffset },
    ];
  }

  /** Throws if a lost record remains, unless it is an expired tombstone. */
  #rejectUnjustified(lost: LostKeys): void {
    for (const [logId, keys] of lost.byLog) {
      // The log may have been trimmed during the check.
      const startOffset = this.#input.starts.startOffset(logId) ?? Infinity;
      for (const offset of keys.values()) {
        if (offset >= startOffset) throw this.#error(logId, offset, "lack");
      }
    }
  }

  async *#scanNext(logId: LogId, range: OffsetRange): AsyncGenerator<Run[]> {
    const { next, reader } = this.#input;
    for (const extent of next.extentsIn(logId, range)) {
      if (!isLost(extent)) yield* reader.scan(extent, range);
    }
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

/** The newest lost record of each key in a range of hashes. */
class LostKeys {
  /** The keys that no survivor has superseded, with the values of a `KeyVisitor`. */
  readonly byLog = new Map<LogId, Map<string, number>>();
  readonly #hashes: HashRange;
  #freeBytes: number;
  #keyCount = 0;

  constructor(hashes: HashRange, memoryBytes: number) {
    this.#hashes = hashes;
    this.#freeBytes = memoryBytes;
  }

  /** Whether the keys exceed the memory limit, and a smaller range would help. */
  get isFull(): boolean {
    return this.#freeBytes < 0 && this.#keyCount > 1 &&
      this.#hashes.end - this.#hashes.from > 1;
  }

  /** Notes a lost record. All of them must precede the first survivor. */
  readonly noteLost: KeyVisitor = (logId, slice, value) => {
    if (!this.#includes(logId, slice)) return;
    let keys = this.byLog.get(logId);
    if (keys === undefined) this.byLog.set(logId, keys = new Map());
    const key = toKeyString(slice);
    const previous = keys.get(key);
    if (previous === undefined) {
      this.#keyCount += 1;
      this.#freeBytes -= key.length + KEY_OVERHEAD_BYTES;
    } else if (getLostOffset(previous) > getLostOffset(value)) return;
    keys.set(key, value);
  };

  /** Removes the key of a record in the new packs, if it supersedes the lost one. */
  readonly noteSurvivor: KeyVisitor = (logId, slice, offset) => {
    const keys = this.byLog.get(logId);
    if (keys === undefined || !this.#includes(logId, slice)) return;
    const key = toKeyString(slice);
    const lost = keys.get(key);
    if (lost === undefined) return;
    if (offset > getLostOffset(lost)) keys.delete(key);
    // An older survivor would revive the key, so the tombstone is still needed.
    else keys.set(key, getLostOffset(lost));
  };

  #includes(logId: LogId, key: KeySlice): boolean {
    const { from, end } = this.#hashes;
    if (end - from === HASH_COUNT) return true;
    const hash = hashKey(logId, key);
    return from <= hash && hash < end;
  }
}

/** Visits the records that have a key. */
function visitKeys(runs: readonly Run[], visit: KeyVisitor): void {
  for (const cursor = new RunCursor(runs); cursor.isValid; cursor.next()) {
    const { run, record, offset } = cursor;
    if (record.keyStart < record.keyEnd) visit(run.logId, record, offset);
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
function toKeyString({ bytes, keyStart, keyEnd }: KeySlice): string {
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
    if (isAbortMarker(this.run) !== isAbortMarker(other.run)) return false;
    if (end - start !== other.record.end - otherStart) return false;
    for (let at = start, otherAt = otherStart; at < end; at++, otherAt++) {
      if (bytes[at] !== otherBytes[otherAt]) return false;
    }
    return true;
  }
}

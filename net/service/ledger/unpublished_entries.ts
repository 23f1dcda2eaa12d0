/**
 * Reads the entries that writes have decided but that are not in their ledger yet. They
 * are part of the replicated state, and can stay there for as long as a disk is full.
 */
import type { Part } from "../../../core/cluster/atomic_writes/atomic_writes.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  type DecodedRecord,
  decodeRecord,
  RecordCursor,
} from "../../../core/log/record/record_walk.ts";
import type { ScanRange } from "../record_scan.ts";
import type { GroupReplica } from "../replica.ts";

const decoder = new TextDecoder();

/** The record of an entry, and the offset that it will have in its ledger. */
export interface UnpublishedEntry {
  readonly record: DecodedRecord;
  readonly offset: number;
}

/** The position of a record in a part, in records and in bytes. */
interface Position {
  readonly index: number;
  readonly start: number;
}

/** The unpublished entries of all ledgers. */
export class UnpublishedEntries {
  /** The last record of each key, for the parts that a lookup has searched. */
  readonly #indexes = new WeakMap<Part, Map<string, Position>>();

  /** Returns the newest unpublished entry of a key, if any. */
  find(
    { atomicWrites }: GroupReplica,
    id: LogId,
    key: string,
  ): UnpublishedEntry | undefined {
    let baseOffset = atomicWrites.getEndOffset(id) ?? 0;
    for (const part of atomicWrites.listParts(id).toReversed()) {
      baseOffset -= part.count;
      const position = this.#getIndex(part).get(key);
      if (position === undefined) continue;
      const record = decodeRecord(part.records, position.start);
      return { record, offset: baseOffset + position.index };
    }
    return undefined;
  }

  /**
   * Returns the entries in a range that are unpublished at the call, oldest first.
   * Their later publication does not affect the result.
   */
  list(
    { atomicWrites, logs }: GroupReplica,
    id: LogId,
    range: ScanRange,
  ): Iterable<UnpublishedEntry> {
    const parts = [...atomicWrites.listParts(id)];
    return readParts(parts, logs.nextOffset(id) ?? 0, range);
  }

  #getIndex(part: Part): Map<string, Position> {
    let positions = this.#indexes.get(part);
    if (positions !== undefined) return positions;
    positions = new Map();
    const cursor = new RecordCursor(part.records);
    for (let index = 0; cursor.next(); index++) {
      const key = part.records.subarray(cursor.keyStart, cursor.keyEnd);
      positions.set(decoder.decode(key), { index, start: cursor.start });
    }
    this.#indexes.set(part, positions);
    return positions;
  }
}

function* readParts(
  parts: readonly Part[],
  baseOffset: number,
  { from, end }: ScanRange,
): Generator<UnpublishedEntry> {
  for (const { records, count } of parts) {
    const cursor = new RecordCursor(records);
    const partEnd = Math.min(end, baseOffset + count);
    for (
      let offset = baseOffset;
      from < partEnd && offset < partEnd;
      offset++
    ) {
      cursor.next();
      if (offset < from) continue;
      yield { record: decodeRecord(records, cursor.start), offset };
    }
    baseOffset += count;
  }
}

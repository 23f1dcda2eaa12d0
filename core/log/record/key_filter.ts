/** Selects the encoded records that have a given key. Agents and clients both use it. */
import { concatBytes } from "../../bytes/bytes.ts";
import { KEY_TAG } from "./record.ts";
import { RecordCursor, recordEnd, skipVarint } from "./record_walk.ts";

/** A subset of a sequence of encoded records. */
export interface SelectedRecords {
  /** A copy of the selected records, in their original order. */
  readonly records: Uint8Array;
  /** The zero-based index of each selected record among the input records. */
  readonly offsetDeltas: readonly number[];
}

/** Returns the records whose key equals `key`. An absent key equals an empty one. */
export function selectByKey(
  records: Uint8Array,
  key: Uint8Array,
): SelectedRecords {
  const cursor = new RecordCursor(records);
  const selected: Uint8Array[] = [];
  const offsetDeltas: number[] = [];
  for (let delta = 0; cursor.next(); delta++) {
    if (!hasKey(cursor, key)) continue;
    selected.push(records.subarray(cursor.start, cursor.end));
    offsetDeltas.push(delta);
  }
  return { records: concatBytes(selected), offsetDeltas };
}

/** Reports whether the current record has a key, without creating a view. */
export function hasKey(
  { bytes, keyStart, keyEnd }: RecordCursor,
  key: Uint8Array,
): boolean {
  if (keyEnd - keyStart !== key.length) return false;
  // Compare from the end, because keys often share a prefix.
  for (let index = key.length - 1; index >= 0; index--) {
    if (bytes[keyStart + index] !== key[index]) return false;
  }
  return true;
}

/**
 * Returns the index of the last record that has a key, or undefined if none has. The records
 * must be validated. It decodes only the likely ones, which is several times faster than a cursor.
 */
export function findLastByKey(
  records: Uint8Array,
  key: Uint8Array,
): number | undefined {
  let found: number | undefined;
  for (let from = 0, index = 0; from < records.length; index++) {
    const end = recordEnd(records, from);
    if (key.length === 0 || mayHaveKey(records, from, end, key)) {
      const cursor = new RecordCursor(records, { from, end });
      if (cursor.next() && hasKey(cursor, key)) found = index;
    }
    from = end;
  }
  return found;
}

/** Reports whether a record has a field that holds a key, or one that is unusually encoded. */
function mayHaveKey(
  bytes: Uint8Array,
  from: number,
  end: number,
  key: Uint8Array,
): boolean {
  for (let at = skipVarint(bytes, from + 1); at < end;) {
    const tag = bytes[at]!;
    const wireType = tag % 8;
    if (tag >= 0x80 || (wireType !== 0 && wireType !== 2)) return true;
    const start = skipVarint(bytes, at + 1);
    let length = 0;
    for (let last = start - 1; wireType === 2 && last > at; last--) {
      length = length * 0x80 + (bytes[last]! & 0x7f);
    }
    if (tag === KEY_TAG && length === key.length) {
      let index = 0;
      while (index < length && bytes[start + index] === key[index]) index++;
      if (index === length) return true;
    }
    at = start + length;
  }
  return false;
}

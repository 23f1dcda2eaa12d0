/** Selects the encoded records that have a given key. Agents and clients both use it. */
import { concatBytes } from "../../bytes/bytes.ts";
import { RecordCursor } from "./record_walk.ts";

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

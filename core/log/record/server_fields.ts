/**
 * Removes the offset and term, which only the server sets, from encoded
 * records. Clients of the `log.v1` API may produce records exactly as they
 * consumed them, with both fields set.
 */
import { writeVarint } from "../../bytes/bytes.ts";
import { ProglogError } from "../../errors.ts";
import {
  readVarint,
  skipField,
  WIRE_BYTES,
  type WireReader,
} from "../../bytes/wire_reader.ts";

const RECORD_TAG = 11 * 8 + WIRE_BYTES;
const OFFSET_FIELD = 2;
const TERM_FIELD = 3;

/**
 * Returns a copy of the records without their server fields. It creates no object per
 * record. Throws `invalid_argument` if a field extends beyond its record.
 */
export function stripServerFields(records: Uint8Array): Uint8Array {
  const reader = { bytes: records, position: 0 };
  const stripped = new Uint8Array(records.length);
  let end = 0;
  const copy = (from: number, to: number) => {
    stripped.set(records.subarray(from, to), end);
    end += to - from;
  };
  while (reader.position < records.length) {
    const start = reader.position;
    const tag = readVarint(reader);
    if (tag !== RECORD_TAG) {
      skipField(reader, tag);
      copy(start, reader.position);
      continue;
    }
    const recordEnd = readVarint(reader) + reader.position;
    const bodyStart = reader.position;
    // The first pass measures the record, whose new length precedes its fields.
    let keptBytes = 0;
    forEachClientField(reader, recordEnd, (from, to) => {
      keptBytes += to - from;
    });
    stripped[end] = RECORD_TAG;
    end = writeVarint(stripped, end + 1, keptBytes);
    reader.position = bodyStart;
    forEachClientField(reader, recordEnd, copy);
  }
  return stripped.subarray(0, end);
}

/** Reads a record up to `end`, and calls `visit` with the range of each field to keep. */
function forEachClientField(
  reader: WireReader,
  end: number,
  visit: (from: number, to: number) => void,
): void {
  while (reader.position < end) {
    const from = reader.position;
    const tag = readVarint(reader);
    skipField(reader, tag);
    const field = tag >>> 3;
    if (field !== OFFSET_FIELD && field !== TERM_FIELD) {
      visit(from, reader.position);
    }
  }
  if (reader.position === end) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot append a record whose field ends at byte ${reader.position}, beyond the record's end`,
  );
}

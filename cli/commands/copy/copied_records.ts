/**
 * What a copy of a log gets: the records as they were, each with the time when it
 * was written, and in the last one of a batch how far the copy is. Pure.
 */
import { ByteWriter } from "../../../core/byte_codec.ts";
import { concatBytes } from "../../../core/bytes.ts";
import { encodeRecords, type NewRecord } from "../../../core/log/record.ts";
import { decodeRecord, RecordCursor } from "../../../core/log/record_walk.ts";
import type { ConsumeBatch, EncodedRecords } from "../../../net/client/mod.ts";
import { shiftStreamEnd } from "./stream_metadata.ts";

/** How far a copy is. */
export interface CopyMark {
  /** Which log was copied, as no other is called. */
  readonly source: string;
  /** All records of it below this offset are there. */
  readonly nextOffset: number;
}

const MARK_HEADER = "proglog-copied";
const NO_BYTES = new Uint8Array(0);

/** The records to append to a target. */
export interface CopiedRecords extends EncodedRecords {
  /** The end offset of the target's stream, if one of the records closes it. */
  readonly streamEnd: number | undefined;
}

/**
 * Encodes batches for an append at `targetOffset`. A record without a timestamp gets
 * its append time in the source.
 */
export function copiedRecords(
  batches: readonly ConsumeBatch[],
  mark: CopyMark,
  targetOffset: number,
): CopiedRecords {
  const writer = new ByteWriter();
  const last = batches.at(-1);
  const shift = targetOffset - (batches[0]?.baseOffset ?? 0);
  let count = 0;
  let streamEnd: number | undefined;
  const onStreamEnd = (end: number): void => void (streamEnd = end);
  for (const batch of batches) {
    const time = fieldsOf({ timestampMs: batch.appendTimeMs });
    const cursor = new RecordCursor(batch.records);
    while (cursor.next()) {
      count += 1;
      const isLast = batch === last && cursor.end === batch.records.length;
      const more = [
        cursor.timestampMs === 0 ? time : NO_BYTES,
        isLast ? fieldsOf({ headers: [headerOf(mark)] }) : NO_BYTES,
      ];
      writeRecord(writer, translateHeaders(cursor, shift, onStreamEnd), more);
    }
  }
  return { records: writer.finish(), count, streamEnd };
}

/**
 * Adapts the headers that refer to offsets of the source: removes the positions of
 * other copies, and adds `shift` to the end offset of a stream.
 */
function translateHeaders(
  cursor: RecordCursor,
  shift: number,
  onStreamEnd: (end: number) => void,
): RecordCursor {
  if (cursor.headerCount === 0) return cursor;
  const record = decodeRecord(cursor.bytes, cursor.start);
  const headers = record.headers.filter(({ name }) => name !== MARK_HEADER)
    .map((header) => {
      const shifted = shiftStreamEnd(header, shift);
      if (shifted !== undefined) onStreamEnd(shifted.end);
      return shifted?.header ?? header;
    });
  if (record.headers.every((header, n) => header === headers[n])) return cursor;
  const changed = new RecordCursor(encodeRecords([{ ...record, headers }]));
  changed.next();
  return changed;
}

/**
 * Without times and mark, where a record has no room for them: better than no copy,
 * though a copy that is killed before it notes its place appends them twice.
 */
export function unchangedRecords(
  batches: readonly ConsumeBatch[],
): EncodedRecords {
  return {
    records: concatBytes(batches.map(({ records }) => records)),
    count: batches.reduce((sum, { count }) => sum + count, 0),
  };
}

/** Fields behind others are fields of the same message (core/log/record.ts). */
function writeRecord(
  writer: ByteWriter,
  { bytes, start, bodyStart, end }: RecordCursor,
  more: readonly Uint8Array[],
): void {
  const moreBytes = more.reduce((sum, { length }) => sum + length, 0);
  writer.raw(bytes.subarray(start, start + 1));
  writer.varint(end - bodyStart + moreBytes);
  writer.raw(bytes.subarray(bodyStart, end));
  for (const fields of more) writer.raw(fields);
}

/** The bytes of these fields, without a record around them. */
function fieldsOf(fields: Omit<NewRecord, "value">): Uint8Array {
  const cursor = new RecordCursor(
    encodeRecords([{ ...fields, value: NO_BYTES }]),
  );
  cursor.next();
  return cursor.bytes.subarray(cursor.bodyStart, cursor.end);
}

function headerOf({ source, nextOffset }: CopyMark) {
  const value = new TextEncoder().encode(`${source} ${nextOffset}`);
  return { name: MARK_HEADER, value };
}

/** The newest mark of a source; undefined where these records have none. */
export function markIn(
  records: Uint8Array,
  source: string,
): number | undefined {
  let found: number | undefined;
  const cursor = new RecordCursor(records);
  while (cursor.next()) {
    if (cursor.headerCount === 0) continue;
    for (const { name, value } of cursor.headers()) {
      if (name !== MARK_HEADER) continue;
      const [of, nextOffset] = new TextDecoder().decode(value).split(" ");
      if (of === source) found = Number(nextOffset);
    }
  }
  return found;
}

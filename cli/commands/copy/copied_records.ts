/**
 * Encodes the records that `proglog copy` appends to its target log. Each
 * record keeps its contents and gets a timestamp if it has none. The last
 * record of each append carries a checkpoint header with the position reached
 * in the source.
 */
import { ByteWriter } from "../../../core/bytes/byte_codec.ts";
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  encodeRecords,
  type NewRecord,
} from "../../../core/log/record/record.ts";
import {
  decodeRecord,
  RecordCursor,
} from "../../../core/log/record/record_walk.ts";
import type { ConsumeBatch, EncodedRecords } from "../../../net/client/mod.ts";
import { shiftStreamEnd } from "./stream_metadata.ts";

/** The position of a copy, as stored in a record header. */
export interface CopyCheckpoint {
  /** The unique ID of the source log. */
  readonly source: string;
  /** The first source offset that is not yet copied. */
  readonly nextOffset: number;
}

const CHECKPOINT_HEADER = "proglog-copied";

/** The records to append to a target. */
export interface CopiedRecords extends EncodedRecords {
  /**
   * The end offset of the HTTP stream in the target log, if one of the records
   * closes that stream.
   */
  readonly streamEnd: number | undefined;
}

/**
 * Encodes batches for an append at `targetOffset`. A record without a timestamp
 * gets one, unless its flags rule that out: the time at which it was appended to
 * the source. The last record gets the checkpoint, if one is given.
 */
export function encodeCopiedRecords(
  batches: readonly ConsumeBatch[],
  checkpoint: CopyCheckpoint | undefined,
  targetOffset: number,
): CopiedRecords {
  const writer = new ByteWriter();
  const lastBatch = batches.at(-1);
  const shift = targetOffset - (batches[0]?.baseOffset ?? 0);
  let count = 0;
  let streamEnd: number | undefined;
  const onStreamEnd = (end: number): void => void (streamEnd = end);
  for (const batch of batches) {
    const timestampField = encodeFields({ timestampMs: batch.appendTimeMs });
    const cursor = new RecordCursor(batch.records);
    while (cursor.next()) {
      count += 1;
      const isLast = batch === lastBatch && cursor.end === batch.records.length;
      const extraFields = [
        cursor.usesAppendTime ? timestampField : EMPTY_BYTES,
        isLast && checkpoint !== undefined
          ? encodeFields({ headers: [createCheckpointHeader(checkpoint)] })
          : EMPTY_BYTES,
      ];
      writeRecord(
        writer,
        translateHeaders(cursor, shift, onStreamEnd),
        extraFields,
      );
    }
  }
  return { records: writer.finish(), count, streamEnd };
}

/**
 * Rewrites the headers that refer to source offsets: removes the checkpoints of
 * other copies, and adds `shift` to the end offset in a header that closes an
 * HTTP stream. Returns a cursor at the resulting record.
 */
function translateHeaders(
  cursor: RecordCursor,
  shift: number,
  onStreamEnd: (end: number) => void,
): RecordCursor {
  if (cursor.headerCount === 0) return cursor;
  const record = decodeRecord(cursor.bytes, cursor.start);
  const headers = record.headers.filter(({ name }) =>
    name !== CHECKPOINT_HEADER
  )
    .map((header) => {
      const shifted = shiftStreamEnd(header, shift);
      if (shifted !== undefined) onStreamEnd(shifted.end);
      return shifted?.header ?? header;
    });
  if (record.headers.every((header, n) => header === headers[n])) return cursor;
  const rewrittenCursor = new RecordCursor(
    encodeRecords([{ ...record, headers }]),
  );
  rewrittenCursor.next();
  return rewrittenCursor;
}

/**
 * Concatenates batches without adding timestamps or a checkpoint. This is the
 * fallback for a record that would otherwise exceed the size limit. If the copy
 * is killed before it saves its position, that record is appended twice.
 */
export function concatUnchanged(
  batches: readonly ConsumeBatch[],
): EncodedRecords {
  return {
    records: concatBytes(batches.map(({ records }) => records)),
    count: batches.reduce((sum, { count }) => sum + count, 0),
  };
}

/**
 * Writes the current record with extra encoded fields appended to it.
 * Concatenated protobuf fields form one message (see core/log/record/record.ts).
 */
function writeRecord(
  writer: ByteWriter,
  { bytes, start, bodyStart, end }: RecordCursor,
  extraFields: readonly Uint8Array[],
): void {
  const extraBytes = extraFields.reduce((sum, { length }) => sum + length, 0);
  writer.raw(bytes.subarray(start, start + 1));
  writer.varint(end - bodyStart + extraBytes);
  writer.raw(bytes.subarray(bodyStart, end));
  for (const fields of extraFields) writer.raw(fields);
}

/** Encodes record fields without the enclosing tag and length. */
function encodeFields(fields: Omit<NewRecord, "value">): Uint8Array {
  const cursor = new RecordCursor(
    encodeRecords([{ ...fields, value: EMPTY_BYTES }]),
  );
  cursor.next();
  return cursor.bytes.subarray(cursor.bodyStart, cursor.end);
}

function createCheckpointHeader({ source, nextOffset }: CopyCheckpoint) {
  const value = new TextEncoder().encode(`${source} ${nextOffset}`);
  return { name: CHECKPOINT_HEADER, value };
}

/**
 * Returns the source offset in the last checkpoint of `source`, or undefined if
 * the records contain none.
 */
export function findCheckpoint(
  records: Uint8Array,
  source: string,
): number | undefined {
  let sourceOffset: number | undefined;
  const cursor = new RecordCursor(records);
  while (cursor.next()) {
    if (cursor.headerCount === 0) continue;
    for (const { name, value } of cursor.headers()) {
      if (name !== CHECKPOINT_HEADER) continue;
      const [headerSource, nextOffset] = new TextDecoder().decode(value).split(
        " ",
      );
      if (headerSource === source) sourceOffset = Number(nextOffset);
    }
  }
  return sourceOffset;
}

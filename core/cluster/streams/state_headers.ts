/** Finds the record headers in which a Durable Stream stores its append state. */
import {
  type BatchOffsets,
  offsetAfter,
  recordOffset,
} from "../../log/record/batch_offsets.ts";
import { RecordCursor } from "../../log/record/record_walk.ts";

/** The name of the record header that holds the append state as JSON. */
export const STATE_HEADER = "durable-stream";

/** The size of one read. */
const READ_BYTES = 256 * 1024;
/**
 * The factor by which each step of the backward search grows. The first step reads one
 * record.
 */
const STEP_GROWTH = 16;

/** The offsets from `from` up to, but not including, `end`. */
export interface OffsetRange {
  readonly from: number;
  readonly end: number;
}

/** Encoded records and their offsets. There are none if the range is a gap. */
export interface StoredRecords extends BatchOffsets {
  readonly records: Uint8Array;
}

/**
 * Returns committed records from `from` on, possibly beyond `end`, or undefined if
 * `from` is outside the readable part of the log.
 */
export type RecordReader = (
  range: OffsetRange & { readonly bytesMax: number },
) => Promise<StoredRecords | undefined>;

/** The value of a state header, and the location of its record. */
export interface StateHeader {
  readonly value: Uint8Array;
  readonly offset: number;
  /** The position of the record among the bytes of its batch. */
  readonly position: number;
}

/** Yields the state headers of a batch in order. */
export function* listStateHeaders(
  batch: StoredRecords,
): Generator<StateHeader> {
  const cursor = new RecordCursor(batch.records);
  for (let index = 0; cursor.next(); index++) {
    if (cursor.headerCount === 0) continue;
    const header = cursor.headers().find(({ name }) => name === STATE_HEADER);
    if (header === undefined) continue;
    const offset = recordOffset(batch, index);
    yield { value: header.value, offset, position: cursor.start };
  }
}

/**
 * Calls `visit` for each state header in a range, in order. Returns false if it
 * stopped early because the log was trimmed or replaced.
 */
export async function visitStateHeaders(
  read: RecordReader,
  { from, end }: OffsetRange,
  visit: (header: StateHeader) => void,
): Promise<boolean> {
  for (let offset = from; offset < end;) {
    const batch = await read({ from: offset, end, bytesMax: READ_BYTES });
    if (batch === undefined) return false;
    for (const header of listStateHeaders(batch)) {
      if (header.offset >= end) break;
      visit(header);
    }
    offset = offsetAfter(batch);
  }
  return true;
}

/** Splits a range into steps of growing size, from its end to its start. */
export function* backwardSteps(
  { from, end }: OffsetRange,
): Generator<OffsetRange> {
  let stepEnd = end;
  for (let size = 1; stepEnd > from; size *= STEP_GROWTH) {
    const step = { from: Math.max(from, stepEnd - size), end: stepEnd };
    yield step;
    stepEnd = step.from;
  }
}

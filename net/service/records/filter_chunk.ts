/**
 * Filters a chunk, which is the result of one read, by key, and splits the
 * matching records into responses.
 */
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { selectByKey } from "../../../core/log/record/key_filter.ts";
import type { FetchRequest, RecordBatch, Selection } from "../types.ts";
import { batchRecords } from "./record_batch.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";

/** The selected records of a range of offsets. `baseOffset` is the start of the range. */
export interface FilteredBatch {
  readonly batch: RecordBatch;
  readonly selection: Selection;
}

/**
 * Yields batches of matching records whose ranges together cover all offsets of
 * a chunk. It yields a single batch unless the request needs exact append
 * times, in which case it yields one for each append time among the matches.
 * The chunk must have been read with all append times.
 */
export function* filterChunk(
  chunk: RecordBatch,
  key: Uint8Array,
  { appendTimes }: Pick<FetchRequest, "appendTimes">,
): Generator<FilteredBatch> {
  const scanned = batchRecords(chunk);
  const { records, offsetDeltas: indexes } = selectByKey(scanned, key);
  const times = appendTimesAt(chunk, indexes);
  const offsetDeltas = indexes.map((index) =>
    recordOffset(chunk, index) - chunk.baseOffset
  );
  let [first, position, startDelta] = [0, 0, 0];
  do {
    let end = appendTimes === "all" ? first : offsetDeltas.length;
    while (end < offsetDeltas.length && times[end] === times[first]) end++;
    const endPosition = skipRecords(records, position, end - first);
    const endDelta = offsetDeltas[end] ?? offsetAfter(chunk) - chunk.baseOffset;
    yield {
      batch: {
        baseOffset: chunk.baseOffset + startDelta,
        count: end - first,
        appendTimeMs: times[first] ?? 0,
        buffer: records.subarray(position, endPosition),
        recordsStart: 0,
      },
      selection: {
        offsetDeltas: offsetDeltas.slice(first, end).map((delta) =>
          delta - startDelta
        ),
        resumeOffset: chunk.baseOffset + endDelta,
        scannedBytes: first === 0 ? scanned.length : 0,
      },
    };
    [first, position, startDelta] = [end, endPosition, endDelta];
  } while (first < offsetDeltas.length);
}

/** Returns the append times of the records at the given ascending indexes of a batch. */
function appendTimesAt(
  { appendTimeMs, laterTimes = [] }: RecordBatch,
  indexes: readonly number[],
): number[] {
  let timeMs = appendTimeMs;
  let next = 0;
  return indexes.map((index) => {
    for (
      ;
      next < laterTimes.length && laterTimes[next]!.first <= index;
      next++
    ) {
      timeMs = laterTimes[next]!.appendTimeMs;
    }
    return timeMs;
  });
}

/**
 * Validates the record batches that another broker has stored, and converts them like
 * decode_batch.ts. Unlike a producer's, such a batch has offsets of its own, and
 * compaction may have removed some or all of its records.
 */
import { byteWindow } from "../../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  ATTRIBUTES_AT,
  BASE_OFFSET_AT,
  BatchError,
  CONTROL_BIT,
  hasLogAppendTime,
  invalidBatchError,
  LEADER_EPOCH_AT,
  LENGTH_AT,
  MAX_TIMESTAMP_AT,
  RECORD_COUNT_AT,
} from "../../../../core/log/kafka/batch_format.ts";
import {
  type OffsetRun,
  toRuns,
} from "../../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../../core/log/record/record_walk.ts";
import {
  checkEnvelope,
  convertRecords,
  type DecodeOptions,
} from "./decode_batch.ts";

/** The records of a batch that are in a range of offsets. */
export interface ImportedBatch {
  /** The records in their stored encoding. */
  readonly records: Uint8Array;
  /** Set if `records` is a Kafka batch, which has one run. */
  readonly expansionBytes?: number | undefined;
  /** The offsets of the records. The first gap begins at the start of the range. */
  readonly runs: readonly OffsetRun[];
  /** The maximum timestamp in the batch's header. */
  readonly timeMaxMs: number;
  /** Whether the timestamp type is LogAppendTime. */
  readonly hasAppendTime: boolean;
}

/** Yields the batches of a concatenation. `decodeImportedBatch` rejects a wrong length. */
export function* splitBatches(bytes: Uint8Array): Generator<Uint8Array> {
  const { view } = byteWindow(bytes);
  for (let at = 0; at < bytes.length;) {
    const hasLength = at + LEADER_EPOCH_AT <= bytes.length;
    const length = hasLength ? view.getUint32(at + LENGTH_AT) : 0;
    yield bytes.subarray(at, at += LEADER_EPOCH_AT + length);
  }
}

/**
 * Returns the records of a batch from offset `from` up to `end`, or undefined if it
 * has none. Throws `invalid_argument` or `too_large`.
 */
export function decodeImportedBatch(
  bytes: Uint8Array,
  { from, end }: { readonly from: number; readonly end: number },
  options: Omit<DecodeOptions, "keepsTimestamps">,
): ImportedBatch | undefined {
  const { view } = byteWindow(bytes);
  try {
    checkEnvelope(bytes, view);
    const count = view.getInt32(RECORD_COUNT_AT);
    if (view.getUint16(ATTRIBUTES_AT) & CONTROL_BIT || count < 0) {
      throw invalidBatchError(
        "it is a control batch, or its count is negative",
      );
    }
    if (count === 0) return undefined;
    const baseOffset = Number(view.getBigInt64(BASE_OFFSET_AT));
    const hasAppendTime = hasLogAppendTime(bytes);
    const isInRange = baseOffset >= from && baseOffset + count <= end;
    const deltas: number[] = [];
    const { records, expansionBytes } = convertRecords(bytes, {
      ...isInRange
        ? options
        : { budget: options.budget, recordBytesMax: options.recordBytesMax },
      keepsTimestamps: !hasAppendTime,
      offsetDeltas: deltas,
    });
    if (deltas.some((delta, index) => delta <= (deltas[index - 1] ?? -1))) {
      throw invalidBatchError("its offsets do not ascend");
    }
    const first = deltas.findIndex((delta) => baseOffset + delta >= from);
    const last = deltas.findLastIndex((delta) => baseOffset + delta < end);
    if (first < 0 || last < first) return undefined;
    return {
      records: records.subarray(skipRecords(records, 0, first)),
      expansionBytes,
      runs: toRuns(deltas.slice(first, last + 1), from - baseOffset),
      timeMaxMs: Number(view.getBigInt64(MAX_TIMESTAMP_AT)),
      hasAppendTime,
    };
  } catch (cause) {
    if (!(cause instanceof BatchError)) throw cause;
    throw new ProglogError(
      cause.fault === "MESSAGE_TOO_LARGE" ? "too_large" : "invalid_argument",
      `Cannot import the records from offset ${from}. ${cause.message}`,
      { cause },
    );
  }
}

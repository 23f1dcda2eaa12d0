/**
 * Validates and converts the record batches that another broker has stored. Unlike a
 * producer's, they have offsets, and compaction may have removed any of their records.
 */
import { byteWindow } from "../../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import * as format from "../../../../core/log/kafka/batch_format.ts";
import {
  type OffsetRun,
  toRuns,
} from "../../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../../core/log/record/record_walk.ts";
import * as decoder from "./decode_batch.ts";

/** The options of `decodeImportedBatch`. */
interface ImportOptions extends Omit<decoder.DecodeOptions, "keepsTimestamps"> {
  /** The range of the offsets to return. */
  readonly from: number;
  readonly end: number;
  readonly nowMs: number;
}

/** The records of a batch that are in a range of offsets. */
interface ImportedBatch {
  /** The records in their stored encoding, or a Kafka batch if `expansionBytes` is set. */
  readonly records: Uint8Array;
  readonly expansionBytes: number | undefined;
  /** The offsets of the records. The first gap begins at the start of the range. */
  readonly runs: readonly OffsetRun[];
  /** The time from which the records age, or 0 for the present. */
  readonly originalTimeMs: number;
}

/** Yields the batches of a concatenation. `decodeImportedBatch` rejects a wrong length. */
export function* splitBatches(bytes: Uint8Array): Generator<Uint8Array> {
  const { view } = byteWindow(bytes);
  for (let at = 0; at < bytes.length;) {
    const hasLength = at + format.LEADER_EPOCH_AT <= bytes.length;
    const length = hasLength ? view.getUint32(at + format.LENGTH_AT) : 0;
    yield bytes.subarray(at, at += format.LEADER_EPOCH_AT + length);
  }
}

/**
 * Returns the records of a batch that are in the range, or undefined if it has none.
 * Throws `invalid_argument` or `too_large`.
 */
export function decodeImportedBatch(
  bytes: Uint8Array,
  options: ImportOptions,
): ImportedBatch | undefined {
  const { from, end, nowMs, budget, recordBytesMax } = options;
  const { view } = byteWindow(bytes);
  try {
    decoder.checkEnvelope(bytes, view);
    const count = view.getUint32(format.RECORD_COUNT_AT);
    if (view.getUint16(format.ATTRIBUTES_AT) & format.CONTROL_BIT) {
      throw format.invalidBatchError("it is a control batch");
    }
    if (count === 0) return undefined;
    const base = Number(view.getBigInt64(format.BASE_OFFSET_AT));
    const keepsTimestamps = !format.hasLogAppendTime(bytes);
    const mayKeep = base >= from && base + count <= end;
    const deltas: number[] = [];
    const { records, expansionBytes } = decoder.convertRecords(bytes, {
      ...mayKeep ? options : { budget, recordBytesMax },
      keepsTimestamps,
      offsetDeltas: deltas,
    });
    if (deltas.some((delta, index) => delta <= (deltas[index - 1] ?? -1))) {
      throw format.invalidBatchError("its offsets do not ascend");
    }
    const selected = deltas.filter((it) =>
      base + it >= from && base + it < end
    );
    if (selected.length === 0) return undefined;
    let timeMs = Number(view.getBigInt64(format.MAX_TIMESTAMP_AT));
    // Rounding lets small batches share an entry. A LogAppendTime must stay exact.
    if (keepsTimestamps) timeMs = Math.ceil(timeMs / 1_000) * 1_000;
    const isValid = timeMs > 0 && timeMs < (keepsTimestamps ? nowMs : 2 ** 52);
    const start = skipRecords(records, 0, deltas.indexOf(selected[0]!));
    return {
      records: records.subarray(start),
      expansionBytes,
      runs: toRuns(selected, from - base),
      originalTimeMs: isValid ? timeMs : 0,
    };
  } catch (cause) {
    if (!(cause instanceof format.BatchError)) throw cause;
    const isLarge = cause.fault === "MESSAGE_TOO_LARGE";
    const message = `Cannot import from offset ${from}. ${cause.message}`;
    throw new ProglogError(isLarge ? "too_large" : "invalid_argument", message);
  }
}

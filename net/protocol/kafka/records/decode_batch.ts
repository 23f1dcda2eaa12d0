/**
 * Validates the record batch of a Produce request, and converts it to the records of
 * an entry: either it is kept as it is, or it is transcoded to stored records.
 */
import { COMPRESSED_BATCH_BYTES_MAX } from "../../../../core/limits.ts";
import { encodeCompressedBatch } from "../../../../core/log/compressed_batch.ts";
import { BATCH_PREFIX_BYTES } from "../../../../core/log/entry.ts";
import {
  ATTRIBUTES_AT,
  BASE_OFFSET_AT,
  BASE_SEQUENCE_AT,
  BATCH_HEADER_BYTES,
  BatchError,
  CONTROL_BIT,
  CRC_AT,
  getCodec,
  invalidBatchError,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LENGTH_AT,
  LOG_APPEND_TIME_BIT,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  TRANSACTIONAL_BIT,
} from "../../../../core/log/kafka/batch_format.ts";
import type { DecompressionBudget } from "../../../../core/log/kafka/budget.ts";
import {
  decompress,
  releaseDecompressed,
} from "../../../../core/log/kafka/decompress.ts";
import {
  type OpenedBatch,
  summarizeRecords,
  type TranscodeOptions,
  transcodeRecords,
} from "../../../../core/log/kafka/record_decoder.ts";
import { KAFKA_ERROR, type KafkaErrorCode } from "../error_codes.ts";
import { changeHeader } from "./batch_header.ts";
import { crc32c } from "./crc32c.ts";

/**
 * The number of bytes that compression must save for a batch to stay compressed. Such
 * a batch takes an entry of its own, whereas transcoded ones share an entry header.
 */
const SAVED_BYTES_MIN = 128;
/** The size from which an uncompressed batch is worth an entry of its own. */
const UNCOMPRESSED_BYTES_MIN = 4 * 1024;

/** The options of `decodeBatches`. */
export interface DecodeOptions extends TranscodeOptions {
  /** The limit on the decompressed size. */
  readonly budget: DecompressionBudget;
  /** Decides whether a suitable batch stays compressed. By default, none does. */
  readonly mayStayCompressed?: (
    batch: { readonly hasKeylessRecords: boolean },
  ) => boolean;
  /** Whether a suitable uncompressed batch is kept. By default, it is transcoded. */
  readonly keepsUncompressed?: boolean;
  /**
   * The number of bytes before the batch that may be overwritten. With enough of them,
   * a batch that is kept is rewritten in place. By default, it is copied.
   */
  readonly headroomBytes?: number;
}

/** The idempotent producer of a batch. No field is negative. */
export interface BatchProducer {
  readonly id: bigint;
  readonly epoch: number;
  readonly baseSequence: number;
}

/** A valid batch. */
export interface DecodedBatch {
  readonly ok: true;
  /** The records in their stored encoding. `releaseBytes` frees them. */
  readonly records: Uint8Array<ArrayBuffer>;
  /** Set if `records` is a Kafka batch. See `EntryHeader.expansionBytes`. */
  readonly expansionBytes?: number;
  /** The number of records, which is at least 1. */
  readonly count: number;
  /** The size of the largest stored record, including its tag and length. */
  readonly longestBytes: number;
  readonly isTransactional: boolean;
  readonly producer: BatchProducer | undefined;
}

/** The result of `decodeBatches`. */
export type DecodeResult = DecodedBatch | {
  readonly ok: false;
  readonly errorCode: KafkaErrorCode;
  readonly message: string;
};

/**
 * Converts the `records` field of one partition of a Produce request. As in
 * Kafka, the field must hold exactly one batch.
 */
export function decodeBatches(
  bytes: Uint8Array,
  options: DecodeOptions,
): DecodeResult {
  try {
    return decodeBatch(bytes, options);
  } catch (error) {
    if (!(error instanceof BatchError)) throw error;
    return {
      ok: false,
      errorCode: KAFKA_ERROR[error.fault],
      message: error.message,
    };
  }
}

function decodeBatch(bytes: Uint8Array, options: DecodeOptions): DecodedBatch {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  checkEnvelope(bytes, view);
  const attributes = view.getUint16(ATTRIBUTES_AT);
  if (attributes & CONTROL_BIT) {
    throw invalidBatchError("clients may not write control batches");
  }
  const count = readCount(view);
  const producer = readProducer(view);
  const isTransactional = (attributes & TRANSACTIONAL_BIT) !== 0;
  if (isTransactional && producer === undefined) {
    throw invalidBatchError("it is transactional but has no producer ID");
  }
  const converted = convertRecords(bytes, options);
  return { ok: true, count, isTransactional, producer, ...converted };
}

/** Validates the records of an intact batch, and keeps or transcodes it. */
export function convertRecords(
  bytes: Uint8Array,
  options: DecodeOptions,
): Pick<DecodedBatch, "records" | "longestBytes" | "expansionBytes"> {
  const codec = getCodec(bytes);
  const { bytes: body, isPortable } = decompress(
    codec,
    bytes.subarray(BATCH_HEADER_BYTES),
    options.budget,
  );
  const opened = { batch: bytes, body };
  const mayKeep = codec === 0
    ? options.keepsUncompressed && bytes.length >= UNCOMPRESSED_BYTES_MIN
    : isPortable;
  const kept = mayKeep ? keepBatch(opened, options) : undefined;
  const converted = kept ?? transcodeRecords(opened, options);
  releaseDecompressed(codec, body);
  return converted;
}

/**
 * Validates a batch and returns it as core/log/compressed_batch.ts stores
 * it. Returns undefined if the batch must be transcoded instead.
 */
function keepBatch(
  opened: OpenedBatch,
  options: DecodeOptions,
):
  | Pick<DecodedBatch, "records" | "longestBytes" | "expansionBytes">
  | undefined {
  const { batch, body } = opened;
  if (body.length > COMPRESSED_BATCH_BYTES_MAX) return undefined;
  const summary = summarizeRecords(opened, options);
  const { sizeBytes, longestBytes, timeMaxMs } = summary;
  const expansionBytes = sizeBytes - BATCH_PREFIX_BYTES - batch.length;
  if (!summary.isPortable) return undefined;
  const isSuitable = getCodec(batch) === 0 ||
    (expansionBytes >= SAVED_BYTES_MIN && options.mayStayCompressed?.(summary));
  if (!isSuitable) return undefined;
  const records = encodeCompressedBatch(batch, sizeBytes, options);
  const timestampType = options.keepsTimestamps ? 0 : LOG_APPEND_TIME_BIT;
  changeHeader(records.subarray(BATCH_PREFIX_BYTES), ({ bytes, view }) => {
    view.setBigInt64(BASE_OFFSET_AT, 0n);
    view.setInt32(LEADER_EPOCH_AT, -1);
    view.setInt16(ATTRIBUTES_AT, getCodec(batch) | timestampType);
    // Compaction may have removed the last records of an imported batch.
    view.setInt32(LAST_OFFSET_DELTA_AT, view.getInt32(RECORD_COUNT_AT) - 1);
    // Some producers leave this field at -1.
    view.setBigInt64(MAX_TIMESTAMP_AT, BigInt(timeMaxMs));
    bytes.fill(0xff, PRODUCER_ID_AT, RECORD_COUNT_AT);
  });
  return { records, longestBytes, expansionBytes };
}

/** Checks the message format, the length and the CRC. */
export function checkEnvelope(bytes: Uint8Array, view: DataView): void {
  const magic = bytes[MAGIC_AT];
  if (magic === 0 || magic === 1) {
    throw new BatchError(
      "UNSUPPORTED_FOR_MESSAGE_FORMAT",
      `message format ${magic} is not supported; configure the client for Kafka 0.11 or later`,
    );
  }
  if (bytes.length < BATCH_HEADER_BYTES) {
    throw invalidBatchError(`it has only ${bytes.length} bytes`);
  }
  if (magic !== MAGIC) {
    throw invalidBatchError(`message format ${magic} is unknown`);
  }
  const sizeBytes = LEADER_EPOCH_AT + view.getInt32(LENGTH_AT);
  if (sizeBytes !== bytes.length) {
    throw invalidBatchError(
      `expected exactly one batch of ${bytes.length} bytes, but its size is ${sizeBytes}`,
    );
  }
  if (crc32c(bytes.subarray(ATTRIBUTES_AT)) !== view.getInt32(CRC_AT)) {
    throw new BatchError("CORRUPT_MESSAGE", "its CRC does not match");
  }
}

function readCount(view: DataView): number {
  const count = view.getInt32(RECORD_COUNT_AT);
  const lastOffsetDelta = view.getInt32(LAST_OFFSET_DELTA_AT);
  if (count < 1 || lastOffsetDelta !== count - 1) {
    throw invalidBatchError(
      `it has ${count} records and the last offset delta ${lastOffsetDelta}`,
    );
  }
  return count;
}

function readProducer(view: DataView): BatchProducer | undefined {
  if (view.getInt8(PRODUCER_ID_AT) < 0) return undefined;
  const epoch = view.getInt16(PRODUCER_EPOCH_AT);
  const baseSequence = view.getInt32(BASE_SEQUENCE_AT);
  if (epoch < 0 || baseSequence < 0) {
    throw invalidBatchError(
      `its producer has the epoch ${epoch} and the sequence ${baseSequence}`,
    );
  }
  return { id: view.getBigInt64(PRODUCER_ID_AT), epoch, baseSequence };
}

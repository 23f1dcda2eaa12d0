/**
 * Encodes and decodes the records of an entry with the codec "kafka": one record
 * batch, as its producer sent it, with or without compression. Packs store the same
 * bytes. The layout is permanent:
 *
 *    0  4  magic "plk", version 1
 *    4  4  size of the decoded records (record.ts)
 *    8     the batch (kafka/batch_format.ts)
 *
 * The entry holds the offset, the append time and the producer. The batch therefore
 * has the base offset 0, and -1 as its leader epoch and producer fields. Its only
 * attributes are the codec and the timestamp type. With LogAppendTime, the records
 * decode without timestamps.
 */
import { byteWindow } from "../bytes/bytes.ts";
import { allocateReleasable, shareBytes } from "../bytes/releasable_bytes.ts";
import { ProglogError } from "../errors.ts";
import { BATCH_MAGIC, BATCH_PREFIX_BYTES, type Entry } from "./entry.ts";
import {
  BATCH_HEADER_BYTES,
  BatchError,
  getCodec,
  hasLogAppendTime,
  invalidBatchError,
  RECORD_COUNT_AT,
} from "./kafka/batch_format.ts";
import { decompress, releaseDecompressed } from "./kafka/decompress.ts";
import { transcodeRecords } from "./kafka/record_decoder.ts";
import { ENTRY_BYTES_MAX } from "../limits.ts";

/**
 * Returns the records of an entry that holds a valid batch, for `releaseBytes` to
 * free. `headroomBytes` is the number of bytes before the batch that may be
 * overwritten. If the prefix fits there, the result shares the memory of the batch.
 * Otherwise it is a copy.
 */
export function encodeCompressedBatch(
  batch: Uint8Array,
  decodedBytes: number,
  { headroomBytes = 0 }: { readonly headroomBytes?: number } = {},
): Uint8Array<ArrayBuffer> {
  const length = BATCH_PREFIX_BYTES + batch.length;
  const isInPlace = headroomBytes >= BATCH_PREFIX_BYTES;
  const start = batch.byteOffset - BATCH_PREFIX_BYTES;
  const { bytes, view } = byteWindow(
    isInPlace
      ? new Uint8Array(batch.buffer, start, length)
      : allocateReleasable(length),
  );
  view.setUint32(0, BATCH_MAGIC);
  view.setUint32(4, decodedBytes);
  if (isInPlace) shareBytes(bytes);
  else bytes.set(batch, BATCH_PREFIX_BYTES);
  return bytes;
}

/**
 * Returns the records of an entry in the encoding of record.ts. They are
 * `entry.records` itself, unless the entry holds a batch.
 *
 * @throws ProglogError `corrupt` if the batch does not match its entry, or
 *   `invalid_argument` if an embedding program has compressed the records.
 */
export function decodeEntryRecords(
  entry: Pick<Entry, "index" | "codec" | "recordCount" | "records">,
): Uint8Array<ArrayBuffer> {
  const { index, codec, recordCount, records } = entry;
  if (codec === "none") return records;
  if (codec !== "kafka") {
    throw new ProglogError(
      "invalid_argument",
      `Cannot decode entry ${index}: its records are compressed in an unknown format`,
    );
  }
  return decodeStoredBatch(records, {
    count: recordCount,
    name: `entry ${index}`,
  });
}

/** Reports whether a stored batch starts at `at`. No record starts with its magic number. */
export function isStoredBatch(bytes: Uint8Array, at = 0): boolean {
  return bytes[at] === BATCH_MAGIC >>> 24 && readU32(bytes, at) === BATCH_MAGIC;
}

/** Returns the size of the records of a stored batch after decoding. */
export function getDecodedBytes(stored: Uint8Array): number {
  return readU32(stored, 4);
}

function readU32(bytes: Uint8Array, at: number): number {
  return bytes[at]! * 2 ** 24 +
    (bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!);
}

/** The options of `decodeStoredBatch`. */
export interface DecodeBatchOptions {
  /** The number of records that the batch must have. */
  readonly count: number;
  /** The name of the batch in an error message. */
  readonly name: string;
  /** The array that receives the records. It must have their size. By default, it is new. */
  readonly target?: Uint8Array<ArrayBuffer> | undefined;
}

/**
 * Returns the records of a stored batch in the encoding of record.ts. Throws `corrupt`
 * if the batch is malformed.
 */
export function decodeStoredBatch(
  stored: Uint8Array,
  options: DecodeBatchOptions,
): Uint8Array<ArrayBuffer> {
  try {
    return decodeBatch(stored, options);
  } catch (cause) {
    if (!(cause instanceof BatchError)) throw cause;
    const message = `Cannot decode ${options.name}. ${cause.message}`;
    throw new ProglogError("corrupt", message, { cause });
  }
}

function decodeBatch(
  stored: Uint8Array,
  { count, target }: DecodeBatchOptions,
): Uint8Array<ArrayBuffer> {
  const batch = stored.subarray(BATCH_PREFIX_BYTES);
  if (
    batch.length < BATCH_HEADER_BYTES ||
    byteWindow(batch).view.getInt32(RECORD_COUNT_AT) !== count
  ) throw invalidBatchError(`it does not have ${count} records`);
  const codec = getCodec(batch);
  const { bytes: body } = decompress(
    codec,
    batch.subarray(BATCH_HEADER_BYTES),
    {
      remainingBytes: ENTRY_BYTES_MAX,
    },
  );
  const { records } = transcodeRecords(
    { batch, body },
    { recordBytesMax: Infinity, keepsTimestamps: !hasLogAppendTime(batch) },
    target,
  );
  releaseDecompressed(codec, body);
  const decodedBytes = getDecodedBytes(stored);
  if (records.length === decodedBytes) return records;
  throw invalidBatchError(
    `it decodes to ${records.length} bytes, expected ${decodedBytes}`,
  );
}

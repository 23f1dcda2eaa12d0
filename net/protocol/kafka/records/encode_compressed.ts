/** Prepares stored Kafka batches for a Fetch response without decoding them. */
import { byteWindow, writeU64 } from "../../../../core/bytes/bytes.ts";
import { allocateReleasable } from "../../../../core/bytes/releasable_bytes.ts";
import {
  BASE_OFFSET_AT,
  BASE_TIMESTAMP_AT,
  getCodec,
  GZIP_CODEC,
  hasLogAppendTime,
  MAX_TIMESTAMP_AT,
  ZSTD_CODEC,
} from "../../../../core/log/kafka/batch_format.ts";
import { changeHeader } from "./batch_header.ts";
import type { EncodeOptions } from "./encode_batch.ts";

/** The first version of Fetch whose clients know Zstandard (KIP-110). */
const ZSTD_FETCH_VERSION_MIN = 10;
/**
 * The software names of the clients that include every codec: Java, librdkafka and its
 * bindings, franz-go and Sarama. KafkaJS and kafka-python, for example, need additional
 * packages for all but gzip.
 */
const SOFTWARE_WITH_ALL_CODECS =
  /^(apache-kafka-java|confluent-kafka|kgo|sarama)|rdkafka/;

/** The properties of a consumer that determine its codecs. */
export interface ConsumerProfile {
  readonly fetchVersion: number;
  /** The name in its ApiVersions request (KIP-511). It may be empty. */
  readonly softwareName: string;
}

/** A batch as core/log/compressed_batch.ts stores it, with the fields of its entry. */
export interface StoredCompressedBatch {
  readonly bytes: Uint8Array;
  readonly baseOffset: number;
  readonly appendTimeMs: number;
}

/** Reports whether a consumer reads the same from a batch as from its decoded records. */
export function canSendCompressed(
  batch: Uint8Array,
  { timestampType }: EncodeOptions,
  { fetchVersion, softwareName }: ConsumerProfile,
): boolean {
  if (hasLogAppendTime(batch) && timestampType !== "LogAppendTime") {
    return false;
  }
  const codec = getCodec(batch);
  if (codec === 0 || codec === GZIP_CODEC) return true;
  if (!SOFTWARE_WITH_ALL_CODECS.test(softwareName)) return false;
  return codec !== ZSTD_CODEC || fetchVersion >= ZSTD_FETCH_VERSION_MIN;
}

/** Concatenates batches, and writes their offsets and append times into the copies. */
export function encodeCompressed(
  batches: readonly StoredCompressedBatch[],
): Uint8Array<ArrayBuffer> {
  const sizeBytes = batches.reduce((sum, { bytes }) => sum + bytes.length, 0);
  const output = allocateReleasable(sizeBytes);
  const { view } = byteWindow(output);
  let start = 0;
  for (const { bytes, baseOffset, appendTimeMs } of batches) {
    const end = start + bytes.length;
    output.set(bytes, start);
    writeU64(view, start + BASE_OFFSET_AT, baseOffset);
    if (hasLogAppendTime(bytes)) {
      changeHeader(output.subarray(start, end), (header) => {
        writeU64(header.view, BASE_TIMESTAMP_AT, appendTimeMs);
        writeU64(header.view, MAX_TIMESTAMP_AT, appendTimeMs);
      });
    }
    start = end;
  }
  return output;
}

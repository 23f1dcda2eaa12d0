/** Builds record batches as another Kafka broker stores them, without the product's codec. */
import { Buffer } from "node:buffer";
import {
  buildBatch,
  type KafkaRecord,
  seal,
} from "../net/protocol/kafka/records/reference.ts";
import { type CodecName, compressBatch } from "./kafka_compression.ts";

/** The attribute of a batch whose timestamp type is LogAppendTime. */
export const LOG_APPEND_TIME = 0x08;
/** The attribute of a batch that belongs to a transaction. */
export const TRANSACTIONAL = 0x10;

/** The header fields of a stored batch. By default, they follow from its records. */
export interface SourceBatchOptions {
  readonly baseOffset?: number;
  readonly lastOffset?: number;
  readonly timeMaxMs?: number;
  readonly attributes?: number;
  readonly codec?: CodecName | undefined;
}

/** Returns a batch of records at their offsets, from an idempotent producer. */
export function buildSourceBatch(
  records: readonly KafkaRecord[],
  options: SourceBatchOptions = {},
): Uint8Array {
  const {
    baseOffset = records[0].offset,
    lastOffset = records.at(-1)!.offset,
    timeMaxMs = Math.max(-1, ...records.map(({ timeMs }) => timeMs)),
  } = options;
  const batch = buildBatch(
    records.map((record) => ({
      ...record,
      offset: record.offset - baseOffset,
    })),
  );
  batch.writeBigInt64BE(BigInt(baseOffset), 0);
  batch.writeInt16BE(options.attributes ?? 0, 21);
  batch.writeInt32BE(lastOffset - baseOffset, 23);
  batch.writeBigInt64BE(BigInt(timeMaxMs), 35);
  batch.fill(1, 43, 57);
  return options.codec ? compressBatch(batch, options.codec) : seal(batch);
}

/** Returns a record with a key and a compressible value that name its offset. */
export function createSourceRecord(
  offset: number,
  timeMs: number,
  fields: Partial<KafkaRecord> = {},
): KafkaRecord {
  const key = Buffer.from(`key ${offset}`).toString("hex");
  const value = Buffer.from(`${offset}`.padEnd(200, "_")).toString("hex");
  return { offset, timeMs, key, value, headers: [], ...fields };
}

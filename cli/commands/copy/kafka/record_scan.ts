/** Reads the records of either side of a copy in their stored encoding, and hashes them. */
import { byteWindow, EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import { crc32 } from "../../../../core/bytes/crc32.ts";
import { releaseBytes } from "../../../../core/bytes/releasable_bytes.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import * as format from "../../../../core/log/kafka/batch_format.ts";
import { decompress } from "../../../../core/log/kafka/decompress.ts";
import { transcodeRecords } from "../../../../core/log/kafka/record_decoder.ts";
import { recordOffset } from "../../../../core/log/record/batch_offsets.ts";
import { RecordCursor } from "../../../../core/log/record/record_walk.ts";
import { hashKey } from "../../../../core/pack/key_table.ts";
import type { ConsumeBatch, TopicInfo } from "../../../../net/client/mod.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import type * as kafka from "../../../../net/kafka_client/types.ts";
import type { Clusters } from "./types.ts";

/** A partition, and the state of its sides before they are read. */
export interface Sides extends Clusters, kafka.TopicPartition {
  readonly metadata: kafka.ClusterMetadata;
  readonly ends: kafka.PartitionEnds;
  readonly info: TopicInfo;
  /** The end of the offsets that the target is known to have got from the source. */
  readonly copiedEnd: number;
  /** Whether no copy has appended beyond `copiedEnd`. */
  readonly isClosed: boolean;
  /** Whether the source is compacted. */
  readonly isCompacted?: boolean | undefined;
}

type Batch = Omit<ConsumeBatch, "nextOffset">;
const FETCH_BYTES_MAX = 1024 * 1024;
const DECOMPRESSED_BYTES_MAX = 256 * 1024 * 1024;

/** A cursor over the records of one side, from offset `from` up to `end`. */
export class RecordScan implements AsyncDisposable {
  /** The offset of the current record, or Infinity after the last. */
  offset = -1;
  record = new RecordCursor(EMPTY_BYTES);
  #batch: Batch | undefined;
  #index = 0;
  readonly #batches: AsyncGenerator<Batch, void>;

  constructor(
    readonly sides: Sides,
    readonly side: "source" | "target",
    readonly range: { readonly from: number; readonly end: number },
  ) {
    this.#batches = side === "source" ? this.#fetch() : this.#consume();
  }

  /** Moves to the next record. If it returns false, `load` must complete the move. */
  step(): boolean {
    while (this.record.next()) {
      this.offset = recordOffset(this.#batch!, this.#index++);
      if (this.offset >= this.range.end) this.offset = Infinity;
      if (this.offset >= this.range.from) return true;
    }
    return false;
  }

  /** Moves to the first record of the following batches. */
  async load(): Promise<void> {
    do {
      releaseBytes(this.record.bytes);
      const { done, value } = await this.#batches.next();
      // An aborted read of the target ends without an error.
      this.sides.signal.throwIfAborted();
      if (done) {
        this.offset = Infinity;
        return;
      }
      this.#batch = value;
      this.#index = 0;
      this.record = new RecordCursor(value.records);
    } while (!this.step());
  }

  /** The record's timestamp, or the append time that stands in for it. */
  get timeMs(): number {
    const { usesAppendTime, timestampMs } = this.record;
    return usesAppendTime ? this.#batch!.appendTimeMs : timestampMs;
  }

  /** Returns the CRC-32 of the record's fields, seeded with its offset and time. */
  hash(): number {
    const { bytes, bodyStart, end } = this.record;
    const seed = Math.imul(this.offset, 0x9e3779b1) ^ this.timeMs;
    return crc32(bytes.subarray(bodyStart, end), seed >>> 0);
  }

  /** Returns a 53-bit hash of the record's key, from two independent functions. */
  hashKey(): number {
    const { bytes, keyStart, keyEnd } = this.record;
    const high = hashKey(DEFAULT_LOG_ID, this.record) >>> 11;
    return high * 2 ** 32 + crc32(bytes.subarray(keyStart, keyEnd));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#batches.return();
  }

  #consume(): AsyncGenerator<Batch, void> {
    const { target, info, partition, signal } = this.sides;
    const { log, lowestOffset } = info.partitions[partition]!;
    const offset = Math.max(this.range.from, lowestOffset);
    const options = { consistency: "leader", appendTimes: "all" } as const;
    return target.consume({
      ...options,
      log,
      offset,
      signal,
      allowMissedDeletions: true,
    });
  }

  async *#fetch(): AsyncGenerator<Batch, void> {
    const { source, metadata, topic, partition, signal } = this.sides;
    const reader = new CommittedReader(source);
    const options = { waitMs: 0, bytesMax: FETCH_BYTES_MAX, signal };
    for (let offset = this.range.from; offset < this.range.end;) {
      const positions = [{ topic, partition, offset }];
      const range = (await reader.fetch(metadata, positions, options))[0]!;
      if (isProglogError(range)) throw range;
      for (const batch of range.batches) yield transcode(batch);
      releaseBytes(range.batches[0] ?? EMPTY_BYTES);
      offset = range.nextOffset;
      if (offset < range.ends.stableOffset) continue;
      if (offset >= this.range.end || this.range.end === Infinity) return;
      throw new ProglogError("unavailable", `The source stops at ${offset}`);
    }
  }
}

/** Converts a Kafka batch to the form in which the target returns it. */
function transcode(batch: Uint8Array): Batch {
  const { view } = byteWindow(batch);
  const input = batch.subarray(format.BATCH_HEADER_BYTES);
  const budget = { remainingBytes: DECOMPRESSED_BYTES_MAX };
  const { bytes: body } = decompress(format.getCodec(batch), input, budget);
  const keepsTimestamps = !format.hasLogAppendTime(batch);
  const offsetDeltas: number[] = [];
  const options = { recordBytesMax: Infinity, keepsTimestamps, offsetDeltas };
  return {
    records: transcodeRecords({ batch, body }, options).records,
    baseOffset: Number(view.getBigInt64(format.BASE_OFFSET_AT)),
    appendTimeMs: Number(view.getBigInt64(format.MAX_TIMESTAMP_AT)),
    count: offsetDeltas.length,
    offsetDeltas,
  };
}

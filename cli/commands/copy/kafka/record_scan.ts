/** Reads the records of either side of a copy in their stored encoding, and hashes them. */
import { byteWindow, EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import { crc32 } from "../../../../core/bytes/crc32.ts";
import { releaseBytes } from "../../../../core/bytes/releasable_bytes.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import * as format from "../../../../core/log/kafka/batch_format.ts";
import { decompress } from "../../../../core/log/kafka/decompress.ts";
import { transcodeRecords } from "../../../../core/log/kafka/record_decoder.ts";
import { recordOffset } from "../../../../core/log/record/batch_offsets.ts";
import { RecordCursor } from "../../../../core/log/record/record_walk.ts";
import type { ConsumeBatch, TopicInfo } from "../../../../net/client/mod.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import type * as kafka from "../../../../net/kafka_client/types.ts";
import type { Clusters } from "./types.ts";

/** A partition, and the state of its sides before they are read. */
export interface Sides extends Clusters, kafka.TopicPartition {
  readonly metadata: kafka.ClusterMetadata;
  readonly ends: kafka.PartitionEnds;
  readonly info: TopicInfo;
}

type Batch = Omit<ConsumeBatch, "nextOffset">;
const FETCH_OPTIONS = { waitMs: 0, bytesMax: 1024 * 1024 };
/** The size from which the native CRC is faster than a loop. */
const CRC_BYTES_MIN = 256;
const DECOMPRESSED_BYTES_MAX = 256 * 1024 * 1024;

/** A cursor over the records of one side, from offset `from` up to `end`. */
export class RecordScan implements AsyncDisposable {
  /** The offset of the current record, or Infinity after the last. */
  offset = -1;
  record = new RecordCursor(EMPTY_BYTES);
  #view = byteWindow(EMPTY_BYTES).view;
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
      if (done) return void (this.offset = Infinity);
      [this.#batch, this.#index] = [value, 0];
      this.record = new RecordCursor(value.records);
      this.#view = byteWindow(value.records).view;
    } while (!this.step());
  }

  get timeMs(): number {
    const { usesAppendTime, timestampMs } = this.record;
    return usesAppendTime ? this.#batch!.appendTimeMs : timestampMs;
  }

  /** Returns a 32-bit hash of the record's offset, time and fields. */
  hash(): number {
    const seed = mix(mix(0, this.offset), this.timeMs);
    const { bytes, bodyStart, end } = this.record;
    if (end - bodyStart < CRC_BYTES_MIN) return this.#hashBytes(seed, bodyStart, end);
    return crc32(bytes.subarray(bodyStart, end), seed >>> 0);
  }

  /** Returns a 53-bit hash of the record's key. */
  hashKey(): number {
    const { keyStart, keyEnd } = this.record;
    const high = this.#hashBytes(1, keyStart, keyEnd) >>> 11;
    return high * 2 ** 32 + this.#hashBytes(2, keyStart, keyEnd);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#batches.return();
  }

  #hashBytes(seed: number, at: number, end: number): number {
    let hash = mix(mix(0, seed), end - at);
    for (; at + 4 <= end; at += 4) hash = mix(hash, this.#view.getInt32(at));
    for (; at < end; at++) hash = mix(hash, this.#view.getUint8(at));
    return hash >>> 0;
  }

  #consume(): AsyncGenerator<Batch, void> {
    const { target, info, partition, signal } = this.sides;
    const { log, lowestOffset } = info.partitions[partition]!;
    const offset = Math.max(this.range.from, lowestOffset);
    const options = { consistency: "leader", appendTimes: "all" } as const;
    return target.consume({ ...options, log, offset, signal });
  }

  async *#fetch(): AsyncGenerator<Batch, void> {
    const { source, metadata, topic, partition, signal } = this.sides;
    const reader = new CommittedReader(source);
    const options = { ...FETCH_OPTIONS, signal };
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

/** Adds the low 32 bits of `word` to a hash. It is a bijection in each argument. */
function mix(hash: number, word: number): number {
  const product = Math.imul(word, 0xcc9e2d51);
  const sum = Math.imul(hash ^ product ^ product >>> 15, 0x85ebca6b);
  return sum ^ sum >>> 13;
}

/**
 * Writes and verifies logs whose records are a pure function of their offset,
 * so that a test can check gigabytes without keeping them.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createCipheriv } from "node:crypto";
import { crc32 } from "node:zlib";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { type ProglogClient, RecordBuilder } from "../../../net/client/mod.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
} from "../../../net/rpc/log_messages.ts";
import { callNode, type NodeAddress } from "./node_link.ts";
import { until } from "./process.ts";

const MIB = 1024 * 1024;
/** The period of the random bytes. It is twice the size of a pack. */
const RANDOM_PERIOD_BYTES = 32 * MIB;
const BATCH_BYTES = 256 * 1024;

/** Returns the value of the record at an offset. */
export type ValueSource = (offset: number) => Uint8Array;

let randomPool: Uint8Array | undefined;

/**
 * Returns a source of incompressible values of up to 1 MiB. Sources with
 * different names yield different values.
 */
export function randomValues(name: string, valueBytes: number): ValueSource {
  const pool = randomPool ??= createKeystream(RANDOM_PERIOD_BYTES + MIB);
  const start = crc32(name);
  // An odd stride gives 2^25 consecutive offsets distinct values.
  const stride = valueBytes | 1;
  return (offset) => {
    const position = (start + offset * stride) % RANDOM_PERIOD_BYTES;
    return pool.subarray(position, position + valueBytes);
  };
}

/** Returns random text, which compresses only to three quarters of its size. */
export function randomText(name: string, length: number): string {
  return randomValues(name, length)(0).toBase64().slice(0, length);
}

function createKeystream(length: number): Uint8Array {
  const zeros = new Uint8Array(16);
  const cipher = createCipheriv("aes-128-ctr", zeros, zeros);
  const bytes = cipher.update(new Uint8Array(length));
  cipher.final();
  return bytes;
}

/** The range of offsets that `GeneratedLog.verify` reads. */
export interface OffsetRange {
  /** The first offset. Defaults to 0. */
  readonly from?: number;
  /** The offset after the last. Defaults to the end of the log. */
  readonly to?: number;
}

/** A log with a single writer, and the model of its contents. */
export class GeneratedLog {
  readonly name: string;
  readonly valueAt: ValueSource;
  /** The number of acknowledged records. */
  count = 0;
  /** The size of the acknowledged values. */
  bytes = 0;
  /** The longest time that an append has waited for an acknowledgement. */
  stallMaxMs = 0;

  constructor(name: string, valueAt: ValueSource) {
    this.name = name;
    this.valueAt = valueAt;
  }

  /** Returns the model of a log of incompressible values. */
  static random(name: string, valueBytes: number): GeneratedLog {
    return new GeneratedLog(name, randomValues(name, valueBytes));
  }

  /**
   * Appends at least `bytes` of values, unless `signal` aborts first, and checks the
   * offset of each batch.
   */
  async append(
    client: ProglogClient,
    bytes: number,
    { batchBytes = BATCH_BYTES, signal }: {
      batchBytes?: number;
      signal?: AbortSignal;
    } = {},
  ): Promise<void> {
    const producer = client.producer({
      log: this.name,
      inFlightBytesMax: 8 * batchBytes,
    });
    const builder = new RecordBuilder();
    let failure: unknown;
    let lastAckMs = performance.now();
    let nextOffset = this.count;
    for (let sentBytes = 0; sentBytes < bytes && failure === undefined;) {
      if (signal?.aborted) break;
      const baseOffset = nextOffset;
      let size = 0;
      while (size < Math.min(batchBytes, bytes - sentBytes)) {
        const value = this.valueAt(nextOffset++);
        builder.add({ value });
        size += value.length;
      }
      const endOffset = nextOffset;
      sentBytes += size;
      await producer.waitForCapacity();
      producer.send(builder.take()).then(({ offset }) => {
        assert.equal(offset, baseOffset, `wrong offset in ${this.name}`);
        const nowMs = performance.now();
        this.stallMaxMs = Math.max(this.stallMaxMs, nowMs - lastAckMs);
        lastAckMs = nowMs;
        this.count = endOffset;
        this.bytes += size;
      }).catch((error) => failure ??= error);
    }
    await producer.close();
    if (failure !== undefined) throw failure;
  }

  /**
   * Reads a range from one node without retries, and compares every record with
   * the model. Without `to`, the log must end after the last acknowledged record.
   */
  async verify(node: NodeAddress, range: OffsetRange = {}): Promise<void> {
    const where = `${this.name} on port ${node.port}`;
    const { from = 0, to = Infinity } = range;
    const request = encodeConsumeRequest({
      start: "offset",
      offset: from,
      log: this.name,
      batchBytesMax: 2 * BATCH_BYTES,
      stopsAtEnd: true,
      consistency: "linearizable",
    });
    let offset = from;
    const compare = async (messages: AsyncIterable<Uint8Array>) => {
      for await (const message of messages) {
        const { baseOffset, records } = decodeConsumeBatch(message);
        assert.equal(
          baseOffset,
          offset,
          `missing or repeated offset: ${where}`,
        );
        const cursor = new RecordCursor(records);
        for (; offset < to && cursor.next(); offset++) {
          const value = cursor.bytes.subarray(
            cursor.valueStart,
            cursor.valueEnd,
          );
          if (Buffer.compare(value, this.valueAt(offset)) === 0) continue;
          assert.fail(`wrong value at offset ${offset}: ${where}`);
        }
        if (offset === to) return;
      }
    };
    let outcome: { error: unknown } | undefined;
    // Only the connection is repeated, because its timeout is short for a busy machine.
    await until(`the reader of ${where} connects`, async () => {
      outcome = await callNode(
        node,
        (client) =>
          compare(client.serverStream("/log.v1.Log/ConsumeStream", request))
            .then(() => ({ error: undefined }), (error) => ({ error })),
      );
      return outcome !== undefined;
    });
    const cause = outcome?.error;
    if (cause instanceof assert.AssertionError) throw cause;
    if (cause !== undefined) {
      throw new Error(`Cannot read offset ${offset} of ${where}: ${cause}`, {
        cause,
      });
    }
    assert.equal(offset, range.to ?? this.count, `wrong end: ${where}`);
  }
}

/**
 * A simple and slow codec for record batches, against which the tests check the
 * product. It shares no code with the product.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

/** A record as a Kafka client sees it. Bytes are in hexadecimal. */
export interface KafkaRecord {
  readonly offset: number;
  readonly timeMs: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [name: string, value: string | null])[];
}

/** A parsed batch. */
export interface KafkaBatch {
  readonly attributes: number;
  readonly maxTimeMs: number;
  readonly records: readonly KafkaRecord[];
}

/** Returns a batch of records whose offsets are used as offset deltas. */
export function buildBatch(records: readonly KafkaRecord[]): Buffer {
  const baseTime = BigInt(records[0]?.timeMs ?? 0);
  const header = Buffer.alloc(61).fill(0xff, 43, 57);
  header[16] = 2;
  header.writeInt32BE(records.length - 1, 23);
  header.writeBigInt64BE(baseTime, 27);
  header.writeInt32BE(records.length, 57);
  const parts = records.flatMap(({ offset, timeMs, key, value, headers }) => {
    const body = Buffer.concat([
      Buffer.of(0),
      zigzag(BigInt(timeMs) - baseTime),
      zigzag(offset),
      field(key),
      field(value),
      zigzag(headers.length),
      ...headers.flat().map(field),
    ]);
    return [zigzag(body.length), body];
  });
  return seal(Buffer.concat([header, ...parts]));
}

/** Returns a copy of a batch with the correct length and CRC. */
export function seal(bytes: Uint8Array): Buffer {
  const batch = Buffer.from(bytes);
  batch.writeInt32BE(batch.length - 12, 8);
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17);
  return batch;
}

/** Parses uncompressed batches, and checks their lengths, counts and CRCs. */
export function parseBatches(bytes: Uint8Array): KafkaBatch[] {
  const batches: KafkaBatch[] = [];
  for (let rest = Buffer.from(bytes); rest.length > 0;) {
    const batch = rest.subarray(0, 12 + rest.readInt32BE(8));
    rest = rest.subarray(batch.length);
    assert.deepEqual(batch, seal(batch));
    assert.equal(batch[16], 2);
    const records = parseRecords(batch);
    assert.equal(records.length, batch.readInt32BE(57));
    assert.equal(
      records.at(-1)?.offset,
      Number(batch.readBigInt64BE(0)) + batch.readInt32BE(23),
    );
    const maxTimeMs = Number(batch.readBigInt64BE(35));
    batches.push({ attributes: batch.readInt16BE(21), maxTimeMs, records });
  }
  return batches;
}

export function parseRecords(batch: Buffer): KafkaRecord[] {
  let at = 61;
  function readNumber(): bigint {
    let value = 0n;
    for (let shift = 0n;; shift += 7n) {
      const byte = batch.readUInt8(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value >> 1n ^ -(value & 1n);
    }
  }
  function readField(): string | null {
    const length = Number(readNumber());
    return length === -1 ? null : batch.toString("hex", at, at += length);
  }
  const records: KafkaRecord[] = [];
  while (at < batch.length) {
    const end = Number(readNumber()) + at++;
    records.push({
      timeMs: Number(batch.readBigInt64BE(27) + readNumber()),
      offset: Number(batch.readBigInt64BE(0) + readNumber()),
      key: readField(),
      value: readField(),
      headers: Array.from(
        { length: Number(readNumber()) },
        () => [readField() ?? assert.fail("null header name"), readField()],
      ),
    });
    assert.equal(at, end);
  }
  return records;
}

/** Decompresses a raw Snappy block. Throws if it is malformed. */
export function parseSnappy(bytes: Uint8Array): Uint8Array {
  const block = Buffer.from(bytes);
  let at = 0;
  const read = (size: number) => block.readUIntLE((at += size) - size, size);
  let sizeBytes = 0;
  for (let scale = 1, byte = 0x80; byte >= 0x80; scale *= 0x80) {
    byte = read(1);
    sizeBytes += (byte & 0x7f) * scale;
  }
  const output: number[] = [];
  while (at < block.length) {
    const tag = read(1);
    const [kind, high] = [tag & 3, tag >> 2];
    if (kind === 0) {
      const length = 1 + (high < 60 ? high : read(high - 59));
      for (let i = 0; i < length; i++) output.push(read(1));
      continue;
    }
    const length = kind === 1 ? 4 + (high & 7) : 1 + high;
    const distance = kind === 1
      ? (high >> 3) * 256 + read(1)
      : read(2 * kind - 2);
    assert.ok(distance > 0 && distance <= output.length);
    for (let i = 0; i < length; i++) output.push(output.at(-distance)!);
  }
  assert.equal(output.length, sizeBytes);
  return Uint8Array.from(output);
}

function field(hex: string | null): Buffer {
  if (hex === null) return zigzag(-1);
  return Buffer.concat([zigzag(hex.length / 2), Buffer.from(hex, "hex")]);
}

function zigzag(value: number | bigint): Buffer {
  const bytes: number[] = [];
  let rest = BigInt(value) << 1n ^ BigInt(value) >> 63n;
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.of(...bytes, Number(rest));
}

export function crc32c(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc >>> 1 ^ -(crc & 1) & 0x82f63b78;
  }
  return ~crc >>> 0;
}

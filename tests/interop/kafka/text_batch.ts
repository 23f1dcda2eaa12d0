/**
 * Encodes and decodes uncompressed record batches of text values. It shares no
 * code with the agent's codec.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";

/** The positions of the fields of a batch's header, and the header's size. */
const AT = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  baseSequence: 53,
  count: 57,
  records: 61,
} as const;
const CONTROL_BIT = 0x20;

/** Returns a batch of values without keys, from a producer with epoch 0. */
export function encodeTextBatch(
  values: readonly string[],
  { producerId = -1n, sequence = -1 } = {},
): Uint8Array {
  const records = values.flatMap((text, index) => {
    const value = Buffer.from(text);
    const head = [0, ...[0, index, -1, value.length].flatMap(encodeVarint)];
    const length = encodeVarint(head.length + value.length + 1);
    return [Buffer.from([...length, ...head]), value, Buffer.alloc(1)];
  });
  const batch = Buffer.concat([
    Buffer.alloc(AT.records),
    Buffer.concat(records),
  ]);
  batch.writeInt32BE(batch.length - AT.leaderEpoch, AT.length);
  batch.writeInt8(2, AT.magic);
  batch.writeInt32BE(values.length - 1, AT.lastOffsetDelta);
  batch.writeBigInt64BE(BigInt(Date.now()), AT.firstTimestamp);
  batch.copy(batch, AT.maxTimestamp, AT.firstTimestamp, AT.maxTimestamp);
  batch.writeBigInt64BE(producerId, AT.producerId);
  batch.writeInt32BE(sequence, AT.baseSequence);
  batch.writeInt32BE(values.length, AT.count);
  batch.writeUInt32BE(crc32c(batch.subarray(AT.attributes)), AT.crc);
  return batch;
}

/** Returns the values from `offset` on in fetched batches, and the offset to fetch next. */
export function decodeTextBatches(
  bytes: Uint8Array,
  offset: number,
): { values: string[]; nextOffset: number } {
  const values: string[] = [];
  let nextOffset = offset;
  for (let rest = Buffer.from(bytes); rest.length > 0;) {
    const batch = rest.subarray(
      0,
      AT.leaderEpoch + rest.readInt32BE(AT.length),
    );
    rest = rest.subarray(batch.length);
    assert.equal(
      batch.readUInt32BE(AT.crc),
      crc32c(batch.subarray(AT.attributes)),
    );
    const baseOffset = Number(batch.readBigInt64BE(0));
    nextOffset = baseOffset + batch.readInt32BE(AT.lastOffsetDelta) + 1;
    if (batch.readInt16BE(AT.attributes) & CONTROL_BIT) continue;
    for (const { offsetDelta, value } of decodeRecords(batch)) {
      if (baseOffset + offsetDelta >= offset) values.push(value);
    }
  }
  return { values, nextOffset };
}

function* decodeRecords(batch: Buffer) {
  let position: number = AT.records;
  const readVarint = () => {
    let zigzag = 0;
    for (let scale = 1;; scale *= 128) {
      const byte = batch.readUInt8(position++);
      zigzag += (byte & 0x7f) * scale;
      if (byte < 0x80) return zigzag % 2 ? -(zigzag + 1) / 2 : zigzag / 2;
    }
  };
  const readText = () => {
    const length = Math.max(0, readVarint());
    return batch.toString("utf8", position, position += length);
  };
  while (position < batch.length) {
    const end = readVarint() + position;
    position++; // The attributes.
    readVarint(); // The timestamp.
    const offsetDelta = readVarint();
    readText(); // The key.
    yield { offsetDelta, value: readText() };
    position = end;
  }
}

function encodeVarint(value: number): number[] {
  const bytes: number[] = [];
  let zigzag = (value << 1) ^ (value >> 31);
  for (; zigzag >= 0x80; zigzag >>>= 7) bytes.push(zigzag & 0x7f | 0x80);
  return [...bytes, zigzag];
}

function crc32c(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc >>> 1 ^ (crc & 1) * 0x82f63b78;
  }
  return ~crc >>> 0;
}

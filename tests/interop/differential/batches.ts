/** Encodes and decodes record batches without proglog's codec. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import { int, narrow, Reader, varint } from "./bytes.ts";
import type { Message } from "./codec.ts";

/** The bits of a batch's attributes. */
export const ATTRIBUTE = {
  gzip: 1,
  appendTime: 8,
  transactional: 16,
  control: 32,
} as const;

/** A record to produce. */
export interface RecordFields {
  readonly timestamp?: number | bigint;
  readonly offsetDelta?: number;
  readonly key?: string | null;
  readonly value?: string | null;
  readonly headers?: readonly (readonly [string, string | null])[];
}

/** Encodes a batch. `header` overrides fields of its header, also with invalid values. */
export function encodeBatch(
  records: readonly RecordFields[] = [{}],
  header: Message = {},
): Buffer {
  const times = records.map(({ timestamp = 1000 }) => BigInt(timestamp));
  const baseTime = times[0] ?? -1n;
  const body = Buffer.concat(records.map((record, index) => {
    const { key = null, value = "v", headers = [], offsetDelta = index } =
      record;
    return encodeBytes(Buffer.concat([
      int(1, 0),
      varint(times[index]! - baseTime),
      varint(offsetDelta),
      encodeBytes(key),
      encodeBytes(value),
      varint(headers.length),
      ...headers.flat().map(encodeBytes),
    ]));
  }));
  const checked = Buffer.concat([
    int(2, header.attributes ?? 0),
    int(4, header.lastOffsetDelta ?? records.length - 1),
    int(8, baseTime),
    int(
      8,
      header.maxTimestamp ?? times.reduce((a, b) => a > b ? a : b, baseTime),
    ),
    int(8, header.producerId ?? -1),
    int(2, header.producerEpoch ?? -1),
    int(4, header.baseSequence ?? -1),
    int(4, header.count ?? records.length),
    (header.attributes & 7) === ATTRIBUTE.gzip ? gzipSync(body) : body,
  ]);
  return Buffer.concat([
    int(8, header.baseOffset ?? 0),
    int(4, checked.length + 9),
    int(4, -1),
    int(1, 2),
    int(4, header.crc ?? crc32c(checked)),
    checked,
  ]);
}

/** Decodes the records of a Fetch response. Like a client, it ignores a truncated last batch. */
export function decodeRecords(bytes: Buffer): Message[] {
  const reader = new Reader(bytes);
  const records = [];
  while (reader.remaining >= 12) {
    const baseOffset = reader.int64(), size = reader.int(4);
    if (size > reader.remaining) break;
    records.push(...decodeBatch(baseOffset, reader.bytes(size)));
  }
  assert.deepEqual(
    records,
    records.toSorted((a, b) => a.offset - b.offset),
    "The records are out of order",
  );
  return records;
}

function decodeBatch(baseOffset: bigint, bytes: Buffer): Message[] {
  const header = new Reader(bytes);
  const leaderEpoch = header.int(4);
  assert.equal(header.int(1), 2, "Wrong magic byte");
  assert.equal(header.int(4), crc32c(bytes.subarray(9)), "Wrong checksum");
  const attributes = header.int(2), lastOffsetDelta = header.int(4);
  const baseTime = header.int64(), maxTime = header.int64();
  const producer = {
    producerId: narrow(header.int64()),
    epoch: header.int(2),
    baseSequence: header.int(4),
    isTransactional: (attributes & ATTRIBUTE.transactional) !== 0,
  };
  const length = header.int(4), body = header.bytes(header.remaining);
  const reader = new Reader(
    attributes & ATTRIBUTE.gzip ? gunzipSync(body) : body,
  );
  return Array.from({ length }, () => {
    const record = new Reader(
      reader.bytes(Number(reader.varint())).subarray(1),
    );
    const timestamp = narrow(baseTime + record.varint()),
      delta = record.varint();
    assert(delta <= lastOffsetDelta, "A record is outside its batch");
    return {
      offset: Number(baseOffset + delta),
      ...attributes & ATTRIBUTE.appendTime
        ? { logAppendTimeMs: narrow(maxTime) }
        : { timestamp },
      key: decodeText(record),
      value: decodeText(record),
      headers: JSON.stringify(
        Array.from(
          { length: 2 * Number(record.varint()) },
          () => decodeText(record),
        ),
      ),
      leaderEpoch,
      producer: producer.producerId === -1 ? null : producer,
      isControl: (attributes & ATTRIBUTE.control) !== 0,
    };
  });
}

function encodeBytes(value: string | Buffer | null): Buffer {
  if (value === null) return varint(-1);
  const bytes = Buffer.from(value);
  return Buffer.concat([varint(bytes.length), bytes]);
}

function decodeText(reader: Reader): string | null {
  const length = Number(reader.varint());
  return length < 0 ? null : reader.bytes(length).toString();
}

function crc32c(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc >>> 1 ^ -(crc & 1) & 0x82f63b78;
  }
  return ~crc;
}

/** Tests the transcoding between Kafka's record batches and stored records. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { encodeRecords } from "../../../../../core/log/record/record.ts";
import { checkRecords } from "../../../../../core/log/record/record_walk.ts";
import {
  decodeBatches,
  type DecodedBatch,
  type DecodeOptions,
} from "../../../../../net/protocol/kafka/records/decode_batch.ts";
import {
  encodeBatch,
  encodeGap,
  type EncodeOptions,
  type StoredBatch,
} from "../../../../../net/protocol/kafka/records/encode_batch.ts";
import { compressBatch } from "../../../../support/kafka_compression.ts";
import { fc } from "../../../../support/property.ts";
import {
  buildBatch,
  type KafkaRecord,
  parseBatches,
  seal,
} from "./reference.ts";
import {
  BATCHES,
  FORMAT_0_MESSAGE,
  FORMAT_1_MESSAGE,
  TRANSACTIONAL_BATCH,
} from "./vectors.ts";

const APPEND_TIME_MS = 1_800_000_000_000;
const RECORD: KafkaRecord = {
  offset: 0,
  timeMs: 5,
  key: null,
  value: "76",
  headers: [],
};
const EMPTY = new Uint8Array(0);

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function decode(bytes: Uint8Array, options: Partial<DecodeOptions> = {}) {
  return decodeBatches(bytes, {
    recordBytesMax: 2 ** 24,
    budget: { remainingBytes: 2 ** 20 },
    keepsTimestamps: true,
    ...options,
  });
}

function decodeValid(
  bytes: Uint8Array,
  options: Partial<DecodeOptions> = {},
): DecodedBatch {
  const result = decode(bytes, options);
  assert.ok(result.ok, result.ok ? "" : result.message);
  return result;
}

function getErrorCode(
  bytes: Uint8Array,
  options: Partial<DecodeOptions> = {},
): number {
  const result = decode(bytes, options);
  return result.ok ? 0 : result.errorCode;
}

function encode(
  records: Uint8Array,
  fields: Partial<StoredBatch & EncodeOptions> = {},
): Uint8Array {
  const check = checkRecords(records);
  assert.ok(check.ok);
  return encodeBatch(
    {
      baseOffset: 0,
      count: check.count,
      appendTimeMs: APPEND_TIME_MS,
      buffer: Buffer.concat([Buffer.alloc(3), records]),
      recordsStart: 3,
      ...fields,
    },
    { timestampType: fields.timestampType ?? "CreateTime" },
  );
}

function readRecords(batches: Uint8Array): KafkaRecord[] {
  return parseBatches(batches).flatMap(({ records }) => records);
}

/** Returns a batch of `RECORD` with bytes replaced, and a matching CRC. */
function patch(at: number, hex: string): Uint8Array {
  const batch = buildBatch([RECORD]);
  batch.write(hex, at, "hex");
  return seal(batch);
}

/** Returns stored records that have only the given timestamps. */
function recordsAt(...times: number[]): Uint8Array {
  return encodeRecords(
    times.map((timestampMs) => ({ value: EMPTY, timestampMs })),
  );
}

for (const [codec, batch] of Object.entries(BATCHES)) {
  Deno.test(`decodeBatches() reads kafka-python's batch with codec ${codec}`, () => {
    const headers = [
      { name: "h", value: utf8("1") },
      { name: "h", value: EMPTY, isNull: true },
      { name: "é", value: EMPTY },
    ];
    const first = {
      key: utf8("k"),
      value: utf8("abc".repeat(30)),
      headers,
      timestampMs: 1_700_000_000_000,
    };
    assert.deepEqual(decode(batch), {
      ok: true,
      records: encodeRecords([
        first,
        { value: EMPTY, flags: 1 | 2 | 4 },
        { value: EMPTY, headers: [{ name: "", value: utf8("x") }], flags: 8 },
        { value: utf8("z"), timestampMs: 1_600_000_000_000 },
      ]),
      count: 4,
      longestBytes: encodeRecords([first]).length,
      isTransactional: false,
      producer: undefined,
    });
  });
}

Deno.test("encodeBatch() writes the same bytes as kafka-python", () => {
  const expected = Buffer.from(BATCHES.none);
  expected.writeInt32BE(-1, 12); // The partition leader epoch.
  const actual = encode(decodeValid(BATCHES.none).records);
  assert.equal(actual.toHex(), expected.toString("hex"));
});

Deno.test("decodeBatches() reports the producer of a batch", () => {
  const { producer, isTransactional } = decodeValid(
    TRANSACTIONAL_BATCH,
  );
  assert.deepEqual(producer, {
    id: 2n ** 62n + 5n,
    epoch: 3,
    baseSequence: 77,
  });
  assert.equal(isTransactional, true);
});

Deno.test("decodeBatches() rejects an invalid batch with Kafka's error code", () => {
  const valid = buildBatch([RECORD]);
  const withRecord = (fields: Partial<KafkaRecord>) =>
    buildBatch([{ ...RECORD, ...fields }]);
  const rows: Record<string, [Uint8Array, number]> = {
    "valid": [valid, 0],
    "format 0": [FORMAT_0_MESSAGE, 43],
    "format 1": [FORMAT_1_MESSAGE, 43],
    "format 3": [patch(16, "03"), 87],
    "no bytes": [EMPTY, 87],
    "wrong CRC": [Buffer.from(valid).fill(0, 17, 21), 2],
    "truncated batch": [valid.subarray(0, -1), 87],
    "truncated record": [seal(valid.subarray(0, -1)), 87],
    "two batches": [Buffer.concat([valid, valid]), 87],
    "data after the records": [seal(Buffer.concat([valid, Buffer.of(0)])), 87],
    "no records": [buildBatch([]), 87],
    "control batch": [patch(21, "0020"), 87],
    "unknown codec": [patch(21, "0005"), 76],
    "wrong last offset delta": [patch(23, "00000001"), 87],
    "producer without a sequence": [patch(43, "00000000000000010000"), 87],
    "key length -2": [patch(65, "03"), 87],
    "value beyond the record": [patch(66, "06"), 87],
    "header count -1": [patch(68, "01"), 87],
    "missing header": [patch(68, "02"), 87],
    "header name that is not UTF-8": [
      withRecord({ headers: [["61c3", "a9"]] }),
      87,
    ],
    "timestamp -2^52": [withRecord({ timeMs: -(2 ** 52) }), 32],
    "timestamp 2^53": [withRecord({ timeMs: 2 ** 53 }), 32],
  };
  for (const [name, [batch, code]] of Object.entries(rows)) {
    assert.equal(getErrorCode(batch), code, name);
  }
});

Deno.test("decodeBatches() applies the record limit to the stored size", () => {
  const batch = buildBatch([RECORD]);
  const sizeBytes =
    encodeRecords([{ value: utf8("v"), timestampMs: 5 }]).length;
  assert.equal(getErrorCode(batch, { recordBytesMax: sizeBytes }), 0);
  assert.equal(getErrorCode(batch, { recordBytesMax: sizeBytes - 1 }), 10);
});

Deno.test("decodeBatches() shares the budget among compressed batches only", () => {
  const budget = { remainingBytes: 200 };
  const codes = [BATCHES.none, BATCHES.lz4, BATCHES.lz4, BATCHES.none]
    .map((batch) => getErrorCode(batch, { budget }));
  assert.deepEqual(codes, [0, 0, 10, 0]);
});

Deno.test("decodeBatches() transcodes a compressed batch that earlier versions cannot decode", () => {
  const value = "61".repeat(1_000);
  const rows = [
    [{}, true],
    [{ offset: 0 }, false],
    [{ timeMs: -2 }, false],
  ] as const;
  for (const [fields, staysCompressed] of rows) {
    const second = { ...RECORD, value, offset: 1, ...fields };
    const { expansionBytes, records } = decodeValid(
      compressBatch(buildBatch([RECORD, second])),
      { mayStayCompressed: () => true },
    );
    assert.equal(expansionBytes !== undefined, staysCompressed);
    if (staysCompressed) continue;
    assert.deepEqual(readRecords(encode(records)), [RECORD, {
      ...second,
      offset: 1,
    }]);
  }
});

Deno.test("encodeBatch() keeps extreme timestamps exact in any order", () => {
  const times = [1 - 2 ** 52, -2, 5, 2 ** 52, 2 ** 53 - 1];
  for (const first of times) {
    const records = readRecords(encode(recordsAt(first, ...times)));
    assert.deepEqual(records.map(({ timeMs }) => timeMs), [first, ...times]);
  }
});

Deno.test("decodeBatches() stores no timestamps for LogAppendTime", () => {
  const batch = buildBatch(
    [5, 0, -1, -2].map((timeMs, offset) => ({ ...RECORD, timeMs, offset })),
  );
  assert.deepEqual(
    decodeValid(batch, { keepsTimestamps: false }).records,
    encodeRecords(Array(4).fill({ value: utf8("v") })),
  );
});

Deno.test("encodeBatch() returns what decodeBatches() was given", async () => {
  const hex = fc.uint8Array({ maxLength: 150, size: "max" }).map((bytes) =>
    bytes.toHex()
  );
  // Batches of large records are transcoded without a copy of the input.
  const long = hex.map((text) => text.repeat(6));
  const field = fc.oneof(fc.constantFrom(null, "", "00"), hex, long);
  const name = fc.string({ unit: "binary" }).map((text) => utf8(text).toHex());
  const record = fc.record({
    timeMs: fc.oneof(fc.constantFrom(-1, 0, 1), fc.nat(), fc.maxSafeNat()),
    key: field,
    value: field,
    headers: fc.array(fc.tuple(name, field), { maxLength: 3 }),
  });
  await fc.assert(fc.property(fc.array(record, { minLength: 1 }), (fields) => {
    const sent = fields.map((fields, offset) => ({ ...fields, offset }));
    const { records, count, longestBytes } = decodeValid(buildBatch(sent));
    assert.partialDeepStrictEqual(checkRecords(records), {
      ok: true,
      count,
      longestBytes,
    });
    assert.deepEqual(parseBatches(encode(records)), [{
      attributes: 0,
      maxTimeMs: Math.max(...sent.map(({ timeMs }) => timeMs)),
      records: sent,
    }]);
  }));
});

Deno.test("decodeBatches() and encodeBatch() handle the records that grow most", () => {
  // The batch exceeds the shared workspace, so the bounds have no slack.
  const headerCount = 400_000;
  const header = Buffer.from("026101", "hex");
  const prefix = buildBatch([RECORD]).subarray(0, 61);
  // The record's length, its fields up to the value, and its header count.
  const fields = Buffer.from("90be9201" + "0000000101" + "80ea30", "hex");
  const batch = seal(
    Buffer.concat([prefix, fields, Buffer.alloc(3 * headerCount, header)]),
  );
  const { records } = decodeValid(batch);
  assert.ok(batch.subarray(61).equals(encode(records).subarray(61)));
});

Deno.test("encodeBatch() gives a record without a timestamp its append time", () => {
  const laterTimes = [
    { first: 2, appendTimeMs: 20 },
    { first: 3, appendTimeMs: 30 },
  ];
  const bytes = encode(recordsAt(0, 7, 0, 0, 0), {
    appendTimeMs: 10,
    laterTimes,
  });
  assert.deepEqual(readRecords(bytes).map(({ timeMs }) => timeMs), [
    10,
    7,
    20,
    30,
    30,
  ]);
});

Deno.test("encodeBatch() starts a LogAppendTime batch for each append time", () => {
  const batches = parseBatches(encode(recordsAt(0, 0, 0), {
    timestampType: "LogAppendTime",
    appendTimeMs: 10,
    laterTimes: [{ first: 2, appendTimeMs: 20 }],
  }));
  assert.deepEqual(
    batches.map((
      batch,
    ) => [batch.attributes, batch.maxTimeMs, batch.records.length]),
    [[8, 10, 2], [8, 20, 1]],
  );
});

Deno.test("encodeBatch() keeps stored timestamps among LogAppendTime records", () => {
  const times = Array.from({ length: 2_000 }, (_, n) => n % 2 * 7);
  const batches = parseBatches(encode(recordsAt(...times), {
    timestampType: "LogAppendTime",
    appendTimeMs: 10,
  }));
  assert.deepEqual(
    batches.map(({ attributes, maxTimeMs }) => [attributes, maxTimeMs]),
    times.map((timeMs) => timeMs === 0 ? [8, 10] : [0, 7]),
  );
});

Deno.test("encodeBatch() keeps gaps, and splits where a delta exceeds 32 bits", () => {
  const baseOffset = 2 ** 40;
  const groups = [[0, 5, 2 ** 31 - 1], [2 ** 31, 2 ** 31 + 1], [2 ** 45]];
  const batches = parseBatches(
    encode(recordsAt(1, 2, 3, 4, 5, 6), {
      baseOffset,
      offsetDeltas: groups.flat(),
    }),
  );
  assert.deepEqual(
    batches.map(({ records }) =>
      records.map(({ offset }) => offset - baseOffset)
    ),
    groups,
  );
});

Deno.test("encodeBatch() accepts every encoding of a native record", () => {
  const unknownFields = "28ffffffffffffffffff01" + "31" + "5a".repeat(8) +
    "3a025a5a" + "455a5a5a5a" + "c23e015a";
  const header = "120178" + unknownFields + "0a0168" + "1801";
  const body = [
    "2007", // type
    "0a0161" + "0a0176", // a repeated value, of which the last counts
    unknownFields,
    "5200", // a key of length 0, which means none
    "da00" + (header.length / 2).toString(16) + header, // a padded tag
    "5a00", // a header without fields
    "60ffffffffffffffffff01", // the timestamp 2^64 - 1
    "6870", // unknown flags
  ].join("");
  const record = Buffer.concat([
    Buffer.of(0x5a, body.length / 2),
    Buffer.from(body, "hex"),
  ]);
  assert.deepEqual(readRecords(encode(record)), [{
    ...RECORD,
    timeMs: Number.MAX_SAFE_INTEGER,
    headers: [["68", "78"], ["", ""]],
  }]);
});

Deno.test("encodeBatch() returns no bytes for no records", () => {
  assert.equal(encode(EMPTY).length, 0);
});

Deno.test("encodeGap() writes an abort marker at the last offset of the gap", () => {
  const marker = {
    offset: 2 ** 40 - 1,
    timeMs: 0,
    key: "00000000",
    value: "000000000000",
    headers: [],
  };
  assert.deepEqual(
    parseBatches(encodeGap({ fromOffset: 3, endOffset: 2 ** 40 })),
    [{ attributes: 0x30, maxTimeMs: 0, records: [marker] }],
  );
});

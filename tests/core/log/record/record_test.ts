/**
 * Tests record encoding: valid records round-trip, and malformed input is
 * rejected with its position.
 */

import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  encodeRecords,
  type NewRecord,
} from "../../../../core/log/record/record.ts";
import {
  checkRecords,
  decodeRecord,
  decodeRecords,
  RecordCursor,
  skipRecords,
} from "../../../../core/log/record/record_walk.ts";
import { fc } from "../../../support/property.ts";

const PLAIN = { noNullPrototype: true } as const;
const bytes = fc.uint8Array({ maxLength: 200 });
const anyRecord = fc.record({
  value: bytes,
  key: bytes,
  headers: fc.array(
    fc.record({ name: fc.string({ unit: "grapheme" }), value: bytes }, PLAIN),
    {
      maxLength: 3,
    },
  ),
  timestampMs: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  type: fc.integer({ min: 0, max: 0xffff_ffff }),
}, PLAIN);

Deno.test("encodeRecords() and decodeRecords() round-trip", async () => {
  await fc.assert(
    fc.property(fc.array(anyRecord, { maxLength: 5 }), (records) => {
      const encoded = encodeRecords(records);
      const check = checkRecords(encoded);
      assert.ok(check.ok);
      assert.equal(check.count, records.length);
      const longestBytes = Math.max(
        0,
        ...records.map((record) => encodeRecords([record]).length),
      );
      assert.equal(check.longestBytes, longestBytes);
      assert.deepEqual(decodeRecords(encoded), records);
    }),
  );
});

Deno.test("skipRecords() finds where each record begins", async () => {
  await fc.assert(
    fc.property(fc.array(anyRecord, { minLength: 1 }), (records) => {
      const encoded = encodeRecords(records);
      records.forEach((record, i) => {
        const at = skipRecords(encoded, 0, i);
        assert.deepEqual(decodeRecord(encoded, at), record);
      });
      const end = skipRecords(encoded, 0, records.length);
      assert.equal(end, encoded.length);
    }),
  );
});

Deno.test("encodeRecords() of two batches equals their concatenated encodings", () => {
  const [a, b] = [text("one"), text("two")];
  const joined = concatBytes([encodeRecords([a]), encodeRecords([b])]);
  assert.deepEqual(encodeRecords([a, b]), joined);
});

Deno.test("checkRecords() never throws and counts what it accepts", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...FRAGMENTS)), (parts) => {
      const encoded = new Uint8Array(parts.flat());
      const check = checkRecords(encoded);
      if (!check.ok) assert.ok(check.position <= encoded.length);
      else {
        assert.equal(decodeRecords(encoded).length, check.count);
        assert.equal(skipRecords(encoded, 0, check.count), encoded.length);
      }
    }),
    { numRuns: 2_000 },
  );
});

/** Byte fragments that combine into valid and nearly valid records. */
const FRAGMENTS: number[][] = [
  [0x5a],
  [0x5a, 0],
  [0x5a, 2],
  [0x5a, 4, 0x0a, 2, 1, 2],
  [0x0a],
  [0x12, 1, 1],
  [0x60, 0x80],
  [0xff],
  [0xff, 0xff, 0xff, 0xff, 0x0f],
  [0],
  [0x09, 1, 2, 3, 4, 5, 6, 7, 8],
];

const REJECTED: readonly {
  readonly name: string;
  readonly bytes: readonly number[];
  readonly reason: string;
  readonly position: number;
}[] = [
  {
    name: "a top-level field that is not a record",
    bytes: [0x0a, 0],
    reason: "not_a_record",
    position: 0,
  },
  {
    name: "a truncated record",
    bytes: [0x5a, 3, 0x0a, 1],
    reason: "truncated",
    position: 0,
  },
  { name: "a lone tag", bytes: [0x5a], reason: "truncated", position: 0 },
  {
    name: "a value that overruns its record",
    bytes: [0x5a, 2, 0x0a, 1, 7],
    reason: "truncated",
    position: 2,
  },
  {
    name: "an unterminated varint",
    bytes: [0x5a, 11, 0x60, ...Array(10).fill(0x80)],
    reason: "truncated",
    position: 2,
  },
  {
    name: "an offset field",
    bytes: [0x5a, 2, 0x10, 1],
    reason: "server_field",
    position: 2,
  },
  {
    name: "a term field",
    bytes: [0x5a, 0, 0x5a, 2, 0x18, 1],
    reason: "server_field",
    position: 4,
  },
  {
    name: "a value with the varint wire type",
    bytes: [0x5a, 2, 0x08, 1],
    reason: "wire_type",
    position: 2,
  },
  {
    name: "a protobuf group",
    bytes: [0x5a, 1, 0x6b],
    reason: "wire_type",
    position: 2,
  },
  {
    name: "field number 0",
    bytes: [0x5a, 2, 0x02, 0],
    reason: "wire_type",
    position: 2,
  },
  {
    name: "a header that overruns its record",
    bytes: [0x5a, 4, 0x5a, 2, 0x0a, 9],
    reason: "truncated",
    position: 2,
  },
];

for (const { name, bytes, reason, position } of REJECTED) {
  Deno.test(`checkRecords() rejects ${name}`, () => {
    const check = checkRecords(new Uint8Array(bytes));
    assert.deepEqual(check, { ok: false, reason, position });
  });
}

const ACCEPTED: readonly {
  readonly name: string;
  readonly bytes: readonly number[];
  readonly count: number;
}[] = [
  { name: "empty input", bytes: [], count: 0 },
  { name: "empty records", bytes: [0x5a, 0, 0x5a, 0], count: 2 },
  {
    name: "an unknown length-delimited field",
    bytes: [0x5a, 3, 0x6a, 1, 5],
    count: 1,
  },
  {
    name: "an unknown fixed-width field",
    bytes: [0x5a, 5, 0x6d, 1, 2, 3, 4],
    count: 1,
  },
  { name: "a non-minimal length varint", bytes: [0x5a, 0x80, 0], count: 1 },
];

for (const { name, bytes, count } of ACCEPTED) {
  Deno.test(`checkRecords() accepts ${name}`, () => {
    const check = checkRecords(new Uint8Array(bytes));
    assert.ok(check.ok);
    assert.equal(check.count, count);
  });
}

Deno.test("RecordCursor reports the positions of the value and key", () => {
  const records = encodeRecords([{ ...text("value"), key: text("k").value }]);
  const cursor = new RecordCursor(records);
  assert.ok(cursor.next());
  assert.deepEqual(
    records.subarray(cursor.valueStart, cursor.valueEnd),
    text("value").value,
  );
  assert.deepEqual(
    records.subarray(cursor.keyStart, cursor.keyEnd),
    text("k").value,
  );
  assert.equal(cursor.end, records.length);
  assert.ok(!cursor.next());
});

function text(value: string): NewRecord {
  return { value: new TextEncoder().encode(value) };
}

Deno.test("encodeRecords() distinguishes a tombstone from an empty value and keeps unknown flags", () => {
  const [key, value] = [new Uint8Array([7]), new Uint8Array(0)];
  const records = [0, 1, 8, 0x80000001].map((flags) => ({ key, value, flags }));
  assert.deepEqual(
    decodeRecords(encodeRecords(records)).map((r) => [r.flags, r.tombstone]),
    [[undefined, undefined], [1, true], [8, undefined], [0x80000001, true]],
  );
});

Deno.test("checkRecords() accepts field 13 in every form that earlier versions accepted", () => {
  const cases = [
    { name: "bytes", field: [0x6a, 1, 1], flags: undefined },
    { name: "fixed32", field: [0x6d, 1, 0, 0, 0], flags: undefined },
    {
      name: "fixed64",
      field: [0x69, 1, 0, 0, 0, 0, 0, 0, 0],
      flags: undefined,
    },
    { name: "repeated", field: [0x68, 1, 0x68, 2], flags: 2 },
    {
      name: "64 bits",
      field: [0x68, 0x81, ...Array(8).fill(0x80), 1],
      flags: 1,
    },
  ];
  for (const { name, field, flags } of cases) {
    const bytes = new Uint8Array([0x5a, field.length, ...field]);
    assert.deepEqual(checkRecords(bytes).ok, true, name);
    assert.deepEqual(decodeRecords(bytes)[0].flags, flags, name);
  }
});

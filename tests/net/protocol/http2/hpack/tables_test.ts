/**
 * Tests that the HPACK encoder and decoder keep their dynamic tables in sync
 * and their caches valid.
 */
import assert from "node:assert/strict";
import {
  HpackDecoder,
  HpackEncoder,
} from "../../../../../net/protocol/http2/hpack/codec.ts";
import type {
  HeaderField,
  HeaderList,
} from "../../../../../net/protocol/http2/mod.ts";
import { fc } from "../../../../support/property.ts";
import { REQUEST_HEAD } from "../support/pair.ts";
import { fromHex, toHex } from "./hex.ts";

const LIMITS = { tableBytes: 4_096, listMaxBytes: 65_536, fieldsMax: 100 };

function decode(decoder: HpackDecoder, bytes: Uint8Array): HeaderList {
  const result = decoder.decode(bytes, 0, bytes.length);
  assert.ok(result.kind === "list", "The block must decode");
  return result.headers;
}

const name = fc.constantFrom(
  ":path",
  "a",
  "b",
  "grpc-timeout",
  "authorization",
  "x-long-name",
);
const value = fc.oneof(
  fc.constantFrom("", "1", "two", "application/grpc"),
  fc.array(fc.integer({ min: 0, max: 255 }), { maxLength: 300 })
    .map((codes) => String.fromCharCode(...codes)),
);
const list = fc.array(fc.tuple(name, value), { maxLength: 8 });

/** A random step: send a list, extend a list, or resize the table. */
const step = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant("send" as const),
      which: fc.nat(4),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("change" as const),
      which: fc.nat(4),
      field: fc.tuple(name, value),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("resize" as const),
      bytes: fc.constantFrom(0, 40, 200, 4_096, 9_000),
    }),
  },
);

Deno.test("decode() reverses encode() for any sequence of lists and table sizes", async () => {
  await fc.assert(
    fc.property(
      fc.array(list, { minLength: 5, maxLength: 5 }),
      fc.array(step, { maxLength: 60 }),
      (lists, steps) => {
        const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
        const decoder = new HpackDecoder(LIMITS);
        const current: HeaderField[][] = lists.map((fields) => [...fields]);
        for (const step of steps) {
          if (step.kind === "resize") encoder.setPeerCapacity(step.bytes);
          else if (step.kind === "change") {
            current[step.which] = [...current[step.which]!, step.field];
          } else {
            const headers = current[step.which]!;
            assert.deepEqual(
              decode(decoder, encoder.encode(headers)),
              headers,
            );
          }
          assert.ok(encoder.tableSizeBytes <= 4_096);
        }
      },
    ),
    { numRuns: 300 },
  );
});

Deno.test("encode() writes repeated request headers in one byte per field", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
  const first = encoder.encode(REQUEST_HEAD).length;
  const second = encoder.encode([...REQUEST_HEAD]).length;
  assert.ok(first > 40);
  assert.equal(second, REQUEST_HEAD.length);
});

Deno.test("encode() indexes only the name of a field that changes with each call", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
  for (let call = 0; call < 100; call++) {
    encoder.encode([["grpc-timeout", `${100 + call}m`]]);
  }
  assert.equal(
    encoder.tableSizeBytes,
    "grpc-timeout".length + "100m".length + 32,
  );
});

Deno.test("encode() keeps a name with many distinct values from flushing the table", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
  encoder.encode(REQUEST_HEAD);
  for (let call = 0; call < 1_000; call++) {
    encoder.encode([["x-request-id", `00000000-${call}`]]);
  }
  assert.equal(encoder.encode([...REQUEST_HEAD]).length, REQUEST_HEAD.length);
});

Deno.test("encode() always marks sensitive fields as never indexed", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096, text: "plain" });
  const secret: HeaderList = [["authorization", "s"]];
  for (let call = 0; call < 4; call++) {
    assert.equal(toHex(encoder.encode(secret)), "1f080173");
  }
  assert.equal(encoder.tableSizeBytes, 0);
});

Deno.test("decode() reuses a cached block only while the table is unchanged", () => {
  const decoder = new HpackDecoder(LIMITS);
  const add = (text: string) =>
    decode(
      decoder,
      fromHex(`4001${toHex(new TextEncoder().encode("k"))}01${text}`),
    );
  add("61");
  const block = fromHex("be");
  for (let time = 0; time < 3; time++) {
    assert.deepEqual(decode(decoder, block), [["k", "a"]]);
  }
  assert.equal(decode(decoder, block), decode(decoder, block));
  add("62");
  assert.deepEqual(decode(decoder, block), [["k", "b"]]);
});

const MALFORMED = [
  { name: "index 0", hex: "80" },
  { name: "an index past the table", hex: "be" },
  { name: "a name index past the table", hex: "7e0161" },
  { name: "a truncated name", hex: "400361" },
  { name: "a missing value", hex: "400161" },
  { name: "a table size update above the limit", hex: "3fe21f" },
  { name: "a table size update after a field", hex: "8220" },
  { name: "three table size updates", hex: "202020" },
  { name: "a truncated integer", hex: "ff" },
  { name: "an invalid Huffman code", hex: "400161820000" },
];

for (const { name, hex } of MALFORMED) {
  Deno.test(`decode() rejects ${name}`, () => {
    const decoder = new HpackDecoder(LIMITS);
    const bytes = fromHex(hex);
    const result = decoder.decode(bytes, 0, bytes.length);
    assert.equal(result.kind, "malformed");
  });
}

Deno.test("decode() updates the table even for a list that exceeds the limits", () => {
  const decoder = new HpackDecoder({ ...LIMITS, listMaxBytes: 40 });
  const bytes = fromHex("4001610178 4001620179".replaceAll(" ", ""));
  assert.equal(decoder.decode(bytes, 0, bytes.length).kind, "too_large");
  assert.deepEqual(decode(decoder, fromHex("bf")), [["a", "x"]]);
});

Deno.test("decode() requires a size update once a smaller table size is acknowledged", () => {
  const decoder = new HpackDecoder({ ...LIMITS, tableBytes: 0 });
  const get = fromHex("82");
  assert.equal(decoder.decode(get, 0, 1).kind, "list");
  decoder.onSettingsAcknowledged();
  assert.equal(decoder.decode(get, 0, 1).kind, "malformed");
  assert.deepEqual(decode(decoder, fromHex("2082")), [[":method", "GET"]]);
});

Deno.test("decode() empties the table for an entry larger than its capacity", () => {
  const decoder = new HpackDecoder(LIMITS);
  decode(decoder, fromHex("4001610178")); // a: x
  decode(decoder, fromHex("3f0b" + "400a" + "62".repeat(10) + "0163")); // resize to 42 bytes, then add 43
  assert.equal(decoder.tableSizeBytes, 0);
  decode(decoder, fromHex("4001610178"));
  assert.deepEqual(decode(decoder, fromHex("be")), [["a", "x"]]);
});

Deno.test("encode() announces the smallest and the final table size", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
  encoder.encode(REQUEST_HEAD);
  encoder.setPeerCapacity(0);
  encoder.setPeerCapacity(100);
  encoder.setPeerCapacity(4_096);
  assert.equal(toHex(encoder.encode([[":method", "GET"]])), "203fe11f82");
  assert.equal(encoder.tableSizeBytes, 0);
});

Deno.test("encode() throws for text outside Latin-1", () => {
  for (const text of ["huffman", "plain"] as const) {
    const encoder = new HpackEncoder({ capacityMaxBytes: 4_096, text });
    assert.throws(() => encoder.encode([["a", "\u20ac"]]), /latin-1/);
  }
});

Deno.test("encode() keeps the tables in sync after it throws for text outside Latin-1", () => {
  const encoder = new HpackEncoder({ capacityMaxBytes: 4_096 });
  const decoder = new HpackDecoder(LIMITS);
  const good: HeaderList = [["a", "kept"], ["b", "also kept"]];
  assert.deepEqual(decode(decoder, encoder.encode(good)), good);
  const bad: HeaderList = [["x-long-name", "new"], ["x-type", "世界"]];
  assert.throws(() => encoder.encode(bad), /latin-1/);
  for (const headers of [good, [["x-long-name", "new"] as const], good]) {
    assert.deepEqual(decode(decoder, encoder.encode(headers)), headers);
  }
});

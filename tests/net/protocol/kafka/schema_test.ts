/** Tests the field types against bytes written out from the protocol guide. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import {
  ELEMENTS_MAX,
  MessageReader,
  type MessageVersion,
} from "../../../../net/protocol/kafka/message_reader.ts";
import { MessageWriter } from "../../../../net/protocol/kafka/message_writer.ts";
import * as schema from "../../../../net/protocol/kafka/schema.ts";
import { fc } from "../../../support/property.ts";

const CLASSIC: MessageVersion = { version: 0, isFlexible: false };
const FLEXIBLE: MessageVersion = { version: 0, isFlexible: true };

function write<Input>(
  type: schema.Type<unknown, Input>,
  version: MessageVersion,
  value: Input,
): string {
  const writer = new MessageWriter(version);
  type.write(writer, value);
  return concatBytes(writer.finish()).toHex();
}

function read<Value>(
  type: schema.Type<Value, never>,
  version: MessageVersion,
  hex: string,
): Value {
  return type.read(new MessageReader(Uint8Array.fromHex(hex), version));
}

Deno.test("each type has its classic and its flexible encoding", () => {
  const rows: [schema.Type<unknown>, unknown, string, string?][] = [
    [schema.boolean, true, "01"],
    [schema.int8, -2, "fe"],
    [schema.int16, -2, "fffe"],
    [schema.int32, 258, "00000102"],
    [schema.int64, -2, "fffffffffffffffe"],
    [schema.int64, 2 ** 40 + 1, "0000010000000001"],
    [schema.id64, 2n ** 62n + 1n, "4000000000000001"],
    [schema.string, "é", "0002c3a9", "03c3a9"],
    [schema.nullableString, null, "ffff", "00"],
    [schema.nullableString, "", "0000", "01"],
    [schema.bytes, Uint8Array.of(7), "0000000107", "0207"],
    [schema.array(schema.int8), [1, 2], "000000020102", "030102"],
    [schema.nullableArray(schema.int8), null, "ffffffff", "00"],
    [schema.struct({ a: schema.int8 }), { a: 5 }, "05", "0500"],
  ];
  for (const [type, value, classic, flexible = classic] of rows) {
    assert.equal(write(type, CLASSIC, value), classic);
    assert.equal(write(type, FLEXIBLE, value), flexible);
    assert.deepEqual(read(type, CLASSIC, classic), value);
    assert.deepEqual(read(type, FLEXIBLE, flexible), value);
  }
});

Deno.test("a type that is not nullable reads null as empty", () => {
  assert.equal(read(schema.string, CLASSIC, "ffff"), "");
  assert.equal(read(schema.bytes, FLEXIBLE, "00").length, 0);
  assert.deepEqual(read(schema.array(schema.int8), CLASSIC, "ffffffff"), []);
});

Deno.test("struct() selects fields by version and fills in defaults", () => {
  const type = schema.struct({
    old: schema.until(0, schema.int8),
    added: schema.since(1, schema.withDefault(schema.int8, 9)),
  });
  const next = { version: 1, isFlexible: false };
  assert.equal(write(type, CLASSIC, { old: 1, added: 2 }), "01");
  assert.equal(write(type, next, { old: 1 }), "09");
  assert.deepEqual(read(type, CLASSIC, "01"), { old: 1, added: 9 });
  assert.deepEqual(read(type, next, "02"), { old: 0, added: 2 });
});

Deno.test("struct() skips unknown tagged fields", () => {
  const type = schema.arrayOf({ a: schema.int8 });
  const hex = ["03", "01", "01", "07", "02aabb", "02", "00"].join("");
  assert.deepEqual(read(type, FLEXIBLE, hex), [{ a: 1 }, { a: 2 }]);
});

Deno.test("bytes references a large part between copied ones", () => {
  const large = new Uint8Array(20_000).fill(1);
  const writer = new MessageWriter(CLASSIC);
  schema.bytes.write(writer, [Uint8Array.of(2), large, Uint8Array.of(3)]);
  const [head, middle, tail] = writer.finish();
  assert.equal(head?.toHex(), "00004e2202");
  assert.equal(middle, large);
  assert.equal(tail?.toHex(), "03");
});

Deno.test("malformed input is reported as corrupt", () => {
  const tooMany = (ELEMENTS_MAX + 1).toString(16).padStart(8, "0");
  const rows: [schema.Type<unknown, never>, MessageVersion, string, RegExp][] =
    [
      [schema.int32, CLASSIC, "0000", /truncated/],
      [schema.string, CLASSIC, "000561", /truncated/],
      [schema.bytes, FLEXIBLE, "ffffffffff01", /more than five bytes/],
      [schema.array(schema.struct({})), CLASSIC, tooMany, /array elements/],
    ];
  for (const [type, version, hex, message] of rows) {
    assert.throws(() => read(type, version, hex), { code: "corrupt", message });
  }
});

Deno.test("MessageReader.string() does not depend on the strings before it", async () => {
  // These bytes form ASCII, "é" in UTF-8 and in Latin-1, and invalid sequences.
  const text = fc.array(fc.constantFrom(0x61, 0x62, 0xc3, 0xa9, 0xe9, 0xfd), {
    maxLength: 3,
  });
  await fc.assert(
    fc.property(fc.array(text, { minLength: 100, maxLength: 200 }), (texts) => {
      const message = texts.flatMap((bytes) => [0, bytes.length, ...bytes]);
      const reader = new MessageReader(Uint8Array.from(message), CLASSIC);
      for (const bytes of texts) {
        assert.equal(
          reader.string(),
          new TextDecoder().decode(Uint8Array.from(bytes)),
        );
      }
    }),
  );
});

Deno.test("MessageWriter keeps the strings of interleaved messages apart", async () => {
  const step = fc.tuple(
    fc.nat(39),
    fc.constantFrom("a", "b", "\x7f", "\x80", "€"),
    fc.nat(140),
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 100, maxLength: 200 }), (steps) => {
      const messages = Array.from({ length: 40 }, () => ({
        writer: new MessageWriter(CLASSIC),
        expected: [] as number[],
      }));
      for (const [index, character, count] of steps) {
        const { writer, expected } = messages[index];
        const bytes = new TextEncoder().encode(character.repeat(count));
        writer.string(character.repeat(count));
        expected.push(bytes.length >> 8, bytes.length & 0xff, ...bytes);
      }
      for (const { writer, expected } of messages) {
        assert.deepEqual(
          concatBytes(writer.finish()),
          Uint8Array.from(expected),
        );
      }
    }),
  );
});

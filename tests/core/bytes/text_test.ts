/** Tests the functions that encode strings without TextEncoder. */
import assert from "node:assert/strict";
import { ByteReader, ByteWriter } from "../../../core/bytes/byte_codec.ts";
import { utf8Bytes, writeShortText } from "../../../core/bytes/bytes.ts";

/** ASCII, each length of a UTF-8 sequence, and an unpaired surrogate. */
const TEXTS = ["", "queue", "größe", "€".repeat(85), "a😀", "a\ud800"];

Deno.test("writeShortText() and utf8Bytes() agree with TextEncoder", () => {
  for (const text of TEXTS) {
    const expected = new TextEncoder().encode(text);
    const bytes = new Uint8Array(1 + utf8Bytes(text));
    assert.equal(writeShortText(bytes, 1, text), bytes.length);
    assert.deepEqual(bytes.subarray(1), expected);
  }
});

Deno.test("ByteWriter.text() writes a whole string at any position of its buffer", () => {
  for (const text of TEXTS) {
    for (let position = 0; position <= 256; position++) {
      const writer = new ByteWriter();
      writer.raw(new Uint8Array(position));
      writer.text(text);
      const reader = new ByteReader(writer.finish().subarray(position), "text");
      assert.equal(reader.text(), text.toWellFormed());
    }
  }
});

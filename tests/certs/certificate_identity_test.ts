// Tests the DER parser and the extraction of names from certificates.

import assert from "node:assert/strict";
import { readNames } from "../../certs/certificate_identity.ts";
import { readDer } from "../../certs/der.ts";
import { fc } from "../support/property.ts";

function summary(hex: string): string | undefined {
  return readDer(Uint8Array.fromHex(hex))
    ?.map(({ tag, content }) => `${tag.toString(16)}:${content.toHex()}`).join(
      " ",
    );
}

Deno.test("readDer() parses consecutive values and rejects malformed input", () => {
  const rows: [string, string, string | undefined][] = [
    ["nothing", "", ""],
    ["two values", "020101040161", "2:01 4:61"],
    ["empty content", "0500", "5:"],
    ["long-form length", "048101ff", "4:ff"],
    ["no length", "04", undefined],
    ["length beyond the end", "040261", undefined],
    ["indefinite length", "0480610000", undefined],
    ["four-byte length", "048400000001ff", undefined],
    ["truncated length", "0482ff", undefined],
    ["multi-octet tag", "1f810101", undefined],
  ];
  for (const [name, hex, expected] of rows) {
    assert.equal(summary(hex), expected, name);
  }
});

/** Encodes a DER value with the given contents. */
function der(tag: number, ...contents: (Uint8Array | string)[]): Uint8Array {
  const parts = contents.map((part) =>
    typeof part === "string" ? new TextEncoder().encode(part) : part
  );
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  assert.ok(length < 128, "only short-form lengths are supported");
  return Uint8Array.from([tag, length, ...parts.flatMap((part) => [...part])]);
}

const COMMON_NAME = Uint8Array.fromHex("0603550403");

/**
 * Returns a minimal certificate with only the fields that `readNames` reads.
 */
function certificateNamed(...names: Uint8Array[]): Uint8Array {
  const filler = der(0x05);
  const subject = der(
    0x30,
    ...names.map((name) => der(0x31, der(0x30, COMMON_NAME, name))),
  );
  return der(0x30, der(0x30, filler, filler, filler, filler, filler, subject));
}

Deno.test("readNames() returns every common name, in each supported string type", () => {
  const utf8 = der(0x0c, "zoë");
  const printable = der(0x13, "root");
  assert.deepEqual(readNames(certificateNamed(utf8))?.commonNames, ["zoë"]);
  assert.deepEqual(readNames(certificateNamed(printable, utf8))?.commonNames, [
    "root",
    "zoë",
  ]);
  assert.deepEqual(readNames(certificateNamed())?.commonNames, []);
});

Deno.test("readNames() rejects invalid UTF-8 and unsupported string types", () => {
  const broken = der(0x0c, Uint8Array.of(0xff));
  const twoByte = der(0x1e, "\0r\0o\0o\0t");
  for (const name of [broken, twoByte]) {
    assert.equal(readNames(certificateNamed(name)), undefined);
  }
});

Deno.test("readNames() does not throw on arbitrary bytes", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
    readNames(bytes);
  }));
});

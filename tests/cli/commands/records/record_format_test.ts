// Tests of the format strings of `consume --format`.

import assert from "node:assert/strict";
import { parseFormat } from "../../../../cli/commands/records/record_format.ts";

const utf8 = new TextEncoder();
const RECORD = {
  offset: 7,
  appendTimeMs: 1_700_000_000_123,
  key: utf8.encode("k\\n"),
  value: Uint8Array.of(0xff, 0x25),
  headers: () => [
    { name: "a", value: utf8.encode("1") },
    { name: "b", value: utf8.encode("2") },
  ],
};

function write(format: string): string {
  const parsed = parseFormat(format);
  assert.ok(parsed.ok);
  return parsed.value.format(RECORD)
    .map((piece) => new TextDecoder("latin1").decode(piece)).join("");
}

Deno.test("RecordFormat writes fields, escape sequences and raw bytes", () => {
  assert.equal(write("%o\\t%k %S%%\\n"), "7\tk\\n 2%\n");
  assert.equal(write("%v"), "ÿ%");
  assert.equal(write("%h|%T"), "a=1,b=2|1700000000123");
  assert.equal(write(""), "");
});

Deno.test("parseFormat() lists the valid fields for an unknown one", () => {
  for (const format of ["%x", "100%", "%"]) {
    const parsed = parseFormat(format);
    assert.ok(!parsed.ok && parsed.message.includes("%o offset"), format);
  }
});

Deno.test("RecordFormat.toSafe() keeps a newline only in the value", () => {
  const text = new TextEncoder().encode("a\nb");
  const chunks = parseFormat("%k %h %v\\n").value.toSafe().format({
    key: text,
    value: text,
    headers: () => [{ name: "c\nd", value: text }],
  });
  const output = chunks.map((it) => new TextDecoder().decode(it)).join("");
  assert.match(output, /^a\S+b c\S+d=a\S+b a\nb\n$/);
});

// Tests of the human-readable output of `consume`.

import assert from "node:assert/strict";
import type { FormattableRecord } from "../../../../cli/commands/records/record_format.ts";
import {
  RecordTable,
  SAFE_LINES,
} from "../../../../cli/commands/records/record_table.ts";

const utf8 = new TextEncoder();
const decode = (pieces: readonly Uint8Array[]) =>
  pieces.map((piece) => new TextDecoder().decode(piece)).join("");

function record(key: string, value: string): FormattableRecord {
  return {
    offset: 7,
    appendTimeMs: 0,
    key: utf8.encode(key),
    value: utf8.encode(value),
    headers: () => [],
  };
}

Deno.test("RecordTable prints its heading once and truncates long cells", () => {
  const table = new RecordTable(60);
  const [head = "", first = ""] = decode(
    table.format(record("a-very-long-key", "x".repeat(99))),
  ).split("\n");
  assert.match(head, /^ +OFFSET {2}TIME +KEY +VALUE$/);
  assert.match(first, /^ +7 {2}19[67]\d-.* a-very-long… {2}x+…$/);
  assert.equal(first.length, 60);
  assert.doesNotMatch(decode(table.format(record("", "y\n"))), /OFFSET|y$/m);
});

Deno.test("RecordTable omits the key and the date on a narrow terminal", () => {
  const table = new RecordTable(40);
  const [head, first] = decode(table.format(record("", "2 apples and a pear")))
    .split("\n");
  assert.match(head ?? "", /^OFFSET {2}TIME {6}VALUE$/);
  assert.match(first ?? "", /^ +7 {2}\d\d:\d\d:\d\d {2}2 apples and a pear$/);
  const keyed = decode(table.format(record("anna", "x".repeat(99))));
  assert.match(keyed, /^ +7 {2}\d\d:\d\d:\d\d {2}x{21}…\n$/);
});

Deno.test("SAFE_LINES keeps newlines and tabs, and escapes other control characters", () => {
  assert.equal(
    decode(SAFE_LINES.format(record("", "a\tb\nc\x1b[31m"))),
    "a\tb\nc\\u{1b}[31m\n",
  );
});

Deno.test("RecordTable aligns and truncates wide characters by their display width", () => {
  const table = new RecordTable(60);
  const [, row = ""] = decode(table.format(record("東京", "港".repeat(40))))
    .split(
      "\n",
    );
  assert.match(row, /東京 {10}港{4}…$/);
});

/** Tests that the client and the commands read every form of a record alike. */
import assert from "node:assert/strict";
import {
  JsonRecordParser,
  recordToJson,
} from "../../../../cli/commands/records/record_json.ts";
import { parseTransaction } from "../../../../cli/commands/transactions/transaction_json.ts";
import { decodeRecords, encodeBatch } from "../../../../net/client/records.ts";

const utf8 = (text: string) => new TextEncoder().encode(text);
const options = { warn: () => undefined };
const readLine = (line: Uint8Array) =>
  new JsonRecordParser(options).read(line, 1);
const COMMAND_READERS = [
  (json: string) => readLine(utf8(json)),
  (json: string) =>
    parseTransaction(utf8(`{"appends":[{"records":[${json}]}]}`), options)
      .appends[0].records,
];

/** Encodes a record as the client does, and returns it as `consume --json` does. */
function store(record) {
  const { records } = encodeBatch(record);
  return JSON.parse(recordToJson(decodeRecords(records)[0]));
}

const KCAT = {
  topic: "t",
  partition: 0,
  offset: 3,
  tstype: "create",
  ts: 7,
  broker: 1,
  key: null,
};
const NULL_HEADER = { name: "h", value: null, is_null: true };

/** Each input, and the stored record if it is written differently. */
const FORMS = [
  ["x", { value: "x" }],
  [
    { topic: "t", partition: 1, offset: 3, append_time_ms: 4, value: "x" },
    { value: "x" },
  ],
  [{ json: { a: [1.5] } }, { value: '{"a":[1.5]}' }],
  [{ key_base64: "/w==", value_base64: "/g==", timestamp_ms: 7 }],
  [{ valueBase64: "eA==", timestampMs: "7" }, { value: "x", timestamp_ms: 7 }],
  [{
    key: "",
    empty_key: true,
    value: null,
    tombstone: true,
    no_timestamp: true,
  }],
  [{ value: "", headers: [NULL_HEADER, { name: "h", value_base64: "/w==" }] }],
  [
    { value: "", headers: { h: "1" } },
    { value: "", headers: [{ name: "h", value: "1" }] },
  ],
  [
    { value: "", headers: [{ name: "h" }] },
    { value: "", headers: [{ name: "h", value: "" }] },
  ],
  [{ ...KCAT, payload: "x" }, { value: "x", timestamp_ms: 7 }],
  [
    { ...KCAT, ts: 0, payload: "" },
    { value: "", timestamp_ms: 0, zero_timestamp: true },
  ],
  [
    { ...KCAT, ts: -1, key: "", payload: null, headers: ["h", null, "h", ""] },
    {
      key: "",
      empty_key: true,
      value: null,
      tombstone: true,
      no_timestamp: true,
      headers: [NULL_HEADER, { name: "h", value: "" }],
    },
  ],
];

const MISTAKES = [
  { value: "x", kye: "k" },
  { value: "x", sensor: "s1" },
  { value: "x", topic: "t" },
  { value: "x", header: { h: "1" } },
  { value: "x", json: 1 },
  { value: "x", tombstone: "true" },
  { value: "x", key_base64: "?" },
  { value: "x", timestamp_ms: "today" },
];

Deno.test("toNewRecord() gives the client and the commands the same records", () => {
  for (const [input, expected = input] of FORMS) {
    for (const read of [JSON.parse, ...COMMAND_READERS]) {
      assert.deepEqual(store(read(JSON.stringify(input))), expected);
    }
  }
});

Deno.test("toNewRecord() refuses a record that would lose a field", () => {
  for (
    const input of [
      ...MISTAKES,
      { key: "k", payload: null },
      { ...KCAT, payload: "x", headers: ["h"] },
      { ...KCAT, payload: { parsed: true } },
      { value: "x", headers: [{ name: "h", text: "1" }] },
    ]
  ) {
    const json = JSON.stringify(input);
    for (const read of [JSON.parse, ...COMMAND_READERS]) {
      assert.throws(
        () => store(read(json)),
        { code: "invalid_argument" },
        json,
      );
    }
  }
});

Deno.test("encodeBatch() names the invalid field and its record", () => {
  for (const record of MISTAKES) {
    assert.throws(
      () => encodeBatch(["first", record]),
      ({ details }) =>
        details.argument === `records[1].${Object.keys(record)[1]}`,
    );
  }
});

Deno.test("parseRecordJson() keeps the digits of a 64-bit number", () => {
  const value = '{"id":9007199254740993}';
  for (const read of COMMAND_READERS) {
    assert.deepEqual(store(read(`{"json":${value}}`)), { value });
  }
});

Deno.test("JsonRecordParser reads the raw bytes that kcat prints for a binary record", () => {
  const line = utf8(
    JSON.stringify({ ...KCAT, headers: ["é", "?"], key: "é", payload: "?\0" }),
  )
    .map((byte) => byte === 0x3f ? 0xff : byte);
  assert.deepEqual(store(readLine(line)), {
    timestamp_ms: 7,
    headers: [{ name: "é", value_base64: "/w==" }],
    key: "é",
    value_base64: "/wA=",
  });
});

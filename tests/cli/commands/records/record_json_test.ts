// Tests of the JSON form of records.

import assert from "node:assert/strict";
import {
  JsonRecordParser,
  recordToJson,
} from "../../../../cli/commands/records/record_json.ts";
import { fc } from "../../../support/property.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const utf8 = new TextEncoder();
const parse = (
  text: string,
  records = new JsonRecordParser({ warn: assert.fail }),
) => records.read(utf8.encode(text), 3);

/** Reads a whole input and returns its values and the warnings. */
function readAll(input: string) {
  const warnings: string[] = [];
  const json = new JsonRecordParser({ warn: (text) => warnings.push(text) });
  const records = input.split("\n").flatMap((line, n) =>
    json.read(utf8.encode(line), n + 1) ?? []
  );
  json.end();
  const values = records.map(({ value }) => new TextDecoder().decode(value));
  return { records, values, warnings };
}

Deno.test("recordToJson() writes UTF-8 as strings, and any bytes survive a round trip", async () => {
  const shown = recordToJson({
    offset: 1,
    appendTimeMs: 5,
    value: utf8.encode("hé"),
    key: Uint8Array.of(0xff),
  });
  assert.deepEqual(JSON.parse(shown), {
    offset: 1,
    append_time_ms: 5,
    key_base64: "/w==",
    value: "hé",
  });
  await fc.assert(fc.property(
    fc.uint8Array(),
    fc.oneof(fc.uint8Array(), fc.string().map((text) => utf8.encode(text))),
    (key, value) => {
      const headers = [{ name: "n", value }];
      const record = { value, key, headers, timestampMs: 9 };
      const text = recordToJson({ ...record, offset: 0, appendTimeMs: 1 });
      const { value: back, key: backKey, headers: [header] = [] } =
        parse(text) ?? assert.fail("no record");
      assert.deepEqual([...back], [...value]);
      assert.deepEqual([...backKey ?? []], [...key]);
      assert.deepEqual([...header?.value ?? []], [...value]);
    },
  ));
});

Deno.test("JsonRecordParser reports the reason and line number of invalid input", () => {
  for (
    const [text, reason] of [
      ["what", "Cannot read line 3: it is not JSON"],
      ['{"value":', /incomplete object.*`jq -c \. FILE`/],
      ["[", /starts an array, .*`jq -c '\.\[\]' FILE`/],
      ['[{"value":"x"}]', /starts an array/],
      ['{"value":"x",}', /has a trailing comma/],
      ['{"value":"x"}\r{"value":"y"}', /carriage return/],
      ["// note", /has a comment/],
      ["5", /not a JSON object/],
      ["{}", /invalid value/],
      ['{"valeu":"x"}', /"valeu" .* did you mean "value"/],
      ['{"value":"x","value_base64":"eA=="}', /"value_base64", got both/],
      ['{"value":3}', /value: expected a string/],
      ['{"value_base64":"?"}', /expected base64/],
      ['{"value":"x","headers":5}', /headers: expected an array/],
      [
        '{"value":"x","headers":[{"value":"y"}]}',
        /name: expected a string/,
      ],
      [
        '{"value":"x","timestamp_ms":-1}',
        /timestamp_ms: expected a whole number/,
      ],
      ['{"offset":0,"value":null}', /invalid value: .* got null/],
    ] as const
  ) assert.throws(() => parse(text), { message: reason });
  const latin1 = Uint8Array.of(0x22, 0xfc, 0x22);
  const records = new JsonRecordParser({ warn: assert.fail });
  assert.throws(() => records.read(latin1, 1), /line 1: it is not UTF-8/);
});

Deno.test("JsonRecordParser skips blank lines and keeps the timestamp of a consumed record", () => {
  for (const text of ["", " \t\r"]) assert.equal(parse(text), undefined);
  const read =
    '{"offset":1,"append_time_ms":5,"timestamp_ms":1767225600,"value":"YQ=="}';
  const { value, timestampMs } = parse(read) ?? assert.fail("no record");
  assert.deepEqual([...value], [...utf8.encode("YQ==")]);
  assert.equal(timestampMs, 1_767_225_600);
});

Deno.test("JsonRecordParser reads a value that looks like base64 as text", () => {
  const { values, warnings } = readAll(
    '{"offset":0,"value":"paid"}\n{"offset":1,"value":"open"}',
  );
  assert.deepEqual([values, warnings], [["paid", "open"], []]);
});

Deno.test("JsonRecordParser decodes base64 on request, and suggests it for encoded text", () => {
  const early =
    '{"offset":0,"key":"YQ==","headers":[{"name":"n","value":"Yg=="}],"value":"Yw=="}';
  const { values, warnings } = readAll(`${early}\n${early}`);
  assert.deepEqual(values, ["Yw==", "Yw=="]);
  assert.equal(warnings.length, 1);
  assert.match(warnings.join(), /line 1 .* --json-base64/);
  const { value, key, headers } =
    parse(early, new JsonRecordParser({ isBase64: true, warn: assert.fail })) ??
      assert.fail("none");
  const texts = [key, headers?.[0]?.value, value];
  assert.deepEqual(
    texts.map((bytes) => new TextDecoder().decode(bytes)),
    ["a", "b", "c"],
  );
});

Deno.test("JsonRecordParser keeps a timestamp that looks like seconds and warns once", () => {
  const line = '{"value":"x","timestamp_ms":1767225600}\n';
  const { records, warnings } = readAll(line.repeat(2));
  assert.deepEqual(records.map(({ timestampMs }) => timestampMs), [
    1767225600,
    1767225600,
  ]);
  assert.equal(warnings.length, 1);
  assert.match(warnings.join(), /line 1 .* seconds/);
});

Deno.test("JsonRecordParser warns once that the header of a job ID gives a record no ID", () => {
  const line =
    '{"offset":4,"append_time_ms":1,"value":"x","headers":[{"name":"proglog-job-id","value":"d"}]}\n';
  const { values, warnings } = readAll(line.repeat(2));
  assert.deepEqual(values, ["x", "x"]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /line 1 .* no job ID.*--job-id/);
});

Deno.test("JsonRecordParser uses the last of two equal fields and warns once", () => {
  const { values, warnings } = readAll('{"value":"a","value":"b"}\n'.repeat(2));
  assert.deepEqual(values, ["b", "b"]);
  assertText("a repeated field", warnings);
});

Deno.test("JsonRecordParser treats null fields, as jq prints missing ones, as absent", () => {
  const line =
    '{"key":null,"key_base64":null,"headers":null,"value":null,"value_base64":"eA=="}';
  assert.deepEqual(readAll(line).values, ["x"]);
});

Deno.test("JsonRecordParser reads indented objects, as jq prints them", () => {
  const headers = [{ name: "n", value: "}" }];
  const indented = JSON.stringify(
    { offset: 0, headers, value: "{\n}" },
    null,
    2,
  );
  const { values } = readAll(`${indented}\n{"value":"b"}\n${indented}\n`);
  assert.deepEqual(values, ["{\n}", "b", "{\n}"]);
  assert.throws(() => readAll('{"value":"a"}\n{\n  "value": "b"'), {
    message: /object on line 2: .*closing brace/,
  });
  assert.throws(() => readAll('{\n  "value": 5\n}'), {
    message: /object on line 1: invalid value/,
  });
  assert.throws(() => readAll(`{\n${`${"x".repeat(1 << 20)}\n`.repeat(80)}`), {
    message: /object on line 1: .*longer than/,
  });
});

Deno.test("JsonRecordParser rejects nesting that exceeds the stack", () => {
  const nested = "[".repeat(200_000) + "]".repeat(200_000);
  assert.throws(() => parse(`{"json":${nested}}`), {
    code: "invalid_argument",
    message: /nested too deeply/,
  });
});

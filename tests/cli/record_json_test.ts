import assert from "node:assert/strict";
import { JsonRecords, recordToJson } from "../../cli/record_json.ts";
import { fc } from "../support/property.ts";

const utf8 = new TextEncoder();
const parse = (text: string, records = new JsonRecords()) =>
  records.read(utf8.encode(text), 3);

Deno.test("records as JSON: text is text, and any bytes survive the round trip", () => {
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
  fc.assert(fc.property(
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

Deno.test("records as JSON: what is wrong is named, with its line", () => {
  for (
    const [text, reason] of [
      ["what", "Cannot read line 3: it is not JSON"],
      ["{", /is a part of an object, .*`jq -c \. FILE`/],
      ["[", /begins an array, .*`jq -c '\.\[\]' FILE`/],
      ['[{"value":"x"}]', /begins an array/],
      ["5", /no JSON object/],
      ["{}", /has no "value"/],
      ['{"valeu":"x"}', /"valeu" is none of offset/],
      ['{"value":"x","value_base64":"eA=="}', /both "value"/],
      ['{"value":3}', /"value" is no text/],
      ['{"value_base64":"?"}', /not base64/],
      ['{"value":"x","headers":{}}', /"headers" is no list/],
      ['{"value":"x","headers":[{"value":"y"}]}', /header has no "name"/],
      ['{"value":"x","timestamp_ms":-1}', /no whole number of milliseconds/],
      ['{"value":"x","timestamp_ms":1767225600}', /seems to be in seconds/],
    ] as const
  ) assert.throws(() => parse(text), { message: reason });
  const latin1 = Uint8Array.of(0x22, 0xfc, 0x22);
  const records = new JsonRecords();
  assert.throws(() => records.read(latin1, 1), /line 1: it is not UTF-8/);
});

Deno.test("records as JSON: a line without anything is none, and a read record keeps its time", () => {
  for (const text of ["", " \t\r"]) assert.equal(parse(text), undefined);
  const read =
    '{"offset":1,"append_time_ms":5,"timestamp_ms":1767225600,"value":"YQ=="}';
  const { value, timestampMs } = parse(read) ?? assert.fail("no record");
  assert.deepEqual([...value], [...utf8.encode("YQ==")]);
  assert.equal(timestampMs, 1_767_225_600);
});

Deno.test("records as JSON: base64 of an early version is asked for, and read where it is said", () => {
  const early =
    '{"offset":0,"key":"YQ==","headers":[{"name":"n","value":"Yg=="}],"value":"Yw=="}';
  assert.throws(() => parse(early), /line 3: .* base64.* add --json-base64/);
  const { value, key, headers } =
    parse(early, new JsonRecords({ isBase64: true })) ?? assert.fail("none");
  const texts = [key, headers?.[0]?.value, value];
  assert.deepEqual(
    texts.map((bytes) => new TextDecoder().decode(bytes)),
    ["a", "b", "c"],
  );
  // A first line that is none tells of those behind it.
  const records = new JsonRecords();
  parse('{"offset":0,"value":"hello world"}', records);
  assert.deepEqual(
    parse('{"offset":1,"value":"true"}', records)?.value,
    utf8.encode("true"),
  );
});

/** Tests the formatting and filtering of records in the console. */
import assert from "node:assert/strict";
import { createFilter, FilterRun } from "../../../cli/console/ui/row_filter.ts";
import { encodeText, Row, toRows } from "../../../cli/console/ui/rows.ts";
import { fc } from "../../support/property.ts";

function formatValue(text: string): string {
  const record = { value: btoa(text), key: "", timestampMs: "0", headers: [] };
  const position = { baseOffset: "0", nextOffset: "1", appendTimeMs: "0" };
  const [row] = toRows({ ...position, records: [record] } as never);
  return row!.fullText("auto");
}

Deno.test("JSON values are indented, unless they are nested too deeply", () => {
  assert.equal(formatValue('{"a":[1]}'), '{\n  "a": [\n    1\n  ]\n}');
  const deep = "[".repeat(20_000) + "]".repeat(20_000);
  assert.equal(formatValue(deep), deep);
});

Deno.test("indenting JSON preserves the spelling of every value", () => {
  const values = [
    "9007199254740993",
    "1.10",
    "1E400",
    "-0",
    '"\\u00e9 a, {b}"',
  ];
  const list = values.map((value) => `    ${value}`).join(",\n");
  assert.equal(
    formatValue(`{"a" : [ ${values} ],\n"a":{}, "b": [ ]}`),
    `{\n  "a": [\n${list}\n  ],\n  "a": {},\n  "b": []\n}`,
  );
  const long = `["${"x\\n".repeat(30_000)}"]`;
  assert.equal(formatValue(long), `[\n  ${long.slice(1, -1)}\n]`);
});

Deno.test("JSON is indented in the same way as by JSON.stringify()", async () => {
  await fc.assert(fc.property(fc.array(fc.jsonValue()), (value) => {
    const text = JSON.stringify(value);
    assert.equal(formatValue(text), JSON.stringify(value, undefined, 2));
  }));
});

Deno.test("createFilter() accepts an expression, a function or case-insensitive text", () => {
  const batch = {
    baseOffset: "0",
    nextOffset: "2",
    appendTimeMs: "0",
    records: ['{"level":"error"}', "plain Text"].map((text) => ({
      value: btoa(text),
      key: "",
      timestampMs: "0",
      headers: [],
    })),
  };
  const found = (search: string, code: string) =>
    toRows(batch as never).filter(createFilter({ search, code })).map((
      { offset },
    ) => offset);
  assert.deepEqual(found("", "json.level === 'error'"), [0]);
  assert.deepEqual(found("", "({ text }) => text.length > 10"), [0]);
  assert.deepEqual(found("tExT", ""), [1]);
  assert.throws(() => createFilter({ search: "", code: "json." }), SyntaxError);
});

function rowsWithHeaders() {
  const records = [
    {
      value: btoa('{"user":{"id":7}}'),
      headers: [{ name: "Trace", value: btoa("4F2A") }],
    },
    { value: btoa("plain"), headers: [] },
  ].map((record) => ({ ...record, key: "" }));
  return toRows({ baseOffset: "0", appendTimeMs: "0", records });
}

Deno.test("createFilter() searches the names and values of headers, and passes them to code", () => {
  const forms = [
    { search: "4f2a" },
    { search: "trace" },
    { code: "headers.Trace === '4F2A'" },
  ];
  for (const form of forms) {
    const filter = createFilter({ search: "", code: "", ...form });
    assert.deepEqual(rowsWithHeaders().map(filter), [true, false]);
  }
});

Deno.test("createFilter() ignores case and Unicode composition in every script", () => {
  const cases = [
    ["ΟΔΟΣΑ", "ΟΔΟΣ"],
    ["οδος", "ΟΔΟΣ"],
    ["İSTANBUL", "istanbul"],
    ["Zoe\u0308", "zoë"],
    ["Zoë", "zoe\u0308"],
    ["Straße", "STRASSE"],
  ];
  for (const [text, search] of cases) {
    const value = new TextEncoder().encode(text).toBase64();
    const records = [value, btoa("other")]
      .map((value) => ({ key: "", value, headers: [] }));
    const rows = toRows({ baseOffset: "0", appendTimeMs: "0", records });
    const filter = createFilter({ search, code: "" });
    assert.deepEqual(rows.map(filter), [true, false], `${search} in ${text}`);
  }
});

Deno.test("FilterRun continues after an exception, and says why the filter failed", () => {
  const run = new FilterRun(
    createFilter({ search: "", code: "json.user.id === 7" }),
  );
  const [user, plain] = rowsWithHeaders();
  assert.equal(run.matches(user), true);
  assert.equal(run.failure, undefined);
  assert.deepEqual([plain, user, plain].map((row) => run.matches(row)), [
    false,
    true,
    false,
  ]);
  assert.match(
    run.failure,
    /failed on 2 records: .*'id'.* variables: json, text, key, headers/,
  );
});

/** Returns a row with a value, and with a key that a schema has decoded to `keyJson`. */
function createRow(text: string, keyJson = "0") {
  const record = { value: encodeText(text), key: "AA==", headers: [] };
  const key = { kind: "decoded", json: keyJson };
  return new Row(record, { offset: 0, appendTimeMs: 0 }, { key });
}

Deno.test("createFilter() finds the content of JSON strings, and text as it is displayed", () => {
  const row = createRow(
    String.raw`{"path":"C:\\temp \"q\"", "n": "Zo\u00eb","list":[1,2]}`,
  );
  const finds = (search) => createFilter({ search, code: "" })(row);
  for (
    const search of [
      "C:\\temp",
      '"q"',
      "ZOË",
      " Zoë ",
      '"n":"Zoë"',
      row.fullText("auto"),
    ]
  ) {
    assert.ok(finds(search), search);
  }
  for (const search of ["Zoe", "1, 2", "temp q"]) {
    assert.ok(!finds(search), search);
  }
});

Deno.test("createFilter() parses a value that is a number, a boolean or null", () => {
  for (const text of ["1.5", "-2", "false", "true", "null"]) {
    const filter = createFilter({ search: "", code: `json === ${text}` });
    assert.ok(filter(createRow(text)), text);
  }
  const isEmpty = createFilter({
    search: "",
    code: 'JSON.stringify(json) === "{}"',
  });
  assert.ok(isEmpty(createRow("5 apples")));
});

Deno.test("createFilter() rounds no integer, and unquotes a decoded string key", () => {
  const row = createRow(
    '{"id":202201180000000014,"n":1234567890123456,"x":1e30}',
    '"k1"',
  );
  const matches = (code) => createFilter({ search: "", code })(row);
  assert.ok(
    matches(
      'json.id === "202201180000000014" && json.id == 202201180000000014n',
    ),
  );
  assert.throws(() => matches("json.id === 202201180000000000"), /rounded/);
  assert.ok(
    matches('json.n === 1234567890123456 && json.x === 1e30 && key === "k1"'),
  );
});

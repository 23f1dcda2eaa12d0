/** Tests `proglog transact` and the parser of its input. */
import assert from "node:assert/strict";
import { proglog } from "../../support/proglog.ts";
import { TestCluster } from "../../support/cluster.ts";

const toInput = (...appends: unknown[]) => JSON.stringify({ appends });

function transact(
  cluster: TestCluster,
  input: string | Uint8Array<ArrayBuffer>,
  ...args: string[]
) {
  return proglog(
    ["transact", "--insecure", "--addr", cluster.address, ...args],
    {
      input,
      env: { PROGLOG_CONFIG_DIR: cluster.directory },
    },
  );
}

Deno.test("proglog transact applies all parts or none", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("a", "old");
  await cluster.create("b");
  await cluster.client.cursors.put({ log: "a", cursor: "c" });
  const input = JSON.stringify(
    {
      appends: [
        { log: "a", records: ["x", { value: "two\nlines" }] },
        {
          log: "b",
          records: [{ value_base64: btoa("y") }],
          expect_next_offset: "0",
        },
      ],
      commits: [{ log: "a", cursor: "c", from: 0, nextOffset: 1 }],
    },
    undefined,
    2,
  );
  const saved = `\ufeff${input.replaceAll("\n", "\r\n")}`;
  assert.deepEqual(await transact(cluster, saved), {
    code: 0,
    out: "a 1\nb 0\n",
    err: "",
  });

  const repeated = await transact(cluster, input);
  assert.equal(repeated.code, 1);
  assert.match(repeated.err, /is at offset 1, expected 0 \(commits\[0\]/);
  assert.deepEqual(await cluster.values("a"), ["old", "x", "two\nlines"]);
  assert.deepEqual(await cluster.values("b"), ["y"]);
  assert.equal(
    (await cluster.client.cursors.get({ log: "a", cursor: "c" })).nextOffset,
    1,
  );
});

Deno.test("proglog transact warns of base64 values and of a topic that is named as a log", async () => {
  await using cluster = await TestCluster.start();
  const input = toInput({
    topic: "default",
    records: [{ value: btoa("hello") }],
  });
  assert.match((await transact(cluster, input)).err, /--json-base64/);
  assert.deepEqual(await transact(cluster, input, "--json-base64", "--json"), {
    code: 0,
    out: '{"offsets":[1],"partitions":[0]}\n',
    err: "",
  });
  assert.deepEqual(await cluster.values("default"), [btoa("hello"), "hello"]);

  await cluster.client.topics.create("t", { partitionCount: 2 });
  const { err } = await transact(
    cluster,
    toInput({ log: "t", records: ["x"] }),
  );
  assert.match(err, /only partition 0 .*"topic": "t"/);
});

const APPEND = '{"records": ["x"]}';
const INVALID_INPUTS: Record<
  string,
  [string | Uint8Array<ArrayBuffer>, RegExp]
> = {
  "no input": ["\n", /input is empty/],
  "an array": [`[${APPEND}]`, /must be an object, not an array/],
  "two transactions": [
    `{"appends": [${APPEND}]}\n{}`,
    /not one JSON object.*line 2/,
  ],
  "a truncated file": [`{"appends": [${APPEND}`, /not one JSON object/],
  "a comment": ['{"a": "it\'s",\n// note\n"b": 1}', /line 2 has a comment/],
  "a trailing comma": [
    `{"appends":\n[${APPEND},\n]}`,
    /line 2 has a trailing comma/,
  ],
  "single quotes": ["{'appends': []}", /line 1 has a quotation mark/],
  "UTF-16": [Uint8Array.of(0xff, 0xfe, 0x7b, 0, 0x7d, 0), /UTF-16/],
  "a repeated list": [
    `{"appends": [${APPEND}], "appends": [${APPEND}]}`,
    /"appends" twice/,
  ],
  "a condition in both spellings": [
    toInput({ records: ["x"], expectNextOffset: 1, expect_next_offset: 0 }),
    /appends\[0\] has the field "expectNextOffset" twice/,
  ],
  "a Markdown fence": ["```json\n{}\n```", /line 1 has a Markdown fence/],
  "a null condition": [
    toInput({ records: ["x"], expectNextOffset: null }),
    /appends\[0\]\.expectNextOffset: .* got null/,
  ],
  "a misspelled list": [`{"appends": [${APPEND}], "commit": []}`, /"commit"/],
  "a misspelled condition": [
    toInput({ records: ["x"], expectOffset: 1 }),
    /"appends\[0\].expectOffset"/,
  ],
  "an offset that a number cannot hold": [
    '{"appends": [{"expectNextOffset": 9007199254740993}]}',
    /expectNextOffset: expected a whole number/,
  ],
  "null records": [
    toInput({ topic: "default", records: null }),
    /appends\[0\]\.records: .* got null/,
  ],
  "a JSON value as a record": [
    toInput({ records: ["x", { cents: 1 }] }),
    /records\[1\]: unknown field "cents".*as a string/,
  ],
};

Deno.test("proglog transact names the mistake in its input, and appends nothing", async (t) => {
  await using cluster = await TestCluster.start();
  for (const [name, [input, expected]] of Object.entries(INVALID_INPUTS)) {
    await t.step(name, async () => {
      const { code, err } = await transact(cluster, input);
      assert.match(err, expected);
      assert.equal(code, 1);
    });
  }
  assert.deepEqual(await cluster.values("default"), []);
});

Deno.test("proglog transact rejects nesting that exceeds the stack", async () => {
  await using cluster = await TestCluster.start();
  const json = "[".repeat(200_000) + "]".repeat(200_000);
  const input = `{"appends":[{"log":"default","records":[{"json":${json}}]}]}`;
  const { code, err } = await transact(cluster, input);
  assert.match(err, /nested too deeply/);
  assert.equal(code, 1);
});

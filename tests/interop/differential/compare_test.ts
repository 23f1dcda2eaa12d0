/** Tests that the comparison with Kafka cannot overlook a difference. */
import assert from "node:assert/strict";
import { compare, matchRow } from "./compare.ts";
import { Normalizer } from "./normalize.ts";

Deno.test("compare() ignores the order of topics, but not missing or repeated ones", () => {
  const [a, b] = [{ name: "a" }, { name: "b" }];
  assert.deepEqual(compare([a, b], [b, a]), []);
  assert.deepEqual(compare([a, b], [a, a]).map(({ path }) => path), [
    "[b]",
    "[a again]",
  ]);
});

Deno.test("compare() distinguishes null, empty and absent values", () => {
  const values = [null, "", [], undefined, 0, [0]];
  for (const left of values) {
    for (const right of values) {
      assert.equal(
        compare({ field: left }, { field: right }).length,
        left === right ? 0 : 1,
      );
    }
  }
});

Deno.test("matchRow() requires the API, version, case, field, values and mode", () => {
  const row = {
    apis: ["Fetch"],
    versions: "4-5",
    cases: ["case *"],
    fields: { offset: ["1|2", 3] },
    unlessKafkaDefaults: true,
    reason: "",
  } as const;
  const difference = {
    api: "Fetch",
    version: 4,
    name: "case 1",
    path: "topics[$t].offset",
    kafka: "2",
    proglog: "3",
    hasKafkaDefaults: false,
  };
  assert.deepEqual(matchRow(row, difference), ["Fetch", "case *", "offset"]);
  for (
    const change of [
      { api: "Produce" },
      { version: 6 },
      { name: "a case 1" },
      { path: "offsets" },
      { kafka: "12" },
      { proglog: "-3" },
      { hasKafkaDefaults: true },
    ]
  ) {
    assert.deepEqual(matchRow(row, { ...difference, ...change }), []);
  }
});

Deno.test("Normalizer keeps wrong identifiers and unset values", () => {
  const normalizer = new Normalizer();
  normalizer.label("broker", 5);
  assert.deepEqual(
    normalizer.normalize({
      leaderId: 5,
      nodeId: 6,
      offset: 5,
      logAppendTimeMs: -1,
    }),
    { leaderId: "<broker>", nodeId: 6, offset: 5, logAppendTimeMs: -1 },
  );
});

/** Tests the search for a key in encoded records. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { findLastByKey } from "../../../core/log/record/key_filter.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SEED } from "../../support/seed.ts";

const encode = (text) => new TextEncoder().encode(text);
const KEYS = [
  "",
  "a",
  "b",
  "ab",
  "ba",
  "R\x01a",
  "k".repeat(200),
  "k".repeat(199) + "l",
];

Deno.test("findLastByKey() finds the last record of a key, whatever the other fields hold", () => {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < 500; round++) {
    const keys = Array.from(
      { length: random.below(12) },
      () => random.pick(KEYS),
    );
    const records = encodeRecords(keys.map((key) => ({
      key: encode(key),
      value: encode(random.pick(KEYS).repeat(random.pick([1, 100]))),
      timestampMs: random.pick([0, 1_700_000_000_000]),
      headers: random.pick([[], [{ name: "a", value: encode("a") }]]),
    })));
    for (const key of KEYS) {
      assert.equal(
        findLastByKey(records, encode(key)) ?? -1,
        keys.lastIndexOf(key),
      );
    }
  }
});

Deno.test("findLastByKey() reads unusual encodings as a decoder of Protobuf does", () => {
  const [a, b] = encode("ab");
  const cases = [
    { name: "a repeated field", fields: [0x52, 1, b, 0x52, 1, a] },
    { name: "a padded tag", fields: [0xd2, 0, 1, a] },
    { name: "a padded length", fields: [0x52, 0x81, 0, a] },
    {
      name: "an unknown field of 32 bits",
      fields: [0x2d, 0x52, 1, b, 0, 0x52, 1, a],
    },
  ];
  for (const { name, fields } of cases) {
    const record = concatBytes([
      Uint8Array.of(0x5a, fields.length),
      Uint8Array.from(fields),
    ]);
    assert.equal(findLastByKey(record, encode("a")), 0, name);
    assert.equal(findLastByKey(record, encode("b")), undefined, name);
  }
});

// Tests the byte-level JSON scanner.

import assert from "node:assert/strict";
import {
  checkElementCount,
  splitValues,
} from "../../../net/rpc/json_scanner.ts";
import { fc } from "../../support/property.ts";

for (
  const [json, count] of [
    ["[1,2,3]", 3],
    ['{"a":[],"b":{}}', 4],
    ['["a,b","[{","\\"," ,"\\\\",7]', 5],
    [`"${",".repeat(100)}"`, 0],
  ] as const
) {
  Deno.test(`checkElementCount() counts ${count} elements in ${json.slice(0, 30)}`, () => {
    const bytes = new TextEncoder().encode(json.padEnd(40));
    checkElementCount(bytes, count);
    if (count === 0) return;
    assert.throws(() => checkElementCount(bytes, count - 1), /JSON elements/);
  });
}

const splitToStrings = (json: string) =>
  splitValues(new TextEncoder().encode(json))
    .map((value) => new TextDecoder().decode(value));

Deno.test("splitValues() preserves numbers, keys and strings exactly", () => {
  assert.deepEqual(
    splitToStrings(
      ' [ {"id": 9007199254740993, "price": 1.10, "2": 0, "1": 0, "1": 1},\n "a , b" ] ',
    ),
    ['{"id":9007199254740993,"price":1.10,"2":0,"1":0,"1":1}', '"a , b"'],
  );
});

Deno.test("splitValues() finds the values that JSON.parse finds", async () => {
  await fc.assert(fc.property(fc.jsonValue(), fc.nat(3), (value, indent) => {
    const found = splitToStrings(JSON.stringify(value, null, indent));
    const expected = Array.isArray(value) ? value : [value];
    assert.deepEqual(found, expected.map((element) => JSON.stringify(element)));
  }));
});

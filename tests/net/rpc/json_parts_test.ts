import assert from "node:assert/strict";
import { checkParts, valuesIn } from "../../../net/rpc/json_parts.ts";
import { fc } from "../../support/property.ts";

for (
  const [json, count] of [
    ["[1,2,3]", 3],
    ['{"a":[],"b":{}}', 4],
    ['["a,b","[{","\\"," ,"\\\\",7]', 5],
    [`"${",".repeat(100)}"`, 0],
  ] as const
) {
  Deno.test(`checkParts() finds ${count} in ${json.slice(0, 30)}`, () => {
    const bytes = new TextEncoder().encode(json.padEnd(40));
    checkParts(bytes, count);
    if (count === 0) return;
    assert.throws(() => checkParts(bytes, count - 1), /parts of JSON/);
  });
}

const textsIn = (json: string) =>
  valuesIn(new TextEncoder().encode(json))
    .map((value) => new TextDecoder().decode(value));

Deno.test("valuesIn() keeps numbers, fields and texts as they were written", () => {
  assert.deepEqual(
    textsIn(
      ' [ {"id": 9007199254740993, "price": 1.10, "2": 0, "1": 0, "1": 1},\n "a , b" ] ',
    ),
    ['{"id":9007199254740993,"price":1.10,"2":0,"1":0,"1":1}', '"a , b"'],
  );
});

Deno.test("valuesIn() finds the values that JSON.parse finds", () => {
  fc.assert(fc.property(fc.jsonValue(), fc.nat(3), (value, indent) => {
    const found = textsIn(JSON.stringify(value, null, indent));
    const expected = Array.isArray(value) ? value : [value];
    assert.deepEqual(found, expected.map((one) => JSON.stringify(one)));
  }));
});

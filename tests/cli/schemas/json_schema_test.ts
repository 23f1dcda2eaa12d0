// Tests of validating JSON with a JSON Schema.

import assert from "node:assert/strict";
import { compileJsonSchema } from "../../../cli/schemas/json_schema/compile.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

function compile(schema: unknown, references: Record<string, unknown> = {}) {
  const compiled = compileJsonSchema({
    text: JSON.stringify(schema),
    references: Object.entries(references)
      .map(([name, target]) => ({ name, text: JSON.stringify(target) })),
  });
  return {
    compiled,
    decode: (text: string): string =>
      compiled.decode(new TextEncoder().encode(text)).json,
    encode: (json: string): string =>
      new TextDecoder().decode(compiled.createEncoder().encode(json)),
  };
}

Deno.test("compileJsonSchema() keeps the text of numbers and the order of keys", () => {
  const { decode, encode } = compile({ type: "object" });
  const input =
    '\ufeff{ "b": 12345678901234567890,\r\n "1": [1.10, -0, 1e400], "__proto__": "é" }\n';
  const line = '{"b":12345678901234567890,"1":[1.10,-0,1e400],"__proto__":"é"}';
  assert.equal(decode(input), line);
  assert.equal(encode(input), line);
});

Deno.test("compileJsonSchema() refuses a value with the path of the field", () => {
  const item = {
    properties: {
      "price": { type: "number", minimum: 0 },
      "a/b %": { anyOf: [{ type: "null" }, { type: "string" }] },
    },
    required: ["price"],
    additionalProperties: false,
  };
  const { decode, encode } = compile({
    properties: { items: { items: { $ref: "#/definitions/item" } } },
    definitions: { item },
  });
  const rows: [string, RegExp][] = [
    ['{"price":"1"}', /^items\[1\]\.price: .*"number"/],
    ['{"price":-1}', /^items\[1\]\.price: -1 is less than 0/],
    ["{}", /^items\[1\]\.price: the field is missing/],
    ['{"price":1,"x":1}', /^items\[1\]\.x: the schema does not allow/],
    ['{"price":1,"a/b %":1}', /^items\[1\]\["a\/b %"\]: .* any subschemas/],
    ['{"price":1,"price":2}', /^items\[1\]\.price: the key appears twice/],
  ];
  for (const [second, message] of rows) {
    const json = `{"items":[{"price":1},${second}]}`;
    assert.throws(() => encode(json), { code: "invalid_argument", message });
    assert.throws(() => decode(json), { code: "invalid_argument", message });
  }
});

Deno.test("compileJsonSchema() refuses a payload that is not one JSON text", () => {
  const { compiled, decode } = compile(true);
  for (const text of ["", "{} {}", "[1,]", '"a', '"\n"', '"\\x"', "NaN", "-"]) {
    assert.throws(() => decode(text), /invalid JSON at position/, text);
  }
  assert.throws(
    () => compiled.decode(Uint8Array.of(0x22, 0xff, 0x22)),
    /UTF-8/,
  );
});

Deno.test("compileJsonSchema() follows the draft that the schema names", () => {
  const rows: [string | undefined, object, string, string][] = [
    [
      "http://json-schema.org/draft-04/schema#",
      { minimum: 1, exclusiveMinimum: true },
      "2",
      "1",
    ],
    ["http://json-schema.org/draft-06/schema#", { const: 2 }, "2", "1"],
    [
      "http://json-schema.org/draft-07/schema#",
      { exclusiveMinimum: 1 },
      "2",
      "1",
    ],
    [
      "https://json-schema.org/draft-07/schema",
      { exclusiveMinimum: 1 },
      "2",
      "1",
    ],
    ["http://json-schema.org/schema#", { exclusiveMinimum: 1 }, "2", "1"],
    [undefined, { items: [{ type: "null" }] }, "[null,1]", "[1]"],
    [
      "https://json-schema.org/draft/2019-09/schema",
      { dependentRequired: { a: ["b"] } },
      "{}",
      '{"a":1}',
    ],
    [
      "https://json-schema.org/draft/2020-12/schema",
      { prefixItems: [true], items: false },
      "[1]",
      "[1,2]",
    ],
    [
      "http://json-schema.org/draft/2020-12/schema#",
      { prefixItems: [true], items: false },
      "[1]",
      "[1,2]",
    ],
  ];
  for (const [$schema, keywords, valid, invalid] of rows) {
    const { encode } = compile({ $schema, ...keywords });
    assert.equal(encode(valid), valid, String($schema));
    assert.throws(() => encode(invalid), { code: "invalid_argument" }, $schema);
  }
});

Deno.test("compileJsonSchema() resolves only the references of the registry", () => {
  const zip = { definitions: { zip: { type: "integer" } } };
  const address = {
    properties: { zip: { $ref: "zip.json#/definitions/zip" } },
  };
  const rows: [object, Record<string, unknown>][] = [
    [{ $ref: "address.json" }, { "zip.json": zip, "address.json": address }],
    [
      { $ref: "a/address.json" },
      { "zip.json": zip, "a/address.json": address },
    ],
    [
      {
        $id: "https://shop.invalid/v1/order.json",
        allOf: [{ $ref: "address.json" }],
      },
      { "zip.json": zip, "address.json": address },
    ],
    [
      { $ref: "https://shop.invalid/address.json" },
      { "zip.json": zip, "https://shop.invalid/address.json": address },
    ],
    [
      { $ref: "address.json" },
      {
        "zip.json": zip,
        "address.json": {
          ...address,
          $id: "https://shop.invalid/x/address.json",
        },
      },
    ],
  ];
  for (const [schema, references] of rows) {
    const { encode } = compile(schema, references);
    assert.equal(encode('{"zip":1}'), '{"zip":1}');
    assert.throws(() => encode('{"zip":"1"}'), { message: /^zip: / });
  }
  assert.throws(
    () => compile({ $ref: "https://shop.invalid/a.json" }).encode("1"),
    /unresolved \$ref/,
  );
});

Deno.test("compileJsonSchema() matches patterns as ECMAScript does", () => {
  const patterns = [
    String.raw`^\d+$`,
    String.raw`^\s$`,
    String.raw`^[\s,]$`,
    String.raw`^\S$`,
    "^.$",
    "^[^]$",
    "^[.[]$",
    String.raw`^\u00e9$`,
    String.raw`^\p{L}+$`,
    String.raw`^\p{Letter}+$`,
    String.raw`^[\P{Letter}]+$`,
    "b",
    "^(?<name>a|b)$",
    String.raw`^a\/b$`,
  ];
  const texts = [
    "12",
    "12\n",
    "\u00a0",
    "\r",
    "é",
    "😀",
    "abc",
    "a",
    "a/b",
    "[",
    ".",
  ];
  for (const pattern of patterns) {
    const { encode } = compile({ pattern });
    for (const text of texts) {
      const json = JSON.stringify(text);
      if (new RegExp(pattern, "u").test(text)) assert.equal(encode(json), json);
      else {
        assert.throws(
          () => encode(json),
          /does not match/,
          `${pattern} ${json}`,
        );
      }
    }
  }
});

Deno.test("compileJsonSchema() decodes, but does not encode, with a pattern that it cannot check", () => {
  const { decode, encode } = compile({ pattern: "^(?!x)" });
  assert.equal(decode('"a"'), '"a"');
  assert.throws(() => encode('"a"'), {
    code: "invalid_argument",
    message: /cannot be checked/,
  });
});

Deno.test("compileJsonSchema() bounds the work for a value", () => {
  const startMs = threadCpuMs();
  const long = JSON.stringify(`${"a".repeat(10_000)}!`);
  assert.throws(
    () => compile({ pattern: "^(a+)+$" }).encode(long),
    /does not match/,
  );
  assert.throws(() => compile({ $ref: "#" }).encode("1"), {
    code: "invalid_argument",
  });
  const definitions: Record<string, unknown> = { d0: true };
  for (let level = 1; level <= 60; level++) {
    const below = { $ref: `#/definitions/d${level - 1}` };
    definitions[`d${level}`] = { allOf: [below, below] };
  }
  assert.throws(
    () => compile({ $ref: "#/definitions/d60", definitions }).encode("1"),
    /cannot be checked within|takes more than \d+ steps/,
  );
  const items = JSON.stringify(
    Array.from({ length: 100_000 }, (_, id) => ({ id })),
  );
  const unique = compile({ uniqueItems: true });
  assert.throws(() => unique.encode(items), /cannot be checked within/);
  assert.throws(
    () => unique.encode('[{"a":[1]},{"a":[1]}]'),
    /duplicate items/,
  );
  assert.equal(unique.encode("[[1],[2]]"), "[[1],[2]]");
  assert.throws(
    () => compile(true).decode("[".repeat(1e6)),
    /nested more than 100/,
  );
  assert.ok(threadCpuMs() - startMs < 10_000);
});

Deno.test("compileJsonSchema() compares integers beyond 2^53 exactly", () => {
  const rows = [
    ['{"uniqueItems":true}', "[9007199254740992,9007199254740993]", true],
    ['{"uniqueItems":true}', "[-9007199254740993,-9007199254740992]", true],
    ['{"uniqueItems":true}', "[9007199254740993,9007199254740993.0]", false],
    ['{"const":9007199254740993}', "9007199254740993", true],
    ['{"const":9007199254740993}', "9007199254740992", false],
    ['{"enum":[9007199254740992,9007199254740993]}', "9007199254740993", true],
    ['{"maximum":9223372036854775807}', "9223372036854775807", true],
    ['{"maximum":9223372036854775807}', "9223372036854775808", false],
    ['{"minimum":-9223372036854775808}', "-9223372036854775809", false],
    ['{"exclusiveMaximum":9223372036854775808}', "9223372036854775807", true],
    ['{"type":"integer"}', "9223372036854775807", true],
  ];
  for (const [text, json, isValid] of rows) {
    const compiled = compileJsonSchema({ text, references: [] });
    const encode = () => compiled.createEncoder().encode(json);
    if (isValid) assert.doesNotThrow(encode, `${text} ${json}`);
    else {
      assert.throws(
        encode,
        /duplicate|^\S+ -?\d+ does not satisfy/,
        `${text} ${json}`,
      );
    }
  }
  const { decode, encode } = compile({ multipleOf: 3 });
  assert.equal(decode("9007199254740993"), "9007199254740993");
  assert.throws(() => encode("9007199254740993"), /cannot be checked/);
});

Deno.test("compileJsonSchema() decodes, but does not encode, with a schema that it cannot evaluate", () => {
  const $schema = "http://json-schema.org/draft-07/schema#";
  const newer = { $schema: "https://json-schema.org/draft/2020-12/schema" };
  const schemas = [
    compile({ $ref: $schema }),
    compile(
      { $schema, allOf: [{ $ref: "newer.json" }] },
      { "newer.json": newer },
    ),
    compile({ $ref: "#" }),
  ];
  for (const { decode, encode } of schemas) {
    assert.equal(decode("{ }"), "{}");
    assert.throws(() => decode("{"), /invalid JSON/);
    assert.throws(() => encode("{}"), { code: "invalid_argument" });
  }
});

Deno.test("compileJsonSchema() checks its timeout while it follows references", () => {
  const { encode } = compile({
    allOf: [{ $ref: "#/definitions/a" }],
    definitions: { a: true },
  });
  let nowMs = 0;
  // Each reading of this clock takes longer than the timeout.
  performance.now = () => nowMs += 2_000;
  try {
    assert.throws(() => encode("1"), /cannot be checked within/);
  } finally {
    Reflect.deleteProperty(performance, "now");
  }
});

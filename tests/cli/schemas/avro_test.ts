// Tests of the JSON of Avro. The expected bytes follow the specification, or avsc's codec.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import avsc from "avsc";
import { compileAvro } from "../../../cli/schemas/avro/compile.ts";
import { isProglogError } from "../../../core/errors.ts";
import { fc } from "../../support/property.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

function compile(schema: unknown, ...references: unknown[]) {
  const toText = (value: unknown): string =>
    typeof value === "string" && value.startsWith("{")
      ? value
      : JSON.stringify(value);
  const compiled = compileAvro({
    text: toText(schema),
    references: references
      .map((reference, index) => ({
        name: `r${index}`,
        text: toText(reference),
      })),
  });
  return {
    decode: (hex: string): string =>
      compiled.decode(Uint8Array.fromHex(hex.replaceAll(" ", ""))).json,
    encode: (json: string): string =>
      compiled.createEncoder().encode(json).toHex(),
  };
}

function record(name: string, fields: Record<string, unknown>) {
  const list = Object.entries(fields).map(([name, type]) => ({ name, type }));
  return { type: "record", name, fields: list };
}

const logical = (type: string, logicalType: string) => ({ type, logicalType });
const array = (items: unknown) => ({ type: "array", items });
const map = (values: unknown) => ({ type: "map", values });
const fixed = (size: number, more = {}) => ({
  type: "fixed",
  name: `F${size}`,
  size,
  ...more,
});
const MONEY = { ...logical("bytes", "decimal"), precision: 30, scale: 2 };
const MILLIS = logical("long", "timestamp-millis");
const UUID = "123e4567-e89b-12d3-a456-426614174000";
const LIST = record("List", { next: ["null", "List"] });

/** Rows of a name, a schema, a payload in hexadecimal, and its JSON. */
const VALUES: readonly [string, unknown, string, string][] = [
  ["the smallest int", "int", "ffffffff0f", "-2147483648"],
  ["the largest safe long", "long", "feffffffffffff1f", "9007199254740991"],
  ["an unsafe long", "long", "8080808080808020", '"9007199254740992"'],
  [
    "the smallest long",
    "long",
    "ffffffffffffffffff01",
    '"-9223372036854775808"',
  ],
  ["a float", "float", "cdcccc3d", "0.1"],
  ["the smallest float", "float", "01000000", "1e-45"],
  ["negative zero", "double", "0000000000000080", "-0.0"],
  ["NaN", "double", "000000000000f87f", '"NaN"'],
  ["an infinity", "float", "000080ff", '"-Infinity"'],
  ["a string with escapes", "string", "06 22 5c 0a", String.raw`"\"\\\n"`],
  ["a string with a BOM", "string", "08 efbbbf 61", '"\ufeffa"'],
  ["bytes", record("R", { b: "bytes" }), "04 00ff", '{"b":"AP8="}'],
  ["optional bytes", ["null", "bytes"], "02 04 00ff", '"AP8="'],
  ["a decimal field", record("R", { d: MONEY }), "02 fb", '{"d":"-0.05"}'],
  // Confluent's serializers omit the length if the whole schema is `bytes`.
  ["top-level bytes", "bytes", "00ff", '"AP8="'],
  ["top-level bytes that resemble a length", "bytes", "02 61", '"AmE="'],
  ["top-level bytes as an object", { type: "bytes" }, "00ff", '"AP8="'],
  ["empty top-level bytes", "bytes", "", '""'],
  ["a fixed", fixed(2), "00ff", '"AP8="'],
  ["a negative decimal", MONEY, "fb", '"-0.05"'],
  ["a decimal with a sign byte", MONEY, "0080", '"1.28"'],
  [
    "a large decimal",
    MONEY,
    "010000000000000001",
    '"184467440737095516.17"',
  ],
  ["a fixed decimal", { ...MONEY, ...fixed(3) }, "ffff80", '"-1.28"'],
  ["an invalid decimal type", { ...MONEY, scale: 31 }, "00", '"AA=="'],
  ["a date", logical("int", "date"), "01", '"1969-12-31"'],
  ["a date out of range", logical("int", "date"), "feffffff0f", "2147483647"],
  ["a time", logical("int", "time-millis"), "d20f", '"00:00:01.001"'],
  ["a negative time", logical("long", "time-micros"), "01", "-1"],
  ["a timestamp", MILLIS, "01", '"1969-12-31T23:59:59.999Z"'],
  [
    "a timestamp out of range",
    MILLIS,
    "feffffffffffffffff01",
    '"9223372036854775807"',
  ],
  [
    "the last nanosecond",
    logical("long", "timestamp-nanos"),
    "feffffffffffffffff01",
    '"2262-04-11T23:47:16.854775807Z"',
  ],
  [
    "a local timestamp",
    logical("long", "local-timestamp-micros"),
    "02",
    '"1970-01-01T00:00:00.000001"',
  ],
  ["an unknown logical type", logical("int", "toString"), "02", "1"],
  [
    "a fixed UUID",
    fixed(16, { logicalType: "uuid" }),
    UUID.replaceAll("-", ""),
    `"${UUID}"`,
  ],
  [
    "a duration",
    fixed(12, { logicalType: "duration" }),
    "01000000 02000000 ffffffff",
    '{"months":1,"days":2,"milliseconds":4294967295}',
  ],
  [
    "an inherited symbol",
    { type: "enum", name: "E", symbols: ["a", "valueOf"] },
    "02",
    '"valueOf"',
  ],
  [
    "the key __proto__",
    map("int"),
    "02 12 5f5f70726f746f5f5f 02 00",
    '{"__proto__":1}',
  ],
  [
    "unusual names",
    record("shop-eu.1.R", {
      'a-"': "int",
      ["__proto__"]: ["null", "shop-eu.1.R"],
    }),
    "02 00",
    String.raw`{"a-\"":1,"__proto__":null}`,
  ],
  ["a recursive type", LIST, "02 00", '{"next":{"next":null}}'],
  ["an optional string", ["null", "string"], "02 02 61", '"a"'],
  [
    "an optional unsafe long",
    ["null", "long"],
    "02 8080808080808020",
    '"9007199254740992"',
  ],
  ["a long beside a string", ["string", "long"], "02 02", "1"],
  [
    "an unsafe long beside a string",
    ["string", "long"],
    "02 8080808080808020",
    '{"long":"9007199254740992"}',
  ],
  ["a long beside an int", ["int", "long"], "02 02", '{"long":1}'],
  [
    "one of two records",
    [record("a.A", {}), record("a-b.B", {})],
    "02",
    '{"a-b.B":{}}',
  ],
  [
    "a map that looks like a wrapper",
    ["string", map("string")],
    "02 02 0c737472696e67 0261 00",
    '{"string":"a"}',
  ],
  [
    "a map beside wrapped branches",
    ["int", "long", map("int")],
    "04 00",
    '{"map":{}}',
  ],
  [
    "a record that looks like a wrapper",
    ["int", record("R", { int: "int" })],
    "02 02",
    '{"R":{"int":1}}',
  ],
];

Deno.test("compileAvro() decodes and encodes each type", () => {
  for (const [name, schema, hex, json] of VALUES) {
    const { decode, encode } = compile(schema);
    assert.equal(decode(hex), json, name);
    assert.equal(encode(json), hex.replaceAll(" ", ""), name);
  }
});

Deno.test("compileAvro() accepts other exact spellings of a value", () => {
  const rows: [unknown, string, string][] = [
    ["long", "9223372036854775807", '"9223372036854775807"'],
    ["long", '"17"', "17"],
    ["int", "1.50e2", "150"],
    ["double", "0.10000000000000001", "0.1"],
    ["float", "0.10000000149011612", "0.1"],
    [MONEY, "12345678901234567890.1", '"12345678901234567890.10"'],
    [MONEY, '"1.500"', '"1.50"'],
    [MILLIS, '"2024-02-29T01:00+01:30"', '"2024-02-28T23:30:00.000Z"'],
    [MILLIS, "1000", '"1970-01-01T00:00:01.000Z"'],
    [["null", "string"], '{"string":"a"}', '"a"'],
    [["null", MONEY], "1.5", '"1.50"'],
    [array("int"), "\ufeff[\r\n1 ]\r\n", "[1]"],
  ];
  for (const [schema, input, json] of rows) {
    const { decode, encode } = compile(schema);
    assert.equal(decode(encode(input)), json, input);
  }
});

Deno.test("compileAvro() reads blocks that have a size", () => {
  assert.equal(compile(array("int")).decode("03 04 02 04 02 06 00"), "[1,2,3]");
});

Deno.test("compileAvro() gives omitted fields their defaults", () => {
  const { decode, encode } = compile(
    String.raw`{"type":"record","name":"R","fields":[
    {"name":"long","type":"long","default":9007199254740993},
    {"name":"second","type":["null","int","string"],"default":"x"},
    {"name":"bytes","type":${JSON.stringify(MONEY)},"default":"\u00ff"},
    {"name":"float","type":"float","default":3.14159265358979},
    {"name":"nested","default":{"list":[{"k":true}]},"type":{"type":"record","name":"N","fields":[
      {"name":"list","type":${JSON.stringify(array(map("boolean")))}},
      {"name":"none","type":["string","null"],"default":null}]}},
    {"name":"bad","type":"int","default":"x"}]}`,
  );
  assert.equal(
    decode(encode('{"bad":1}')),
    '{"long":"9007199254740993","second":"x","bytes":"-0.01","float":3.1415927,' +
      '"nested":{"list":[{"k":true}],"none":null},"bad":1}',
  );
  assert.throws(() => encode("{}"), /bad: .* its default is invalid/);
});

Deno.test("compileAvro() resolves the names of references", () => {
  const address = { ...record("Address", { zip: "int" }), namespace: "shop" };
  const user = record("shop.User", { home: "Address" });
  const order = record("Order", {
    by: "shop.User",
    to: { type: "shop.Address" },
  });
  assert.equal(
    compile(order, address, address, user).decode("02 04"),
    '{"by":{"home":{"zip":1}},"to":{"zip":2}}',
  );
});

Deno.test("compileAvro() finds a type without a namespace from within one", () => {
  const plain = record("Id", { plain: "int" });
  const local = record("shop.Id", { local: "int" });
  const order = record("shop.Order", { id: "Id" });
  assert.equal(compile(order, plain).decode("02"), '{"id":{"plain":1}}');
  assert.equal(compile(order, plain, local).decode("02"), '{"id":{"local":1}}');
});

Deno.test("compileAvro() accepts a repeated definition only if it is equal", () => {
  const order = record("shop.Order", { net: "Net", tax: "Tax" });
  const net = record("shop.Net", { sum: record("Money", { cents: "int" }) });
  const tax = (cents: string): object =>
    record("shop.Tax", { sum: record("shop.Money", { cents }) });
  assert.equal(
    compile(order, net, tax("int")).decode("02 04"),
    '{"net":{"sum":{"cents":1}},"tax":{"sum":{"cents":2}}}',
  );
  assert.throws(
    () => compile(order, net, tax("string")),
    /duplicate type name: shop.Money/,
  );
});

Deno.test("compileAvro() ignores the sort order of a field", () => {
  const fields = [{ name: "a", type: "int", order: "DESCENDING" }];
  const { decode } = compile({ type: "record", name: "R", fields });
  assert.equal(decode("02"), '{"a":1}');
});

Deno.test("compileAvro() refuses input with the path of the field", () => {
  const rows: [unknown, string, RegExp][] = [
    ["int", "2147483648", /does not fit in 32 bits/],
    ["long", "9223372036854775808", /does not fit in 64 bits/],
    ["long", "1.0000000000000000001", /expected an integer/],
    ["long", "1e999999999", /expected an integer/],
    ["float", "16777217", /without rounding/],
    ["double", "9007199254740993", /without rounding/],
    ["double", "1e999", /without rounding/],
    ["double", "1e-999", /without rounding/],
    [MONEY, '"1.005"', /28 digits before .* 2 after/],
    [MONEY, "1e28", /28 digits before the point/],
    [{ ...MONEY, ...fixed(1) }, "1.28", /expected a decimal/],
    [MILLIS, '"2026-01-01T00:00:00.0001Z"', /at most 3 decimal places/],
    [MILLIS, '"2026-02-30T00:00:00Z"', /expected a time/],
    [MILLIS, '"2026-01-01T00:00:00"', /expected a time/],
    [MILLIS, '"2026"', /expected a time/],
    [logical("string", "uuid"), '"x"', /expected a UUID/],
    ["string", String.raw`"\ud800"`, /lone surrogate/],
    ["string", "1", /expected a string, got 1$/],
    ["bytes", '"hello"', /expected a base64 string/],
    [fixed(2), '"AA=="', /expected 2 bytes, got 1/],
    [
      { type: "enum", name: "E", symbols: ["A", "B"] },
      '"C"',
      /expected "A" or "B"/,
    ],
    [
      ["int", "long"],
      "1",
      /wrap the value as \{"int": ...\} or \{"long": ...\}/,
    ],
    [["null", "string"], "1", /expected null or string, got 1/],
    [map("int"), '{"a b":1,"a b":2}', /\["a b"\]: the key appears twice/],
    [record("R", {}), '{"x":1}', /\.x: the schema has no such field/],
    [record("R", { x: "int" }), "{}", /\.x: the field is missing/],
    ["int", "01", /invalid JSON/],
  ];
  for (const [type, input, reason] of rows) {
    const item = record("Item", { price: type });
    const { encode } = compile(
      record("Order", { items: array(["null", item]) }),
    );
    const json = `{"items":[null,null,{"price":${input}}]}`;
    assert.throws(() => encode(json), {
      code: "invalid_argument",
      message: reason,
    });
    assert.throws(() => encode(json), { message: /^items\[2\]/ });
    if (input !== "01") assert.throws(() => encode(json), /items\[2\]\.price/);
  }
});

Deno.test("compileAvro() refuses payloads that do not fit", () => {
  const rows: [unknown, string, RegExp][] = [
    [
      record("R", { a: "string" }),
      "02 ff",
      /^a: the string is not valid UTF-8/,
    ],
    ["string", "06 eda080", /not valid UTF-8/],
    ["string", "08 61", /the length is 4, but 1 bytes remain/],
    [record("R", { b: "bytes" }), "01", /the length is -1/],
    ["int", "00 00", /1 byte follows the value/],
    ["int", "8080808010", /more than 32 bits/],
    ["long", "ffffffffffffffffff03", /more than 64 bits/],
    ["double", "00", /the data ends early/],
    ["boolean", "02", /not 0 or 1/],
    [["null"], "02", /the union has no index 1/],
    [map("null"), "04 0261 0261 00", /^a: the key appears twice/],
    [{ ...MONEY, precision: 2 }, "64", /is not a decimal/],
  ];
  for (const [schema, hex, message] of rows) {
    assert.throws(() => compile(schema).decode(hex), {
      code: "invalid_argument",
      message,
    });
  }
});

Deno.test("compileAvro() refuses invalid schemas", () => {
  const schemas = [
    "{",
    "Missing",
    null,
    1,
    [["int"]],
    { type: "record" },
    array(undefined),
    { type: "record", name: "R", fields: [null] },
    { type: "constructor" },
    "constructor",
  ];
  for (const schema of schemas) {
    assert.throws(
      () => compile(schema),
      { code: "invalid_argument" },
      JSON.stringify(schema),
    );
  }
});

Deno.test("compileAvro() refuses deep and huge schemas and values quickly", () => {
  const startMs = threadCpuMs();
  const deep = '{"type":"array","items":'.repeat(50_000);
  assert.throws(() => compile(deep), /nested more than 200 levels/);
  const many = Array.from({ length: 5_001 }, (_, size) => fixed(size));
  assert.throws(() => compile(many), /more than 5000 named types/);
  const fields = Array.from({ length: 50_000 }, (_, at) => [`f${at}`, "int"]);
  assert.throws(
    () => compile(record("R", Object.fromEntries(fields))),
    /more than 50000 fields/,
  );
  assert.throws(() => compile(record("R".repeat(501), {})), /in a name/);
  const nulls = compile(array("null"));
  assert.throws(
    () => nulls.decode("feffffffffffffff7f 00"),
    /more than 1000000 items/,
  );
  assert.throws(() => nulls.encode("[".repeat(1e6)), /nested more than 100/);
  assert.throws(
    () => compile(LIST).decode("02".repeat(1e5)),
    /nested more than 100/,
  );
  assert.throws(
    () => compile(record("R", { r: "R" })).decode(""),
    /nested more than 100/,
  );
  // Each type doubles the size of a value that has no bytes.
  const types: object[] = [record("T0", {})];
  for (let level = 1; level < 60; level++) {
    const type = `T${level - 1}`;
    const fields = ["a", "b"].map((name) => ({ name, type, default: {} }));
    types.push({ type: "record", name: `T${level}`, fields });
  }
  const doubling = compile("T59", ...types);
  assert.throws(() => doubling.decode(""), /more than 1000000 items/);
  assert.throws(() => doubling.encode("{}"), /more than 1000000 items/);
  const wide = compile(array(record("R", { ["x".repeat(10_000)]: "null" })));
  assert.throws(
    () => wide.decode("80b518 00"),
    /more than 33554432 characters/,
  );
  assert.ok(threadCpuMs() - startMs < 10_000);
});

/** A schema, and payloads that avsc's primitives encode without the code under test. */
interface Sample {
  readonly schema: unknown;
  readonly branch: string;
  readonly payloads: fc.Arbitrary<string>;
}

function sample(schema: unknown, values: fc.Arbitrary<unknown>): Sample {
  const type = avsc.Type.forSchema(schema as avsc.Schema);
  const payloads = values.map((value) => type.toBuffer(value).toString("hex"));
  return { schema, branch: type.branchName ?? "", payloads };
}

function varint(value: bigint | number): string {
  let hex = "";
  let rest = value < 0 ? -2n * BigInt(value) - 1n : 2n * BigInt(value);
  for (; rest > 127n; rest /= 128n) hex += (rest % 128n + 128n).toString(16);
  return hex + rest.toString(16).padStart(2, "0");
}

const longs = fc.integer({ min: 1, max: 64 }).chain((bits) => {
  const end = 2n ** BigInt(bits - 1);
  return fc.bigInt({ min: -end, max: end - 1n }).map(varint);
});
const NAMES = ["int", "string", "map", "R", "null", "__proto__"];
const texts = fc.oneof(
  fc.string({ unit: "grapheme" }),
  fc.constantFrom("NaN", "1", ...NAMES),
);
const stringHex = (text: string): string =>
  varint(Buffer.byteLength(text)) + Buffer.from(text).toString("hex");
const block = (items: string[]): string =>
  items.length === 0 ? "00" : `${varint(items.length)}${items.join("")}00`;

const SCALARS: readonly Sample[] = [
  sample("null", fc.constant(null)),
  sample("boolean", fc.boolean()),
  sample("int", fc.integer()),
  sample(logical("int", "date"), fc.integer({ min: -8e5, max: 4e6 })),
  sample("float", fc.float()),
  sample("double", fc.double()),
  sample("string", texts),
  sample("bytes", fc.uint8Array().map((bytes) => Buffer.from(bytes))),
  sample(
    { ...MONEY, ...fixed(9) },
    fc.uint8Array({ minLength: 9, maxLength: 9 }).map((bytes) =>
      Buffer.from(bytes)
    ),
  ),
  ...[
    "",
    "time-micros",
    "timestamp-millis",
    "timestamp-nanos",
    "local-timestamp-micros",
  ]
    .map((name) => ({
      schema: logical("long", name),
      branch: "long",
      payloads: longs,
    })),
];

/** Unions of scalars, and of an array, a map and a record whose keys resemble branches. */
const unions = fc.tuple(
  fc.shuffledSubarray([...SCALARS], { maxLength: 4 }),
  fc.shuffledSubarray([0, 1, 2]),
  fc.constantFrom(...SCALARS.filter(({ branch }) => branch !== "F9")),
  fc.constantFrom("other", ...NAMES),
).map(([scalars, picks, item, field]) => {
  const entries = fc.uniqueArray(fc.tuple(texts, item.payloads), {
    selector: ([key]) => key,
    maxLength: 2,
  });
  const containers: Sample[] = [
    {
      schema: array(item.schema),
      branch: "array",
      payloads: fc.array(item.payloads).map(block),
    },
    {
      schema: map(item.schema),
      branch: "map",
      payloads: entries.map((all) =>
        block(all.map(([key, hex]) => stringHex(key) + hex))
      ),
    },
    {
      schema: record("R", { [field]: item.schema }),
      branch: "R",
      payloads: item.payloads,
    },
  ];
  const all = [...scalars, ...picks.map((index) => containers[index]!)];
  return [...new Map(all.map((one) => [one.branch, one])).values()];
}).filter((branches) => branches.length > 0);

Deno.test("compileAvro() encodes decoded JSON to the same bytes", async () => {
  const cases = unions.chain((branches) =>
    fc.tuple(
      fc.constant(branches.map(({ schema }) => schema)),
      fc.array(
        fc.oneof(
          ...branches.map(({ payloads }, index) =>
            payloads.map((hex) => varint(index) + hex)
          ),
        ),
        { minLength: 10 },
      ),
    )
  );
  await fc.assert(
    fc.property(cases, ([schema, payloads]) => {
      const { decode, encode } = compile(schema);
      for (const hex of payloads) {
        const json = decode(hex);
        JSON.parse(json);
        assert.equal(encode(json), hex, json);
      }
    }),
    { numRuns: 300 },
  );
});

Deno.test("compileAvro() decodes arbitrary bytes, or refuses them", async () => {
  await fc.assert(
    fc.property(unions, fc.uint8Array({ max: 20 }), (branches, bytes) => {
      const { decode, encode } = compile(
        array(branches.map(({ schema }) => schema)),
      );
      let json: string;
      try {
        json = decode(bytes.toHex());
      } catch (error) {
        return assert.ok(
          isProglogError(error, "invalid_argument"),
          String(error),
        );
      }
      assert.equal(decode(encode(json)), json);
    }),
  );
});

Deno.test("compileAvro() accepts a primitive's name in a namespace, and the empty union", () => {
  const fields = [
    { name: "a", type: { type: "enum", name: "ns.int", symbols: ["A"] } },
    {
      name: "b",
      type: { type: "enum", name: "long", namespace: "ns", symbols: ["B"] },
    },
    { name: "c", type: ["ns.int", "ns.long", "long"] },
    { name: "d", type: { type: "array", items: [] } },
  ];
  const text = JSON.stringify({ type: "record", name: "ns.R", fields });
  const schema = compileAvro({ text, references: [] });
  const json = '{"a":"A","b":"B","c":{"ns.long":"B"},"d":[]}';
  assert.equal(schema.decode(Uint8Array.of(0, 0, 2, 0, 0)).json, json);
  assert.equal(schema.createEncoder().encode(json).toHex(), "0000020000");
  const error = { code: "invalid_argument" };
  assert.throws(() => schema.decode(Uint8Array.of(0, 0, 2, 0, 2, 0, 0)), error);
  assert.throws(
    () => schema.createEncoder().encode(json.replace("[]", "[null]")),
    error,
  );
});

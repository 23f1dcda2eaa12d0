/** Tests the schemas that `compileProtobuf` accepts, and the selection of their messages. */
import assert from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { compileProtobuf } from "../../../../cli/schemas/protobuf/compile.ts";
import type { CompiledSchema } from "../../../../cli/schemas/types.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

const PROTO3 = 'syntax = "proto3";';

function compile(
  text: string,
  references: Readonly<Record<string, string>> = {},
): CompiledSchema {
  return compileProtobuf({
    text,
    references: Object.entries(references).map(([name, text]) => ({
      name,
      text,
    })),
  });
}

/** Checks that the first message of a schema converts between `json` and `hex`. */
function assertConverts(schema: CompiledSchema, json: string, hex: string) {
  assert.equal(schema.decode(Uint8Array.fromHex(`00${hex}`)).json, json);
  assert.equal(schema.createEncoder().encode(json).toHex(), hex);
}

function assertRefused(action: () => unknown, message: RegExp): void {
  assert.throws(action, { code: "invalid_argument", message });
}

Deno.test("compileProtobuf() selects messages by their indexes and names", () => {
  const schema = compile(`${PROTO3} package shop;
    message Order {
      map<string, int32> counts = 1;
      enum State { NEW = 0; }
      message Item {}
      message Note { message Line {} }
    }
    enum Kind { PLAIN = 0; }
    message Refund {}`);
  for (
    const [message, hex] of [
      ["shop.Order", "00"],
      ["shop.Refund", "0202"],
      ["shop.Order.Item", "040000"],
      ["shop.Order.Note.Line", "06000200"],
    ] as const
  ) {
    const indexes = Uint8Array.fromHex(hex);
    assert.equal(schema.decode(indexes).message, message);
    assert.equal(schema.decode(new Uint8Array(), indexes).message, message);
    assert.equal(schema.createEncoder(message).indexes.toHex(), hex);
  }
  assert.equal(schema.decode(Uint8Array.of(2, 0)).message, "shop.Order");
  assert.equal(schema.createEncoder().message, "shop.Order");
  assert.equal(schema.createEncoder("Order.Item").message, "shop.Order.Item");
  assertRefused(
    () => schema.createEncoder("Invoice"),
    /no message "Invoice", only: shop.Order, shop.Order.Item, /,
  );
  for (
    const [hex, reason] of [
      ["", /truncated/],
      ["0400", /truncated/],
      ["01", /count of message indexes is -1/],
      ["feffffff0f", /count of message indexes is 2147483647/],
      ["0204", /no message with the indexes \[2\]/],
      ["040004", /no message with the indexes \[0, 2\]/],
    ] as const
  ) assertRefused(() => schema.decode(Uint8Array.fromHex(hex)), reason);
});

Deno.test("compileProtobuf() counts the entry type of a map if the schema lists it", () => {
  const text = `${PROTO3} message Order {
    repeated .Order.CountsEntry counts = 1;
    message CountsEntry { option map_entry = true; string key = 1; int32 value = 2; }
    message Item {}
  }`;
  const descriptor = create(FileDescriptorProtoSchema, {
    syntax: "proto3",
    messageType: [{
      name: "Order",
      field: [{ name: "counts", number: 1, label: 3, typeName: "CountsEntry" }],
      nestedType: [
        {
          name: "CountsEntry",
          options: { mapEntry: true },
          field: [
            { name: "key", number: 1, label: 1, type: 9 },
            { name: "value", number: 2, label: 1, type: 5 },
          ],
        },
        { name: "Item" },
      ],
    }],
  });
  const base64 = toBinary(FileDescriptorProtoSchema, descriptor).toBase64();
  for (const schema of [compile(text), compile(`${base64}\n`)]) {
    assertConverts(schema, '{"counts":{"a":1}}', "0a050a01611001");
    assert.equal(schema.createEncoder("Order.Item").indexes.toHex(), "040002");
    assert.equal(schema.decode(Uint8Array.of(4, 0, 2)).message, "Order.Item");
  }
});

Deno.test("compileProtobuf() accepts the index that generated code gives the only message after a map", () => {
  const schema = compile(`${PROTO3}
    message Order { map<string, int32> counts = 1; message Item {} }`);
  assert.equal(schema.decode(Uint8Array.of(4, 0, 0)).message, "Order.Item");
  assert.equal(schema.decode(Uint8Array.of(4, 0, 2)).message, "Order.Item");
});

Deno.test("compileProtobuf() resolves names from the innermost scope outward", () => {
  const schema = compile(
    `\ufeff${PROTO3}\r\npackage shop.orders;\r\nimport "people.proto";
    message Order {
      message Other { message Item { string wrong = 1; } }
      Item item = 1;
      people.Person person = 2;
      .Id id = 3;
    }
    message Item { int32 right = 1; }`,
    {
      "id.proto": 'syntax = "proto2"; message Id { optional int32 n = 1; }',
      "people.proto": `${PROTO3} package shop.people; import public "id.proto";
        message Person { Id id = 1; }`,
    },
  );
  assertConverts(
    schema,
    '{"item":{"right":1},"person":{"id":{}},"id":{"n":0}}',
    "0a02080112020a001a020800",
  );
  assertRefused(() => schema.createEncoder("Id"), /no message "Id"/);
});

Deno.test("compileProtobuf() needs no references for built-in files and options", () => {
  const googleProtobuf =
    "any api descriptor duration empty field_mask source_context struct timestamp type wrappers";
  const googleType =
    "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday";
  const imports = [
    ...googleProtobuf.split(" ").map((name) => `google/protobuf/${name}`),
    ...googleType.split(" ").map((name) => `google/type/${name}`),
    "confluent/meta",
    "confluent/types/decimal",
    "confluent/type/variant",
    "google/api/annotations",
  ].map((path) => `import "${path}.proto";`);
  const schema = compile(`${PROTO3} ${imports.join("")}
    message Order {
      option (confluent.message_meta) = { doc: "An order" };
      google.type.Money price = 1 [(confluent.field_meta).tags = "PII"];
      confluent.type.Decimal tax = 2 [(confluent.field_meta) = {
        params: [{ key: "scale", value: "2" }]
      }];
      google.protobuf.Empty nothing = 3;
    }
    extend google.protobuf.FieldOptions { missing.Rule rule = 5000; }
    service Shop { rpc Get(missing.Request) returns (Order); }`);
  assertConverts(
    schema,
    '{"price":{"currency_code":"","units":"3","nanos":0},"tax":"1.25","nothing":{}}',
    "0a02100312070a017d100318021a00",
  );
});

Deno.test("compileProtobuf() treats a redefined well-known type as an ordinary message", () => {
  const schema = compile(`${PROTO3} package google.protobuf;
    message Timestamp { string seconds = 1; }`);
  assertConverts(schema, '{"seconds":"a"}', "0a0161");
});

Deno.test("compileProtobuf() supports the presence, groups and extensions of proto2", () => {
  const schema = compile(`message Order {
    required int32 id = 1;
    optional int32 count = 2 [default = 7];
    repeated int32 plain = 3;
    repeated int32 packed = 4 [packed = true];
    repeated group LineItem = 5 { optional int32 n = 1; }
    extensions 10 to 20;
  }
  extend Order { optional int32 extra = 10; }`);
  assertConverts(
    schema,
    '{"id":0,"plain":[1,2],"packed":[1,2],"lineitem":[{"n":1},{}],"@unknown":"UAE="}',
    "080018011802220201022b08012c2b2c5001",
  );
  const missing = /^id: the required field is missing$/;
  assertRefused(() => schema.decode(Uint8Array.of(0)), missing);
  assertRefused(() => schema.createEncoder().encode("{}"), missing);
});

Deno.test("compileProtobuf() applies the features of editions", () => {
  for (const edition of [2023, 2024]) {
    const schema = compile(`edition = "${edition}";
      option features.field_presence = IMPLICIT;
      message Order {
        int32 implicit = 1;
        int32 explicit = 2 [features.field_presence = EXPLICIT];
        repeated int32 list = 3 [features.repeated_field_encoding = EXPANDED];
        Order next = 4 [features.message_encoding = DELIMITED];
      }`);
    assertConverts(
      schema,
      '{"implicit":0,"explicit":0,"list":[1],"next":{"implicit":0,"list":[]}}',
      "100018012324",
    );
  }
});

Deno.test("compileProtobuf() names the fault of an invalid schema", () => {
  const importsA = `${PROTO3} import "a.proto";`;
  for (
    const [text, references, reason] of [
      [`${PROTO3}\nmessage {`, {}, /illegal type name '{' \(line 2\)/],
      ["AAAA", {}, /illegal tag/],
      [importsA, { "a.proto": "message {" }, /line 1\) in "a.proto"/],
      [importsA, { "a.proto": importsA }, /"a.proto" imports itself/],
      [
        `${importsA} message A {}`,
        { "a.proto": "message A {}" },
        /A is defined twice/,
      ],
      [
        `${PROTO3} message A { int32 n = 0; }`,
        {},
        /A.n has the invalid number 0/,
      ],
      [
        `${importsA} message A { B b = 1; }`,
        {},
        /A.b has the unknown type B, and no reference provides "a.proto"/,
      ],
    ] as const
  ) assertRefused(() => compile(text, references), reason);
  assertRefused(() => compile(PROTO3).createEncoder(), /no message/);
});

Deno.test("compileProtobuf() does not read an import from the disk", async () => {
  const path = await Deno.makeTempFile({ suffix: ".proto" });
  try {
    await Deno.writeTextFile(path, `${PROTO3} message B {}`);
    assertRefused(
      () => compile(`${PROTO3} import "${path}"; message A { B b = 1; }`),
      /unknown type B/,
    );
  } finally {
    await Deno.remove(path);
  }
});

Deno.test("compileProtobuf() refuses deep and large schemas with little work", () => {
  const repeat = (count: number, line: (n: number) => string): string =>
    Array.from({ length: count }, (_, n) => line(n + 1)).join("");
  const startMs = threadCpuMs();
  for (
    const [text, reason] of [
      ["message A {".repeat(5_000), /depth/],
      [`option (a) = ${"{a:".repeat(5_000)}`, /depth/],
      [`package ${"a.".repeat(5_000)}a;`, /depth/],
      [
        `message A {${repeat(50_000, (n) => `int32 f${n} = ${n};`)}}`,
        /more than 2000 members/,
      ],
      [`package ${"a".repeat(100_000)};`, /a name has more than/],
      [repeat(50_000, (n) => `message M${n} {}`), /definitions/],
    ] as const
  ) assertRefused(() => compile(PROTO3 + text), reason);
  assert.ok(threadCpuMs() - startMs < 5_000);
});

Deno.test("compileProtobuf() takes a file with only a public import for the imported file", () => {
  const order =
    `${PROTO3} package shop; message Order { int32 id = 1; } message Refund {}`;
  const references = { "order.proto": order };
  const descriptor = create(FileDescriptorProtoSchema, {
    dependency: ["order.proto"],
    publicDependency: [0],
  });
  const wrappers = [
    `${PROTO3} import "confluent/meta.proto"; import public "order.proto";`,
    toBinary(FileDescriptorProtoSchema, descriptor).toBase64(),
  ];
  for (const text of wrappers) {
    const schema = compile(text, references);
    assertConverts(schema, '{"id":7}', "0807");
    assert.equal(schema.createEncoder("Refund").indexes.toHex(), "0202");
  }
  const plain = compile(`${PROTO3} import "order.proto";`, references);
  assertRefused(() => plain.createEncoder(), /no message/);
});

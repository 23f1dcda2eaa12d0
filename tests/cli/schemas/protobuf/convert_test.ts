/** Tests the conversion of Protobuf messages to and from JSON. */
import assert from "node:assert/strict";
import {
  fromBinary,
  fromJsonString,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { compileProtobuf } from "../../../../cli/schemas/protobuf/compile.ts";
import { linkSchema } from "../../../../cli/schemas/protobuf/link.ts";
import { fc } from "../../../support/property.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import { catchMessage } from "../../../support/errors.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const SOURCE = {
  references: [],
  text: `syntax = "proto3";
    import "confluent/type/decimal.proto";
    import "google/protobuf/any.proto";
    import "google/protobuf/duration.proto";
    import "google/protobuf/field_mask.proto";
    import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto";
    import "google/protobuf/wrappers.proto";
    enum State { NEW = 0; PAID = 1; }
    message One {
      oneof kind {
        int32 i32 = 1; int64 i64 = 2; uint64 u64 = 3; sint32 s32 = 4; float f32 = 5;
        double f64 = 6; string text = 7; bytes data = 8; State state = 9; One next = 10;
        Order order = 11; bool flag = 12;
        google.protobuf.Timestamp time = 16;
        google.protobuf.Duration span = 17;
        google.protobuf.FieldMask mask = 18;
        google.protobuf.Value value = 19;
        google.protobuf.Any any = 20;
        google.protobuf.Int64Value wrapped = 21;
        confluent.type.Decimal decimal = 22;
      }
    }
    message Order {
      string order_id = 1;
      repeated Item items = 2;
      map<int64, State> states = 3;
      optional int32 rank = 4 [json_name = "position"];
      repeated sint32 sizes = 5;
      message Item { float price = 1; }
    }
    message All {
      int32 i32 = 1; uint32 u32 = 2; sint32 s32 = 3; fixed32 x32 = 4; sfixed32 sx32 = 5;
      int64 i64 = 6; uint64 u64 = 7; sint64 s64 = 8; fixed64 x64 = 9; sfixed64 sx64 = 10;
      float f32 = 11; repeated double f64 = 12; bool flag = 13; string text = 14;
      bytes data = 15; repeated State states = 16; map<string, All> children = 17;
      map<bool, uint64> flags = 18; optional int32 rank = 19;
      google.protobuf.Timestamp time = 20; google.protobuf.Duration span = 21;
      google.protobuf.Struct struct = 22; google.protobuf.StringValue note = 23;
    }`,
};
const SCHEMA = compileProtobuf(SOURCE);

function encode(json: string, message = "One"): string {
  return SCHEMA.createEncoder(message).encode(json).toHex();
}

function decode(hex: string, message = "One"): string {
  const { indexes } = SCHEMA.createEncoder(message);
  return SCHEMA.decode(Uint8Array.fromHex(hex), indexes).json;
}

Deno.test("a Protobuf value has the same JSON and bytes in both directions", () => {
  for (
    const [json, hex] of [
      ["{}", ""],
      ['{"i32":0}', "0800"],
      ['{"i32":-1}', "08ffffffffffffffffff01"],
      ['{"i64":"4611686018427387905"}', "10818080808080808040"],
      ['{"u64":"18446744073709551615"}', "18ffffffffffffffffff01"],
      ['{"s32":-2147483648}', "20ffffffff0f"],
      ['{"f32":0.1}', "2dcdcccc3d"],
      ['{"f32":"-Infinity"}', "2d000080ff"],
      ['{"f64":-0.0}', "310000000000000080"],
      ['{"text":"\ufeffé"}', "3a05efbbbfc3a9"],
      ['{"data":"+/8="}', "4202fbff"],
      ['{"state":"PAID"}', "4801"],
      ['{"state":7}', "4807"],
      ['{"flag":false,"@unknown":"aAFyAWE="}', "60006801720161"],
      ['{"time":"1970-01-01T00:00:01.000000001Z"}', "82010408011001"],
      ['{"time":"1970-01-01T00:00:00Z"}', "820100"],
      ['{"time":{"seconds":"0","nanos":1000000000}}', "820106108094ebdc03"],
      ['{"span":"-0.000000001s"}', "8a010b10ffffffffffffffffff01"],
      ['{"mask":"aB,c"}', "9201080a03615f620a0163"],
      ['{"mask":{"paths":["A"]}}', "9201030a0141"],
      ['{"value":null}', "9a01020800"],
      ['{"value":{"a":[true]}}', "9a010f2a0d0a0b0a0161120632040a022001"],
      ['{"any":{"@type":"x/One","i32":1}}', "a2010b0a05782f4f6e6512020801"],
      [
        '{"any":{"type_url":"x/Two","value":"CAE="}}',
        "a2010b0a05782f54776f12020801",
      ],
      ['{"wrapped":"0"}', "aa0100"],
      ['{"decimal":"-1.28"}', "b201070a018010031802"],
      ['{"decimal":"0.128"}', "b201080a02008010031803"],
      ['{"decimal":"5e2"}', "b201100a0105100118feffffffffffffffff01"],
      [
        '{"decimal":{"value":"fw==","precision":2,"scale":0}}',
        "b201050a017f1002",
      ],
    ] as const
  ) {
    assert.equal(decode(hex), json);
    assert.equal(encode(json), hex, json);
  }
  const packed =
    '{"any":{"@type":"x/google.protobuf.Duration","value":"1.500s"}}';
  assert.equal(decode(encode(packed)), packed);
});

Deno.test("a decoded Protobuf message has the defaults of its fields without presence", () => {
  assert.equal(
    decode("1a00", "Order"),
    '{"order_id":"","items":[],"states":{"0":"NEW"},"sizes":[]}',
  );
});

Deno.test("decoding merges messages, keeps the last scalar, and accepts both encodings of a list", () => {
  assert.equal(decode("08010802"), '{"i32":2}');
  assert.equal(decode("08016001"), '{"flag":true}');
  assert.equal(decode("08ffffffff0f"), '{"i32":-1}');
  assert.equal(
    decode("5a050a016128025a042a020406"),
    '{"order":{"order_id":"a","items":[],"states":{},"sizes":[1,2,3]}}',
  );
});

Deno.test("encoding accepts the other spellings of ProtoJSON", () => {
  for (
    const [json, canonical] of [
      ['{"i64":4611686018427387905}', '{"i64":"4611686018427387905"}'],
      ['{"i32":"1e2"}', '{"i32":100}'],
      ['{"i32":null,"flag":true}', '{"flag":true}'],
      ['{"f32":"0.10000000149011612"}', '{"f32":0.1}'],
      ['{"data":"-_8"}', '{"data":"+/8="}'],
      ['{"state":1}', '{"state":"PAID"}'],
      [
        '{"time":"2026-01-01T01:00:00.5+01:00"}',
        '{"time":"2026-01-01T00:00:00.500Z"}',
      ],
      [
        '{"decimal":12345678901234567890.10}',
        '{"decimal":"12345678901234567890.10"}',
      ],
      [
        '{"order":{"orderId":"a","position":0,"items":null}}',
        '{"order":{"order_id":"a","items":[],"states":{},"rank":0,"sizes":[]}}',
      ],
    ] as const
  ) assert.equal(decode(encode(json)), canonical);
});

Deno.test("encoding refuses JSON that does not fit, with the path of the field", () => {
  for (
    const json of [
      "[]",
      '{"nope":1}',
      '{"i32":1,"flag":true}',
      '{"i32":2147483648}',
      '{"u64":-1}',
      '{"i64":1.0000000000000000001}',
      '{"i32":""}',
      '{"f64":1e999}',
      '{"value":{"id":9007199254740993}}',
      '{"text":1}',
      '{"text":"\\ud800"}',
      '{"data":"a"}',
      '{"flag":"true"}',
      '{"state":"OLD"}',
      '{"time":"2026-02-30T00:00:00Z"}',
      '{"time":"2026-01-01T00:00:00.0000000001Z"}',
      '{"time":"0001-01-01T00:00:00+01:00"}',
      '{"span":"1s "}',
      '{"decimal":"1e9999"}',
      '{"any":{"@type":"x/Two"}}',
      '{"@unknown":"CAE="}',
      '{"@unknown":"aA=="}',
      '{"order":{"items":[{},{},{"price":16777217}]}}',
      '{"order":{"items":[null]}}',
      '{"order":{"sizes":1}}',
      '{"order":{"states":{"a":0}}}',
      '{"order":{"states":{"1":0,"01":1}}}',
      '{"order":{"order_id":"","orderId":""}}',
    ]
  ) {
    assertText(
      `encode ${json}`,
      catchMessage("invalid_argument", () => encode(json)),
    );
  }
});

Deno.test("decoding refuses bytes that it cannot show in full, with the path of the field", () => {
  for (
    const hex of [
      "3a05",
      "00",
      "3a01ff",
      "088080808010",
      "5a06120012020801",
      "5a041a021801",
      "5a032a0180",
      "8201021801",
      "9a0100",
      "9a010911000000000000f87f",
    ]
  ) {
    assertText(
      `decode ${hex}`,
      catchMessage("invalid_argument", () => decode(hex)),
    );
  }
});

Deno.test("deep and large Protobuf records are refused with little work", () => {
  const nest = (depth: number): string =>
    `${'{"next":'.repeat(depth)}{}${"}".repeat(depth)}`;
  const startMs = threadCpuMs();
  const deepest = encode(nest(100));
  assert.equal(decode(deepest), nest(100));
  const length = deepest.length / 2;
  const prefix = Uint8Array.of(0x52, length % 128 + 128, length >> 7).toHex();
  assert.match(
    catchMessage("invalid_argument", () => decode(prefix + deepest)),
    /more than 100 levels/,
  );
  assert.match(
    catchMessage("invalid_argument", () => encode(nest(100_000))),
    /more than 100 levels/,
  );
  assert.match(
    catchMessage("invalid_argument", () => decode("6b".repeat(100_000))),
    /recursion depth/,
  );
  // Each item takes two bytes, but its JSON has the long name of a field.
  const wide = compileProtobuf({
    text: `syntax = "proto3";
      message A { repeated A list = 1; int32 ${"n".repeat(10_000)} = 2; }`,
    references: [],
  });
  assert.match(
    catchMessage(
      "invalid_argument",
      () => wide.decode(Uint8Array.fromHex(`00${"0a00".repeat(10_000)}`)),
    ),
    /the JSON has more than \d+ characters/,
  );
  assert.ok(threadCpuMs() - startMs < 5_000);
});

/** Returns an arbitrary of the ProtoJSON of the message `All`. */
function arbitraryAll(): fc.Arbitrary<unknown> {
  const int32 = fc.integer();
  const uint32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });
  const int64 = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String);
  const uint64 = fc.bigInt(0n, 2n ** 64n - 1n).map(String);
  const text = fc.string({ unit: "grapheme" });
  const quoteIfInfinite = (n: number) => Number.isFinite(n) ? n : String(n);
  return fc.letrec((tie) => ({
    all: fc.record(
      {
        i32: int32,
        u32: uint32,
        s32: int32,
        x32: uint32,
        sx32: int32,
        i64: int64,
        u64: uint64,
        s64: int64,
        x64: uint64,
        sx64: int64,
        f32: fc.float().map(quoteIfInfinite),
        f64: fc.array(fc.double().map(quoteIfInfinite)),
        flag: fc.boolean(),
        text,
        data: fc.uint8Array().map((bytes) => bytes.toBase64()),
        states: fc.array(fc.oneof(int32, fc.constantFrom("NEW", "PAID"))),
        children: fc.oneof(
          { maxDepth: 2 },
          fc.constant({}),
          fc.dictionary(text, tie("all"), { maxKeys: 2 }),
        ),
        flags: fc.dictionary(fc.constantFrom("true", "false"), uint64),
        rank: int32,
        time: fc.date({
          min: new Date("0001-01-01T00:00:00Z"),
          max: new Date("9999-12-31T23:59:59Z"),
          noInvalidDate: true,
        }),
        span: fc.tuple(int32, fc.nat(999_999_999)).map(([s, n]) =>
          `${s}.${n}s`
        ),
        struct: fc.dictionary(text, fc.jsonValue({ maxDepth: 2 }), {
          maxKeys: 3,
        }),
        note: text,
      },
      { requiredKeys: [] },
    ),
  })).all;
}

Deno.test("the conversions agree with those of @bufbuild/protobuf", async () => {
  const type = linkSchema(SOURCE).registry.getMessage("All")!;
  const read = (hex: string) =>
    toJson(type, fromBinary(type, Uint8Array.fromHex(hex)));
  await fc.assert(fc.property(arbitraryAll(), (value) => {
    const json = JSON.stringify(value);
    const expected = toBinary(type, fromJsonString(type, json)).toHex();
    assert.deepEqual(read(encode(json, "All")), read(expected));
    const decoded = decode(expected, "All");
    assert.equal(
      toBinary(type, fromJsonString(type, decoded)).toHex(),
      expected,
    );
    assert.deepEqual(read(encode(decoded, "All")), read(expected));
  }));
});

Deno.test("damaged Protobuf bytes are refused, or their JSON encodes to the same value", async () => {
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 2 });
  await fc.assert(
    fc.property(arbitraryAll(), damage, (value, changes) => {
      const bytes = Uint8Array.fromHex(encode(JSON.stringify(value), "All"));
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
      let json: string;
      try {
        json = decode(bytes.toHex(), "All");
      } catch (error) {
        assert.notEqual(changes.length, 0);
        assert.equal(Object(error).code, "invalid_argument");
        return;
      }
      assert.equal(decode(encode(json, "All"), "All"), json);
    }),
    { numRuns: 300 },
  );
});

Deno.test("a closed enum refuses a number that it does not define", () => {
  const text =
    'syntax = "proto2"; message M { enum E { ONE = 1; } optional E e = 1; }';
  const encoder = compileProtobuf({ text, references: [] }).createEncoder();
  assert.equal(encoder.encode('{"e":1}').toHex(), "0801");
  assert.throws(() => encoder.encode('{"e":9}'), /e: .*enum M\.E/);
  assert.equal(encode('{"state":9}'), "4809");
});

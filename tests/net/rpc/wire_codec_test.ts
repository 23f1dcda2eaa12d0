// Tests the codecs of topics and transactions against the generated code.
import assert from "node:assert/strict";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { ProduceRequestSchema } from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { ProduceToTopicRequestSchema } from "../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { TransactRequestSchema } from "../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { encode } from "../../../net/rpc/protobuf.ts";
import { REQUEST_RECORDS_MAX, WireCodec } from "../../../net/rpc/wire_codec.ts";
import { fc } from "../../support/property.ts";

const LIMIT = {
  countMax: 100,
  createError: () => new Error("too many fields"),
};
const VALUES = [{ value: Uint8Array.of(1, 2) }, { value: new Uint8Array(200) }];
const RECORDS = encode(ProduceRequestSchema, { records: VALUES });
const FIRST_RECORD = encode(ProduceRequestSchema, { records: [VALUES[0]] });

const name = fc.string({ unit: "grapheme", maxLength: 20 })
  .map((text) => text.replace(/^\uFEFF+/, ""));
const uint64 = fc.oneof(fc.constant(0), fc.maxSafeNat());
const uint32 = fc.oneof(fc.constant(0), fc.nat());
const producerId = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });

/** Returns an arbitrary message in which the `optional` fields may be missing. */
function message(required, optional = {}) {
  return fc.record(
    { ...required, ...optional },
    { requiredKeys: Object.keys(required), noNullPrototype: true },
  );
}

function listOf(item) {
  return fc.array(item, { maxLength: 3 });
}

Deno.test("WireCodec agrees with the generated code on a topic's Produce request", async () => {
  const codec = new WireCodec(ProduceToTopicRequestSchema);
  const request = message(
    {
      topic: name,
      producerId,
      sequence: uint64,
      partitionCount: uint32,
      expectId: uint32,
    },
    { partition: uint32 },
  );
  await fc.assert(fc.property(request, (fields) => {
    const bytes = encode(ProduceToTopicRequestSchema, {
      ...fields,
      records: VALUES,
    });
    assert.deepEqual(codec.encode({ ...fields, records: RECORDS }), bytes);
    assert.deepEqual(codec.decode(bytes), { ...fields, records: RECORDS });
  }));
});

Deno.test("WireCodec agrees with the generated code on a Transact request", async () => {
  const codec = new WireCodec(TransactRequestSchema);
  const condition = message(
    { key: fc.uint8Array({ minLength: 1 }), absent: fc.boolean() },
    { offset: uint64, partition: uint32 },
  );
  const request = message(
    {
      appends: listOf(message(
        {
          log: name,
          topic: name,
          expectLogId: uint32,
          expectKeys: listOf(condition),
          newJobs: listOf(
            message(
              {
                id: name,
                delayMs: uint64,
                replace: fc.boolean(),
                token: producerId,
                queue: name,
              },
              { dueMs: uint64 },
            ),
          ),
        },
        { expectNextOffset: uint64 },
      )),
      commits: listOf(message(
        { log: name, cursor: name, nextOffset: uint64, epoch: uint64 },
        { from: uint64 },
      )),
      jobs: listOf(message(
        {
          log: name,
          queue: name,
          worker: name,
          offset: uint64,
          epoch: uint64,
          appendTimeMs: uint64,
        },
        { result: fc.uint8Array() },
      )),
      producerId,
      sequence: uint64,
    },
    { idempotencyKey: name, idempotencyTtlMs: uint64 },
  );
  await fc.assert(fc.property(request, (fields) => {
    const withRecords = (records, jobRecord) => ({
      ...fields,
      appends: fields.appends.map((append) => ({
        ...append,
        newJobs: append.newJobs.map((job) => ({ ...job, ...jobRecord })),
        records,
      })),
    });
    const bytes = encode(
      TransactRequestSchema,
      withRecords(VALUES, { record: VALUES[0] }),
    );
    const encoded = withRecords(RECORDS, { records: FIRST_RECORD });
    assert.deepEqual(codec.encode(encoded), bytes);
    assert.deepEqual(codec.decode(bytes), encoded);
  }));
});

Deno.test("WireCodec.decode() counts nested fields and records against the limits", () => {
  const codec = new WireCodec(TransactRequestSchema, LIMIT);
  const commits = Array(34).fill({ log: "a", cursor: "b" });
  codec.decode(codec.encode({ commits: commits.slice(1) }));
  assert.throws(
    () => codec.decode(codec.encode({ commits })),
    /too many fields/,
  );
  const records = new Uint8Array(REQUEST_RECORDS_MAX).map((_, i) =>
    i % 2 ? 0 : RECORDS[0]
  );
  const appends = [{ records }, { records }, { records: RECORDS }];
  codec.decode(codec.encode({ appends: appends.slice(0, 2) }));
  assert.throws(() => codec.decode(codec.encode({ appends })), {
    code: "too_large",
  });
});

Deno.test("WireCodec.decode() joins the packed and unpacked parts of a list", () => {
  const codec = new WireCodec(ProduceRequestSchema, LIMIT);
  const unpacked = Uint8Array.of(0x88, 0x01, 3);
  const bytes = concatBytes([
    encode(ProduceRequestSchema, { offsetDeltas: [1, 2] }),
    unpacked,
    encode(ProduceRequestSchema, { offsetDeltas: [400] }),
  ]);
  assert.deepEqual(codec.decode(bytes).offsetDeltas, [1, 2, 3, 400]);
});

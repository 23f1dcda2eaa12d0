// Tests the codecs of log.v1 against the generated code.

import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  AtEnd,
  Consistency,
  ConsumeRequestSchema,
  ConsumeResponseSchema,
  ProduceRequestSchema,
  ProduceResponseSchema,
  RecordSchema,
  Start,
} from "../../../net/rpc/gen/log/v1/log_pb.ts";
import {
  CONSUME_HEAD_SIZE_MAX,
  decodeConsumeBatch,
  decodeConsumeRequest,
  decodeProduceRequest,
  decodeProduceResponse,
  encodeConsumeRecord,
  encodeConsumeRequest,
  encodeProduceRequest,
  encodeProduceResponse,
  prependConsumeHead,
} from "../../../net/rpc/log_messages.ts";
import { fc } from "../../support/property.ts";

const numbers = fc.maxSafeNat();
const values = fc.uint8Array({ maxLength: 300 });

Deno.test("decodeProduceRequest() gives single and many records the same form", () => {
  const record = { value: Uint8Array.of(1, 2, 3) };
  const single = toBinary(
    ProduceRequestSchema,
    create(ProduceRequestSchema, { record }),
  );
  const many = toBinary(
    ProduceRequestSchema,
    create(ProduceRequestSchema, { records: [record] }),
  );
  assert.deepEqual(
    decodeProduceRequest(single).records,
    decodeProduceRequest(many).records,
  );
});

Deno.test("decodeProduceRequest() agrees with the generated code on any request", async () => {
  await fc.assert(fc.property(
    fc.record({
      log: fc.string({ maxLength: 20 }),
      values: fc.array(values, { maxLength: 8 }),
      producerId: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
      sequence: numbers,
    }),
    ({ log, values, producerId, sequence }) => {
      const message = create(ProduceRequestSchema, {
        log,
        records: values.map((value) => ({ value })),
        producerId,
        sequence: BigInt(sequence),
      });
      const read = decodeProduceRequest(
        toBinary(ProduceRequestSchema, message),
      );
      assert.equal(read.log, log);
      assert.equal(read.producerId, producerId);
      assert.equal(read.sequence, sequence);
      assert.deepEqual(read.records, encodeValues(values));
    },
  ));
});

Deno.test("the codecs of ProduceRequest agree with the generated code on expect_log_id", () => {
  for (const expectLogId of [1, 128, 2 ** 32 - 1]) {
    const largest = Number.MAX_SAFE_INTEGER;
    const bytes = encodeProduceRequest({
      log: "a",
      records: encodeValues([Uint8Array.of(1)]),
      producerId: 1n,
      producerEpoch: largest,
      sequence: largest,
      expectNextOffset: largest,
      expectLogId,
    });
    const message = fromBinary(ProduceRequestSchema, bytes);
    assert.equal(message.expectLogId, expectLogId);
    const generated = toBinary(ProduceRequestSchema, message);
    assert.equal(decodeProduceRequest(generated).expectLogId, expectLogId);
  }
});

Deno.test("decodeProduceRequest() joins records that other fields separate", () => {
  const first = encodeValues([Uint8Array.of(1)]);
  const second = encodeValues([Uint8Array.of(2)]);
  const log = toBinary(
    ProduceRequestSchema,
    create(ProduceRequestSchema, { log: "default" }),
  );
  const message = Uint8Array.of(...first, ...log, ...second);
  const read = decodeProduceRequest(message);
  assert.deepEqual(read.records, Uint8Array.of(...first, ...second));
  assert.equal(read.log, "default");
});

Deno.test("decodeProduceRequest() accepts 65 records separated by 64 other fields, as released versions do", () => {
  const record = [0x5a, 0];
  const unknown = [0x98, 6, 1];
  const parts = Array.from({ length: 64 }, () => [...unknown, ...record]);
  const message = Uint8Array.from([...record, ...parts.flat()]);
  assert.equal(
    decodeProduceRequest(message).records.length,
    65 * record.length,
  );
});

Deno.test("encodeProduceRequest() is read by the generated code", () => {
  const records = encodeValues([Uint8Array.of(7), Uint8Array.of()]);
  const bytes = encodeProduceRequest({
    log: "orders",
    records,
    producerId: 2n ** 63n + 5n,
    sequence: 9,
  });
  const message = fromBinary(ProduceRequestSchema, bytes);
  assert.equal(message.log, "orders");
  assert.equal(message.producerId, 2n ** 63n + 5n);
  assert.equal(message.sequence, 9n);
  assert.deepEqual(message.records.map((record) => [...record.value]), [
    [7],
    [],
  ]);
});

Deno.test("encodeProduceResponse() and its decoder agree with the generated code", async () => {
  await fc.assert(
    fc.property(
      numbers,
      fc.integer({ min: 1, max: 1e6 }),
      fc.nat(999),
      (offset, count, partition) => {
        const bytes = encodeProduceResponse({ offset, count, partition });
        const message = fromBinary(ProduceResponseSchema, bytes);
        assert.equal(message.offset, BigInt(offset));
        assert.equal(Math.max(1, message.count), count);
        assert.equal(message.partition, partition);
        assert.deepEqual(decodeProduceResponse(bytes), {
          offset,
          count,
          partition,
        });
      },
    ),
  );
});

Deno.test("encodeConsumeRequest() and its decoder agree with the generated code", () => {
  const request = {
    offset: 5_000_000_000,
    log: "orders",
    batchBytesMax: 65_536,
    stopsAtEnd: true,
    start: "tail",
    consistency: "linearizable",
    appendTimes: "all",
  } as const;
  const bytes = encodeConsumeRequest(request);
  const message = fromBinary(ConsumeRequestSchema, bytes);
  assert.equal(message.offset, 5_000_000_000n);
  assert.equal(message.log, "orders");
  assert.equal(message.batchBytesMax, 65_536);
  assert.equal(message.atEnd, AtEnd.STOP);
  assert.equal(message.start, Start.TAIL);
  assert.equal(message.consistency, Consistency.LINEARIZABLE);
  assert.equal(message.allAppendTimes, true);
  assert.deepEqual(decodeConsumeRequest(bytes), request);
});

Deno.test("prependConsumeHead() produces a message that both decoders read", async () => {
  await fc.assert(
    fc.property(numbers, numbers, fc.array(values), (base, time, values) => {
      const records = encodeValues(values);
      const buffer = new Uint8Array(CONSUME_HEAD_SIZE_MAX + records.length);
      buffer.set(records, CONSUME_HEAD_SIZE_MAX);
      const head = {
        baseOffset: base,
        count: values.length,
        appendTimeMs: time,
        nextOffset: base,
      };
      const start = prependConsumeHead(buffer, {
        ...head,
        recordsStart: CONSUME_HEAD_SIZE_MAX,
      });
      const bytes = buffer.subarray(start);
      const message = fromBinary(ConsumeResponseSchema, bytes);
      assert.equal(message.baseOffset, BigInt(base));
      assert.equal(message.appendTimeMs, BigInt(time));
      assert.equal(message.records.length, values.length);
      assert.deepEqual(decodeConsumeBatch(bytes), { ...head, records });
    }),
  );
});

Deno.test("encodeConsumeRecord() puts the record in field 2 with its offset", () => {
  const record = toBinary(
    RecordSchema,
    create(RecordSchema, { value: Uint8Array.of(9), key: Uint8Array.of(8) }),
  );
  const bytes = encodeConsumeRecord({ record, offset: 300 });
  assert.equal(bytes[0], 2 * 8 + 2);
  const message = fromBinary(ConsumeResponseSchema, bytes);
  assert.deepEqual([...message.record?.value ?? []], [9]);
  assert.deepEqual([...message.record?.key ?? []], [8]);
  assert.equal(message.record?.offset, 300n);
  assert.equal(message.record?.term, 0n);
});

Deno.test("decodeProduceRequest() either decodes a corrupted request or throws invalid_argument", async () => {
  const bytes = encodeProduceRequest({
    log: "orders",
    records: encodeValues([Uint8Array.of(1, 2, 3, 4)]),
    producerId: 77n,
    sequence: 3,
  });
  await fc.assert(
    fc.property(fc.nat(bytes.length - 1), fc.nat(255), (at, value) => {
      const damaged = bytes.slice();
      damaged[at] = value;
      try {
        decodeProduceRequest(damaged);
      } catch (error) {
        assert.equal((error as { code?: string }).code, "invalid_argument");
      }
    }),
    { numRuns: 2_000 },
  );
});

function encodeValues(values: readonly Uint8Array[]): Uint8Array {
  return toBinary(
    ProduceRequestSchema,
    create(ProduceRequestSchema, {
      records: values.map((value) => ({ value })),
    }),
  );
}

Deno.test("decodeProduceRequest() reuses the last name only if the bytes are the same", () => {
  const request = { log: "x", producerId: 0n, sequence: 0 };
  const [tag] = encodeProduceRequest(request);
  const decode = (...bytes: number[]) =>
    decodeProduceRequest(Uint8Array.of(tag, ...bytes)).log;
  assert.equal(decode(2, 0x61, 0x62), "ab");
  assert.equal(decode(2, 0x61, 0x62), "ab");
  assert.throws(() => decode(2, 0x61), { code: "invalid_argument" });
  assert.equal(decode(2, 0x61, 0x63), "ac");
  assert.equal(decode(1, 0x61), "a");
  assert.equal(decode(2, 0xc3, 0xa9), "\u00e9");
  assert.throws(() => decode(1, 0xe9), { code: "invalid_argument" });
});

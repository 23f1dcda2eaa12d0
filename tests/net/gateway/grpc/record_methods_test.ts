// Tests the methods of log.v1.Log on one node. "Reference" is the Go server of
// the book "Distributed Services with Go". Some test names cite its tests and
// known defects.

import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { ProglogError } from "../../../../core/errors.ts";
import { RECORD_BYTES_DEFAULT } from "../../../../core/limits.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { CHECK_INTERVAL_MS } from "../../../../net/protocol/grpc/connection_host.ts";
import { StatusError } from "../../../../net/protocol/grpc/status.ts";
import {
  ConsumeRequestSchema,
  ConsumeResponseSchema,
  GetServersResponseSchema,
  ProduceRequestSchema,
  ProduceResponseSchema,
} from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { decodeConsumeBatch } from "../../../../net/rpc/log_messages.ts";
import { fromStatusError } from "../../../../net/rpc/error_status.ts";
import {
  type LogService,
  makeLogService,
  untilLeader,
} from "../../../support/log_service.ts";

const text = new TextEncoder();

Deno.test("Produce and Consume round-trip a record, its value and offset (reference: TestServer/produce consume)", async () => {
  const service = await makeLogService();
  const { offset } = await produce(service, { record: textRecord("hello") });
  assert.equal(offset, 0n);
  const { record } = await consume(service, { offset: 0n });
  assert.equal(new TextDecoder().decode(record?.value), "hello");
  assert.equal(record?.offset, 0n);
  assert.equal(record?.term, 0n);
});

Deno.test("ProduceStream and ConsumeStream carry records in order (reference: TestServer/stream)", async () => {
  const service = await makeLogService();
  const { requests, responses } = service.pair.client.bidi(
    "/log.v1.Log/ProduceStream",
  );
  for (const value of ["first", "second"]) {
    requests.send(produceRequest({ record: textRecord(value) }));
  }
  requests.end();
  const offsets: bigint[] = [];
  for await (const response of responses) {
    offsets.push(fromBinary(ProduceResponseSchema, response).offset);
  }
  assert.deepEqual(offsets, [0n, 1n]);
  const stream = service.pair.client.serverStream(
    "/log.v1.Log/ConsumeStream",
    consumeRequest({ offset: 0n, atEnd: 1 }),
  );
  const values: string[] = [];
  for await (const message of stream) {
    const { record } = fromBinary(ConsumeResponseSchema, message);
    values.push(new TextDecoder().decode(record?.value));
  }
  assert.deepEqual(values, ["first", "second"]);
});

Deno.test("Consume past the end is OUT_OF_RANGE and names the bounds (reference: TestServer/past boundary)", async () => {
  const service = await makeLogService();
  await produce(service, { record: textRecord("only") });
  const status = await expectFailure(consume(service, { offset: 7n }));
  assert.equal(status.code, 11);
  assert.match(
    status.message,
    /^offset out of range: 7 \(the partition has 0 to 0\)/,
  );
  const error = fromStatusError(status);
  assert.equal(error.code, "offset_out_of_range");
  assert.deepEqual(error.details, {
    offset: "7",
    lowest_offset: "0",
    highest_offset: "0",
  });
});

Deno.test("Produce without permission is PERMISSION_DENIED (reference: TestServer/unauthorized)", async () => {
  const service = await makeLogService();
  service.policy.forbid("produce");
  const status = await expectFailure(
    produce(service, { record: textRecord("x") }),
  );
  assert.equal(status.code, 7);
  assert.equal(status.message, "root not permitted to produce to default");
});

Deno.test("Produce without a record is INVALID_ARGUMENT and leaves the log usable (reference defect 13)", async () => {
  const service = await makeLogService();
  const status = await expectFailure(produce(service, {}));
  assert.equal(status.code, 3);
  assert.match(status.message, /has no record/);
  assert.equal(
    (await produce(service, { record: textRecord("x") })).offset,
    0n,
  );
});

Deno.test("Produce to an unknown log is NOT_FOUND and names it", async () => {
  const service = await makeLogService();
  const status = await expectFailure(
    produce(service, { log: "orders", record: textRecord("x") }),
  );
  assert.equal(status.code, 5);
  assert.match(status.message, /"orders"/);
});

Deno.test("Produce of damaged record bytes is INVALID_ARGUMENT and names the byte", async () => {
  const service = await makeLogService();
  const call = service.pair.client.unary(
    "/log.v1.Log/Produce",
    // One record whose value declares 5 bytes but has only 1.
    Uint8Array.of(0x5a, 0x03, 0x0a, 0x05, 0x01),
  );
  const status = await expectFailure(call);
  assert.equal(status.code, 3);
  assert.match(status.message, /damaged at byte/);
});

Deno.test("Produce ignores offset and term in records, as the reference does", async () => {
  const service = await makeLogService();
  const record = { ...textRecord("again"), offset: 99n, term: 99n };
  const { offset } = await produce(service, { record });
  assert.equal(offset, 0n);
  const consumed = await consume(service, { offset: 0n });
  assert.equal(consumed.record?.offset, 0n);
  assert.equal(consumed.record?.term, 0n);
  assert.deepEqual(consumed.record?.value, record.value);
});

Deno.test("Produce of many records is one atomic batch that keeps keys, headers and times", async () => {
  const service = await makeLogService();
  const records = [
    textRecord("a"),
    {
      ...textRecord("b"),
      key: text.encode("key"),
      headers: [{ name: "h", value: text.encode("v") }],
      timestampMs: 1_234n,
    },
  ];
  const response = await produce(service, { records });
  assert.equal(response.offset, 0n);
  assert.equal(response.count, 2);
  const batch = await consume(service, { offset: 0n, batchBytesMax: 1_000 });
  assert.equal(batch.baseOffset, 0n);
  assert.equal(batch.count, 2);
  assert.equal(batch.records[1]?.timestampMs, 1_234n);
  assert.equal(batch.records[1]?.headers[0]?.name, "h");
  assert.equal(new TextDecoder().decode(batch.records[1]?.key), "key");
});

Deno.test("Produce with a repeated sequence appends once and returns the original offset", async () => {
  const service = await makeLogService();
  const request = { record: textRecord("once"), producerId: 7n, sequence: 1n };
  const first = produce(service, request);
  const duplicate = produce(service, request);
  assert.equal((await first).offset, 0n);
  assert.equal((await duplicate).offset, 0n);
  assert.equal((await produce(service, request)).offset, 0n);
  assert.equal(service.log.stableOffset, 1);
});

Deno.test("Produce that skips a sequence is ABORTED and names the expected one", async () => {
  const service = await makeLogService();
  const record = textRecord("x");
  await produce(service, { record, producerId: 7n, sequence: 1n });
  const status = await expectFailure(
    produce(service, { record, producerId: 7n, sequence: 3n }),
  );
  assert.equal(status.code, 10);
  assert.match(status.message, /: expected sequence 2/);
});

Deno.test("idempotency keys survive a power loss", async () => {
  const service = await makeLogService();
  const request = { record: textRecord("once"), producerId: 7n, sequence: 1n };
  await produce(service, request);
  service.disk.crash({ nextU32: () => 0 });
  const reopened = await makeLogService(service.disk);
  assert.equal((await produce(reopened, request)).offset, 0n);
  assert.equal(reopened.log.stableOffset, 1);
});

Deno.test("Produce on a full disk is UNAVAILABLE, reads continue, and appends resume when there is space", async () => {
  const service = await makeLogService();
  await produce(service, { record: textRecord("before") });
  service.disk.capacityBytes = 0;
  const status = await expectFailure(
    produce(service, { record: textRecord("no") }),
  );
  assert.equal(status.code, 14);
  assert.equal(fromStatusError(status).code, "disk_full");
  assert.equal((await consume(service, { offset: 0n })).record?.offset, 0n);
  service.disk.capacityBytes = Infinity;
  await untilLeader(service);
  const after = await produce(service, { record: textRecord("after") });
  assert.equal(after.offset, 1n);
});

Deno.test("ProduceStream reports a failure while the client is waiting for a response", async () => {
  const service = await makeLogService();
  service.disk.capacityBytes = 0;
  const { requests, responses } = service.pair.client.bidi(
    "/log.v1.Log/ProduceStream",
  );
  requests.send(produceRequest({ record: textRecord("no") }));
  const status = await expectFailure(responses.next());
  assert.equal(fromStatusError(status).code, "disk_full");
});

Deno.test("an acknowledgement waits for the sync of its record", async () => {
  const service = await makeLogService();
  const sync = Promise.withResolvers<void>();
  service.disk.beforeSync = () => sync.promise;
  let isAcknowledged = false;
  const produced = produce(service, { record: textRecord("x") }).then(() =>
    isAcknowledged = true
  );
  await turns(50);
  assert.equal(isAcknowledged, false);
  assert.equal(service.log.stableOffset, 0, "readable before it is durable");
  sync.resolve();
  await produced;
});

Deno.test("ConsumeStream waits at the end of the log and is woken by an append (reference defect 15)", async () => {
  const service = await makeLogService();
  const stream = service.pair.client.serverStream(
    "/log.v1.Log/ConsumeStream",
    consumeRequest({ offset: 0n, batchBytesMax: 1_000 }),
  );
  const position = await stream.next();
  assert.equal(decodeConsumeBatch(position.value ?? new Uint8Array()).count, 0);
  const next = stream.next();
  await turns(50);
  // Let the connection's one-time check for incomplete requests run.
  service.pair.time.advance(CHECK_INTERVAL_MS);
  await turns(50);
  assert.equal(service.pair.time.timerCount, 0, "a waiting consumer polls");
  await produce(service, { record: textRecord("live") });
  const { value } = await next;
  assert.equal(decodeConsumeBatch(value ?? new Uint8Array()).count, 1);
  await stream.return?.();
});

Deno.test("ConsumeStream with AT_END_STOP ends at the end of the log as it was", async () => {
  const service = await makeLogService();
  await produce(service, { records: [textRecord("a"), textRecord("b")] });
  const stream = service.pair.client.serverStream(
    "/log.v1.Log/ConsumeStream",
    consumeRequest({ offset: 1n, batchBytesMax: 1_000, atEnd: 1 }),
  );
  const batches = [];
  for await (const message of stream) batches.push(decodeConsumeBatch(message));
  assert.equal(batches.length, 1);
  assert.equal(batches[0]?.baseOffset, 1);
  assert.deepEqual(
    batches[0]?.records,
    encodeRecords([{ value: text.encode("b") }]),
  );
});

Deno.test("ConsumeStream ends with PERMISSION_DENIED when the permission is revoked", async () => {
  const service = await makeLogService();
  await produce(service, { record: textRecord("a") });
  const stream = service.pair.client.serverStream(
    "/log.v1.Log/ConsumeStream",
    consumeRequest({ offset: 0n, batchBytesMax: 1_000 }),
  );
  await stream.next();
  service.policy.forbid("consume");
  await produce(service, { record: textRecord("b") });
  assert.equal((await expectFailure(stream.next())).code, 7);
});

Deno.test("ConsumeStream starts at the position that `start` selects", async () => {
  const service = await makeLogService();
  const records = ["a", "b", "c", "d"].map(textRecord);
  await produce(service, { records });
  const first = async (
    request: MessageInitShape<typeof ConsumeRequestSchema>,
  ) => {
    const stream = service.pair.client.serverStream(
      "/log.v1.Log/ConsumeStream",
      consumeRequest({ ...request, batchBytesMax: 1_000, atEnd: 1 }),
    );
    const { value } = await stream.next();
    return value === undefined ? "end" : decodeConsumeBatch(value).baseOffset;
  };
  assert.equal(await first({ start: 1 }), 0);
  assert.equal(await first({ start: 2 }), "end");
  assert.equal(await first({ start: 3, offset: 3n }), 1);
  assert.equal(await first({ start: 3, offset: 300n }), 0);
  assert.equal(await first({ start: 4, offset: 0n }), 0);
});

Deno.test("GetServers lists this node as the leader", async () => {
  const { pair } = await makeLogService();
  const response = await pair.client.unary(
    "/log.v1.Log/GetServers",
    new Uint8Array(),
  );
  const { servers } = fromBinary(GetServersResponseSchema, response);
  assert.deepEqual(
    servers.map(({ id, rpcAddr, isLeader }) => ({ id, rpcAddr, isLeader })),
    [{ id: "one", rpcAddr: "127.0.0.1:8400", isLeader: true }],
  );
});

Deno.test("status details carry the reference's LocalizedMessage and our ErrorInfo", async () => {
  const service = await makeLogService();
  const status = await expectFailure(consume(service, { offset: 1n }));
  const details = new TextDecoder().decode(status.details);
  assert.match(details, /google\.rpc\.LocalizedMessage/);
  assert.match(details, /The requested offset is outside of the log: 1/);
  assert.match(details, /google\.rpc\.ErrorInfo/);
  assert.ok(fromStatusError(status) instanceof ProglogError);
});

function textRecord(value: string) {
  return { value: text.encode(value) };
}

function produceRequest(
  request: MessageInitShape<typeof ProduceRequestSchema>,
): Uint8Array {
  return toBinary(ProduceRequestSchema, create(ProduceRequestSchema, request));
}

function consumeRequest(
  request: MessageInitShape<typeof ConsumeRequestSchema>,
): Uint8Array {
  return toBinary(ConsumeRequestSchema, create(ConsumeRequestSchema, request));
}

async function produce(
  { pair }: LogService,
  request: MessageInitShape<typeof ProduceRequestSchema>,
) {
  const response = await pair.client.unary(
    "/log.v1.Log/Produce",
    produceRequest(request),
  );
  return fromBinary(ProduceResponseSchema, response);
}

async function consume(
  { pair }: LogService,
  request: MessageInitShape<typeof ConsumeRequestSchema>,
) {
  const response = await pair.client.unary(
    "/log.v1.Log/Consume",
    consumeRequest(request),
  );
  return fromBinary(ConsumeResponseSchema, response);
}

async function expectFailure(call: Promise<unknown>): Promise<StatusError> {
  try {
    await call;
  } catch (error) {
    if (error instanceof StatusError) return error;
    throw error;
  }
  throw new Error("The call did not fail");
}

async function turns(count: number): Promise<void> {
  for (let n = 0; n < count; n++) await Promise.resolve();
}

Deno.test("the largest record fits the default 4 MiB limit of gRPC clients, and a larger one is rejected", async () => {
  const service = await makeLogService();
  const largest = new Uint8Array(RECORD_BYTES_DEFAULT - 10);
  await produce(service, { record: { ...textRecord(""), value: largest } });
  for (const batchBytesMax of [0, 1, 1_000_000]) {
    const { record, count } = await consume(service, {
      offset: 0n,
      batchBytesMax,
    });
    assert.equal(record?.value.length ?? largest.length, largest.length);
    assert.equal(count, batchBytesMax === 0 ? 0 : 1);
  }
  const larger = new Uint8Array(RECORD_BYTES_DEFAULT);
  await assert.rejects(
    produce(service, { record: { ...textRecord(""), value: larger } }),
    {
      code: 8,
      message: /4193290 bytes.* 4193280.* --record-bytes-max/,
    },
  );
});

Deno.test("ConsumeStream splits batches to the requested size, each with its base offset", async () => {
  const service = await makeLogService();
  const records = Array.from({ length: 300 }, (_, n) => textRecord(`r${n}`));
  await produce(service, { records });
  for (const batchBytesMax of [1, 20, 700]) {
    let next = 0;
    const messages = service.pair.client.serverStream(
      "/log.v1.Log/ConsumeStream",
      consumeRequest({ offset: 0n, batchBytesMax, atEnd: 1 }),
    );
    for await (const message of messages) {
      const batch = decodeConsumeBatch(message);
      assert.equal(batch.baseOffset, next);
      assert.ok(batch.count === 1 || batch.records.length <= batchBytesMax);
      const values = decodeRecords(batch.records).map(({ value }) => value);
      assert.equal(values.length, batch.count);
      assert.deepEqual(values[0], text.encode(`r${next}`));
      next += batch.count;
    }
    assert.equal(next, records.length);
  }
});

/** Tests reads on a follower that lacks the newest records or logs. */
import assert from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { ProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { STATUS, StatusError } from "../../../net/protocol/grpc/status.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
  encodeProduceRequest,
} from "../../../net/rpc/log_messages.ts";
import {
  AtEnd,
  ConsumeRequestSchema,
} from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import { createTestCall } from "../../support/test_service.ts";

/**
 * Appends three records. Follower b has only the first until it passes a read
 * barrier.
 */
async function laggingFollower() {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  for (let n = 0; n < 3; n++) {
    await client.unary(
      "/log.v1.Log/Produce",
      encodeProduceRequest({
        log: "",
        records: encodeRecords([{ value: Uint8Array.of(n) }]),
        producerId: 0n,
        sequence: 0,
      }),
    );
  }
  const b = cluster.node("b");
  let barrierCount = 0;
  b.lagsAt = 1;
  b.readBarrier = () => {
    barrierCount += 1;
    b.lagsAt = Infinity;
    return Promise.resolve();
  };
  return { b, client, barrierCount: () => barrierCount };
}

function consumeFrom(offset: number, log = ""): Uint8Array {
  return encodeConsumeRequest({
    offset,
    log,
    batchBytesMax: 1_000,
    stopsAtEnd: true,
    start: "offset",
    consistency: "local",
  });
}

async function statusCode(response: Promise<unknown>): Promise<number> {
  try {
    await response;
    return STATUS.OK;
  } catch (error) {
    assert.ok(error instanceof StatusError, String(error));
    return error.code;
  }
}

Deno.test("Consume on a lagging follower waits for a record that the leader has", async () => {
  const { client, barrierCount } = await laggingFollower();
  const path = "/log.v1.Log/Consume";
  const present = await client.unary(path, consumeFrom(0));
  assert.equal(decodeConsumeBatch(present).baseOffset, 0);
  assert.equal(barrierCount(), 0);
  const lacking = await client.unary(path, consumeFrom(2));
  assert.equal(decodeConsumeBatch(lacking).baseOffset, 2);
  assert.equal(await statusCode(client.unary(path, consumeFrom(3))), 11);
});

Deno.test("a read without a consistency sees every acknowledged record, after one barrier", async () => {
  const { client, barrierCount } = await laggingFollower();
  const request = toBinary(
    ConsumeRequestSchema,
    create(ConsumeRequestSchema, { batchBytesMax: 1, atEnd: AtEnd.STOP }),
  );
  const batches = await Array.fromAsync(
    client.serverStream("/log.v1.Log/ConsumeStream", request),
    decodeConsumeBatch,
  );
  assert.equal(batches.reduce((sum, { count }) => sum + count, 0), 3);
  assert.equal(barrierCount(), 1);
});

Deno.test("ConsumeStream on a lagging follower resumes at an offset that another server reached", async () => {
  const { client } = await laggingFollower();
  const path = "/log.v1.Log/ConsumeStream";
  const messages = await Array.fromAsync(
    client.serverStream(path, consumeFrom(2)),
  );
  assert.deepEqual(
    messages.map((message) => decodeConsumeBatch(message).baseOffset),
    [2],
  );
  const beyond = Array.fromAsync(client.serverStream(path, consumeFrom(4)));
  assert.equal(await statusCode(beyond), STATUS.OUT_OF_RANGE);
});

Deno.test("a follower without a leader returns UNAVAILABLE instead of OUT_OF_RANGE", async () => {
  const { b, client } = await laggingFollower();
  b.readBarrier = () =>
    Promise.reject(new ProglogError("unavailable", "no leader answers"));
  const consume = client.unary("/log.v1.Log/Consume", consumeFrom(2));
  assert.equal(await statusCode(consume), STATUS.UNAVAILABLE);
});

Deno.test("a follower can write to and read from a new log that it does not know yet", async () => {
  const { b, client } = await laggingFollower();
  b.unknownLog = "new";
  const produced = client.unary(
    "/log.v1.Log/Produce",
    encodeProduceRequest({
      log: "new",
      records: encodeRecords([{ value: Uint8Array.of(7) }]),
      producerId: 0n,
      sequence: 0,
    }),
  );
  assert.equal(await statusCode(produced), STATUS.OK);
  b.readBarrier = () => {
    b.unknownLog = undefined;
    b.lagsAt = Infinity;
    return Promise.resolve();
  };
  const consumed = client.unary("/log.v1.Log/Consume", consumeFrom(0, "new"));
  assert.equal(await statusCode(consumed), STATUS.OK);
  b.unknownLog = "none";
  b.readBarrier = () => Promise.resolve();
  const none = client.unary("/log.v1.Log/Consume", consumeFrom(0, "none"));
  assert.equal(await statusCode(none), STATUS.NOT_FOUND);
});

Deno.test("a follower forwards a cursor request for a log that it does not know yet", async () => {
  const cluster = new MemoryCluster();
  const follower = cluster.node("b");
  follower.unknownLog = "new";
  const request = { log: "new", name: "reader" };
  // The fake leader has no such cursor either.
  await assert.rejects(
    follower.service.cursors.get(createTestCall(), request),
    { code: "not_found" },
  );
  assert.deepEqual(cluster.node("a").calls, [
    "/proglog.v1.Consumers/GetCursor",
  ]);
});

Deno.test("a linearizable read without a quorum names the unreachable voters, and the local read", async () => {
  const { b, client } = await laggingFollower();
  b.missingVoters =
    "1 of 3 voters can be reached and 2 are needed; unreachable: a, c";
  b.readBarrier = () =>
    Promise.reject(new ProglogError("unavailable", "no leader answers"));
  const request = encodeConsumeRequest({
    offset: 0,
    log: "",
    batchBytesMax: 1_000,
    stopsAtEnd: true,
    start: "offset",
    consistency: "linearizable",
  });
  await assert.rejects(
    client.unary("/log.v1.Log/Consume", request),
    new RegExp(`: ${b.missingVoters}; .*consistency "local"`),
  );
});

Deno.test("a log that is deleted during the read barrier is NOT_FOUND, not empty", async () => {
  const { b, client } = await laggingFollower();
  b.readBarrier = () => {
    b.unknownLog = "old";
    return Promise.resolve();
  };
  const request = encodeConsumeRequest({
    offset: 0,
    log: "old",
    batchBytesMax: 1_000,
    stopsAtEnd: true,
    start: "earliest",
    consistency: "linearizable",
  });
  const single = client.unary("/log.v1.Log/Consume", request);
  assert.equal(await statusCode(single), STATUS.NOT_FOUND);
  b.unknownLog = undefined;
  const stream = client.serverStream("/log.v1.Log/ConsumeStream", request);
  assert.equal(await statusCode(Array.fromAsync(stream)), STATUS.NOT_FOUND);
});

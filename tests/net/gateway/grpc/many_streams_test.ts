/** Tests unary calls on a connection that has thousands of open streams. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
  encodeProduceRequest,
} from "../../../../net/rpc/log_messages.ts";
import { CLIENT, MemoryCluster } from "../../../support/memory_cluster.ts";

/**
 * The number of streams. It is one below a connection's limit of 4,096 calls.
 */
const STREAMS = 4_095;
const CALLS = 4;

const follow = encodeConsumeRequest({
  log: "",
  start: "earliest",
  offset: 0,
  batchBytesMax: 1_024,
  stopsAtEnd: false,
  consistency: "local",
});
const write = encodeProduceRequest({
  log: "",
  records: encodeRecords([{ value: Uint8Array.of(1) }]),
  producerId: 0n,
  sequence: 0,
});

Deno.test("unary calls and waiting streams both make progress on a nearly full connection", async () => {
  const cluster = new MemoryCluster(["a"]);
  const { client, close } = await cluster.node("a").dial(CLIENT);
  const streams = Array.from(
    { length: STREAMS },
    () => client.serverStream("/log.v1.Log/ConsumeStream", follow, {}),
  );
  const next = async (stream: AsyncIterator<Uint8Array>) => {
    const { value } = await stream.next();
    return decodeConsumeBatch(value);
  };
  const positions = await Promise.all(streams.map(next));
  assert.ok(
    positions.every(({ count }) => count === 0),
    "Every stream must start by waiting for records",
  );
  const first = client.unary("/log.v1.Log/Produce", write);
  const calls = Array.from(
    { length: CALLS },
    () => client.unary("/log.v1.Log/Produce", write),
  );
  await first;
  const batches = await Promise.all(streams.map(next));
  assert.ok(batches.every(({ baseOffset }) => baseOffset === 0));
  await Promise.all(calls);
  assert.equal(cluster.appended.length, CALLS + 1);
  close();
  await Promise.allSettled(streams.map((stream) => stream.next()));
});

/** Tests what a follower sends to the leader, and what it passes back. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import {
  asProglogError,
  tryToStatusError,
} from "../../../../net/rpc/error_status.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { encodeProduceRequest } from "../../../../net/rpc/log_messages.ts";
import { encode, methodPath } from "../../../../net/rpc/protobuf.ts";
import { makeGrpcPair } from "../../../support/grpc_pair.ts";
import { CLIENT, MemoryCluster } from "../../../support/memory_cluster.ts";
import { createTestCall } from "../../../support/test_service.ts";

/** Field 1000 with the value 7, which no message of this version has. */
const UNKNOWN_FIELD = Uint8Array.of(0xc0, 0x3e, 7);
const UINT64_MAX = 2n ** 64n - 1n;
/** A request of an idempotent producer, which a follower does not batch. */
const PRODUCE = encodeProduceRequest({
  log: "",
  records: encodeRecords([{ value: Uint8Array.of(1) }]),
  producerId: 7n,
  sequence: 1,
});

/** Returns a follower whose leader serves only `method`, with `handler`. */
function createFollower(method, handler) {
  const cluster = new MemoryCluster();
  cluster.node("a").dial = () => {
    const methods = new Map([[methodPath(method), handler]]);
    const { client } = makeGrpcPair({
      methods,
      mapError: tryToStatusError,
      world: cluster.time,
    });
    return Promise.resolve({ client, close: () => undefined });
  };
  return cluster.node("b");
}

/** Sends one request, and returns the first response. */
async function exchange(client, method, request): Promise<Uint8Array> {
  const path = methodPath(method);
  if (method.methodKind === "unary") return await client.unary(path, request);
  const { requests, responses } = client.bidi(path);
  requests.send(request);
  requests.end();
  return (await Array.fromAsync<Uint8Array>(responses))[0]!;
}

const withFields = (method, fields) => [method, encode(method.input, fields)];

const REQUESTS = [
  [Log.method.produce, PRODUCE],
  [Log.method.produceStream, PRODUCE],
  withFields(Logs.method.alter, {
    name: "a",
    settings: { retentionBytes: UINT64_MAX },
  }),
  withFields(Consumers.method.commit, { log: "a", nextOffset: UINT64_MAX }),
  withFields(Consumers.method.subscribe, { open: { log: "a" } }),
  withFields(Queues.method.takeJobs, { options: { log: "a" } }),
  // No version has outcome 99 yet.
  withFields(Queues.method.settleJobs, { results: [{ outcome: 99 }] }),
  withFields(Queues.method.work, {
    open: { options: { log: "a" } },
    results: [{ outcome: 99 }],
  }),
];

for (const [method, knownFields] of REQUESTS) {
  Deno.test(`a follower forwards unknown fields of ${method.name} in both directions`, async () => {
    const received: Uint8Array[] = [];
    const respond = (request) => {
      received.push(request.slice());
      return UNKNOWN_FIELD.slice();
    };
    const follower = createFollower(
      method,
      method.methodKind === "unary" ? { kind: "unary", handle: respond } : {
        kind: "bidi",
        handle: async (requests, sink) => {
          for await (const request of requests) sink.send(respond(request));
        },
      },
    );
    const { client } = await follower.dial(CLIENT);
    const request = concatBytes([knownFields, UNKNOWN_FIELD]);
    const response = await exchange(client, method, request.slice());
    assert.deepEqual(received, [request]);
    assert.deepEqual(new Uint8Array(response), UNKNOWN_FIELD);
  });
}

Deno.test("a relayed stream ends with the leader's error, after its responses", async () => {
  const { subscribe } = Consumers.method;
  const error = {
    code: "fenced",
    message: "The lease has ended",
    details: { cursor: "reader" },
  } as const;
  const follower = createFollower(subscribe, {
    kind: "bidi",
    handle: (_, sink) => {
      sink.send(UNKNOWN_FIELD.slice());
      return Promise.reject(new ProglogError(error.code, error.message, error));
    },
  });
  const { client } = await follower.dial(CLIENT);
  const { requests, responses } = client.bidi(methodPath(subscribe));
  requests.send(encode(subscribe.input, { open: { log: "a" } }));
  assert.equal((await responses.next()).done, false);
  await assert.rejects(
    responses.next().catch((status) => Promise.reject(asProglogError(status))),
    error,
  );
});

Deno.test("the span of a forwarded call ends once if the response is malformed", async () => {
  const follower = createFollower(Logs.method.describe, {
    kind: "unary",
    handle: () => Uint8Array.of(0xff),
  });
  let endCount = 0;
  const span = {
    traceparent: `00-${"1".repeat(32)}-${"1".repeat(16)}-01`,
    annotate: () => undefined,
    end: () => void (endCount += 1),
  };
  const call = createTestCall({ trace: { begin: () => span } as never });
  await assert.rejects(follower.service.logs.describe(call, { name: "a" }), {
    code: "corrupt",
  });
  assert.equal(endCount, 1);
});

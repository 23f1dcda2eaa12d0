/**
 * Tests how a follower forwards writes to the leader, in an in-memory cluster
 * of two nodes.
 */
import assert from "node:assert/strict";
import { ProglogError, unknownOutcomeError } from "../../../../core/errors.ts";
import { RetryState } from "../../../../net/service/requests/retries.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import type { GrpcClient } from "../../../../net/protocol/grpc/grpc_client.ts";
import { Metadata } from "../../../../net/protocol/grpc/metadata.ts";
import { STATUS, StatusError } from "../../../../net/protocol/grpc/status.ts";
import type { Forwarder } from "../../../../net/service/requests/forward.ts";
import { ProducePipeline } from "../../../../net/service/records/produce_pipeline.ts";
import type { ProduceResponse } from "../../../../net/service/types.ts";
import { createTestCall } from "../../../support/test_service.ts";
import {
  decodeProduceRequest,
  decodeProduceResponse,
  encodeConsumeRequest,
  encodeProduceRequest,
} from "../../../../net/rpc/log_messages.ts";
import { fromStatusError } from "../../../../net/rpc/error_status.ts";
import {
  CLIENT,
  MemoryCluster,
  PEER,
} from "../../../support/memory_cluster.ts";

const PRODUCE = "/log.v1.Log/Produce";
const PRODUCE_STREAM = "/log.v1.Log/ProduceStream";
function request(sequence = 0, log = ""): Uint8Array {
  return encodeProduceRequest({
    log,
    records: encodeRecords([{ value: Uint8Array.of(1) }]),
    producerId: sequence === 0 ? 0n : 7n,
    sequence,
  });
}

async function produce(
  client: GrpcClient,
  message: Uint8Array,
  metadata = new Metadata(),
): Promise<number> {
  const response = await client.unary(PRODUCE, message, { metadata });
  return decodeProduceResponse(response).offset;
}

async function expectFailure(promise: Promise<unknown>): Promise<StatusError> {
  try {
    await promise;
  } catch (error) {
    assert.ok(error instanceof StatusError, String(error));
    return error;
  }
  return assert.fail("The call did not fail");
}

/** A sink whose next response can be awaited. */
class ResponseQueue {
  #next = Promise.withResolvers<ProduceResponse>();

  next(): Promise<ProduceResponse> {
    return this.#next.promise;
  }

  send(responses: readonly ProduceResponse[]): boolean {
    for (const response of responses) {
      this.#next.resolve(response);
      this.#next = Promise.withResolvers();
    }
    return true;
  }

  drained(): Promise<void> {
    return Promise.resolve();
  }
}

/** Fails if the response never arrives. The deadline only detects a hang. */
async function withinDeadline<T>(
  response: Promise<T>,
  when: string,
): Promise<T> {
  let cancel: () => void = () => undefined;
  const timeout = new Promise<never>((_, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`No response ${when}`)),
      10_000,
    );
    cancel = () => clearTimeout(timer);
  });
  try {
    return await Promise.race([response, timeout]);
  } finally {
    cancel();
  }
}

Deno.test("a follower forwards a write to the leader as the caller's subject", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  assert.equal(await produce(client, request()), 0);
  assert.equal(await produce(client, request()), 1);
  assert.deepEqual(cluster.appended.map(({ by }) => by), ["root", "root"]);
  assert.equal(cluster.node("a").dialCount, 1);
});

Deno.test("concurrent writes are forwarded as one batch, and each gets its own offset", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await Promise.all(TEN.map(() => produce(client, request())));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.node("a").proposalCount, 1);
  assert.equal(cluster.appended.length, 10);
});

Deno.test("writes of different subjects, to different logs, or with a producer ID are not batched", async () => {
  const cluster = new MemoryCluster();
  const b = cluster.node("b");
  const { client } = await b.dial(CLIENT);
  const { client: other } = await b.dial({ ...CLIENT, subject: "other" });
  const calls = [[client], [other], [client, 0, "two"], [client, 1]] as const;
  await Promise.all(
    calls.map(([by, sequence, log]) => produce(by, request(sequence, log))),
  );
  assert.equal(cluster.node("a").proposalCount, 4);
  const subjects = cluster.appended.map(({ by }) => by).sort();
  assert.deepEqual(subjects, ["other", "root", "root", "root"]);
});

Deno.test("a request that only the leader rejects does not fail the rest of its batch", async () => {
  const cluster = new MemoryCluster();
  cluster.node("a").beforePropose = ({ records, count }) => {
    if (count === 1 && records.length < 20) return;
    throw new ProglogError("too_large", "too large", { outcome: "not_done" });
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const long = encodeProduceRequest({
    log: "",
    records: encodeRecords([{ value: new Uint8Array(50) }]),
    producerId: 0n,
    sequence: 0,
  });
  const rejected = expectFailure(produce(client, long));
  const others = TEN.map(() => produce(client, request()));
  assert.equal((await rejected).message, "too large");
  assert.deepEqual((await Promise.all(others)).sort(), TEN.map((n) => n - 1));
});

Deno.test("cancelling a request does not cancel the rest of its batch", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const { client } = await cluster.node("b").dial(CLIENT);
  const cancellation = new AbortController();
  a.afterAppend = () => cancellation.abort();
  const options = { signal: cancellation.signal };
  const cancelled = expectFailure(client.unary(PRODUCE, request(), options));
  const remaining = produce(client, request());
  assert.equal((await cancelled).code, STATUS.CANCELLED);
  assert.equal(await remaining, 1);
});

/**
 * Sends `count` writes `intervalMs` apart through a follower with a slow
 * leader, and returns their latencies.
 */
async function durationsMs(
  { count, intervalMs, deadlineMs, size = 1 }: {
    readonly count: number;
    readonly intervalMs: number;
    readonly deadlineMs?: number;
    readonly size?: number;
  },
): Promise<number[]> {
  const cluster = new MemoryCluster();
  const { time } = cluster;
  cluster.node("a").delayMs = LEADER_DELAY_MS;
  const { client } = await cluster.node("b").dial(CLIENT);
  const message = encodeProduceRequest({
    log: "",
    records: encodeRecords([{ value: new Uint8Array(size) }]),
    producerId: 0n,
    sequence: 0,
  });
  const call = async (n: number) => {
    await new Promise<void>((resolve) => time.after(n * intervalMs, resolve));
    const fromMs = time.monotonicMs();
    await client.unary(PRODUCE, message, {
      ...(deadlineMs !== undefined && { deadlineMs: fromMs + deadlineMs }),
    });
    return time.monotonicMs() - fromMs;
  };
  return await Promise.all(Array.from({ length: count }, (_, n) => call(n)));
}

const LEADER_DELAY_MS = 200;
/**
 * The latency bound: a write may also wait for one batch that is already in
 * flight.
 */
const LATENCY_MAX_MS = 2.2 * LEADER_DELAY_MS;

Deno.test("writes with deadlines do not queue up behind a slow leader", async () => {
  const elapsedMs = await durationsMs({
    count: 100,
    intervalMs: 15,
    deadlineMs: 1_000,
  });
  assert.ok(Math.max(...elapsedMs) <= LATENCY_MAX_MS, `${elapsedMs}`);
});

Deno.test("writes that are too large to batch do not queue up behind a slow leader", async () => {
  const elapsedMs = await durationsMs({
    count: 50,
    intervalMs: 5,
    size: 40_000,
  });
  assert.ok(Math.max(...elapsedMs) <= LATENCY_MAX_MS, `${elapsedMs}`);
});

Deno.test("a client cannot set the on-behalf-of header", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("a").dial(CLIENT);
  const metadata = Metadata.of({ "proglog-on-behalf-of": "admin" });
  await produce(client, request(), metadata);
  assert.equal(cluster.appended[0]?.by, "root");
});

Deno.test("a subject that is not ASCII survives forwarding", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial({
    ...CLIENT,
    subject: "Žofie 100%",
  });
  await produce(client, request());
  assert.equal(cluster.appended[0]?.by, "Žofie 100%");
});

Deno.test("a forwarded write is not forwarded again", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(PEER);
  const metadata = Metadata.of({ "proglog-forwarded": "1" });
  const error = await expectFailure(produce(client, request(), metadata));
  assert.equal(error.message, "b does not lead");
  assert.equal(cluster.node("a").dialCount, 0);
});

Deno.test("a write waits for the election and then goes to the new leader", async () => {
  const cluster = new MemoryCluster();
  cluster.leader = undefined;
  const { client } = await cluster.node("b").dial(CLIENT);
  const response = produce(client, request());
  cluster.time.after(0, () => cluster.leader = "a");
  assert.equal(await response, 0);
});

Deno.test("a write is retried if the leader rejects it after losing leadership", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.beforeAppend = () => {
    cluster.leader = "b";
    throw new ProglogError("not_leader", "lost it");
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  assert.equal(await produce(client, request()), 0);
  assert.deepEqual(cluster.appended.length, 1);
});

Deno.test("a leader that loses leadership forwards what it did not append", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.beforeAppend = () => {
    cluster.leader = "b";
    throw new ProglogError("not_leader", "lost it");
  };
  const { client } = await a.dial(CLIENT);
  assert.equal(await produce(client, request()), 0);
});

Deno.test("a write fails at its deadline if the leader is unreachable", async () => {
  const cluster = new MemoryCluster();
  cluster.node("a").isReachable = false;
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await expectFailure(produce(client, request()));
  assert.equal(error.code, STATUS.UNAVAILABLE);
  assert.equal(cluster.appended.length, 0);
});

Deno.test("a write fails as not done after a second without a leader", async () => {
  for (const sequence of [0, 1]) {
    const cluster = new MemoryCluster();
    cluster.node("b").isCutOff = true;
    const { client } = await cluster.node("b").dial(CLIENT);
    const fromMs = cluster.time.monotonicMs();
    const error = fromStatusError(
      await expectFailure(produce(client, request(sequence))),
    );
    assert.equal(error.code, "not_leader");
    assert.equal(error.outcome, "not_done");
    const elapsedMs = cluster.time.monotonicMs() - fromMs;
    assert.ok(
      elapsedMs >= 1_000 && elapsedMs < 1_100,
      `it took ${elapsedMs} ms`,
    );
  }
});

Deno.test("a write that may have been appended fails as unknown after a second without a leader", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => {
    cluster.leader = undefined;
    a.cut();
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const fromMs = cluster.time.monotonicMs();
  const error = fromStatusError(
    await expectFailure(produce(client, request(1))),
  );
  assert.equal(error.code, "unavailable");
  assert.equal(error.outcome, "unknown");
  const elapsedMs = cluster.time.monotonicMs() - fromMs;
  assert.ok(elapsedMs >= 1_000 && elapsedMs < 1_200, `it took ${elapsedMs} ms`);
});

Deno.test("the leader's error reaches the client unchanged", async () => {
  const cluster = new MemoryCluster();
  cluster.node("a").beforeAppend = () => {
    throw new ProglogError("overloaded", "too much");
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await expectFailure(produce(client, request()));
  assert.equal(error.code, STATUS.RESOURCE_EXHAUSTED);
  assert.equal(error.message, "too much");
});

Deno.test("a write with an unknown outcome is retried only if it has a producer ID", async () => {
  for (const sequence of [0, 1]) {
    const cluster = new MemoryCluster();
    const a = cluster.node("a");
    a.afterAppend = () => {
      a.afterAppend = () => undefined;
      a.cut();
    };
    const { client } = await cluster.node("b").dial(CLIENT);
    const response = produce(client, request(sequence));
    if (sequence === 1) assert.equal(await response, 0);
    else {
      const error = await expectFailure(response);
      assert.equal(error.code, STATUS.UNKNOWN);
      assert.equal(fromStatusError(error).outcome, "unknown");
      assert.match(error.message, /^Outcome unknown: /);
    }
    assert.equal(cluster.appended.length, 1);
  }
});

async function produceStream(
  client: GrpcClient,
  messages: readonly Uint8Array[],
): Promise<number[]> {
  const call = client.bidi(PRODUCE_STREAM);
  for (const message of messages) call.requests.send(message);
  call.requests.end();
  const offsets: number[] = [];
  for await (const response of call.responses) {
    offsets.push(decodeProduceResponse(response).offset);
  }
  return offsets;
}

const TEN = Array.from({ length: 10 }, (_, n) => n + 1);

Deno.test("a follower forwards a stream as one stream, and responds in order", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await produceStream(client, TEN.map(() => request()));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.node("a").dialCount, 1);
  assert.deepEqual(
    new Set(cluster.appended.map(({ by }) => by)),
    new Set(["root"]),
  );
});

Deno.test("a stream that writes to many logs is also forwarded as one stream", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const requests = TEN.map((n) => request(0, `log-${n}`));
  assert.deepEqual(
    await produceStream(client, requests),
    TEN.map((n) => n - 1),
  );
  assert.deepEqual(cluster.node("a").calls, [PRODUCE_STREAM]);
});

for (const [from, to] of [["b", "a"], ["a", "b"]] as const) {
  Deno.test(`a stream follows the leadership from node ${from} to node ${to} without duplicates`, async () => {
    const cluster = new MemoryCluster();
    cluster.leader = from === "a" ? "a" : "b";
    const old = cluster.node(cluster.leader);
    const { client } = await cluster.node("b").dial(CLIENT);
    old.afterAppend = () => {
      if (cluster.appended.length < 4) return;
      old.afterAppend = () => undefined;
      cluster.leader = to;
      throw new ProglogError("unavailable", "lost it", {
        outcome: "unknown",
      });
    };
    const offsets = await produceStream(client, TEN.map((n) => request(n)));
    assert.deepEqual(offsets, TEN.map((n) => n - 1));
    assert.deepEqual(
      cluster.appended.map(({ key }) => key),
      TEN.map((n) => `7/${n}`),
    );
  });
}

Deno.test("a stream continues after the connection to the leader is lost", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => {
    if (cluster.appended.length === 5) a.cut();
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await produceStream(client, TEN.map((n) => request(n)));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.appended.length, 10);
});

for (const name of ["a", "b"]) {
  Deno.test(`node ${name} batches the queued requests of a stream, and responds to each`, async () => {
    const cluster = new MemoryCluster();
    const { client } = await cluster.node(name).dial(CLIENT);
    const messages = TEN.map((n) => request(n === 5 ? n : 0));
    const offsets = await produceStream(client, messages);
    assert.deepEqual(offsets, TEN.map((n) => n - 1));
    const { proposalCount } = cluster.node("a");
    // The request with a producer ID is proposed alone.
    assert.ok(proposalCount >= 3 && proposalCount <= 5, `${proposalCount}`);
  });

  Deno.test(`node ${name} reports the number of an invalid request in a stream, and appends the earlier ones`, async () => {
    const cluster = new MemoryCluster();
    const { client } = await cluster.node(name).dial(CLIENT);
    const bad = encodeProduceRequest({
      log: "",
      records: new Uint8Array(0),
      producerId: 0n,
      sequence: 0,
    });
    const messages = [request(), request(), request(), bad, request()];
    const error = await expectFailure(produceStream(client, messages));
    assert.equal(fromStatusError(error).details["request"], "4");
    assert.ok(cluster.appended.length >= 3);
  });
}

Deno.test("a request gets its response however soon it follows the loss of the connection to the leader", async () => {
  for (let pause = 0; pause < 60; pause++) {
    const cluster = new MemoryCluster();
    const { forwarder } = cluster.node("b").group;
    const sent = new ResponseQueue();
    const options = { sink: sent, bytesMax: 1_000 };
    const stream = new ProducePipeline(forwarder, createTestCall(), options);
    const add = (sequence: number) =>
      stream.add({
        log: "",
        request: decodeProduceRequest(request(sequence)),
        isRepeatable: "yes",
        execute: () => assert.fail("b does not lead"),
      }, 1);
    add(1);
    await sent.next();
    cluster.node("a").cut();
    for (let n = 0; n < pause; n++) await Promise.resolve();
    add(2);
    const response = await withinDeadline(sent.next(), `after ${pause} turns`);
    assert.equal(response.offset, 1);
    stream.close();
  }
});

Deno.test("a stream without a producer ID ends with an unknown outcome if the connection to the leader is lost", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => a.cut();
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await expectFailure(
    produceStream(client, TEN.map(() => request())),
  );
  assert.equal(error.code, STATUS.UNKNOWN);
  assert.match(error.message, /^Outcome unknown: /);
});

Deno.test("a non-idempotent write is not resent when the leader rejects a later one", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const inLog = Promise.withResolvers<void>();
  a.afterAppend = () => {
    // The first request is appended but never acknowledged, and the second is
    // rejected.
    a.beforeAppend = () => {
      cluster.leader = "b";
      inLog.reject(unknownOutcomeError("a lost leadership"));
      throw new ProglogError("not_leader", "lost it", { outcome: "not_done" });
    };
    return inLog.promise;
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await expectFailure(
    produceStream(client, [request(), request(1)]),
  );
  assert.equal(error.code, STATUS.UNKNOWN);
  const reported = fromStatusError(error);
  assert.equal(reported.outcome, "unknown");
  assert.equal(reported.details["request"], "1");
  assert.deepEqual(cluster.appended.map(({ key }) => key), ["none"]);
});

Deno.test("a non-idempotent write that the leader rejected by number is resent to the next leader", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.beforeAppend = () => {
    cluster.leader = "b";
    throw new ProglogError("not_leader", "lost it", { outcome: "not_done" });
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  assert.deepEqual(await produceStream(client, [request()]), [0]);
});

Deno.test("leaderChanged() abandons calls to a former leader that hangs", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const appended = Promise.withResolvers<void>();
  a.afterAppend = () => {
    appended.resolve();
    return new Promise(() => undefined);
  };
  const b = cluster.node("b");
  const { client } = await b.dial(CLIENT);
  const response = produce(client, request(1));
  await appended.promise;
  const fromMs = cluster.time.monotonicMs();
  cluster.leader = undefined;
  b.group.forwarder.leaderChanged();
  cluster.leader = "b";
  b.group.forwarder.leaderChanged();
  assert.equal(await response, 0);
  assert.ok(
    cluster.time.monotonicMs() - fromMs < 500,
    "The retry waited too long after the new leader was known",
  );
  assert.equal(cluster.appended.length, 1);
});

/**
 * Makes the leader append without ever responding, as across a partition.
 * Resolves at the first append.
 */
function silenceLeader(cluster: MemoryCluster): Promise<void> {
  const taken = Promise.withResolvers<void>();
  cluster.node("a").afterAppend = () => {
    taken.resolve();
    return new Promise(() => undefined);
  };
  return taken.promise;
}

/**
 * Simulates the repeated elections of a partitioned node. Returns a function
 * that stops them.
 */
function startCampaigns(
  { time }: MemoryCluster,
  forwarder: Forwarder,
): () => void {
  let isStopped = false;
  const campaign = () => {
    if (isStopped) return;
    forwarder.leaderChanged();
    time.after(400, campaign);
  };
  campaign();
  return () => isStopped = true;
}

for (const sequence of [0, 1]) {
  const key = sequence === 0 ? "without a producer ID" : "with a producer ID";
  Deno.test(`a stream ${key} fails within two seconds on a node that is partitioned from its leader`, async () => {
    const cluster = new MemoryCluster();
    const taken = silenceLeader(cluster);
    const b = cluster.node("b");
    const { forwarder } = b.group;
    const { client } = await b.dial(CLIENT);
    const response = expectFailure(produceStream(client, [request(sequence)]));
    await taken;
    const fromMs = cluster.time.monotonicMs();
    b.isCutOff = true;
    const end = startCampaigns(cluster, forwarder);
    const error = await withinDeadline(response, "while it campaigns");
    end();
    assert.equal(fromStatusError(error).outcome, "unknown");
    const elapsedMs = cluster.time.monotonicMs() - fromMs;
    assert.ok(elapsedMs < 2_000, `it took ${elapsedMs} ms`);
  });
}

Deno.test("a connection attempt that hangs is abandoned when the leader is lost", async () => {
  const cluster = new MemoryCluster();
  const b = cluster.node("b");
  const { forwarder } = b.group;
  cluster.node("a").dial = () => new Promise(() => undefined);
  const { client } = await b.dial(CLIENT);
  const response = expectFailure(produce(client, request()));
  for (let n = 0; n < 20; n++) await Promise.resolve();
  b.isCutOff = true;
  const end = startCampaigns(cluster, forwarder);
  const error = fromStatusError(
    await withinDeadline(response, "while it dials"),
  );
  end();
  assert.equal(error.outcome, "not_done");
  assert.equal(cluster.appended.length, 0);
});

Deno.test("a stream that waits for records ends on a node that knows no leader", async () => {
  const cluster = new MemoryCluster();
  const b = cluster.node("b");
  const { forwarder } = b.group;
  const { client } = await b.dial(CLIENT);
  const stream = client.serverStream(
    "/log.v1.Log/ConsumeStream",
    encodeConsumeRequest({
      offset: 0,
      log: "",
      batchBytesMax: 1_000,
      stopsAtEnd: false,
      start: "latest",
      consistency: "local",
    }),
  );
  await stream.next();
  const next = expectFailure(stream.next());
  const fromMs = cluster.time.monotonicMs();
  b.isCutOff = true;
  const end = startCampaigns(cluster, forwarder);
  const error = await withinDeadline(next, "while it campaigns");
  end();
  assert.equal(error.code, STATUS.UNAVAILABLE);
  assert.ok(cluster.time.monotonicMs() - fromMs < 500);
});

Deno.test("RetryState does not report the leader's error as a lost connection", async () => {
  const environment = { clock: { monotonicMs: () => 0 } };
  const { signal } = new AbortController();
  for (
    const cause of [
      new ProglogError("unavailable", "The queue has changed"),
      unknownOutcomeError("The queue has changed"),
    ]
  ) {
    const retries = new RetryState(environment, { signal });
    await assert.rejects(retries.waitAfterFailure(cause, "no"), {
      code: "outcome_unknown",
      message:
        "Outcome unknown: the request to the leader failed: The queue has changed",
    });
  }
});

/** Writes that reach a follower, in a cluster of two nodes in memory. */
import assert from "node:assert/strict";
import { ProglogError, unknownOutcomeError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import type { GrpcClient } from "../../../net/protocol/grpc/grpc_client.ts";
import { Metadata } from "../../../net/protocol/grpc/metadata.ts";
import { STATUS, StatusError } from "../../../net/protocol/grpc/status.ts";
import type { Forwarder } from "../../../net/service/forward.ts";
import { ProducePipeline } from "../../../net/service/records/produce_pipeline.ts";
import type { ProduceResponse } from "../../../net/service/types.ts";
import { createTestCall } from "../../support/test_service.ts";
import {
  decodeProduceRequest,
  decodeProduceResponse,
  encodeConsumeRequest,
  encodeProduceRequest,
} from "../../../net/rpc/log_messages.ts";
import { fromStatusError } from "../../../net/rpc/error_status.ts";
import { CLIENT, MemoryCluster, PEER } from "../../support/memory_cluster.ts";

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
  const answer = await client.unary(PRODUCE, message, { metadata });
  return decodeProduceResponse(answer).offset;
}

async function failure(promise: Promise<unknown>): Promise<StatusError> {
  try {
    await promise;
  } catch (error) {
    assert.ok(error instanceof StatusError, String(error));
    return error;
  }
  return assert.fail("there was no failure");
}

/** A sink whose next response can be awaited. */
class AnswerQueue {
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
async function within<T>(answer: Promise<T>, when: string): Promise<T> {
  let cancel: () => void = () => undefined;
  const turns = new Promise<never>((_, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`no answer ${when}`)),
      10_000,
    );
    cancel = () => clearTimeout(timer);
  });
  try {
    return await Promise.race([answer, turns]);
  } finally {
    cancel();
  }
}

Deno.test("a write on a follower is done by the leader, for the caller's subject", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  assert.equal(await produce(client, request()), 0);
  assert.equal(await produce(client, request()), 1);
  assert.deepEqual(cluster.appended.map(({ by }) => by), ["root", "root"]);
  assert.equal(cluster.node("a").dialCount, 1);
});

Deno.test("calls that come together go to the leader as one, and have answers of their own", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await Promise.all(TEN.map(() => produce(client, request())));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.node("a").proposalCount, 1);
  assert.equal(cluster.appended.length, 10);
});

Deno.test("calls of two subjects, to two logs or with keys are not joined", async () => {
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

Deno.test("what a strict leader refuses of one call is not said to the others", async () => {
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
  const refused = failure(produce(client, long));
  const others = TEN.map(() => produce(client, request()));
  assert.equal((await refused).message, "too large");
  assert.deepEqual((await Promise.all(others)).sort(), TEN.map((n) => n - 1));
});

Deno.test("who gives up takes nobody along", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const { client } = await cluster.node("b").dial(CLIENT);
  const gone = new AbortController();
  a.afterAppend = () => gone.abort();
  const options = { signal: gone.signal };
  const leaves = failure(client.unary(PRODUCE, request(), options));
  const stays = produce(client, request());
  assert.equal((await leaves).code, STATUS.CANCELLED);
  assert.equal(await stays, 1);
});

/** How long each of so many calls takes, by turns so far apart, to a leader far away. */
async function durationsMs(
  { count, apartMs, deadlineMs, size = 1 }: {
    readonly count: number;
    readonly apartMs: number;
    readonly deadlineMs?: number;
    readonly size?: number;
  },
): Promise<number[]> {
  const cluster = new MemoryCluster();
  const { time } = cluster;
  cluster.node("a").delayMs = FAR_MS;
  const { client } = await cluster.node("b").dial(CLIENT);
  const message = encodeProduceRequest({
    log: "",
    records: encodeRecords([{ value: new Uint8Array(size) }]),
    producerId: 0n,
    sequence: 0,
  });
  const call = async (n: number) => {
    await new Promise<void>((go) => time.after(n * apartMs, go));
    const fromMs = time.monotonicMs();
    await client.unary(PRODUCE, message, {
      ...(deadlineMs !== undefined && { deadlineMs: fromMs + deadlineMs }),
    });
    return time.monotonicMs() - fromMs;
  };
  return await Promise.all(Array.from({ length: count }, (_, n) => call(n)));
}

const FAR_MS = 200;
/** The calls that are under way already may be waited for. */
const FAR_MAX_MS = 2.2 * FAR_MS;

Deno.test("calls with deadlines do not queue up before a leader that is far away", async () => {
  const tookMs = await durationsMs({
    count: 100,
    apartMs: 15,
    deadlineMs: 1_000,
  });
  assert.ok(Math.max(...tookMs) <= FAR_MAX_MS, `${tookMs}`);
});

Deno.test("nor do those that are too large to be joined", async () => {
  const tookMs = await durationsMs({ count: 50, apartMs: 5, size: 40_000 });
  assert.ok(Math.max(...tookMs) <= FAR_MAX_MS, `${tookMs}`);
});

Deno.test("nobody but a peer may say for whom it calls", async () => {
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

Deno.test("a forwarded write goes no further", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(PEER);
  const metadata = Metadata.of({ "proglog-forwarded": "1" });
  const error = await failure(produce(client, request(), metadata));
  assert.equal(error.message, "b does not lead");
  assert.equal(cluster.node("a").dialCount, 0);
});

Deno.test("a write waits for the election and then goes to the new leader", async () => {
  const cluster = new MemoryCluster();
  cluster.leader = undefined;
  const { client } = await cluster.node("b").dial(CLIENT);
  const answer = produce(client, request());
  cluster.time.after(0, () => cluster.leader = "a");
  assert.equal(await answer, 0);
});

Deno.test("a write that the leader refused for having lost leadership is tried again", async () => {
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

Deno.test("a write that nobody can take ends at its deadline", async () => {
  const cluster = new MemoryCluster();
  cluster.node("a").isReachable = false;
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await failure(produce(client, request()));
  assert.equal(error.code, STATUS.UNAVAILABLE);
  assert.equal(cluster.appended.length, 0);
});

Deno.test("a write on a node that knows no leader is refused for certain after a second", async () => {
  for (const sequence of [0, 1]) {
    const cluster = new MemoryCluster();
    cluster.node("b").isCutOff = true;
    const { client } = await cluster.node("b").dial(CLIENT);
    const fromMs = cluster.time.monotonicMs();
    const error = fromStatusError(
      await failure(produce(client, request(sequence))),
    );
    assert.equal(error.code, "not_leader");
    assert.equal(error.outcome, "not_done");
    const tookMs = cluster.time.monotonicMs() - fromMs;
    assert.ok(tookMs >= 1_000 && tookMs < 1_100, `it took ${tookMs} ms`);
  }
});

Deno.test("a write that may have been appended is given back after a second without a leader, and is not said to be refused", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => {
    cluster.leader = undefined;
    a.cut();
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const fromMs = cluster.time.monotonicMs();
  const error = fromStatusError(await failure(produce(client, request(1))));
  assert.equal(error.code, "unavailable");
  assert.equal(error.outcome, "unknown");
  const tookMs = cluster.time.monotonicMs() - fromMs;
  assert.ok(tookMs >= 1_000 && tookMs < 1_200, `it took ${tookMs} ms`);
});

Deno.test("what the leader answers is the answer", async () => {
  const cluster = new MemoryCluster();
  cluster.node("a").beforeAppend = () => {
    throw new ProglogError("overloaded", "too much");
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await failure(produce(client, request()));
  assert.equal(error.code, STATUS.RESOURCE_EXHAUSTED);
  assert.equal(error.message, "too much");
});

Deno.test("a write whose outcome is unknown is repeated only under an idempotency key", async () => {
  for (const sequence of [0, 1]) {
    const cluster = new MemoryCluster();
    const a = cluster.node("a");
    a.afterAppend = () => {
      a.afterAppend = () => undefined;
      a.cut();
    };
    const { client } = await cluster.node("b").dial(CLIENT);
    const answer = produce(client, request(sequence));
    if (sequence === 1) assert.equal(await answer, 0);
    else {
      const error = await failure(answer);
      assert.equal(error.code, STATUS.UNKNOWN);
      assert.equal(fromStatusError(error).outcome, "unknown");
      assert.match(error.message, /^Outcome unknown: /);
    }
    assert.equal(cluster.appended.length, 1);
  }
});

async function streamed(
  client: GrpcClient,
  messages: readonly Uint8Array[],
): Promise<number[]> {
  const call = client.bidi(PRODUCE_STREAM);
  for (const message of messages) call.requests.send(message);
  call.requests.end();
  const offsets: number[] = [];
  for await (const answer of call.responses) {
    offsets.push(decodeProduceResponse(answer).offset);
  }
  return offsets;
}

const TEN = Array.from({ length: 10 }, (_, n) => n + 1);

Deno.test("a stream on a follower is one stream to the leader, answered in order", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await streamed(client, TEN.map(() => request()));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.node("a").dialCount, 1);
  assert.deepEqual(
    new Set(cluster.appended.map(({ by }) => by)),
    new Set(["root"]),
  );
});

Deno.test("a stream to many logs is one stream to the leader, too", async () => {
  const cluster = new MemoryCluster();
  const { client } = await cluster.node("b").dial(CLIENT);
  const requests = TEN.map((n) => request(0, `log-${n}`));
  assert.deepEqual(await streamed(client, requests), TEN.map((n) => n - 1));
  assert.deepEqual(cluster.node("a").calls, [PRODUCE_STREAM]);
});

for (const [from, to] of [["b", "a"], ["a", "b"]] as const) {
  Deno.test(`a stream on node ${from} follows the leader to ${to}, and nothing is doubled`, async () => {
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
    const offsets = await streamed(client, TEN.map((n) => request(n)));
    assert.deepEqual(offsets, TEN.map((n) => n - 1));
    assert.deepEqual(
      cluster.appended.map(({ key }) => key),
      TEN.map((n) => `7/${n}`),
    );
  });
}

Deno.test("a stream goes on over a connection to the leader that broke", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => {
    if (cluster.appended.length === 5) a.cut();
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const offsets = await streamed(client, TEN.map((n) => request(n)));
  assert.deepEqual(offsets, TEN.map((n) => n - 1));
  assert.equal(cluster.appended.length, 10);
});

for (const name of ["a", "b"]) {
  Deno.test(`requests of a stream that are there together are one at ${name}, each is answered`, async () => {
    const cluster = new MemoryCluster();
    const { client } = await cluster.node(name).dial(CLIENT);
    const messages = TEN.map((n) => request(n === 5 ? n : 0));
    const offsets = await streamed(client, messages);
    assert.deepEqual(offsets, TEN.map((n) => n - 1));
    const { proposalCount } = cluster.node("a");
    // The one with a key goes by itself.
    assert.ok(proposalCount >= 3 && proposalCount <= 5, `${proposalCount}`);
  });

  Deno.test(`a bad request of a stream at ${name} is named, and those before it are answered`, async () => {
    const cluster = new MemoryCluster();
    const { client } = await cluster.node(name).dial(CLIENT);
    const bad = encodeProduceRequest({
      log: "",
      records: new Uint8Array(0),
      producerId: 0n,
      sequence: 0,
    });
    const messages = [request(), request(), request(), bad, request()];
    const error = await failure(streamed(client, messages));
    assert.equal(fromStatusError(error).details["request"], "4");
    assert.ok(cluster.appended.length >= 3);
  });
}

Deno.test("a message is answered however soon it comes after the way to the leader broke", async () => {
  for (let pause = 0; pause < 60; pause++) {
    const cluster = new MemoryCluster();
    const { forwarder } = cluster.node("b").group;
    const sent = new AnswerQueue();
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
    const answer = await within(sent.next(), `after ${pause} turns`);
    assert.equal(answer.offset, 1);
    stream.close();
  }
});

Deno.test("a stream without keys ends with an unknown outcome when the way breaks", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.afterAppend = () => a.cut();
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await failure(streamed(client, TEN.map(() => request())));
  assert.equal(error.code, STATUS.UNKNOWN);
  assert.match(error.message, /^Outcome unknown: /);
});

Deno.test("a keyless write is not sent again when the leader refuses one behind it", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const inLog = Promise.withResolvers<void>();
  a.afterAppend = () => {
    // The first is in the log and never acknowledged; the second is refused.
    a.beforeAppend = () => {
      cluster.leader = "b";
      inLog.reject(unknownOutcomeError("a leads no more"));
      throw new ProglogError("not_leader", "lost it", { outcome: "not_done" });
    };
    return inLog.promise;
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  const error = await failure(streamed(client, [request(), request(1)]));
  assert.equal(error.code, STATUS.UNKNOWN);
  const told = fromStatusError(error);
  assert.equal(told.outcome, "unknown");
  assert.equal(told.details["request"], "1");
  assert.deepEqual(cluster.appended.map(({ key }) => key), ["none"]);
});

Deno.test("a keyless write that the leader refused by its number is sent to the next one", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  a.beforeAppend = () => {
    cluster.leader = "b";
    throw new ProglogError("not_leader", "lost it", { outcome: "not_done" });
  };
  const { client } = await cluster.node("b").dial(CLIENT);
  assert.deepEqual(await streamed(client, [request()]), [0]);
});

Deno.test("leaderChanged() gives up calls to a former leader that hangs", async () => {
  const cluster = new MemoryCluster();
  const a = cluster.node("a");
  const appended = Promise.withResolvers<void>();
  a.afterAppend = () => {
    appended.resolve();
    return new Promise(() => undefined);
  };
  const b = cluster.node("b");
  const { client } = await b.dial(CLIENT);
  const answer = produce(client, request(1));
  await appended.promise;
  const fromMs = cluster.time.monotonicMs();
  cluster.leader = undefined;
  b.group.forwarder.leaderChanged();
  cluster.leader = "b";
  b.group.forwarder.leaderChanged();
  assert.equal(await answer, 0);
  assert.ok(cluster.time.monotonicMs() - fromMs < 500, "as soon as one leads");
  assert.equal(cluster.appended.length, 1);
});

/** A leader that takes what it is sent and says nothing, as over a cut link. */
function silentLeader(cluster: MemoryCluster): Promise<void> {
  const taken = Promise.withResolvers<void>();
  cluster.node("a").afterAppend = () => {
    taken.resolve();
    return new Promise(() => undefined);
  };
  return taken.promise;
}

/** As a node that hears nobody: it campaigns again and again. */
function campaigns({ time }: MemoryCluster, forwarder: Forwarder): () => void {
  let isOver = false;
  const campaign = () => {
    if (isOver) return;
    forwarder.leaderChanged();
    time.after(400, campaign);
  };
  campaign();
  return () => isOver = true;
}

for (const sequence of [0, 1]) {
  const key = sequence === 0 ? "without a key" : "with a key";
  Deno.test(`a stream ${key} through a node that is cut from its leader is given back in two seconds`, async () => {
    const cluster = new MemoryCluster();
    const taken = silentLeader(cluster);
    const b = cluster.node("b");
    const { forwarder } = b.group;
    const { client } = await b.dial(CLIENT);
    const answer = failure(streamed(client, [request(sequence)]));
    await taken;
    const fromMs = cluster.time.monotonicMs();
    b.isCutOff = true;
    const end = campaigns(cluster, forwarder);
    const error = await within(answer, "while it campaigns");
    end();
    assert.equal(fromStatusError(error).outcome, "unknown");
    const tookMs = cluster.time.monotonicMs() - fromMs;
    assert.ok(tookMs < 2_000, `it took ${tookMs} ms`);
  });
}

Deno.test("a dial that hangs is given up when the leader is lost", async () => {
  const cluster = new MemoryCluster();
  const b = cluster.node("b");
  const { forwarder } = b.group;
  cluster.node("a").dial = () => new Promise(() => undefined);
  const { client } = await b.dial(CLIENT);
  const answer = failure(produce(client, request()));
  for (let n = 0; n < 20; n++) await Promise.resolve();
  b.isCutOff = true;
  const end = campaigns(cluster, forwarder);
  const error = fromStatusError(await within(answer, "while it dials"));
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
  const next = failure(stream.next());
  const fromMs = cluster.time.monotonicMs();
  b.isCutOff = true;
  const end = campaigns(cluster, forwarder);
  const error = await within(next, "while it campaigns");
  end();
  assert.equal(error.code, STATUS.UNAVAILABLE);
  assert.ok(cluster.time.monotonicMs() - fromMs < 500);
});

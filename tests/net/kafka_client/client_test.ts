/** Tests the routing and the connections of the Kafka client against fake brokers. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { isProglogError } from "../../../core/errors.ts";
import { toSourceError } from "../../../net/kafka_client/errors.ts";
import {
  FIND_COORDINATOR,
  METADATA,
} from "../../../net/protocol/kafka/messages/cluster.ts";
import { LIST_GROUPS } from "../../../net/protocol/kafka/messages/groups.ts";
import {
  FETCH,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import { DELETE_TOPICS } from "../../../net/protocol/kafka/messages/topics.ts";
import { fc } from "../../support/property.ts";
import {
  assertFails,
  connect,
  listen,
  login,
  startFakeBroker,
} from "./fake_broker.ts";

const TO_FIRST = { brokerId: 1 };
const never = () => new Promise(() => {});

Deno.test("send() uses the highest version that both sides support", async () => {
  await using broker = await startFakeBroker();
  broker.versionMax = 6;
  await using client = await connect(broker.port);
  await client.send(FETCH, {});
  await client.send(FETCH, {}, { versionMax: 5 });
  assert.deepEqual(broker.requests.slice(-2).map((it) => it.version), [6, 5]);
  const unsupported = /no suitable version of (Fetch|ListGroups)/;
  await assertFails(
    client.send(FETCH, {}, { versionMin: 7 }),
    "invalid_argument",
    unsupported,
  );
  await assertFails(
    client.send(LIST_GROUPS, {}),
    "invalid_argument",
    unsupported,
  );
});

Deno.test("send() changes nothing in the cluster", async () => {
  await using broker = await startFakeBroker();
  await using client = await connect(broker.port);
  for (const api of [PRODUCE, DELETE_TOPICS, FIND_COORDINATOR]) {
    await assert.rejects(client.send(api, {}), /is not read-only/);
  }
  const request = { topics: [{ name: "new" }], allowAutoTopicCreation: true };
  await client.send(METADATA, request);
  await assert.rejects(client.send(METADATA, request, { versionMax: 3 }));
  const sent = broker.requests.filter(({ name }) => name === "Metadata");
  assert.equal(sent.at(-1)!.body.topics[0].name, "new");
  assert.ok(sent.every(({ body }) => body.allowAutoTopicCreation === false));
});

Deno.test("fetchMetadata() orders the partitions of a large cluster", async () => {
  await using broker = await startFakeBroker();
  await using client = await connect(broker.port);
  const indexes = [...Array(40_000).keys()];
  const nodes = { replicaNodes: [1, 2, 3], isrNodes: [1, 2, 3] };
  const partitions = indexes.toReversed()
    .map((index) => ({ ...nodes, partitionIndex: index, leaderId: index }));
  broker.topics = [{ name: "wide", partitions }];
  const { clusterId, topics } = await client.fetchMetadata();
  assert.equal(clusterId, "first");
  assert.equal(topics.get("wide")!.id, "");
  assert.deepEqual(topics.get("wide")!.leaderIds, indexes);
  broker.handlers.Metadata = () => ({ clusterId });
  await assertFails(client.fetchMetadata(), "unavailable", /offline/);
});

Deno.test("fetchMetadata() ignores a deposed leader, unless the topic is new", async () => {
  await using broker = await startFakeBroker();
  await using client = await connect(broker.port);
  const report = async (id, leaderId, leaderEpoch) => {
    const topicId = new Uint8Array(16).fill(id);
    const partitions = [{ partitionIndex: 0, leaderId, leaderEpoch }];
    broker.topics = [{ name: "t", topicId, partitions }];
    const topic = (await client.fetchMetadata()).topics.get("t");
    return [topic.leaderIds[0], topic.leaderEpochs[0]];
  };
  assert.deepEqual(await report(1, 2, 5), [2, 5]);
  assert.deepEqual(await report(1, 1, 4), [2, 5]);
  assert.deepEqual(await report(2, 1, 0), [1, 0]);
});

Deno.test("a waiting Fetch delays no request, and ends on abort or close", async () => {
  await using broker = await startFakeBroker();
  broker.handlers.Fetch = never;
  await using client = await connect(broker.port);
  const aborter = new AbortController();
  const [aborted, closed] = [aborter.signal, undefined].map((signal) =>
    assertFails(
      client.send(FETCH, {}, { brokerId: 1, signal }),
      "cancelled",
      /cancelled/,
    )
  );
  while (broker.count("Fetch") < 2) await client.send(METADATA, {}, TO_FIRST);
  aborter.abort();
  await aborted;
  await client.close();
  await closed;
  await assertFails(client.fetchMetadata(), "cancelled", /cancelled/);
});

Deno.test("send() receives a large response, and reuses its connection", async () => {
  await using broker = await startFakeBroker();
  const records = Buffer.alloc(20 << 20, "0123456");
  broker.handlers.Fetch = () => ({
    topics: [{ partitions: [{ records }] }],
  });
  await using client = await connect(broker.port);
  const response = await client.send(FETCH, {}, TO_FIRST);
  await client.fetchMetadata();
  assert.ok(records.equals(response.topics[0].partitions[0].records));
  assert.equal(broker.count("ApiVersions"), 1);
});

Deno.test("the client reconnects, and follows a broker to a new address", async () => {
  await using bootstrap = await startFakeBroker();
  await using old = await startFakeBroker();
  await using moved = await startFakeBroker();
  await using broken = await listen((socket) => socket.destroy());
  bootstrap.advertisedPort = old.port;
  await using client = await connect([broken.port, bootstrap.port]);
  old.handlers.Fetch = (_, socket) => socket.destroy();
  await assertFails(client.send(FETCH, {}, TO_FIRST), "unavailable", /closed/);
  await old[Symbol.asyncDispose]();
  bootstrap.advertisedPort = moved.port;
  await client.send(FETCH, {}, TO_FIRST);
  assert.equal(moved.count("Fetch"), 1);
  await assertFails(
    client.send(FETCH, {}, { brokerId: 2 }),
    "unavailable",
    /Broker 2 .* offline/,
  );
});

Deno.test("the client retries a restart, and rejects another cluster", async () => {
  await using broker = await startFakeBroker();
  await using client = await connect(broker.port);
  const { ApiVersions } = broker.handlers;
  broker.handlers.ApiVersions = (_, socket) => socket.destroy();
  broker.disconnect();
  await assertFails(client.fetchMetadata(), "unavailable", /closed/);
  await assertFails(client.fetchMetadata(), "unavailable", /closed/);
  broker.handlers.ApiVersions = ApiVersions;
  broker.clusterId = "second";
  await assertFails(
    client.send(FETCH, {}),
    "wrong_cluster",
    /"second", not "first"/,
  );
  assert.equal(broker.count("Fetch"), 0);
});

Deno.test("connectKafka() explains a port that it cannot use", async () => {
  await using http = await listen((socket) =>
    socket.once("data", () => socket.write("HTTP/1.1 400 Bad Request\r\n\r\n"))
  );
  await assertFails(
    connect(http.port),
    "invalid_argument",
    /does not speak Kafka.*check the port/,
  );
  await using silent = await listen((socket) => socket.resume());
  await assertFails(
    connect(silent.port, "", 20),
    "unavailable",
    /no response within 20 ms/,
  );
  await using broker = await startFakeBroker();
  broker.advertisedPort = silent.port;
  await silent[Symbol.asyncDispose]();
  await assertFails(connect(silent.port), "unavailable", /refused/);
  await assertFails(
    connect(broker.port),
    "invalid_argument",
    /broker advertised: .*refused.*advertised.listeners/,
  );
  broker.advertisedPort = 99_999;
  await assertFails(connect(broker.port), "unavailable", /offline/);
});

Deno.test("the client logs in again before its session ends", async () => {
  await using broker = await startFakeBroker();
  broker.handlers.SaslAuthenticate = () => ({ sessionLifetimeMs: 3_600_000 });
  await using client = await connect(
    broker.port,
    login("SASL_PLAINTEXT", "PLAIN", "u", "s3cret"),
  );
  assert.equal(broker.count("SaslAuthenticate"), 1);
  const { now } = Date;
  Date.now = () => now() + 3_000_000;
  await client.fetchMetadata().finally(() => Date.now = now);
  assert.equal(broker.count("SaslAuthenticate"), 2);
});

Deno.test("the client rejects a broker that does not follow SCRAM", async () => {
  await using broker = await startFakeBroker();
  const properties = login("SASL_PLAINTEXT", "SCRAM-SHA-256", "u", "s3cret");
  for (
    const [challenge, message] of [
      ["r=NONCEx,s=c2FsdA==,i=4096", /signature is wrong/],
      ["r=other,s=c2FsdA==,i=4096", /challenge is invalid/],
      ["r=NONCEx,s=c2FsdA==,i=1000", /challenge is invalid/],
      ["r=NONCEx,s=c2FsdA==,i=4000000000", /challenge is invalid/],
    ] as const
  ) {
    broker.handlers.SaslAuthenticate = ({ authBytes }) => {
      const nonce = /^n,,n=u,r=(.*)/.exec(Buffer.from(authBytes).toString());
      const text = nonce ? challenge.replace("NONCE", nonce[1]) : "v=AAAA";
      return { authBytes: Buffer.from(text) };
    };
    await assertFails(
      connect(broker.port, properties),
      "unauthenticated",
      message,
    );
  }
  assert.equal(broker.count("Metadata"), 0);
});

Deno.test("the client survives random responses", async () => {
  await using broker = await startFakeBroker();
  const original = { ...broker.handlers };
  await using client = await connect(broker.port);
  // Metadata is left out, because the client would dial the addresses in it.
  const names = fc.constantFrom("ApiVersions", "Fetch");
  const bytes = fc.uint8Array({ max: 3, maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(
      names,
      fc.oneof(bytes, fc.uint8Array()),
      async (name, response) => {
        Object.assign(broker.handlers, original, { [name]: () => response });
        if (name === "ApiVersions") broker.disconnect();
        await client.send(FETCH, {}).catch((error) =>
          assert.ok(isProglogError(error), error)
        );
      },
    ),
  );
  Object.assign(broker.handlers, original);
  assert.equal((await client.fetchMetadata()).clusterId, "first");
});

Deno.test("toSourceError() makes only retriable codes unavailable", () => {
  const codes = [6, 78, 29, 1, 35, 999].map((code) =>
    toSourceError(code, "x").code
  );
  assert.deepEqual(codes, [
    "unavailable",
    "unavailable",
    "permission_denied",
    "offset_out_of_range",
    "invalid_argument",
    "invalid_argument",
  ]);
  assert.match(
    toSourceError(30, "list groups").message,
    /^Cannot list groups: .* GROUP_AUTHORIZATION_FAILED$/,
  );
});

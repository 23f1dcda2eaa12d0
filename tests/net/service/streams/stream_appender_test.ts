/** Tests appends to streams through the leader and the followers of a real Raft group. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import { POOL_LIMITS_MAX } from "../../../../core/node_budget.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import {
  STREAM_QUEUE_APPENDS_MAX,
} from "../../../../net/service/streams/stream_appender.ts";
import {
  encodeValues,
  executeOnLogs,
} from "../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import {
  connectionLost,
  NODES,
  StreamCluster,
  texts,
} from "./stream_cluster.ts";

const CLOSE = { messages: [], closesStream: true };

const range = (length: number) => Array.from({ length }, (_, n) => n);
const produced = (id: string, sequence: number, epoch = 0) => ({
  ...texts(`${id}:${epoch}:${sequence}`),
  producer: { id, epoch, sequence },
});
/**
 * Returns "now" for a stored append, "before" for a duplicate, and the reason
 * or error code for a rejected one.
 */
const summarize = (append) =>
  append.then((result) => result.when ?? result.kind, (error) => error.code);

Deno.test("concurrent appends from 64 idempotent producers share entries and state headers", async () => {
  const { cluster, time, leader } = await StreamCluster.start();
  const { lastIndex } = leader.replica.status();
  await time.settled(Promise.all(
    range(64).map(async (writer) => {
      const store = cluster.store(NODES[writer % 3]!, {
        subject: `user${writer}`,
      });
      for (const sequence of range(10)) {
        assert.equal(
          await summarize(store.append("s", produced(`p${writer}`, sequence))),
          "now",
        );
      }
    }),
  ));
  assert.equal(cluster.values(leader.id).length, 640);
  const entryCount = leader.replica.status().lastIndex - lastIndex;
  assert.ok(entryCount <= 40, `${entryCount} entries`);
  // A header with 64 producers has about 800 bytes.
  const { sizeBytes } = leader.replica.sections.logs.get(
    cluster.log(leader.id).id,
  )!;
  assert.ok(sizeBytes / 640 < 100, `${sizeBytes} bytes`);
});

Deno.test("a single writer needs no read barrier, on the leader or a follower", async () => {
  const { cluster, time, world, leader, follower } = await StreamCluster
    .start();
  for (const { replica } of world.nodes.values()) {
    replica.readBarrier = () => assert.fail("A read barrier was requested");
  }
  for (const sequence of range(6)) {
    const store = cluster.store(sequence < 3 ? leader.id : follower.id);
    assert.equal(
      await time.settled(summarize(store.append("s", produced("p", sequence)))),
      "now",
    );
  }
});

Deno.test("each append in a batch is validated against the result of the earlier ones", async () => {
  const { cluster, time, follower, leader } = await StreamCluster.start();
  const cases = [
    [produced("p", 0), "now"],
    [produced("p", 2), "gap"],
    [produced("p", 1), "now"],
    [produced("p", 1), "before"],
    [produced("p", 1, 1), "epoch_begins_late"],
    [produced("p", 0, 1), "now"],
    [produced("p", 2), "old_epoch"],
    [{ ...texts("b"), writerSequence: "b" }, "now"],
    [{ ...texts("a"), writerSequence: "a" }, "old_writer_sequence"],
    [{ ...texts("json"), contentType: "application/json" }, "wrong_type"],
    [{ ...texts("owner"), generation: "other" }, "wrong_generation"],
    [{ ...texts("early"), expectNextOffset: 3 }, "wrong_offset"],
    [{ ...texts("x", "y"), closesStream: true }, "now"],
    [texts("late"), "closed"],
    [CLOSE, "before"],
  ] as const;
  const store = cluster.store(follower.id);
  const results = cases.map(([append]) => summarize(store.append("s", append)));
  assert.deepEqual(
    await time.settled(Promise.all(results)),
    cases.map(([, result]) => result),
  );
  assert.deepEqual(cluster.values(leader.id), [
    "p:0:0",
    "p:0:1",
    "p:1:0",
    "b",
    "x",
    "y",
  ]);
});

Deno.test("a duplicate is not acknowledged if its original is never committed", async () => {
  const { cluster, time, world, leader } = await StreamCluster.start();
  world.isolate(leader.id);
  const store = cluster.store(leader.id);
  const results = range(2).map(() =>
    summarize(store.append("s", produced("p", 0)))
  );
  assert.deepEqual(await time.settled(Promise.all(results)), [
    "outcome_unknown",
    "outcome_unknown",
  ]);
});

Deno.test("a deposed leader does not reject an append because of its stale state", async () => {
  const { cluster, time, world, leader } = await StreamCluster.start();
  // Without a quorum, the leader cannot know whether another one has stored sequence 0.
  world.isolate(leader.id);
  const append = cluster.store(leader.id).append("s", produced("p", 1));
  assert.equal(await time.settled(summarize(append)), "not_leader");
});

Deno.test("a batch is validated again if its log grows before it is proposed", async () => {
  const { cluster, time, leader } = await StreamCluster.start();
  // A record that closes the stream without passing through the appender.
  const state = new TextEncoder().encode('{"token":"0123456789ab","closed":0}');
  const records = encodeRecords([{
    value: new Uint8Array(0),
    headers: [{ name: "durable-stream", value: state }],
  }]);
  const closing = cluster.log(leader.id).propose({ records, count: 1 });
  const append = cluster.store(leader.id).append("s", texts("late"));
  assert.equal(await time.settled(summarize(append)), "closed");
  await closing;
});

Deno.test("a busy gRPC producer does not starve appends, and its records stay in order", async (t) => {
  for (const recordsPerRequest of [1, 400]) {
    await t.step(`with requests of size ${recordsPerRequest}`, async () => {
      const { cluster, time, leader, follower } = await StreamCluster.start();
      const sent: string[] = [];
      const requests: Promise<unknown>[] = [];
      let isDone = false;
      const produce = async () => {
        while (!isDone) {
          const values = range(recordsPerRequest).map((n) =>
            `grpc${sent.length + n}`
          );
          sent.push(...values);
          requests.push(cluster.produce(leader.id, values));
          await cluster.sleep(1);
        }
      };
      const append = async () => {
        const results: string[] = [];
        await cluster.sleep(10);
        for (const [n, { id }] of [leader, follower, follower].entries()) {
          const store = cluster.store(id);
          results.push(await summarize(store.append("s", produced("p", n))));
        }
        isDone = true;
        return results;
      };
      const [results] = await time.settled(Promise.all([append(), produce()]));
      await time.settled(Promise.all(requests));
      assert.deepEqual(results, ["now", "now", "now"]);
      const stored = Object.groupBy(
        cluster.values(leader.id),
        (value) => value.startsWith("grpc") ? "grpc" : "http",
      );
      assert.deepEqual(stored.http, ["p:0:0", "p:0:1", "p:0:2"]);
      assert.deepEqual(stored.grpc, sent);
    });
  }
});

Deno.test("an append whose response is lost is stored once", async (t) => {
  const meanwhile = {
    "if nothing else happens": () => undefined,
    "after 600 later appends": ({ cluster, leader }) =>
      Promise.all(
        range(600).map(() =>
          cluster.store(leader.id).append("s", texts("other"))
        ),
      ),
    "after a gRPC producer has appended": ({ cluster, leader }) =>
      cluster.log(leader.id).propose({
        records: encodeValues(["other"]),
        count: 1,
      }),
    "after a leader change": ({ cluster, world, leader }) => {
      world.isolate(leader.id);
      return cluster.sleep(2_000);
    },
  };
  for (const [name, action] of Object.entries(meanwhile)) {
    await t.step(name, async () => {
      const started = await StreamCluster.start();
      const { cluster, time, follower } = started;
      const { deliver } = cluster;
      cluster.deliver = async (send) => {
        await send();
        cluster.deliver = deliver;
        await action(started);
        throw connectionLost();
      };
      const append = cluster.store(follower.id).append("s", texts("once"));
      assert.equal(await time.settled(summarize(append)), "now");
      await time.run(200);
      assert.deepEqual(
        cluster.values(follower.id).filter((value) => value !== "other"),
        ["once"],
      );
    });
  }
});

Deno.test("a retried append reports the offset after its own messages", async (t) => {
  const meanwhile = {
    "on the same leader": () => undefined,
    "on a new leader": ({ cluster, world, leader }) => {
      world.isolate(leader.id);
      return cluster.sleep(2_000);
    },
    "after the stream was closed": ({ cluster, leader }) =>
      cluster.store(leader.id).append("s", {
        messages: [],
        closesStream: true,
      }),
  };
  for (const [name, action] of Object.entries(meanwhile)) {
    await t.step(name, async () => {
      const started = await StreamCluster.start();
      const { cluster, time, leader, follower } = started;
      const { deliver } = cluster;
      const appendOnLeader = (...values) =>
        cluster.store(leader.id).append("s", texts(...values));
      cluster.deliver = async (send) => {
        cluster.deliver = deliver;
        // The appends that arrive while the first is in flight share a batch.
        await Promise.all([
          cluster.sleep(1).then(() => appendOnLeader("first")),
          send(),
          cluster.sleep(1).then(() => appendOnLeader("same", "batch")),
        ]);
        await appendOnLeader("next batch");
        await action(started);
        throw connectionLost();
      };
      const { stream } = await time.settled(
        cluster.store(follower.id).append("s", texts("once", "last")),
      );
      await time.run(200);
      assert.deepEqual(
        cluster.values(follower.id).slice(0, 6),
        ["first", "once", "last", "same", "batch", "next batch"],
      );
      assert.deepEqual(stream, { nextOffset: 3, isClosed: false });
    });
  }
});

Deno.test("a leader finds the token of an append that it did not propose among gRPC records", async () => {
  const { cluster, time, leader, follower } = await StreamCluster.start();
  await time.settled(cluster.store(leader.id).append("s", texts("first")));
  const { deliver } = cluster;
  cluster.deliver = async (_send, { records, token }) => {
    cluster.deliver = deliver;
    // Store the append as another leader would have.
    const state = new TextEncoder().encode(JSON.stringify({ token }));
    const { value } = decodeRecords(records)[0]!;
    const headers = [{ name: "durable-stream", value: state }];
    await cluster.log(leader.id).propose({
      records: encodeRecords([{ value, headers }]),
      count: 1,
    });
    await cluster.produce(leader.id, ["grpc", "grpc"]);
    throw connectionLost();
  };
  const append = cluster.store(follower.id).append("s", texts("once"));
  assert.equal(await time.settled(summarize(append)), "now");
  assert.deepEqual(cluster.values(leader.id), [
    "first",
    "once",
    "grpc",
    "grpc",
  ]);
});

Deno.test("a lost response is reported as unknown if the log was trimmed or renamed since", async () => {
  const changes = [
    ({ cluster, leader }) =>
      cluster.log(leader.id).propose({
        records: encodeValues(["other", "other"]),
        count: 2,
      })
        .then(() => cluster.log(leader.id).trim(offset(2))),
    async ({ cluster, leader }) => {
      await executeOnLogs(leader.replica, {
        kind: "rename",
        id: cluster.log(leader.id).id,
        name: "t",
      });
      await cluster.store(leader.id).create(
        "s",
        { contentType: "text/plain" },
        texts(),
      );
    },
  ];
  for (const change of changes) {
    const started = await StreamCluster.start();
    const { cluster, time, follower, leader } = started;
    const { deliver } = cluster;
    cluster.deliver = async (send) => {
      await send();
      cluster.deliver = deliver;
      await change(started);
      throw connectionLost();
    };
    const append = cluster.store(follower.id).append("s", texts("once"));
    assert.equal(await time.settled(summarize(append)), "outcome_unknown");
    assert.ok(!cluster.values(leader.id).includes("once"));
  }
});

Deno.test("a cancelled, denied or oversized append does not affect its batch", async () => {
  const authorize = ({ subject }, _log, action) => {
    const isDenied = subject === "guest" ||
      (subject === "writer" && action !== "produce");
    if (isDenied) throw new ProglogError("permission_denied", "denied");
  };
  const { cluster, time, leader } = await StreamCluster.start({
    recordBytesMax: 200,
    guard: { generation: 0, authorize },
  });
  const cancel = new AbortController();
  const results = [
    cluster.store(leader.id, { signal: cancel.signal }).append(
      "s",
      texts("cancelled"),
    ),
    cluster.store(leader.id, { subject: "guest" }).append("s", texts("denied")),
    cluster.store(leader.id, { subject: "writer" }).append(
      "s",
      texts("stored"),
    ),
    // It exceeds the limit only with the state header.
    cluster.store(leader.id).append("s", texts("x".repeat(180))),
  ].map(summarize);
  cancel.abort();
  assert.deepEqual(await time.settled(Promise.all(results)), [
    "deadline_exceeded",
    "permission_denied",
    "now",
    "too_large",
  ]);
  assert.deepEqual(cluster.values(leader.id), ["stored"]);
});

Deno.test("a full queue rejects further appends, and stores those that it holds", async () => {
  const { cluster, time, leader } = await StreamCluster.start();
  const store = cluster.store(leader.id);
  const appends = range(STREAM_QUEUE_APPENDS_MAX).map(() =>
    store.append("s", texts("x"))
  );
  await assert.rejects(store.append("s", texts("x")), {
    code: "overloaded",
    message: /4096 appends are already queued/,
  });
  await time.settled(Promise.all(appends));
  assert.equal(cluster.log(leader.id).stableOffset, STREAM_QUEUE_APPENDS_MAX);
});

Deno.test("the memory limit of the queues includes the conditions of an append", async () => {
  const { cluster, time, leader } = await StreamCluster.start();
  const store = cluster.store(leader.id);
  const append = {
    ...texts("x"),
    generation: "g".repeat(POOL_LIMITS_MAX.stream_appends / 2),
  };
  const results = range(2).map(() => summarize(store.append("s", append)));
  assert.deepEqual(await time.settled(Promise.all(results)), [
    "wrong_generation",
    "overloaded",
  ]);
  assert.equal(
    await time.settled(summarize(store.append("s", append))),
    "wrong_generation",
  );
});

Deno.test("acknowledged appends are stored once and in order despite leader changes and lost messages", async () => {
  const { cluster, time, world } = await StreamCluster.start();
  const random = new SeededRandom(SEED);
  let faultCount = 0;
  cluster.deliver = async (send) => {
    if (!random.chance(0.2)) return await send();
    faultCount += 1;
    // The request arrives at once, after its retry, or never.
    const delayMs = random.pick([0, 0, 20, 400, undefined]);
    if (delayMs !== undefined) summarize(cluster.sleep(delayMs).then(send));
    await cluster.sleep(random.below(8));
    throw connectionLost();
  };
  /** The result of each append, by value. Odd writers retry with a producer sequence. */
  const results = new Map<string, string>();
  const write = async (writer: number) => {
    for (let n = 0; n < 25;) {
      const { producer, ...plain } = produced(`w${writer}`, n);
      const append = writer % 2 === 1 ? { ...plain, producer } : plain;
      const result = await summarize(
        cluster.store(random.pick(NODES)).append("s", append),
      );
      results.set(`w${writer}:0:${n}`, result);
      if (writer % 2 === 0 || result === "now" || result === "before") n += 1;
      await cluster.sleep(random.below(120));
    }
  };
  const disturb = async () => {
    for (const _ of range(2)) {
      await cluster.sleep(300);
      const { id, replica } =
        [...world.nodes.values()].find(({ replica }) => replica.isLeader) ??
          world.node("a");
      if (replica.isLeader) {
        summarize(
          cluster.log(id).propose({
            records: encodeValues(["grpc"]),
            count: 1,
          }),
        );
      }
      await cluster.sleep(random.below(4));
      world.isolate(id);
      await cluster.sleep(1_200);
      world.heal();
    }
  };
  await time.settled(
    Promise.all([disturb(), ...range(12).map(write)]),
    120_000,
  );
  await time.run(1_000);
  const stored = cluster.values((await world.leader()).id).filter((value) =>
    value !== "grpc"
  );
  assert.ok(faultCount > 10, REPLAY_HINT);
  assert.equal(new Set(stored).size, stored.length, REPLAY_HINT);
  const isAcknowledged = (value) =>
    ["now", "before"].includes(results.get(value)!);
  for (const [value, result] of results) {
    if (result === "outcome_unknown") continue;
    assert.match(result, /^(now|before|not_leader|unavailable)$/, REPLAY_HINT);
    assert.equal(
      stored.includes(value),
      isAcknowledged(value),
      `${value}: ${result}. ${REPLAY_HINT}`,
    );
  }
  for (const writer of range(12)) {
    const isOwn = (value) =>
      value.startsWith(`w${writer}:`) && isAcknowledged(value);
    assert.deepEqual(
      stored.filter(isOwn),
      [...results.keys()].filter(isOwn),
      REPLAY_HINT,
    );
  }
});

Deno.test("a clock jump neither hides a stream nor lets a creation replace it", async () => {
  const { cluster, world, time, leader } = await StreamCluster.start();
  const store = cluster.store(leader.id);
  const settings = { contentType: "text/plain", ttlSeconds: 3600 };
  await time.settled(store.create("ttl", settings, texts("x")));
  const wallMs = time.wallMs.bind(time);
  time.wallMs = () => wallMs() + 7_200_000;
  const { kind, stream } = await time.settled(
    store.create("ttl", settings, texts()),
  );
  assert.deepEqual([kind, stream.stableOffset], ["exists", 1]);
  const appended = summarize(store.append("ttl", texts("y")));
  assert.equal(await time.settled(appended), "now");
  await world.stopAll();
});

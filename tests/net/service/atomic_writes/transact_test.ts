import assert from "node:assert/strict";
import { fromJson, toBinary } from "@bufbuild/protobuf";
import { outcomeOf, type ProglogClient } from "../../../../net/client/mod.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import {
  COMPACTED,
  TOPIC,
  TopicFixture,
} from "../topic_records/topic_fixture.ts";
import { read, sendJson, text, withClient } from "./fixture.ts";

/** Sends the JSON form of a request to a follower, and returns the offsets. */
async function send(fixture: TopicFixture, json, subject = "bob") {
  const method = Transactions.method.transact;
  return (await sendJson(fixture, json, { method, subject })).offsets;
}

/** Creates the log "in" with three records and the cursor "c", and the empty log "out". */
async function createInput(client: ProglogClient): Promise<void> {
  await client.produce(["0", "1", "2"], { log: "in" });
  await client.logs.create("out");
  await client.cursors.put({ log: "in", cursor: "c" });
}

const CURSOR = { log: "in", cursor: "c" };
const RECORDS = [{ value: btoa("x") }];

Deno.test("transact() appends to several logs and advances a cursor", () =>
  withClient(async (client) => {
    await createInput(client);
    await client.produce("first");
    const result = await client.transact({
      appends: [
        { log: "default", records: ["a", "b"], expectNextOffset: 1 },
        { log: "new", records: ["c", "d"], expectNextOffset: 0 },
        { log: "in", expectNextOffset: 3 },
      ],
      commits: [{ ...CURSOR, from: 0, nextOffset: 2 }],
    });
    assert.deepEqual(result, { offsets: [1, 0, 3], partitions: [0, 0, 0] });
    assert.deepEqual(await read(client, "default"), ["first", "a", "b"]);
    assert.deepEqual(await read(client, "new"), ["c", "d"]);
    assert.equal((await client.cursors.get(CURSOR)).nextOffset, 2);
  }));

Deno.test("transact() sees a cursor commit that was acknowledged before it was durable", () =>
  withClient(async (client, { cluster }) => {
    await createInput(client);
    const method = Consumers.method.commit;
    for (const nextOffset of [1, 2]) {
      const request = fromJson(method.input, {
        log: "in",
        name: "c",
        nextOffset,
      });
      await cluster.leader.grpcClient("bob").unary(
        methodPath(method),
        toBinary(method.input, request),
      );
    }
    await client.transact({ commits: [{ ...CURSOR, from: 2, nextOffset: 3 }] });
    assert.equal((await client.cursors.get(CURSOR)).nextOffset, 3);
  }));

Deno.test("transact() names the part that fails, and changes nothing", () =>
  withClient(async (client) => {
    await createInput(client);
    await client.topics.create("keys", {
      partitionCount: 1,
      configs: COMPACTED,
    });
    await client.cursors.put({ log: "in", cursor: "d", offset: 1 });
    const other = { log: "in", cursor: "d", nextOffset: 2 };
    const cases = [
      ["appends", { log: "in", expectNextOffset: 2 }, "conflict"],
      ["appends", { log: "in", expectLogId: 99 }, "not_found"],
      ["appends", { log: "missing", expectNextOffset: 0 }, "not_found"],
      [
        "appends",
        { log: "missing", records: "x", expectNextOffset: 1 },
        "not_found",
      ],
      ["appends", { log: "out", records: "x" }, "invalid_argument"],
      ["appends", { log: "keys", records: "no key" }, "invalid_argument"],
      ["appends", { log: "bad name", records: "x" }, "invalid_argument"],
      ["appends", { topic: TOPIC, expectNextOffset: 0 }, "invalid_argument"],
      ["commits", { ...other, from: 0 }, "conflict"],
      ["commits", { ...other, from: 2 }, "conflict"],
      ["commits", { ...other, nextOffset: 1 }, "conflict"],
      ["commits", { ...other, from: 1, nextOffset: 0 }, "invalid_argument"],
      ["commits", { ...other, epoch: 7 }, "fenced"],
      ["commits", { ...other, cursor: "missing" }, "not_found"],
      ["commits", { ...other, cursor: "c" }, "invalid_argument"],
      ["commits", { ...other, nextOffset: 4 }, "offset_out_of_range"],
      ["jobs", { log: "in", queue: "q", worker: "w", offset: 0 }, "not_found"],
    ];
    for (const [list, part, code] of cases) {
      const transaction = {
        appends: [{ log: "out", records: "x" }],
        commits: [{ ...CURSOR, nextOffset: 1 }],
        jobs: [],
      };
      const name = `${list}[${transaction[list].push(part) - 1}]`;
      const error = await client.transact(transaction).catch((error) => error);
      assert.deepEqual(
        [part, error.code, error.details?.part, outcomeOf(error)],
        [part, code, name, "not_done"],
      );
      assert.equal((await client.cursors.get(CURSOR)).nextOffset, 0);
    }
    assert.deepEqual(await read(client, "out"), []);
  }));

Deno.test("transact() rejects a misspelled condition, no parts and too many parts", () =>
  withClient(async (client) => {
    await assert.rejects(
      client.transact({ appends: [{ records: "x", expectedOffset: 0 }] }),
      /Unknown option "appends\[0\].expectedOffset"/,
    );
    await assert.rejects(client.transact({}), /no appends, commits or jobs/);
    const appends = Array.from(
      { length: 101 },
      (_, n) => ({ log: `log-${n}`, records: "x".repeat(2_000) }),
    );
    await assert.rejects(
      client.transact({ appends }),
      /101 appends: the limit is 100/,
    );
    const { offsets } = await client.transact({ appends: appends.slice(1) });
    assert.deepEqual(offsets, Array(100).fill(0));
  }));

Deno.test("Transact gives a retry the original result, after a rename, a leader change and a deletion", () =>
  withClient(async (client, fixture) => {
    const appends = [{ log: "out", records: RECORDS, expectNextOffset: 0 }];
    const request = { appends, producerId: 1, sequence: 2 };
    assert.deepEqual(
      await Promise.all([send(fixture, request), send(fixture, request)]),
      [[0], [0]],
    );
    await client.logs.rename("out", "renamed");
    await fixture.changeLeader();
    assert.deepEqual(await send(fixture, request), [0]);
    await assert.rejects(send(fixture, { ...request, sequence: 1 }), {
      code: "fenced",
    });
    await assert.rejects(
      send(fixture, { ...request, appends: [{ records: RECORDS }] }),
      /for a different request/,
    );
    assert.deepEqual(await read(client, "renamed"), ["x"]);
    await client.logs.delete("renamed");
    assert.deepEqual(await send(fixture, request), [0]);
    await assert.rejects(read(client, "out"), { code: "not_found" });
  }));

Deno.test("Transact does not apply a delayed copy of a request that it has rejected", () =>
  withClient(async (client, fixture) => {
    const appends = [{ log: "out", records: RECORDS, expectNextOffset: 1 }];
    const as = (producerId: number) =>
      send(fixture, { appends, producerId, sequence: 1 });
    await assert.rejects(as(1), { code: "not_found" });
    await client.logs.create("out");
    await assert.rejects(as(2), { code: "conflict" });
    await client.produce("first", { log: "out" });
    await assert.rejects(as(1), { code: "not_found" });
    await assert.rejects(as(2), { code: "conflict" });
    assert.deepEqual(await send(fixture, { appends }), [1]);
  }));

Deno.test("Transact keeps the producer IDs of two subjects apart", () =>
  withClient(async (_, fixture) => {
    const request = {
      appends: [{ records: RECORDS }],
      producerId: 1,
      sequence: 1,
    };
    assert.deepEqual(await send(fixture, request, "bob"), [0]);
    assert.deepEqual(await send(fixture, request, "alice"), [1]);
  }));

Deno.test("transact() partitions by key, and erases a key in every partition", () =>
  TopicFixture.use(
    { partitionCount: 4, configs: COMPACTED },
    async (fixture) => {
      const { client } = fixture;
      const topic = client.topic(TOPIC);
      const [{ partition: home }] =
        (await topic.produce({ key: "k", value: "1" })).offsets;
      const partition = (home + 1) % 4;
      await topic.produce({ key: "k", value: "2" }, { partition });
      const write = (records) =>
        client.transact({ appends: [{ topic: TOPIC, records }] });
      const [value, tombstone] = [
        { key: "k", value: "3" },
        { key: "k", tombstone: true },
      ];
      await assert.rejects(write([tombstone, value]), /both deletes and sets/);
      assert.deepEqual((await write(value)).offsets, [1]);
      assert.deepEqual((await write(tombstone)).offsets, [2]);
      assert.deepEqual(await fixture.readPartition(home), ["k=1", "k=3", "k"]);
      assert.deepEqual(await fixture.readPartition(partition), ["k=2", "k"]);
    },
  ));

Deno.test("A linearizable read waits for the unpublished records of its log", () =>
  TopicFixture.use(
    { partitionCount: 1, configs: COMPACTED },
    async (fixture) => {
      const { client, cluster } = fixture;
      await createInput(client);
      cluster.world.filter = (message) =>
        message.kind !== "append" ||
        cluster.leader.replica.sections.atomicWrites.partCount === 0;
      const write = client.transact({
        appends: [{ log: TOPIC, records: { key: "k", value: "v" } }],
        commits: [{ ...CURSOR, nextOffset: 1 }],
      });
      while ((await client.cursors.get(CURSOR)).nextOffset === 0) {
        await fixture.sleep(1);
      }
      const reads = Promise.all([
        read(client, TOPIC),
        client.get("k", { log: TOPIC }).then(text),
        Array.fromAsync(
          client.topic(TOPIC).records({ consistency: "linearizable" }),
          text,
        ),
      ]);
      assert.deepEqual(await read(client, "default"), []);
      await fixture.sleep(100);
      cluster.world.filter = () => true;
      assert.deepEqual(await reads, [["v"], "v", ["v"]]);
      await write;
    },
  ));

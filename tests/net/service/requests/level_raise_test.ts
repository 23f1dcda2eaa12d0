/** Tests the confirmation and the report of a raise, for requests that a follower forwards. */
import assert from "node:assert/strict";
import { ProglogClient } from "../../../../net/client/client.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { AccessCluster } from "../access/cluster.ts";

/** Runs a test with a client whose every connection leads to a follower. */
async function withFollowerClient(confirm, test) {
  const cluster = await AccessCluster.start();
  const { time } = cluster.world;
  const questions = [];
  const reports = [];
  const client = new ProglogClient({
    addresses: ["a:1"],
    dial: () =>
      Promise.resolve({
        client: cluster.follower.grpcClient("bob"),
        close: () => undefined,
      }),
    clock: time,
    scheduler: time,
    random: new SeededRandom(3),
    timeoutMs: 5_000,
    onFeatureLevelRaise: ({ previousLevel, level, done }) =>
      reports.push([previousLevel, level, done]),
    confirmFeatureLevelRaise: ({ level }) => {
      questions.push(level);
      return confirm(time);
    },
  });
  const getLevel = () => cluster.leader.replica.sections.features.level;
  try {
    await cluster.settled(test({ client, questions, reports, getLevel }));
  } finally {
    await client.close();
    await cluster.stop();
  }
}

const agreeLate = (time) =>
  new Promise((resolve) => time.after(10_000, resolve));

Deno.test("a declined raise fails its requests after one question, and changes nothing", () =>
  withFollowerClient(
    () => Promise.reject(new Error("declined")),
    async ({ client, questions, reports, getLevel }) => {
      const results = await Promise.allSettled([
        client.topics.create("a", { partitionCount: 2 }),
        client.topics.create("b", { partitionCount: 2 }),
      ]);
      assert.deepEqual(results.map(({ reason }) => reason.message), [
        "declined",
        "declined",
      ]);
      assert.deepEqual([questions, reports, getLevel()], [[5], [], 1]);
      await assert.rejects(client.topics.describe("a"), { code: "not_found" });
    },
  ));

Deno.test("a confirmation may outlast the timeout, and the request is applied once", () =>
  withFollowerClient(
    agreeLate,
    async ({ client, questions, reports, getLevel }) => {
      const result = await client.produce("a", { idempotencyKey: "k" });
      assert.deepEqual(result, {
        partition: 0,
        offset: 0,
        count: 1,
        duplicate: false,
      });
      assert.deepEqual([questions, reports, getLevel()], [
        [11],
        [[1, 11, true]],
        11,
      ]);
    },
  ));

Deno.test("a request that fails after its raise still reports it", () =>
  withFollowerClient(agreeLate, async ({ client, reports }) => {
    await assert.rejects(
      client.transact({
        appends: [{ log: "default", records: "a", expectNextOffset: 7 }],
      }),
      { code: "conflict" },
    );
    assert.deepEqual(reports, [[1, 9, true]]);
  }));

Deno.test("a dry run of a change of access reports the raise without a question", () =>
  withFollowerClient(
    agreeLate,
    async ({ client, questions, reports, getLevel }) => {
      const changes = [{
        operation: "put",
        entry: { kind: "user", subject: "ann" },
      }];
      await client.access.change(changes, { mode: "dry_run" });
      assert.deepEqual([questions, reports, getLevel()], [
        [],
        [[1, 12, false]],
        1,
      ]);
      await client.access.change(changes);
      assert.deepEqual([questions, reports.at(-1)], [[12], [1, 12, true]]);
    },
  ));

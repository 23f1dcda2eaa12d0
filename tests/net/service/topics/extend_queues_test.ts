import assert from "node:assert/strict";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { withClient } from "../atomic_writes/fixture.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";

const JOBS = [..."abcdefghijklmnop"].map((id) => ({ id, key: id }));

async function listLogs(client, name) {
  const queues = await Array.fromAsync(client.queues.list());
  return queues.filter(({ queue }) => queue === name).map(({ log }) => log);
}

Deno.test("growTopic() extends a queue with its settings, its pause and its creator", () =>
  withClient(async (client, { cluster }) => {
    const settings = { attemptsMax: 2, retryMs: 7, byKey: true };
    const queue = client.queue(TOPIC, settings);
    await queue.pause();
    await client.queues.import({ options: { log: TOPIC, queue: "single" } });
    await client.topics.grow(TOPIC, 5);
    const log = `${TOPIC}/4`;
    assert.partialDeepStrictEqual(
      await Array.fromAsync(client.queues.list({ log })),
      [{ ...settings, queue: "workers", isPaused: true }],
    );
    const { cursors, logs } = cluster.leader.group.replica;
    const cursor = cursors.get({ logId: logs.findId(log), name: "workers" });
    assert.equal(cursor.createdBy, "bob");
    assert.deepEqual(await listLogs(client, "single"), [TOPIC]);
    assert.equal((await queue.resume()).changed, 5);
  }));

Deno.test("Transact extends a queue that a growth has left behind", () =>
  withClient(async (client, fixture) => {
    const queue = client.queue(TOPIC);
    await queue.open();
    const { replica } = fixture.cluster.leader.group;
    await replica.execute(encodeTopicCommand({
      ...{ kind: "grow", id: replica.logs.findId(TOPIC), createdBy: "bob" },
      ...{ previousCount: 3, partitionCount: 6 },
    }));
    await fixture.changeLeader();
    for (const id of await queue.addBulk(JOBS)) {
      assert.equal((await queue.get(id)).state, "ready");
    }
    assert.equal((await listLogs(client, "workers")).length, 6);
  }));

Deno.test("Transact does not restore a queue that was deleted in an older partition", () =>
  withClient(async (client, fixture) => {
    await fixture.sleep(10);
    const queue = client.queue(TOPIC);
    await queue.open();
    await client.cursors.delete({ log: `${TOPIC}/2`, cursor: "workers" });
    await queue.addBulk(JOBS);
    assert.deepEqual(await listLogs(client, "workers"), [TOPIC, `${TOPIC}/1`]);
  }));

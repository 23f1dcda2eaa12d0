/** Tests the stores of queues on three replicas whose virtual disks are full. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { encodeStorageCommand } from "../../../../../core/cluster/storage/storage_state.ts";
import { withSmallDisks } from "../../ledger/full_disk_fixture.ts";
import { TOPIC } from "../../topic_records/topic_fixture.ts";
import { DAY_MS } from "../queue_fixture.ts";
import { MOVE_MS } from "./store_fixture.ts";

Deno.test("topic.trim() frees a disk that waiting jobs have filled", () =>
  withSmallDisks(async ({ client, fixture, leader, fill, isFull }) => {
    const queue = client.queue(TOPIC);
    const worker = queue.work(() => undefined);
    const add = (id) =>
      queue.add(randomBytes(12_000).toString("base64"), {
        id,
        delayMs: DAY_MS,
      });
    for (let id = 0; id < 15; id++) await add(id);
    await fixture.sleep(MOVE_MS);
    const before = new Date(leader().clock.wallMs());
    await fixture.sleep(100);
    await add("kept");
    await fixture.sleep(MOVE_MS);
    await worker.close();
    // Retention deletes the records, and the stores are compacted.
    const { replica } = leader();
    for (
      const id of replica.topics.findByLog(replica.logs.findId(TOPIC)).topic
        .logIds
    ) {
      const log = replica.logById(id);
      await log.trim(log.endOffset);
    }
    await replica.execute(encodeStorageCommand({ kind: "erase" }));
    await fixture.sleep(3_000);
    await fill();
    assert.ok((await client.topics.describe(TOPIC)).hiddenBytes > 15 * 12_000);

    await client.topic(TOPIC).trim({ before });
    assert.equal(await queue.get(0), undefined);
    await fixture.sleep(5_000);
    assert.equal(isFull(), false);
    assert.ok((await client.topics.describe(TOPIC)).hiddenBytes < 50_000);
    assert.equal((await queue.get("kept")).state, "delayed");
  }));

Deno.test("jobs stay running while a full disk refuses the results of their worker", () =>
  withSmallDisks(async ({ client, fixture, fill }) => {
    const queue = client.queue(TOPIC);
    const ending = Promise.withResolvers();
    let runCount = 0;
    const worker = queue.work(({ id }) => {
      runCount += 1;
      return id === "slow" ? fixture.sleep(60_000) : ending.promise;
    }, { concurrency: 2, onWarning: () => undefined });
    await queue.addBulk(
      ["fast", "slow"].map((id) => ({ id, key: "k", data: 0 })),
    );
    await fixture.sleep(1_000);
    await fill();
    ending.resolve("sent");
    for (let round = 0; round < 20; round++) {
      await fixture.sleep(700);
      const infos = await Array.fromAsync(client.queues.list());
      assert.equal(infos.reduce((sum, { running }) => sum + running, 0), 2);
      assert.equal((await queue.get("slow")).state, "running");
      for (const { open, stallReason = "" } of infos) {
        assert.match(stallReason, open > 0 ? /full|space/ : /^$/);
      }
    }
    for (const { disk } of fixture.cluster.world.nodes.values()) {
      disk.setFreeBytes(Infinity);
    }
    assert.equal(await queue.waitFor("fast"), "sent");
    const infos = await Array.fromAsync(client.queues.list());
    assert.deepEqual(infos.filter(({ stallReason }) => stallReason), []);
    await worker.close();
    assert.equal(runCount, 2);
  }));

/** Tests when the source of a copy counts as quiet. */
import assert from "node:assert/strict";
import { SourceActivity } from "../../../../../cli/commands/copy/kafka/activity.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { runOnce } from "./migration_runs.ts";
import { ModelSource } from "./model_source.ts";

Deno.test("SourceActivity counts from the last write or change of leader", () => {
  const partition = { leader: "1" };
  const topic = { endTotal: 5, partitions: [partition] };
  const activity = new SourceActivity(10);
  assert.equal(activity.observe(topic, 100), 110, "the start");
  assert.equal(activity.hasChanged(topic), false);
  topic.endTotal = 6;
  assert.equal(activity.observe(topic, 200), 210, "a write");
  assert.equal(activity.observe(topic, 205), 210, "no change");
  assert.equal(activity.hasChanged(topic), true);
  partition.leader = "2";
  assert.equal(activity.observe(topic, 300), 330, "a new leader");
  topic.endTotal = 7;
  assert.equal(activity.observe(topic, 305), 330, "the first producer");
});

Deno.test("a copy gives no verdict between two writes of a slow producer", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  const [partition] = source.add("slow", []);
  const write = () =>
    partition.batches.push(
      storedBatch([record(partition.endOffset)]),
    );
  const run = () =>
    runOnce(
      { source, client: cluster.client },
      { selection: "slow", quietMs: 2_000 },
    );
  write();
  const producer = setInterval(write, 1_000);
  const { exitCode } = await run().finally(() => clearInterval(producer));
  assert.equal(exitCode, 3);
  assert.equal((await run()).exitCode, 0);
});

Deno.test("a copy waits again if the source's leader changes during its wait", async () => {
  await using cluster = await TestCluster.start();
  const source = new ModelSource();
  const [partition] = source.add("moved", [storedBatch([record(0)])]);
  source.groups.set("g", new Map([["moved/0", 1]]));
  const election = setTimeout(() => partition.leaderEpoch++, 700);
  const { exitCode, groups } = await runOnce(
    { source, client: cluster.client },
    { selection: "moved", quietMs: 1_000 },
  ).finally(() => clearTimeout(election));
  assert.deepEqual([exitCode, groups[0].state], [0, "current"]);
});

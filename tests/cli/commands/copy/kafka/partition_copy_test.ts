/** Tests the state machine of one partition of a copy from Kafka. */
import assert from "node:assert/strict";
import { PartitionCopy } from "../../../../../cli/commands/copy/kafka/partition_copy.ts";
import { createCopiedGroups } from "../../../../../cli/commands/copy/kafka/groups.ts";
import { findOwnRecords } from "../../../../../cli/commands/copy/kafka/own_records.ts";
import { formatConflictRemedy } from "../../../../../cli/commands/copy/kafka/topic_messages.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

/** Returns a partition that has observed its source, and whose target has an open transaction at offset 50. */
function observe(sourceEnd: number) {
  const labels = { "copy.kafka": "cluster/topic 50 switched closed" };
  const log = { lowestOffset: 0, stableOffset: 50, nextOffset: 51, labels };
  const partition = new PartitionCopy("orders", 0, log);
  const ends = {
    startOffset: 0,
    stableOffset: sourceEnd,
    endOffset: sourceEnd,
  };
  return { partition, tailEnd: partition.observe(ends, 0) };
}

Deno.test("PartitionCopy stops at an open transaction on the target if the source has grown", () => {
  const { partition, tailEnd } = observe(100);
  assert.equal(tailEnd, undefined);
  assert.match(partition.error.message, /open transaction .* from offset 50$/);
  assert.equal(partition.hasDifference, true);
});

Deno.test("PartitionCopy accepts an open transaction of a producer that has moved", () => {
  const { partition, tailEnd } = observe(50);
  assert.deepEqual([tailEnd, partition.error], [50, undefined]);
});

Deno.test("PartitionCopy continues after the source has raised its record limit", async () => {
  await using cluster = await TestCluster.start({ recordBytesMax: 1_000 });
  const { source, run } = createFixture(cluster);
  source.add("orders", batches(0, 1, "v".repeat(2_000)));
  source.configs.set("orders", { "max.message.bytes": "1000" });
  assert.match(await run("orders"), /^blocked\n.*setting on the source/);
  source.configs.set("orders", { "max.message.bytes": "3000" });
  assert.equal(await run("orders"), "can_switch");
});

Deno.test("a remedy deletes nothing while a transaction withholds records", () => {
  const { partition } = observe(100);
  const topic = {
    name: "orders",
    phase: "switched",
    partitions: [partition],
    settings: { configs: {} },
    targetConfigs: {},
    ownRecords: findOwnRecords([partition.log], [partition]),
  };
  const remedy = formatConflictRemedy(topic, [], createCopiedGroups());
  assert.match(remedy, /wait until their open transaction has ended/);
  assert.doesNotMatch(remedy, /topics delete/);
});

Deno.test("PartitionCopy compares a moved partition again under a new leader", async () => {
  await using cluster = await TestCluster.start();
  const { source, start, advance, write } = createFixture(cluster);
  const [partition] = source.add("orders", batches(0, 5));
  const copy = await start("orders");
  await advance(copy);
  await write("orders");
  await advance(copy);
  partition.leaderEpoch++;
  assert.match(await advance(copy), /^can_switch\n.*It has moved/);
  partition.leaderEpoch++;
  partition.batches = batches(0, 5, "replaced");
  for (const round of ["first", "second"]) {
    assert.match(await advance(copy), /^blocked\n.*differs at offset 0/, round);
  }
});

/** Tests the state machine of one partition of a copy from Kafka. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { PartitionCopy } from "../../../../../cli/commands/copy/kafka/partition_copy.ts";
import { createCopiedGroups } from "../../../../../cli/commands/copy/kafka/groups.ts";
import { findOwnRecords } from "../../../../../cli/commands/copy/kafka/own_records.ts";
import { formatConflictRemedy } from "../../../../../cli/commands/copy/kafka/topic_messages.ts";
import { seal } from "../../../../net/protocol/kafka/records/reference.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";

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
  assert.match(remedy, /wait until .*open transaction/);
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

Deno.test("no verdict omits the records that only the source's leader has", async () => {
  await using cluster = await TestCluster.start();
  const { client, source } = createFixture(cluster);
  const [partition] = source.add("stalled", batches(0, 5));
  partition.unreplicatedCount = 10;
  const run = (dryRun = false) =>
    runOnce({ source, client }, { selection: "stalled", dryRun });
  assert.match((await run(true)).problems[0].message, /has not replicated/);
  const report = await run();
  assert.deepEqual([report.exitCode, report.pendingTopics], [3, ["stalled"]]);
  partition.unreplicatedCount = 0;
  partition.batches = batches(0, 15);
  assert.equal((await run()).exitCode, 0);
});

Deno.test("a topic with a conflict keeps its pause in the partitions that have moved", async () => {
  await using cluster = await TestCluster.start();
  const { source, run, write, pauseOf } = createFixture(cluster);
  const [, open] = source.add("split", batches(0, 5), batches(0, 6));
  open.openOffset = 5;
  await run("split");
  for (const log of ["split", "split/1"]) await write(log);
  assert.match(await run("split"), /^blocked\n.*both clusters have new/);
  for (const log of ["split", "split/1"]) assert.ok(await pauseOf(log), log);
});

Deno.test("a record that the target cannot store has a remedy", async () => {
  await using cluster = await TestCluster.start();
  const { source, run } = createFixture(cluster);
  const batch = storedBatch([{ ...record(0), timeMs: 2 ** 60 }]);
  source.add("nanos", [batch]);
  assert.match(await run("nanos"), /^blocked\n.*timestamp.*`--exclude TOPIC`/);
});

Deno.test("a batch that decompresses beyond the target's limit has a remedy", async () => {
  await using cluster = await TestCluster.start();
  const { source, run } = createFixture(cluster);
  const value = "v".repeat(1_000_000);
  const records = Array.from({ length: 34 }, (_, n) => record(n, "k", value));
  const plain = storedBatch(records, { attributes: 1 });
  const parts = [plain.subarray(0, 61), gzipSync(plain.subarray(61))];
  source.add("dense", [seal(Buffer.concat(parts))]);
  assert.match(await run("dense"), /^blocked\n.*decompresses.*MirrorMaker/);
});

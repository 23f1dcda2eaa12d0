/** Tests a copy that follows another run, which may be killed, or that runs beside one. */
import assert from "node:assert/strict";
import {
  judge,
  Reporter,
} from "../../../../../cli/commands/copy/kafka/report.ts";
import { DAY_MS } from "../../../../../core/timing/time.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { openTranscript } from "../../../../support/texts.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";

const assertText = openTranscript(import.meta.url);

/** Returns a batch with one value of the key "k". */
function keyed(offset: number, timeMs = record(offset).timeMs) {
  return storedBatch([{ ...record(offset, "k", `v${offset}`), timeMs }]);
}

Deno.test("ClusterCopy and another run", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const { client, source, start, advance, run, ends, pauseOf, keepLabel } =
    createFixture(
      cluster,
    );
  /** Copies a compacted topic with a run that never ends, and returns the run and the source. */
  const startCompacted = async (name: string) => {
    const [partition] = source.add(name, [keyed(0)]);
    source.configs.set(name, { "cleanup.policy": "compact" });
    const copy = await start(name);
    await advance(copy);
    await copy.forEachTopic((topic) => topic.markSwitched());
    return { copy, partition };
  };

  await t.step(
    "does not overwrite the target with an older value",
    async () => {
      const writes = { value: { value: "own" }, deletion: { tombstone: true } };
      for (const [name, fields] of Object.entries(writes)) {
        const { partition } = await startCompacted(name);
        await client.produce([{ key: "k", ...fields }], { log: name });
        partition.batches.push(keyed(5));
        assert.match(
          await run(name),
          /^blocked\n.*offset 1: only the target has/,
        );
        assert.equal(await ends(name), "0-2");
      }
    },
  );

  await t.step(
    "does not take an aborted write on the target for compaction",
    async () => {
      for (const isClosed of [true, false]) {
        const name = `aborted-${isClosed}`;
        const { copy, partition } = await startCompacted(name);
        if (isClosed) await copy.forEachTopic((it) => it.finish("keep"));
        // As an aborted transaction does, this advances the end without a record.
        const gap = { fromOffset: 1, nextOffset: 3, batches: [] };
        await keepLabel(
          name,
          () => client.importBatches({ log: name, ...gap }),
        );
        partition.batches.push(keyed(1), keyed(2), keyed(3));
        assert.match(
          await run(name),
          /^blocked\n.*offset 1: only the source has/,
        );
        assert.equal(await ends(name), "0-3");
      }
    },
  );

  await t.step(
    "names the records that only the target has compacted",
    async () => {
      const [partition] = source.add("thinned", [keyed(2)]);
      source.configs.set("thinned", { "cleanup.policy": "compact" });
      await run("thinned", "release");
      partition.batches.unshift(keyed(0), keyed(1));
      const copy = await start("thinned");
      assert.match(await advance(copy), /^can_switch/);
      assert.match(
        judge(copy).text,
        /deleted in partition 0 of topic thinned \(2 by compaction\)\. /,
      );
    },
  );

  await t.step(
    "a release names the readers that may miss tombstones",
    async () => {
      await startCompacted("kept");
      await client.groups.reset("slow", { topics: ["kept"], offset: 0 });
      const change = { labels: { "proglog.retention-pause": "" } };
      const { plan } = await client.logs.alter("kept", change, "dry_run");
      assertText(
        "the release of a compacted topic with a slow reader",
        plan.remarks,
      );
    },
  );

  await t.step(
    "resumes after records that the source has compacted",
    async () => {
      const { copy, partition } = await startCompacted("resumed");
      partition.batches.push(keyed(1));
      await advance(copy);
      partition.batches.splice(1, 1, keyed(5));
      assert.match(await run("resumed"), /^can_switch/);
      assert.equal(await ends("resumed"), "0-6");
    },
  );

  await t.step(
    "resumes after a kill, although the source has deleted everything",
    async () => {
      const [partition] = source.add("emptied", batches(0, 5));
      await advance(await start("emptied"));
      partition.startOffset = 5;
      assert.match(await run("emptied"), /^can_switch/);
    },
  );

  await t.step(
    "stops at a gap in a new partition that a moved group needs",
    async () => {
      const partitions = source.add("widened", batches(0, 5));
      await run("widened");
      await client.groups.reset("widened", { topics: ["widened"], offset: 5 });
      partitions.push(...source.add("spare", batches(0, 9)));
      partitions[1].startOffset = 4;
      for (const dryRun of [true, false]) {
        const { exitCode, problems } = await runOnce(
          { source, client },
          { selection: "widened", dryRun },
        );
        assert.equal(exitCode, 1);
        assert.match(
          problems[0].message,
          /partition 1, .* never get them: widened/,
        );
      }
    },
  );

  await t.step("finds an early difference in a dry run", async () => {
    source.add("holed", batches(0, 99));
    await run("holed");
    await client.trim({ log: "holed", before: 9 });
    const { exitCode } = await runOnce(
      { source, client },
      { selection: "holed", dryRun: true },
    );
    assert.equal(exitCode, 1);
  });

  await t.step(
    "counts the records that only the target has deleted",
    async () => {
      source.add("counted", batches(0, 20));
      await run("counted", "release");
      await client.trim({ log: "counted", before: 9 });
      const { partitions } = await runOnce(
        { source, client },
        { selection: "counted" },
      );
      assert.deepEqual(
        [partitions[0].removed_count, partitions[0].source_count],
        [9, 11],
      );
    },
  );

  await t.step("appends nothing after a release of the retention", async () => {
    const [partition] = source.add("released", batches(0, 2));
    const copy = await start("released");
    await advance(copy);
    await run("released", "release");
    assert.equal(await pauseOf("released"), undefined);
    partition.batches.push(...batches(2, 4));
    await copy.transfer(() => true);
    assert.equal(await ends("released"), "0-2");
    await advance(copy);
    assert.equal(await ends("released"), "0-4");
    assert.equal(await pauseOf("released"), "unchecked");
  });

  await t.step(
    "names the partitions whose retention stays paused",
    async () => {
      const partitions = source.add("grown", batches(0, 2));
      source.configs.set("grown", { "retention.ms": "9000000000000" });
      await run("grown", "release");
      await client.produce(["own"], { log: "grown" });
      source.configs.delete("grown");
      partitions.push(...source.add("added", batches(0, 2)));
      await run("grown", "release");
      assert.deepEqual(
        [await pauseOf("grown"), await pauseOf("grown/1")],
        [undefined, "confirmed"],
      );
      assert.match(
        await run("grown"),
        /grown: .*runs, except in partition 1\./,
      );
    },
  );

  await t.step("names a source that has restored deleted records", async () => {
    const [partition] = source.add("restored", batches(0, 2));
    await run("restored");
    partition.batches.push(...batches(2, 6));
    partition.startOffset = 4;
    await run("restored");
    partition.startOffset = 0;
    await run("restored");
    assert.match(
      await run("restored"),
      /^blocked\n.*restored records.*only the source has/,
    );
  });

  await t.step(
    "prints a remedy for a name that starts with a dash",
    async () => {
      source.add("-dash", batches(0, 2));
      await client.topics.create("-dash", { partitionCount: 2 });
      const copy = await start("-dash");
      await advance(copy);
      const lines = [];
      new Reporter(copy, (_, text) => lines.push(...text)).printVerdict();
      assert.match(lines.join("\n"), /`proglog topics delete -- -dash`/);
    },
  );

  for (const isEarly of [false, true]) {
    const name = isEarly ? "early" : "late";
    await t.step(
      `keeps the pause of a moved topic for a group that is ${name}`,
      async () => {
        const timeMs = Date.now() - 6.5 * DAY_MS;
        const records = [0, 1, 2].map((offset) => ({
          ...record(offset),
          timeMs,
        }));
        source.add(name, [storedBatch(records)]);
        source.configs.set(name, { "retention.ms": `${7 * DAY_MS}` });
        await advance(await start(name));
        source.groups.set(name, new Map([[`${name}/0`, 1]]));
        await client.produce(["own"], { log: name });
        if (isEarly) {
          await using kafka = await KafkaClient.connect(cluster.kafkaPort);
          const member = new GroupClient(kafka, name);
          const claim = await member.join(name);
          await member.commit(name, 4, claim);
          await member.leave(claim);
        }
        assert.match(await run(name), isEarly ? /^blocked/ : /^can_switch/);
        source.groups.delete(name);
        assert.equal(await pauseOf(name), isEarly ? "unchecked" : "confirmed");
      },
    );
  }
});

Deno.test("a copy whose append has lost against another copy gives the verdict", async () => {
  await using cluster = await TestCluster.start();
  const { client, source, ends } = createFixture(cluster);
  source.add("raced", batches(0, 5));
  const options = { selection: "raced" };
  let winner;
  const importBatches = async (request) => {
    winner ??= await runOnce({ source, client }, options);
    return await client.importBatches(request);
  };
  const slowClient = new Proxy(client, {
    get: (_, key) =>
      key === "importBatches"
        ? importBatches
        : client[key]?.bind?.(client) ?? client[key],
  });
  const loser = await runOnce({ source, client: slowClient }, options);
  assert.deepEqual([winner.exitCode, loser.exitCode], [0, 0]);
  assert.equal(loser.partitions[0].target_count, 5);
  assert.equal(await ends("raced"), "0-5");
});

Deno.test("a copy that follows, and changes by others", async (t) => {
  await using cluster = await TestCluster.start();
  const { client, source, start, advance, run, ends, pauseOf } = createFixture(
    cluster,
  );
  const retentionOf = async (name: string) =>
    (await client.topics.describe(name)).configs["retention.ms"];

  await t.step("deletes nothing after the verdict of another run", async () => {
    const [partition] = source.add("trimmed", batches(0, 20));
    const follower = await start("trimmed");
    await advance(follower);
    await run("trimmed", "release");
    partition.startOffset = 20;
    // A fetch shows the new start before the next refresh shows the verdict.
    await follower.transfer(() => true);
    assert.equal(follower.partitions[0].ends.startOffset, 20);
    await follower.copyExtras();
    assert.equal(await ends("trimmed"), "0-20");
  });

  await t.step(
    "changes no setting after the verdict of another run",
    async () => {
      source.add("tuned", batches(0, 2));
      source.configs.set("tuned", { "retention.ms": "-1" });
      const follower = await start("tuned");
      await advance(follower);
      // The verdict comes after the follower has listed the logs.
      source.fetchMetadata = async () => {
        delete source.fetchMetadata;
        await run("tuned", "release");
        source.configs.set("tuned", { "retention.ms": "1000" });
        return await source.fetchMetadata();
      };
      await follower.refresh("do");
      assert.equal(await retentionOf("tuned"), "-1");
    },
  );

  await t.step("notices a shorter retention on the target", async () => {
    const [long, short] = [7, 1].map((days) => ({
      "retention.ms": `${days * DAY_MS}`,
    }));
    source.add("shortened", [keyed(0, Date.now() - 2 * DAY_MS)]);
    source.configs.set("shortened", long);
    const follower = await start("shortened");
    await advance(follower);
    await client.topics.set("shortened", { configs: short });
    await advance(follower);
    assert.equal(await retentionOf("shortened"), long["retention.ms"]);

    await follower.forEachTopic((topic) => topic.markSwitched());
    await client.topics.set("shortened", { configs: short });
    assert.match(await advance(follower), /retention\.ms/);
    await follower.forEachTopic((topic) => topic.finish("release"));
    assert.equal(await pauseOf("shortened"), "confirmed");
  });
});

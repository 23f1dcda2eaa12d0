/** Tests that the remedies of a copy name all that they could lose, with a model of Kafka as its source. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ALTER_SHARE_GROUP_OFFSETS } from "../../../../../net/protocol/kafka/messages/share_groups.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

Deno.test("the remedies of a copy", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const {
    client,
    source,
    start,
    advance,
    run,
    ends,
    pauseOf,
    write,
    keepLabel,
  } = createFixture(cluster);

  await t.step(
    "stops the target's producers before it saves a topic",
    async () => {
      const [partition] = source.add("busy", batches(0, 5));
      await run("busy", "release");
      partition.batches.push(...batches(5, 6));
      await write("busy");
      assert.match(
        await run("busy"),
        /Stop its producers.* back them up .* topics delete/,
      );
    },
  );

  await t.step("names the gap that a conflict leaves", async () => {
    const loss = (offsets) =>
      new RegExp(
        `deleted offsets ${offsets} before .* lost .* read them on the source\\. If`,
      );
    const [killed] = source.add("killed", batches(0, 5));
    const copy = await start("killed");
    await advance(copy);
    killed.batches.push(...batches(5, 8));
    await keepLabel("killed", () => copy.transfer(() => true));
    killed.batches.push(...batches(8, 30));
    killed.startOffset = 20;
    assert.match(await run("killed"), loss("8 to 19"));

    const [written] = source.add("written", batches(0, 5));
    await run("written");
    await write("written");
    written.batches.push(...batches(5, 30));
    assert.doesNotMatch(await run("written"), /before they were copied/);
    written.startOffset = 20;
    assert.match(await run("written"), loss("5 to 19"));
    assert.doesNotMatch(await run("written"), /raise the topic's retention/);
    source.configs.set("written", { "retention.ms": "604800000" });
    assert.match(await run("written"), /raise the topic's retention/);
  });

  await t.step("resumes a copy that was killed after an append", async () => {
    const [partition] = source.add("purged", batches(0, 5));
    await run("purged", "release");
    partition.batches.push(...batches(5, 8));
    const copy = await start("purged");
    await copy.refresh("do");
    await copy.transfer(() => true);
    partition.batches.push(...batches(8, 30));
    partition.startOffset = 20;
    assert.match(await run("purged"), /^can_switch.*offsets 8 to 19 before/s);
  });

  await t.step("resumes a killed copy that had never caught up", async () => {
    const [partition] = source.add("steady", batches(0, 5));
    const copy = await start("steady");
    await copy.refresh("do");
    await keepLabel("steady", () => copy.transfer(() => true));
    // With a steady producer, each refresh finds new records.
    partition.batches.push(...batches(5, 30));
    await copy.refresh("do");
    partition.startOffset = 20;
    assert.match(await run("steady"), /^can_switch.*offsets 5 to 19 before/s);
  });

  await t.step("saves a topic under names that are valid and new", async () => {
    const long = "l".repeat(249);
    source.add("taken-backup", []);
    await client.topics.create("taken-own", { partitionCount: 1 });
    for (const name of ["taken", long]) {
      const [partition] = source.add(name, batches(0, 5));
      await run(name, "release");
      partition.batches.push(...batches(5, 6));
      await write(name);
    }
    assert.match(
      await run("taken"),
      /--to TOPIC-backup2`.* create TOPIC-own2 .* --topic TOPIC-own2 .* get them again/,
    );
    assert.match(await run(long), /--to l{236}-backup`.* create l{236}-own /);
  });

  await t.step(
    "reports the pause of an unfinished copy that producers write to",
    async () => {
      source.add("kept", batches(0, 5));
      await run("kept", "keep");
      const release = ["topics", "release", "--prefix", "kept", "--dry-run"];
      assert.match(
        (await cluster.run(release)).out,
        /release 0 paused partitions/,
      );
      await write("kept");
      assert.match(
        (await cluster.run(release)).out,
        /release 1 paused partition/,
      );
      assert.ok((await client.status()).pausedLogs.includes("kept"));
    },
  );

  await t.step(
    "names the groups that lose by the consent to a gap",
    async () => {
      const [partition] = source.add("consent", batches(0, 10));
      source.groups.set("late", new Map([["consent/0", 2]]));
      await run("consent", "release");
      await client.groups.reset("reading", { topics: ["consent"], offset: 10 });
      partition.batches.push(...batches(10, 30));
      partition.startOffset = 20;
      assert.match(
        await run("consent"),
        /get them: reading\..*--include deletions`.*have not read.*: late$/m,
      );
      assert.match(
        await run("consent", "keep", ["deletions"]),
        /^consent: .*has deleted 10 offsets.*: late$/m,
      );
      source.groups.delete("late");
    },
  );

  await t.step(
    "restores the position of a share group in a new copy",
    async () => {
      const [partition] = source.add("shared", batches(0, 10));
      await run("shared", "release");
      await kafka.request(ALTER_SHARE_GROUP_OFFSETS, 0, {
        groupId: "packers",
        topics: [{ name: "shared", partitions: [{ startOffset: 4 }] }],
      });
      partition.batches.push(...batches(10, 12));
      await write("shared");
      const [, command] = /`proglog (groups reset packers [^`]*)`/.exec(
        await run("shared"),
      );
      await client.topics.delete("shared");
      await run("shared");
      const reset = () => cluster.run(command.split(" "));
      assert.equal((await reset()).code, 0);
      const { type, topics } = await client.groups.describe("packers");
      assert.deepEqual(
        [type, topics[0].partitions[0].committedOffset],
        ["share", 4],
      );
      // The reset of an existing queue has a plan of its own, which names the lost jobs.
      assert.match((await reset()).err, /--kind queue --topic TOPIC --to /);
    },
  );

  await t.step("names the settings that differ in a moved topic", async () => {
    source.add("raised", batches(0, 3));
    source.configs.set("raised", { "retention.ms": "604800000" });
    await run("raised", "release");
    await write("raised");
    source.configs.delete("raised");
    assert.match(
      await run("raised"),
      /no longer changes.*topics set TOPIC.*retention\.ms/,
    );
  });

  await t.step(
    "blocks a group before the source's start if the target starts later",
    async () => {
      const [partition] = source.add("outrun", batches(0, 100));
      source.groups.set("outrun", new Map([["outrun/0", 10]]));
      await run("outrun", "release");
      partition.startOffset = 20;
      await client.trim({ log: "outrun", before: 20 });
      assert.match(await run("outrun"), /^can_switch/);
      await client.trim({ log: "outrun", before: 60 });
      assert.match(
        await run("outrun"),
        /^blocked\n.*outrun: .*offset 10 .* source's records before 60/s,
      );
      await client.groups.reset("outrun", { topics: ["outrun"], offset: 60 });
      assert.match(await run("outrun"), /^can_switch/);
      source.groups.delete("outrun");
    },
  );

  await t.step(
    "states the exception for Streams before the deletion",
    async () => {
      const [partition] = source.add("early-x-repartition", batches(0, 3));
      await run("early-x-repartition", "release");
      partition.batches.push(...batches(3, 4));
      await write("early-x-repartition");
      assert.match(
        await run("early-x-repartition"),
        /delete nothing.*topics delete TOPIC/,
      );
      source.topics.delete("early-x-repartition");
    },
  );

  await t.step("a release names the logs of an unfinished copy", async () => {
    source.add("unfinished", batches(0, 3));
    await run("unfinished");
    const args = ["topics", "release", "--prefix", "unfinished", "--yes"];
    assert.match((await cluster.run(args)).out, /stays paused in unfinished, /);
  });

  await t.step(
    "restores the partitions and settings that the target has added",
    async () => {
      const [partition] = source.add("enlarged", batches(0, 3));
      await run("enlarged", "release");
      await client.topics.grow("enlarged", 2);
      await client.topics.set("enlarged", {
        configs: { "max.message.bytes": "9000" },
      });
      await client.produce(["a", "b"], { log: "enlarged/1" });
      await client.groups.reset("broad", { topics: ["enlarged"], offset: 1 });
      partition.batches.push(...batches(3, 4));
      await write("enlarged");
      const steps =
        /topics delete .* grow TOPIC --partitions 2`.* reset broad --topic enlarged --partition 1 --to earliest/;
      const result = await run("enlarged");
      assert.match(result, steps);
      assert.match(
        result,
        /`proglog topics set TOPIC --config max.message.bytes=9000`/,
      );
      source.topics.get("enlarged").id = "recreated";
      assert.match(await run("enlarged"), steps);
    },
  );

  await t.step(
    "names the settings of a topic that was never a copy",
    async () => {
      source.add("foreign", batches(0, 3));
      await cluster.create("foreign", "own");
      const configs = { "max.message.bytes": "9000" };
      await client.topics.set("foreign", { configs });
      assert.match(
        await run("foreign"),
        /`proglog topics set TOPIC --config max.message.bytes=9000`/,
      );
    },
  );

  await t.step(
    "lets a moved reader catch up before its topic is deleted",
    async () => {
      const [partition] = source.add("exposed", batches(0, 5));
      await run("exposed", "release");
      await write("exposed");
      partition.batches.push(...batches(5, 6));
      const reset = (offset) =>
        client.groups.reset("behind", { topics: ["exposed"], offset });
      await reset(2);
      assert.match(await run("exposed"), /unread by behind, .*topics delete/);
      await reset(5);
      assert.doesNotMatch(await run("exposed"), /unread by/);
    },
  );

  await t.step(
    "restores a shorter retention only after the readers have caught up",
    async () => {
      const [partition] = source.add("brief", batches(0, 3));
      await run("brief", "release");
      await client.groups.reset("slow", { topics: ["brief"], offset: 3 });
      await client.topics.set("brief", {
        configs: { "retention.ms": "86400000", "max.message.bytes": "9000" },
      });
      partition.batches.push(...batches(3, 4));
      await write("brief");
      const steps = [
        "in a new topic",
        "topics delete TOPIC",
        "copy again",
        "--config max.message.bytes=9000`\\.",
        "groups reset slow",
        "copy --topic TOPIC-own --to TOPIC",
        "caught up.* --config retention.ms=86400000`",
      ];
      assert.match(await run("brief"), new RegExp(steps.join(".*")));
    },
  );

  await t.step("carries exactly the target's own records over", async () => {
    const partitions = source.add(
      "carried",
      ...[1, 2, 3].map(() => batches(0, 10)),
    );
    await run("carried", "release");
    await client.trim({ log: "carried", before: 5 });
    await client.produce(["a", "b", "c"], { log: "carried" });
    await client.produce(["d"], { log: "carried/2" });
    partitions[0].batches.push(...batches(10, 12, "late"));
    const [, steps] = (await run("carried")).split("in order");
    for (const [, command] of steps.matchAll(/`proglog ([^`]*)`/g)) {
      const text = command.replaceAll("TOPIC", "carried");
      const isDeletion = text.startsWith("topics delete");
      const args = [...text.split(" "), ...isDeletion ? ["--yes"] : []];
      const { code, err } = await cluster.run(args);
      assert.equal(code, 0, err);
      assert.doesNotMatch(err, /only partition 0/);
      if (isDeletion) await run("carried", "release");
    }
    const tail = async (log) => (await cluster.values(log)).slice(10).join();
    assert.deepEqual(
      [await tail("carried"), await tail("carried/1"), await tail("carried/2")],
      ["late,late,a,b,c", "", "d"],
    );
    // The agents' default retention must not apply to the only copies of those records.
    for (const name of ["carried-backup", "carried-own"]) {
      const { configs } = await client.topics.describe(name);
      assert.deepEqual(
        [configs["retention.ms"], configs["retention.bytes"]],
        ["-1", "-1"],
        name,
      );
    }
  });

  await t.step(
    "places own records by key if the source has more partitions",
    async () => {
      source.add("narrow", [], [], []);
      source.configs.set("narrow", { "cleanup.policy": "compact" });
      await client.topics.create("narrow");
      const binary = Uint8Array.of(0xff, 0);
      await client.produce([
        { key: "a", value: binary },
        { key: "b", value: "new", timestampMs: 5_000, headers: { h: "1" } },
        { key: "f", tombstone: true },
      ], { log: "narrow" });
      const [, steps] = (await run("narrow")).split("in order");
      for (const [, command] of steps.matchAll(/`proglog ([^`]*)`/g)) {
        const text = command.replaceAll("TOPIC", "narrow");
        let stdin = "";
        for (const part of text.split(" | proglog ")) {
          const { code, out, err } = await cluster.run(
            part.replace(/^topics delete .*/, "$& --yes").split(" "),
            {},
            stdin,
          );
          assert.equal(code, 0, err);
          stdin = out;
        }
        if (text.startsWith("topics delete")) await run("narrow", "release");
      }
      const read = (log) =>
        Array.fromAsync(
          client.records({ log }),
          ({ key, value, tombstone }) => [
            Buffer.from(key).toString(),
            tombstone ? null : Buffer.from(value).toString("hex"),
          ],
        );
      const [{ timestampMs, headers }] = await Array.fromAsync(
        client.records({ log: "narrow/2" }),
      );
      assert.deepEqual([timestampMs, headers.length], [5_000, 1]);
      // These are the partitions that Kafka's Java client chooses.
      assert.deepEqual(await read("narrow"), [["f", null]]);
      assert.deepEqual(await read("narrow/1"), [["a", "ff00"]]);
      assert.deepEqual(await read("narrow/2"), [["b", "6e6577"]]);
    },
  );

  await t.step("promises no latest values across partitions", async () => {
    source.add("broad", batches(0, 1));
    source.configs.set("broad", { "cleanup.policy": "compact" });
    await client.topics.create("broad", { partitionCount: 2 });
    await write("broad/1");
    assert.match(await run("broad"), /only in their own partitions/);
  });

  await t.step(
    "sets large records aside in a topic that accepts them",
    async () => {
      const configs = { "max.message.bytes": "8000000" };
      const [partition] = source.add("large", batches(0, 3));
      source.configs.set("large", configs);
      await run("large", "release");
      partition.batches.push(...batches(3, 4));
      source.add("large-foreign", batches(0, 3));
      await client.topics.create("large-foreign", { configs });
      for (const name of ["large", "large-foreign"]) {
        await write(name);
        assert.match(
          await run(name),
          /create TOPIC-backup [^`]*bytes=8000000`.*create TOPIC-own [^`]*bytes=8000000`/,
        );
      }
    },
  );

  await t.step(
    "sees a move in a partition that only the target has",
    async () => {
      const [partition] = source.add("wider", batches(0, 3));
      await run("wider", "release");
      await client.topics.grow("wider", 2);
      assert.match(
        await run("wider"),
        /^can_switch\n.*2 partitions on the target and 1 on/,
      );
      await write("wider/1");
      partition.batches.push(...batches(3, 5));
      assert.match(await run("wider"), /It has moved.*Stop any producer/s);
      assert.equal(await ends("wider"), "0-5 0-1");
    },
  );

  await t.step("names the deletions that a new copy would undo", async () => {
    const cases = {
      "undo-keys": [/in order\. The target drops .* TOPIC-backup lacks/, true],
      "undo-trim": [/in order\. A new copy restores .* trim/],
      "undo-none": [/in order\. Stop its producers/],
    };
    for (const [name, [warning, isCompacted]] of Object.entries(cases)) {
      const [partition] = source.add(name, batches(0, 5));
      if (isCompacted) {
        source.configs.set(name, { "cleanup.policy": "compact" });
      }
      await run(name, "release");
      await client.produce([{ key: "k0", tombstone: true }], { log: name });
      if (name === "undo-trim") await client.trim({ log: name, before: 2 });
      partition.batches.push(...batches(5, 6));
      assert.match(await run(name), warning);
    }
  });

  await t.step("finds the own records after a killed copy", async () => {
    const [partition] = source.add("cutoff", batches(0, 10));
    source.configs.set("cutoff", { "cleanup.policy": "compact" });
    const killed = await start("cutoff");
    await killed.refresh("do");
    await keepLabel("cutoff", () => killed.transfer(() => true));
    await client.produce([{ key: "own", value: "a" }], { log: "cutoff" });
    partition.batches.push(...batches(10, 12));
    assert.match(
      await run("cutoff"),
      /--to TOPIC-own --offset 10`.*group and state you have deleted.*become the latest values/,
    );
  });

  await t.step(
    "warns if a killed copy may have added own records",
    async () => {
      const [partition] = source.add("unsure", batches(0, 5));
      const killed = await start("unsure");
      await advance(killed);
      partition.batches.push(...batches(5, 10));
      await keepLabel("unsure", () => killed.transfer(() => true));
      await client.topics.grow("unsure", 2);
      for (const log of ["unsure", "unsure/1"]) await write(log);
      source.add("unsure", partition.batches, batches(0, 1));
      assert.match(
        await run("unsure"),
        /--offset 5`.*was killed, it may have added/,
      );
      assert.match(await advance(killed), /--to TOPIC-own --offset 10`/);
    },
  );

  for (const change of ["recreated", "truncated"]) {
    await t.step(
      `names the groups that need records of a ${change} source`,
      async () => {
        const [partition] = source.add(change, batches(0, 10));
        source.groups.set("nightly", new Map([[`${change}/0`, 1]]));
        await run(change, "release");
        partition.batches = batches(0, 3);
        if (change === "recreated") source.topics.get(change).id = "new";
        assert.match(await run(change), /unread by nightly, .*copy again/);
        source.groups.delete("nightly");
      },
    );
  }

  await t.step(
    "protects a group that has no offset in a partition",
    async () => {
      source.add("partly", batches(0, 10), batches(0, 10));
      source.configs.set("partly", { "retention.ms": "3600000" });
      source.groups.set("half", new Map([["partly/1", 10]]));
      await run("partly", "release");
      await client.topics.set("partly", { configs: { "retention.ms": "1" } });
      const plan = await cluster.run([
        "topics",
        "release",
        "partly",
        "--dry-run",
      ]);
      assert.match(
        plan.out,
        /^partition 0 of topic partly: .*no offset there.*: half$/m,
      );
      await client.topics.set("partly", {
        configs: { "retention.ms": "3600000" },
      });
      await client.trim({ log: "partly", before: 4 });
      const [, command] = /^blocked\n.*half: .*`proglog (groups reset [^`]*)`/s
        .exec(await run("partly"));
      const { out } = await cluster.run(command.split(" "));
      assert.match(out, /^partly +0 +- +4$/m);
      assert.match(await run("partly"), /^can_switch/);
      source.groups.delete("half");
    },
  );

  await t.step(
    "a reset says that a compacted topic has fewer records",
    async () => {
      const configs = { "cleanup.policy": "compact" };
      await client.topics.create("sparse", { configs });
      await client.produce([{ key: "k", value: "v" }], { log: "sparse" });
      const reset = "groups reset sparse --topic sparse --to latest --yes";
      const { out } = await cluster.run(reset.split(" "));
      assert.match(out, /offsets without a record/);
    },
  );

  await t.step(
    "names a moved topic whose source still gets records",
    async () => {
      const partitions = source.add("split", batches(0, 3), batches(0, 3));
      await run("split", "release");
      await write("split");
      partitions[1].batches.push(...batches(3, 5));
      assert.match(await run("split"), /source has had new records/);
      assert.doesNotMatch(await run("split"), /source has had new records/);
    },
  );

  await t.step(
    "names every partition in which a group is overtaken",
    async () => {
      source.add("twice", batches(0, 5), batches(0, 5));
      source.groups.set("idle", new Map([["twice/0", 0], ["twice/1", 0]]));
      await run("twice", "release");
      for (const log of ["twice", "twice/1"]) {
        await client.trim({
          log,
          before: 3,
        });
      }
      assert.match(
        await run("twice"),
        /of partition 0 of topic twice, .* in partition 1 of topic twice are affected/,
      );
      source.groups.delete("idle");
    },
  );

  await t.step(
    "adds no copied record again after a missed tombstone",
    async () => {
      const [partition] = source.add("expired", batches(0, 3));
      source.configs.set("expired", { "cleanup.policy": "compact" });
      const killed = await start("expired");
      await advance(killed);
      partition.batches.push(...batches(3, 9));
      await killed.transfer(() => true);
      partition.batches.splice(5, 1);
      const result = await run("expired");
      assert.match(result, /superseded.* removed its tomb/);
      assert.doesNotMatch(result, /TOPIC-own/);
    },
  );

  await t.step(
    "sets own records aside after a killed copy of a compacted topic",
    async () => {
      const [partition] = source.add("hangup", batches(0, 2));
      source.configs.set("hangup", { "cleanup.policy": "compact" });
      await run("hangup", "release");
      await advance(await start("hangup"));
      await client.produce([{ key: "own", value: "1" }], { log: "hangup" });
      partition.batches.push(...batches(5, 7));
      assert.match(
        await run("hangup"),
        /written to, or compaction .*--to TOPIC-own --offset 2`.*--topic TOPIC-own --to TOPIC`/,
      );
    },
  );

  await t.step(
    "does not trim past a member that has yet to commit",
    async () => {
      const [partition] = source.add("stalled", batches(3, 10));
      partition.startOffset = 3;
      source.groups.set("stalled", new Map([["stalled/0", 5]]));
      await client.topics.create("stalled");
      const group = new GroupClient(kafka, "stalled");
      const member = await group.join("stalled");
      await run("stalled");
      assert.equal(await ends("stalled"), "0-10");
      await group.leave(member);
      await run("stalled");
      assert.equal(await ends("stalled"), "3-10");
      source.groups.delete("stalled");
    },
  );

  await t.step("promises no start to a group with a stale offset", async () => {
    source.add("leftover", batches(0, 5), batches(0, 5));
    const offsets = new Map([["leftover/0", 5], ["leftover/1", 5]]);
    source.groups.set("again", offsets);
    await run("leftover");
    offsets.delete("leftover/1");
    assert.equal(await run("leftover"), "can_switch");
    source.groups.delete("again");
  });

  await t.step(
    "reports late records whose offsets both clusters have deleted",
    async () => {
      const [partition] = source.add("vanished", batches(0, 10));
      await run("vanished", "release");
      await client.produce([..."abcdefghij"], { log: "vanished" });
      partition.batches.push(...batches(10, 13));
      partition.startOffset = 13;
      await client.trim({ log: "vanished", before: 15 });
      assert.match(
        await run("vanished"),
        /^blocked\n.*offset 10 .* deleted its own/,
      );
    },
  );

  await t.step(
    "resumes a killed copy that has deleted all of the target's records",
    async () => {
      const [partition] = source.add("emptied", batches(0, 10));
      const killed = await start("emptied");
      await killed.refresh("do");
      await killed.transfer(() => true);
      partition.batches.push(...batches(10, 20));
      partition.startOffset = 10;
      await killed.refresh("do");
      await killed.copyExtras();
      assert.equal(await ends("emptied"), "10-10");
      assert.match(await run("emptied"), /^can_switch/);
    },
  );

  await t.step(
    "keeps a release while a consumer on the target lags",
    async () => {
      source.add("lively", batches(0, 3));
      source.configs.set("lively", { "retention.ms": "3600000" });
      await run("lively", "release");
      await write("lively");
      await client.groups.reset("live", { topics: ["lively"], offset: 4 });
      await cluster.run(["topics", "release", "lively", "--yes"]);
      const copy = await start("lively");
      await advance(copy);
      await write("lively");
      await advance(copy);
      assert.equal(await pauseOf("lively"), undefined);
    },
  );
});

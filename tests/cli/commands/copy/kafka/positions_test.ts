/** Tests what a copy reports about the positions of groups, with a model of Kafka as its source. */
import assert from "node:assert/strict";
import { Reporter } from "../../../../../cli/commands/copy/kafka/report.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";

Deno.test("the positions of groups in a copy", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client, source, start, advance, run, ends, write } = createFixture(
    cluster,
  );

  await t.step("names every reader that a new copy affects", async () => {
    const [partition] = source.add("named", batches(0, 20));
    source.groups.set("unmoved", new Map([["named/0", 4]]));
    await run("named", "release");
    await client.groups.reset("-x", { topics: ["named"], offset: 18 });
    await client.queues.open({ topic: "named", queue: "jobs" });
    partition.startOffset = 15;
    partition.batches.push(...batches(20, 21));
    await write("named");
    const result = await run("named");
    assert.match(result, /unread by (?=[^.]*unmoved)(?=[^.]*jobs)/);
    assert.match(result, /reset --topic named --partition 0 --to 18 -- -x`/);
    assert.match(result, /cursors and queues .* earliest/);

    source.groups.delete("unmoved");
    source.topics.get("named").id = "another";
    assert.match(
      await run("named"),
      /recreated it.*unread by .*-x.* --to earliest -- -x`/,
    );
  });

  await t.step(
    "limits the resets of many groups, which may read on",
    async () => {
      const [partition] = source.add("many", batches(0, 5), batches(0, 7));
      await run("many", "release");
      for (let n = 0; n < 5; n++) {
        await client.groups.reset(`many${n}`, { topics: ["many"], offset: 3 });
      }
      partition.batches.push(...batches(5, 6));
      await write("many");
      assert.match(
        await run("many"),
        /not beyond 5 in partition 0; 7 in partition 1\. .* `earliest`\. After/,
      );
    },
  );

  await t.step(
    "names a group in full, although its cursor has a hash",
    async () => {
      const [idle, moved] = ["idle", "moved"].map((it) => "注".repeat(30) + it);
      const [partition] = source.add("long", batches(0, 5));
      source.groups.set(idle, new Map([["long/0", 1]]));
      const copy = await start("long");
      await advance(copy);
      await copy.findStaleGroups();
      assert.deepEqual(copy.listFindings().problems, []);
      await client.groups.reset(moved, { topics: ["long"], offset: 3 });
      partition.batches.push(...batches(5, 6));
      await write("long");
      assert.match(await run("long"), RegExp(`reset '${moved}' `));
      source.groups.delete(idle);
    },
  );

  await t.step(
    "notes the groups that will apply auto.offset.reset",
    async () => {
      const [first] = source.add("reset", batches(0, 9), batches(0, 2), []);
      first.startOffset = 5;
      source.groups.set("resets", new Map([["reset/0", 3]]));
      assert.match(
        await run("reset"),
        /^can_switch\nresets: .* in partition 0 of topic reset, partition 1 of topic reset, partition 2 of topic reset, so /,
      );
      const moved = { topics: ["reset"], partitions: [0], offset: 9 };
      await client.groups.reset("resets", moved);
      assert.match(
        await run("reset"),
        /^can_switch\nresets: .* in partition 1 of topic reset, partition 2 of topic reset, so /,
      );
      source.groups.delete("resets");
    },
  );

  for (const protocol of ["classic", "consumer"]) {
    await t.step(
      `notes a subscribed topic without an offset, with the ${protocol} protocol`,
      async () => {
        const [busy, rare] = [`${protocol}-busy`, `${protocol}-rare`];
        for (const name of [busy, rare]) source.add(name, batches(0, 5));
        source.groups.set(protocol, new Map([[`${busy}/0`, 2]]));
        source.subscriptions.set(protocol, [busy, rare]);
        source.groupState = "Stable";
        source.groupProtocol = protocol;
        try {
          assert.match(
            await run(rare),
            RegExp(`no offset .* in ${rare}, so .* auto.offset.reset`),
          );
          assert.equal(await run(busy), "can_switch");
        } finally {
          source.groupState = "Empty";
          source.groupProtocol = "classic";
          source.groups.delete(protocol);
        }
      },
    );
  }

  await t.step(
    "blocks a group that has lost its offsets in another copied topic",
    async () => {
      for (const name of ["pair1", "pair2"]) source.add(name, batches(0, 5));
      source.groups.set("pair", new Map([["pair1/0", 2], ["pair2/0", 2]]));
      await run("pair*");
      await client.groups.delete({ names: ["pair"] });
      assert.match(
        await run("pair1"),
        /^blocked\n.*pair: .*lacks its offsets in pair2/s,
      );
      assert.match(await run("pair2"), /^can_switch/);
      source.groups.delete("pair");
    },
  );

  await t.step(
    "blocks a group whose consumer has started without an offset",
    async () => {
      source.add("early", batches(0, 9));
      await run("early");
      source.groups.set("early", new Map([["early/0", 6]]));
      const partitions = [{
        memberId: "m",
        committedOffset: undefined,
        nextOffset: 9,
      }];
      const groups = {
        importOffsets: (request) => client.groups.importOffsets(request),
        list: (filter) =>
          filter.names
            ? [{ name: "early", memberCount: 1 }]
            : client.groups.list(filter),
        describe: () =>
          Promise.resolve({ topics: [{ topic: "early", partitions }] }),
      };
      assert.match(
        await advance(await start("early", { groups })),
        /^blocked\nearly: .*without an offset.*groups reset early --topic early --partition 0 --to 6/,
      );
      assert.equal(await run("early"), "can_switch");
      source.groups.delete("early");
    },
  );

  await t.step(
    "resets an early group to the same offset in each remedy",
    async () => {
      const [partition] = source.add("twice", batches(0, 9));
      await run("twice");
      source.groups.set("twice", new Map([["twice/0", 2]]));
      const member = new GroupClient(kafka, "twice");
      await member.commit("twice", 9, await member.join("twice"));
      partition.batches.push(...batches(9, 10));
      await write("twice");
      const resets = (await run("twice")).matchAll(
        /reset twice .*? --to (\d+)/g,
      );
      assert.deepEqual(Array.from(resets, ([, offset]) => offset), ["2", "2"]);
      source.groups.delete("twice");
    },
  );

  await t.step(
    "restores the copied offsets that the source no longer has",
    async () => {
      const [first] = source.add("gone", batches(0, 5), batches(0, 5));
      for (const name of ["gone", "still"]) {
        source.groups.set(name, new Map([["gone/0", 2], ["gone/1", 3]]));
      }
      await run("gone", "release");
      source.groups.delete("gone");
      first.batches.push(...batches(5, 6));
      await write("gone");
      const result = await run("gone");
      assert.match(
        result,
        /reset gone .* 0 --to 2` and .*reset gone .* 1 --to 3`/,
      );
      assert.doesNotMatch(result, /reset still/);
      source.groups.delete("still");
    },
  );

  await t.step(
    "counts the metadata of an offset in characters, as Kafka does",
    async () => {
      source.add("meta", batches(0, 2));
      source.groups.set("meta", new Map([["meta/0", 1]]));
      source.metadata.set("meta", "é".repeat(4_096));
      assert.equal(await run("meta"), "can_switch");
      source.metadata.set("meta", "é".repeat(4_097));
      assert.match(
        await run("meta"),
        /^blocked\nmeta: .*partition 0 of topic meta.*4096 characters/,
      );
      source.groups.delete("meta");
    },
  );

  const CHANGES = {
    truncated: (partition) =>
      partition.batches.splice(2, 7, ...batches(2, 12, "new")),
    recreated: (partition, name) => {
      partition.batches.splice(0, 9, ...batches(0, 12, "new"));
      source.topics.get(name).id = "another";
    },
  };
  for (const [name, change] of Object.entries(CHANGES)) {
    await t.step(
      `copies no offset that refers to the new records of a ${name} source`,
      async () => {
        const [partition] = source.add(name, batches(0, 9));
        source.groups.set(name, new Map([[`${name}/0`, 1]]));
        const copy = await start(name);
        await advance(copy);
        await copy.forEachTopic((topic) => topic.finish("keep"));
        change(partition, name);
        source.groups.set(name, new Map([[`${name}/0`, 7]]));
        // A recreation shows in the metadata, even before the next refresh.
        if (name === "recreated") await copy.copyExtras();
        const rerun = await start(name);
        assert.match(await advance(rerun), /^blocked/);
        assert.ok(
          rerun.listFindings().groups.every(({ state }) => state === "behind"),
        );
        const offset = await new GroupClient(kafka, name).fetch(name);
        assert.equal(offset, name === "truncated" ? 2 : 1);
        source.groups.delete(name);
      },
    );
  }

  await t.step("blocks a group that had read beyond a truncation", async () => {
    const [partition] = source.add("epochs", batches(0, 9));
    partition.leaderEpoch = 1;
    partition.epochEnds.set(0, 5);
    const offsets = { within: [5, 0], beyond: [8, 0], later: [8, 1] };
    for (const [name, [offset, epoch]] of Object.entries(offsets)) {
      source.groups.set(name, new Map([["epochs/0", offset]]));
      source.epochs.set(name, epoch);
    }
    assert.match(
      await run("epochs"),
      /^blocked\nbeyond: .*reset beyond --topic epochs --partition 0 --to 5`[^\n]*$/,
    );
    const fetch = (name) => new GroupClient(kafka, name).fetch("epochs");
    for (
      const [name, expected] of Object.entries({
        within: 5,
        beyond: 5,
        later: 8,
      })
    ) {
      assert.equal(await fetch(name), expected, name);
    }
    await client.groups.reset("beyond", { topics: ["epochs"], offset: 5 });
    assert.equal(await run("epochs"), "can_switch");
    for (const name of Object.keys(offsets)) source.groups.delete(name);
  });

  await t.step(
    "names the groups that a consent affects, in a dry run",
    async () => {
      const [partition] = source.add("affected", batches(0, 9));
      source.groups.set("affected", new Map([["affected/0", 2]]));
      await run("affected", "release");
      partition.startOffset = 6;
      const { problems } = await runOnce(
        { source, client },
        { selection: "affected", include: ["deletions"], dryRun: true },
      );
      assert.ok(
        problems.some(({ message }) =>
          /These groups lose .*: affected$/.test(message)
        ),
        JSON.stringify(problems),
      );
      source.groups.delete("affected");
    },
  );

  await t.step(
    "raises no offset in a topic in which the group has moved",
    async () => {
      source.add("idle", batches(0, 9), batches(0, 9));
      source.add("idle-other", batches(0, 9));
      const setOffsets = (offset) =>
        source.groups.set(
          "idle",
          new Map(
            ["idle/0", "idle/1", "idle-other/0"].map((key) => [key, offset]),
          ),
        );
      const readOffsets = async () =>
        (await client.groups.describe("idle")).topics.flatMap((
          { partitions },
        ) => partitions.map((it) => it.committedOffset));
      setOffsets(2);
      await run("idle*");
      await client.groups.reset("idle", {
        topics: ["idle"],
        partitions: [0],
        offset: 4,
      });
      setOffsets(9);
      assert.match(
        await run("idle*"),
        /^can_switch\nidle: .*offsets of its own/,
      );
      assert.deepEqual(await readOffsets(), [4, 2, 9]);
      setOffsets(1);
      await run("idle*");
      assert.deepEqual(await readOffsets(), [4, 1, 1]);
      source.groups.delete("idle");
    },
  );

  await t.step(
    "resets a group that has not moved to a truncation",
    async () => {
      const [partition] = source.add("rewritten", batches(0, 9));
      for (const [name, offset] of [["after", 9], ["before", 3]]) {
        source.groups.set(name, new Map([["rewritten/0", offset]]));
      }
      await run("rewritten");
      partition.batches.splice(5, 4, ...batches(5, 12, "new"));
      const result = await run("rewritten");
      assert.match(
        result,
        /reset after --topic rewritten --partition 0 --to 5`/,
      );
      assert.doesNotMatch(result, /reset before/);
      for (const name of ["after", "before"]) source.groups.delete(name);
    },
  );

  await t.step("gives a group an offset despite a conflict", async () => {
    for (
      const [name, targetStart, expected] of [["kept", 0, 5], ["cut", 6, 6]]
    ) {
      const [partition] = source.add(name, batches(0, 5));
      await run(name, "release");
      partition.batches.push(...batches(5, 9));
      source.groups.set(name, new Map([[`${name}/0`, 7]]));
      await client.produce(["a", "b", "c"], { log: name });
      await client.trim({ log: name, before: targetStart });
      assert.match(await run(name), /^blocked/);
      const offset = await new GroupClient(kafka, name).fetch(name);
      assert.equal(offset, expected);
      source.groups.delete(name);
    }
  });

  await t.step(
    "names the groups that lack an offset in a foreign topic",
    async () => {
      source.add("foreign", batches(0, 5));
      await cluster.create("foreign", "own");
      for (const name of ["absent", "present"]) {
        source.groups.set(name, new Map([["foreign/0", 3]]));
      }
      await client.groups.reset("present", { topics: ["foreign"], offset: 1 });
      const result = await run("foreign");
      assert.match(
        result,
        /exclude TOPIC`\. .*`proglog groups reset absent --topic foreign --to earliest`\. To start/,
      );
      for (const name of ["absent", "present"]) source.groups.delete(name);
    },
  );

  await t.step("notes the growth of a topic that has switched", async () => {
    source.add("grown", batches(0, 5));
    await run("grown", "release");
    source.topics.get("grown").partitions.push(...source.add("added", []));
    assert.match(
      await run("grown"),
      /^can_switch\ngrown: .*from 1 to 2 partitions/,
    );
  });

  await t.step("does not advise to delete the default topic", async () => {
    source.add("default", batches(0, 2));
    await write("default");
    const result = await run("default");
    assert.match(result, /^blocked\n.*--exclude default/);
    assert.doesNotMatch(result, /topics delete/);
  });

  await t.step("notes a group that is beyond the end", async () => {
    source.add("beyond", batches(0, 3));
    source.groups.set("beyond", new Map([["beyond/0", 5]]));
    assert.match(
      await run("beyond"),
      /^can_switch\nbeyond: .*source's end .*partition 0 of topic beyond/,
    );
    source.groups.delete("beyond");
  });

  await t.step(
    "does not advise to reset a group in a partition with a conflict",
    async () => {
      const [partition] = source.add("rewind", batches(0, 3));
      source.groups.set("rewind", new Map([["rewind/0", 3]]));
      await run("rewind", "release");
      await client.produce(Array(9).fill("own"), { log: "rewind" });
      await client.groups.reset("rewind", { topics: ["rewind"], offset: 12 });
      await client.trim({ log: "rewind", before: 8 });
      partition.batches.push(...batches(3, 5));
      source.groups.set("rewind", new Map([["rewind/0", 5]]));
      const result = await run("rewind");
      assert.match(result, /^blocked/);
      assert.doesNotMatch(result, /It is at offset/);
      source.groups.delete("rewind");
    },
  );

  await t.step(
    "resets a group to a truncation, although its copied offset is older",
    async () => {
      const [partition] = source.add("lagging", batches(0, 20));
      source.groups.set("lagging", new Map([["lagging/0", 5]]));
      await run("lagging");
      source.groups.set("lagging", new Map([["lagging/0", 15]]));
      partition.batches.length = 10;
      const { problems } = await runOnce(
        { source, client },
        { selection: "lagging", dryRun: true },
      );
      assert.match(problems[0].message, /reset lagging .* --to 10`/);
      source.groups.delete("lagging");
    },
  );

  await t.step(
    "names the readers if only the verification of a dry run finds a conflict",
    async () => {
      const [partition] = source.add("deep", batches(0, 50));
      await run("deep");
      await client.groups.reset("deep", { topics: ["deep"], offset: 9 });
      partition.batches[3] = batches(3, 4, "other")[0];
      const { problems } = await runOnce(
        { source, client },
        { selection: "deep", dryRun: true },
      );
      assert.match(problems[0].message, /reset deep .* --to 3`/);
    },
  );

  await t.step(
    "foresees a trim that a group allows once its offset is copied",
    async () => {
      const [first] = source.add("placed", batches(0, 9), batches(0, 2));
      await run("placed");
      const moved = { topics: ["placed"], partitions: [1], offset: 2 };
      await client.groups.reset("placed", moved);
      first.startOffset = 5;
      const plan = async () => {
        const options = { selection: "placed", dryRun: true };
        return JSON.stringify(await runOnce({ source, client }, options));
      };
      assert.doesNotMatch(await plan(), /will delete/);
      source.groups.set("placed", new Map([["placed/0", 7]]));
      assert.match(await plan(), /will delete up to 5 records/);
      await run("placed");
      assert.equal(await ends("placed"), "5-9 0-2");
      source.groups.delete("placed");
    },
  );

  /** Replaces a topic of the target with one that has 20 other records. */
  const replaceTopic = async (name: string) => {
    await client.topics.delete(name);
    await client.topics.ensure(name, { partitionCount: 1 });
    await client.produce(Array(20).fill("own"), { log: name });
  };

  await t.step(
    "stores no offset in a topic that replaced the copy",
    async () => {
      source.add("replaced", batches(0, 20));
      source.groups.set("replaced", new Map([["replaced/0", 15]]));
      const copy = await start("replaced");
      await advance(copy);
      await replaceTopic("replaced");
      await copy.copyExtras();
      const cursors = client.cursors.list({ log: "replaced" });
      assert.deepEqual(await Array.fromAsync(cursors), []);
      source.groups.delete("replaced");
    },
  );

  await t.step("names a partition that the target has deleted", async () => {
    source.add("absent", batches(0, 20));
    source.groups.set("absent", new Map([["absent/0", 15]]));
    const copy = await start("absent");
    await advance(copy);
    await client.topics.delete("absent");
    await copy.copyExtras();
    assert.match(
      copy.groups.problems[0].message,
      /its offset in partition 0 of topic absent: /,
    );
    source.groups.delete("absent");
  });

  await t.step(
    "names only the groups that lack an offset in an older topic",
    async () => {
      source.add("older", batches(0, 9));
      source.groups.set("has", new Map([["older/0", 5]]));
      await run("older");
      source.topics.get("older").id = "newer";
      source.groups.set("lacks", new Map([["older/0", 5]]));
      const result = await run("older");
      assert.match(result, /no offset in it.* reset lacks /);
      assert.doesNotMatch(result, /reset has /);
      for (const name of ["has", "lacks"]) source.groups.delete(name);
    },
  );

  await t.step("notes a running group that has never committed", async () => {
    source.add("uncommitted", batches(0, 9));
    source.groups.set("silent", new Map());
    assert.doesNotMatch(await run("uncommitted"), /silent/);
    source.groupState = "Stable";
    assert.match(
      await run("uncommitted"),
      /^can_switch\n.*silent: .*auto\.offset\.reset/s,
    );
    source.groupState = "Empty";
    source.groups.delete("silent");
  });

  await t.step(
    "notes the old values that a late group keeps in a compacted topic",
    async () => {
      const [partition] = source.add("outdated", batches(0, 3));
      source.configs.set("outdated", { "cleanup.policy": "compact,delete" });
      source.groups.set("outdated", new Map([["outdated/0", 1]]));
      await run("outdated");
      partition.batches.push(...batches(3, 7));
      partition.startOffset = 7;
      assert.match(
        await run("outdated"),
        /values that the source has replaced/,
      );
      source.groups.delete("outdated");
    },
  );

  await t.step(
    "holds back the groups of a topic that has a problem",
    async () => {
      const [partition] = source.add("split1", batches(0, 5));
      source.add("split2", batches(0, 5));
      for (const name of ["split1", "split2"]) {
        source.groups.set(name, new Map([[`${name}/0`, 2]]));
      }
      await run("split*");
      partition.batches.push(...batches(5, 6));
      await write("split1");
      const { groups } = await runOnce(
        { source, client },
        { selection: "split*" },
      );
      assert.deepEqual(groups.map(({ state }) => state), ["behind", "current"]);
      for (const name of ["split1", "split2"]) source.groups.delete(name);
    },
  );

  await t.step(
    "resets no group of the source for an expired tombstone",
    async () => {
      // The differences are in the compared tail, before it, or in both.
      for (
        const [name, removed] of Object.entries({
          tail: [45],
          head: [3],
          both: [45, 3],
        })
      ) {
        const [partition] = source.add(name, batches(0, 50));
        source.configs.set(name, { "cleanup.policy": "compact" });
        source.groups.set(name, new Map([[`${name}/0`, 50]]));
        await run(name);
        for (const offset of removed) partition.batches.splice(offset, 1);
        const result = await run(name);
        assert.match(result, /^blocked.*removed its tombstone.*topics delete/s);
        assert.doesNotMatch(result, /groups reset/);
        source.groups.delete(name);
      }
    },
  );

  await t.step(
    "names the readers that have missed an expired tombstone",
    async () => {
      const [partition] = source.add("missed", batches(0, 9));
      source.configs.set("missed", { "cleanup.policy": "compact" });
      await run("missed");
      for (const [name, offset] of [["unaware", 4], ["slower", 3]]) {
        await client.groups.reset(name, { topics: ["missed"], offset });
      }
      partition.batches.splice(3, 1);
      assert.match(
        await run("missed"),
        /^(?!.*--to TOPIC-own).*build it again after .*--to earliest`.*: unaware$/s,
      );
    },
  );

  await t.step("qualifies what it says of an incomplete copy", async () => {
    const [partition] = source.add("partial", batches(0, 5));
    partition.openOffset = 2;
    source.groups.set("partial", new Map([["partial/0", 1]]));
    const copy = await start("partial");
    await advance(copy);
    let lines;
    new Reporter(copy, (_, text) => lines = text).printVerdict();
    assert.match(
      lines[0],
      /1 of 1 .*equal, as far as/,
    );
    assert.equal(lines[1], "Groups that can move now: partial");
    assert.match(lines[2], /also writes records must wait/);
    assert.match(lines[3], /only while a copy runs$/);
    copy.options.follow = false;
    new Reporter(copy, (_, text) => lines = text).printVerdict();
    assert.match(lines[3], /only while a copy runs.*--follow/);
    source.groups.delete("partial");
  });

  await t.step("allows for a copy that was renamed on the target", async () => {
    source.add("former", batches(0, 3));
    await run("former", "release");
    await client.logs.rename("former", "former-kept");
    assert.match(await run("former*"), /former-kept: .* renamed on the target/);
  });

  await t.step(
    "blocks an offset that is ahead of both the target's end and the source",
    async () => {
      source.add("seeded", batches(0, 30));
      await client.topics.ensure("seeded", { partitionCount: 1 });
      for (const [name, offset] of [["ahead", 10], ["equal", 3]]) {
        source.groups.set(name, new Map([["seeded/0", 3]]));
        await new GroupClient(kafka, name).commit("seeded", offset);
      }
      const result = await run("seeded");
      assert.match(
        result,
        /^blocked\n.*ahead: .*beyond the end.* reset ahead .* --to 0`/s,
      );
      assert.doesNotMatch(result, /reset equal/);
      assert.equal(await ends("seeded"), "0-0");
      await client.groups.delete({ names: ["ahead"] });
      assert.match(await run("seeded"), /^can_switch/);
      assert.equal(await new GroupClient(kafka, "ahead").fetch("seeded"), 3);
      for (const name of ["ahead", "equal"]) source.groups.delete(name);
    },
  );

  await t.step("names every gap of every partition", async () => {
    const partitions = source.add("holes", batches(0, 5), batches(0, 5));
    await run("holes");
    await client.groups.reset("waiting", { topics: ["holes"], offset: 5 });
    for (const [index, start] of [6, 9].entries()) {
      partitions[index].batches.push(...batches(5, 10));
      partitions[index].startOffset = start;
    }
    const both = /partition 0, .* 5 to 5 .*partition 1, .* 5 to 8 /;
    assert.match(await run("holes"), both);
    const copy = await start("holes", { include: ["deletions"] });
    assert.match(await advance(copy), both);
    partitions[0].batches.push(...batches(10, 21));
    partitions[0].startOffset = 20;
    assert.match(await advance(copy), /deleted 11 of the offsets 5 to 19 /);
  });

  await t.step(
    "foresees no loss for a group that has read the target's records",
    async () => {
      const [partition] = source.add("finished", batches(0, 5));
      source.groups.set("finished", new Map([["finished/0", 5]]));
      await run("finished");
      partition.batches.push(...batches(5, 8));
      partition.startOffset = 6;
      const options = {
        selection: "finished",
        include: ["deletions"],
        dryRun: true,
      };
      const plan = JSON.stringify(await runOnce({ source, client }, options));
      assert.match(plan, /will delete up to 5 records/);
      assert.doesNotMatch(plan, /lose some/);
      source.groups.delete("finished");
    },
  );

  await t.step("does not trim a topic that replaced the copy", async () => {
    const [partition] = source.add("foreign", batches(0, 20));
    const copy = await start("foreign");
    await advance(copy);
    partition.startOffset = 15;
    await copy.refresh("do");
    await replaceTopic("foreign");
    await copy.copyExtras();
    assert.equal(await ends("foreign"), "0-20");
    assert.match(await advance(copy), /^blocked\n.*with other records/);
  });

  await t.step("names a copied group that the source has deleted", async () => {
    source.add("stale", batches(0, 3));
    for (const name of ["kept", "dropped"]) {
      source.groups.set(name, new Map([["stale/0", 2]]));
    }
    await run("stale");
    source.groups.delete("dropped");
    const copy = await start("stale");
    await advance(copy);
    await copy.findStaleGroups();
    assert.match(
      await advance(copy),
      /^can_switch\ndropped: .*no longer shows, in partition 0 of topic stale, .*$/,
    );
  });
});

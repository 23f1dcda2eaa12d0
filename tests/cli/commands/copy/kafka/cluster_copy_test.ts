/** Tests the topics and partitions of a copy, with a model of Kafka as its source. */
import assert from "node:assert/strict";
import { forecast } from "../../../../../cli/commands/copy/kafka/forecast.ts";
import { planCopy } from "../../../../../cli/commands/copy/kafka/plan.ts";
import {
  judge,
  Reporter,
} from "../../../../../cli/commands/copy/kafka/report.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import {
  marker,
  record,
  storedBatch,
} from "../../../../support/kafka_source.ts";
import { until } from "../../../../e2e/support/process.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

Deno.test("ClusterCopy", async (t) => {
  await using cluster = await TestCluster.start();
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

  await t.step("follows ends, starts, partitions and settings", async () => {
    const [first, second] = source.add("a1", batches(0, 9), batches(0, 4), []);
    [first.startOffset, second.startOffset] = [3, 4];
    const copy = await start("a*");
    assert.equal(await advance(copy), "can_switch");
    assert.equal(await ends("a1"), "3-9 4-4 0-0");

    first.startOffset = 5;
    const [added] = source.add("a2", batches(0, 2));
    source.topics.get("a1").partitions.push(added);
    source.configs.set("a1", { "message.timestamp.after.max.ms": "7" });
    assert.equal(await advance(copy), "can_switch");
    assert.equal(await ends("a1"), "5-9 4-4 0-0 0-2");
    assert.equal(await ends("a2"), "0-2");
    const read = async () =>
      (await client.topics.describe("a1"))
        .configs["message.timestamp.after.max.ms"];
    assert.equal(await read(), "7");

    source.configs.delete("a1");
    first.startOffset = 6;
    assert.equal(await run("a*"), "can_switch");
    assert.equal(await read(), undefined);
    assert.equal(await ends("a1"), "6-9 4-4 0-0 0-2");
  });

  await t.step("waits for an open transaction", async () => {
    const options = { attributes: 0x10, producerId: 7 };
    const open = storedBatch([record(2)], options);
    const [partition] = source.add("open", [...batches(0, 2), open]);
    partition.openOffset = 2;
    assert.equal(await run("open"), "caught_up");
    assert.equal(await ends("open"), "0-2");
    partition.batches.push(marker(3, 7, "commit"));
    partition.openOffset = Infinity;
    assert.equal(await run("open"), "can_switch");
    assert.equal(await ends("open"), "0-4");
  });

  await t.step("adopts only an empty topic, and goes on", async () => {
    for (const name of ["b-empty", "b-full", "b-wide", "b-taken", "b-new"]) {
      source.add(name, batches(0, 2), []);
    }
    await client.topics.create("b-empty");
    await cluster.create("b-full", "own");
    await client.topics.create("b-wide", { partitionCount: 3 });
    await cluster.create("b-taken/1", "own");
    assert.match(
      await run("b-*"),
      /^blocked\nb-empty: It existed.*\nb-full: .*other records.*\nb-taken: .*b-taken\/1.*\nb-wide: .*more partitions.*$/,
    );
    assert.equal(await ends("b-empty"), "0-2 0-0");
    assert.equal(await ends("b-new"), "0-2 0-0");
    assert.deepEqual(await cluster.values("b-full"), ["own"]);
    assert.deepEqual((await client.logs.describe("b-full")).labels, {});
  });

  for (const isApplied of [true, false]) {
    const name = isApplied ? "applied" : "lost";
    await t.step(`resumes after an append that was ${name}`, async () => {
      source.add(name, batches(0, 3));
      let count = 0;
      const importBatches = async (request) => {
        if (count++ > 0 || isApplied) await client.importBatches(request);
        if (count === 1) throw new ProglogError("outcome_unknown", "No reply");
      };
      const copy = await start(name, { importBatches });
      await advance(copy);
      assert.equal(await advance(copy), "can_switch");
      assert.deepEqual(await cluster.values(name), ["v", "v", "v"]);
    });
  }

  await t.step("resumes after a partition has had no leader", async () => {
    const [first] = source.add("offline", batches(0, 2), batches(0, 2));
    first.leaderId = -1;
    const copy = await start("offline");
    assert.match(
      await advance(copy),
      /^blocked\noffline: .*partition 0 of topic offline/,
    );
    assert.ok(!copy.isSettled);
    assert.deepEqual(copy.listFindings({ omitsOutages: true }).problems, []);
    assert.equal(await ends("offline"), "0-0 0-2");
    first.leaderId = 1;
    assert.equal(await advance(copy), "can_switch");
  });

  await t.step("runs beside another copy", async () => {
    source.add("twice", batches(0, 50), batches(0, 50));
    const copies = [await start("twice"), await start("twice")];
    await Promise.all(copies.map(advance));
    const results = await Promise.all(copies.map(advance));
    assert.deepEqual(results, ["can_switch", "can_switch"]);
    assert.equal(await ends("twice"), "0-50 0-50");
  });

  const faults = {
    "a write to the target": {
      async inject(name, partition) {
        await write(name);
        partition.batches.push(...batches(5, 8));
      },
      message: /was written to.*differs at offset 5/,
      ends: "0-6",
    },
    "a write where the source has a marker": {
      async inject(name, partition) {
        await write(name);
        partition.batches.push(marker(5, 7, "commit"), ...batches(6, 8));
      },
      message: /offset 5: only the target has a record/,
      ends: "0-6",
    },
    "a write that the source's retention has passed": {
      async inject(name, partition) {
        await write(name);
        partition.batches.push(...batches(5, 9));
        partition.startOffset = 7;
      },
      message: /killed copy .* from offset 5 on/,
      ends: "0-6",
    },
    "a truncated source": {
      inject: (_, partition) => partition.batches.splice(3),
      message: /truncated\D+3\D+5/,
    },
    "a truncated source that has grown again": {
      inject(_, partition) {
        partition.batches.splice(3, 2, ...batches(3, 8, "new"));
        partition.leaderId = 2;
      },
      message: /differs at offset 3/,
    },
    "a recreated source": {
      inject: (name) => source.add(name, batches(0, 8)),
      message: /the source has recreated it/,
    },
  };
  for (const [n, [title, fault]] of Object.entries(faults).entries()) {
    await t.step(`reports ${title}, also after a restart`, async () => {
      const name = `fault${n}`;
      const [partition] = source.add(name, batches(0, 5));
      const copy = await start(name);
      assert.equal(await advance(copy), "can_switch");
      await copy.forEachTopic((topic) => topic.finish("keep"));
      await fault.inject(name, partition);
      for (const result of [await advance(copy), await run(name)]) {
        assert.match(result, /^blocked\n.*`proglog topics delete TOPIC`/);
        assert.match(result, fault.message);
      }
      assert.equal(await ends(name), fault.ends ?? "0-5");
      await client.topics.delete(name);
      assert.equal(await advance(copy), "can_switch");
    });
  }

  await t.step(
    "skips what the source deleted, unless a reader loses",
    async () => {
      const partitions = ["idle", "read"].map((name) =>
        source.add(`gap-${name}`, batches(0, 5))[0]
      );
      await run("gap-*");
      await client.cursors.put({ log: "gap-read", cursor: "audit" });
      for (const partition of partitions) {
        partition.batches.push(...batches(5, 9));
        partition.startOffset = 7;
      }
      assert.match(
        await run("gap-*"),
        /^blocked\ngap-idle: .*were copied\ngap-read: .*deleted offsets 5 to 6 .*: audit.*--include deletions`$/,
      );
      assert.equal(await ends("gap-idle"), "7-9");
      assert.match(await run("gap-*", "keep", ["deletions"]), /^can_switch/);
      assert.equal(await ends("gap-read"), "0-9");
    },
  );

  await t.step("does not claim to have caught up while it lags", async () => {
    const [partition] = source.add("lagging", batches(0, 3));
    let isFull = false;
    const copy = await start("lagging", {
      importBatches: (request) =>
        isFull
          ? Promise.reject(new ProglogError("disk_full", "No space"))
          : client.importBatches(request),
    });
    const lines = [];
    const reporter = new Reporter(copy, (_, [line]) => lines.push(line));
    for (const hasSpace of [true, false, false, true]) {
      isFull = !hasSpace;
      if (isFull && partition.batches.length === 3) {
        partition.batches.push(...batches(3, 9));
      }
      await advance(copy);
      await reporter.announce();
    }
    assert.deepEqual(lines.map((line) => line.split(".")[0]), [
      "Caught up",
      "The copy has fallen behind the source",
      "Caught up",
    ]);
  });

  await t.step("withdraws the verdict before an append ends", async () => {
    const [partition] = source.add("revived", batches(0, 3));
    const events = [];
    const copy = await start("revived", {
      importBatches: (request) =>
        client.importBatches(request).finally(() => events.push("appended")),
    });
    const reporter = new Reporter(copy, ({ event }) => events.push(event));
    await advance(copy);
    await reporter.announce();
    reporter.showProgress();
    partition.batches.push(...batches(3, 5));
    await copy.transfer(() => {
      reporter.showProgress();
      return true;
    });
    await reporter.announce();
    assert.deepEqual(events, [
      "appended",
      "can_switch",
      "caught_up",
      "appended",
    ]);
  });

  await t.step("announces the verdict again for a new topic", async () => {
    const copy = await start("later-*");
    const lines = [];
    const reporter = new Reporter(copy, (_, [line]) => lines.push(line));
    for (const name of ["later-a", "later-b"]) {
      source.add(name, batches(0, 1));
      await advance(copy);
      await reporter.announce();
      await reporter.announce();
    }
    assert.deepEqual(lines.map((line) => line.split("records of ")[1]), [
      "the topic later-a",
      "the topics later-a, later-b",
    ]);
  });

  await t.step("only adds once --follow has given its verdict", async () => {
    const [partition] = source.add("quiet", batches(0, 5));
    const copy = await start("quiet");
    const events = [];
    const reporter = new Reporter(copy, ({ event }) => events.push(event));
    await advance(copy);
    for (const busyTopics of [["quiet"], []]) {
      copy.busyTopics = busyTopics;
      await reporter.announce();
    }
    assert.deepEqual(events, ["caught_up", "can_switch"]);
    partition.startOffset = 5;
    source.configs.set("quiet", { "retention.ms": "1" });
    assert.match(
      await run("quiet"),
      /^can_switch\n.*keeps records.*\n.*retention.ms from -1 to 1$/,
    );
    assert.equal(await ends("quiet"), "0-5");
    await run("quiet", "keep", ["deletions"]);
    assert.equal(await ends("quiet"), "5-5");
  });

  for (
    const [retentionMs, result] of [
      [0, /^blocked\n.*differs at offset 0/],
      [1e9, /^can_switch$/],
    ]
  ) {
    await t.step(
      `reads verified offsets again only if tombstones may expire: ${retentionMs} ms`,
      async () => {
        const name = `users${retentionMs}`;
        const [partition] = source.add(name, batches(0, 3));
        source.configs.set(name, {
          "cleanup.policy": "compact",
          "delete.retention.ms": `${retentionMs}`,
        });
        const copy = await start(name);
        assert.equal(await advance(copy), "can_switch");
        // Compaction has removed the first key, and its tombstone at offset 3.
        partition.batches = [...batches(1, 3), ...batches(4, 5)];
        assert.match(await advance(copy), result);
      },
    );
  }

  await t.step(
    "blocks while a group needs what the target has deleted",
    async () => {
      source.add("purged", batches(0, 9));
      const offsets = new Map([["purged/0", 2]]);
      source.groups.set("slow", offsets);
      await run("purged", "release");
      await client.trim({ log: "purged", before: 5 });
      assert.match(
        await run("purged"),
        /^blocked\nslow: .*offset 2 .*before 5/,
      );
      offsets.set("purged/0", 5);
      const copy = await start("purged");
      assert.equal(await advance(copy), "can_switch");
      assert.match(
        judge(copy).text,
        /deleted in partition 0 of topic purged \(offsets 0 to 4\)$/,
      );
    },
  );

  await t.step(
    "names a kept setting beside a failure",
    async () => {
      const [partition] = source.add("limited", batches(0, 1));
      source.configs.set("limited", { "max.message.bytes": "1000" });
      await run("limited", "release");
      source.configs.set("limited", { "max.message.bytes": "6000000" });
      partition.batches.push(...batches(1, 2, "v".repeat(5_000_000)));
      assert.match(
        await run("limited"),
        /^blocked\n.*limit.*\n.*`--include settings` changes max.message.bytes/,
      );
    },
  );

  await t.step(
    "names the readers that a new copy would cost records",
    async () => {
      const [partition] = source.add("again", batches(0, 9));
      await run("again", "release");
      await client.groups.reset("late", { topics: ["again"], offset: 3 });
      await write("again");
      partition.batches.push(...batches(9, 11));
      partition.startOffset = 6;
      assert.match(
        await run("again"),
        /unread by late.*reset late .* --to 6`\. After the verdict/,
      );
    },
  );

  await t.step("stops at a gap that may have had tombstones", async () => {
    const [partition] = source.add("table", batches(0, 3));
    source.configs.set("table", { "cleanup.policy": "compact,delete" });
    await run("table", "release");
    partition.batches.push(...batches(3, 6));
    partition.startOffset = 4;
    assert.match(await run("table"), /^blocked\n.*may keep values/);
    await run("table", "release", ["deletions"]);
    assert.equal(await ends("table"), "4-6");
  });

  await t.step("names what the source hides", async () => {
    for (const name of ["h-shown", "h-hidden"]) source.add(name, batches(0, 1));
    source.hidden.add("h-hidden");
    const copy = await start("h-*");
    await copy.readScope();
    assert.match(
      await advance(copy),
      /^can_switch\nh-hidden: The source hides/,
    );
    assert.match(judge(copy).text, /all records of the topic h-shown$/);
    const single = await start("h-shown");
    await single.readScope();
    assert.match(await advance(single), /^can_switch\n: It hides other topics/);
    const blind = await start("h-hid*");
    await blind.readScope();
    assert.match(await advance(blind), /^blocked\nh-hidden: The source hides/);
    source.describesBrokers = false;
    await copy.readScope();
    source.describesBrokers = true;
    assert.match(await advance(copy), /^can_switch\n: .*may hide topics/);
    source.send = () => Promise.reject(new ProglogError("unavailable", "Down"));
    await copy.readScope().finally(() => delete source.send);
    assert.match(
      await advance(copy),
      /^can_switch\n: Broker 1 did not respond/,
    );
  });

  await t.step(
    "blocks if the target's compaction hides late records of the source",
    async () => {
      for (const value of ["late", null]) {
        const name = `hidden-${value}`;
        const keyed = (offset, text) =>
          storedBatch([record(offset, "k", text)]);
        const [partition] = source.add(name, [keyed(0, "v")]);
        source.configs.set(name, { "cleanup.policy": "compact" });
        assert.equal(await run(name, "release"), "can_switch");
        // The target has compacted its own record at offset 1.
        const { id: expectLogId } = await client.logs.describe(name);
        await keepLabel(name, () =>
          client.importBatches({
            ...{ log: name, expectLogId, fromOffset: 1, nextOffset: 3 },
            batches: [keyed(2, "own")],
          }));
        partition.batches.push(keyed(1, value));
        assert.match(
          await run(name),
          /^blocked\n.*written to.* offset 1: only the source has/,
        );
      }
    },
  );

  await t.step(
    "blocks if the source's compaction hides early records of the target",
    async () => {
      for (const retention of ["release", "keep"]) {
        const name = `early-${retention}`;
        const keyed = (offset) =>
          storedBatch([record(offset, "k", `v${offset}`)]);
        const [partition] = source.add(name, [keyed(0)]);
        source.configs.set(name, { "cleanup.policy": "compact" });
        await run(name, retention);
        await client.produce([{ key: "k", value: "own" }], { log: name });
        partition.batches.push(keyed(5));
        assert.match(
          await run(name),
          /^blocked\n.*offset 1: only the target has/,
        );
      }
    },
  );

  await t.step("the counts of a topic with gaps are upper bounds", async () => {
    source.add("holes", [
      ...batches(0, 2),
      marker(2, 7, "commit"),
      ...batches(3, 4),
    ]);
    await run("holes");
    const listed = await cluster.run(["topics", "list"]);
    assert.match(listed.out, /^holes +1 +<= 4 /m);
    const assertBound = async (line: string) => {
      const plan = await cluster.run(`topics ${line} --dry-run`.split(" "));
      assert.match(plan.out, /offsets without a record/, line + plan.err);
    };
    await assertBound("delete holes");
    await assertBound("trim holes --before latest");
    await assertBound("trim holes --partition 0 --before 4");
    await client.topics.set("holes", { configs: { "retention.ms": "1" } });
    await assertBound("release holes");
    await client.topics.set("holes", { configs: { "retention.ms": "-1" } });
    await cluster.run(["topics", "release", "holes", "--yes"]);
    await assertBound("set holes --retention-age 1ms");
  });

  await t.step("keeps the records of a group that is on its way", async () => {
    const [partition] = source.add("stopped", batches(0, 9));
    partition.startOffset = 2;
    source.groups.set("stopped", new Map([["stopped/0", 3]]));
    source.groups.set("abandoned", new Map([["stopped/0", 1]]));
    const copy = await start("stopped");
    await advance(copy);
    assert.equal(await ends("stopped"), "2-9");
    partition.startOffset = 8;
    await advance(copy);
    await advance(copy);
    assert.equal(await ends("stopped"), "2-9");
    await client.groups.delete({ names: ["abandoned"] });
    source.groups.delete("abandoned");
    await advance(copy);
    assert.equal(await ends("stopped"), "3-9");
    await run("stopped", "keep", ["deletions"]);
    assert.equal(await ends("stopped"), "8-9");
    source.groups.delete("stopped");
  });

  await t.step(
    "foresees that a size limit may delete compressed records",
    async () => {
      source.add("packed", batches(0, 2));
      source.configs.set("packed", { "retention.bytes": "1000000" });
      const copy = await start("packed", { include: ["deletions"] });
      copy.options.dryRun = true;
      await planCopy(copy);
      const problems = await forecast(copy);
      assert.match(
        problems.at(-1).message,
        /retention may delete records at once/,
      );
    },
  );

  await t.step(
    "accepts that a topic which has moved deletes a key of the source",
    async () => {
      source.add("forgot", [
        storedBatch([record(0, "k", "v")]),
        storedBatch([record(1, "j", "v")]),
      ]);
      source.configs.set("forgot", {
        "cleanup.policy": "compact",
        "delete.retention.ms": "0",
      });
      await run("forgot", "release", ["deletions"]);
      await client.produce([
        { key: "k", value: "", tombstone: true },
        { key: "i", value: "own" },
      ], { log: "forgot" });
      await until("the key and its tombstone are removed", async () => {
        await cluster.run(["cluster", "pack"]);
        return (await cluster.values("forgot")).length === 2;
      });
      assert.match(await run("forgot"), /^can_switch\nforgot: It has moved/);
    },
  );

  await t.step("blocks while a coordinator is missing", async () => {
    const [partition] = source.add("lost-groups", batches(0, 4));
    const copy = await start("lost-groups");
    await advance(copy);
    const [coordinator] = source.add("__consumer_offsets", []);
    coordinator.leaderId = -1;
    partition.startOffset = 2;
    assert.match(
      await advance(copy),
      /^blocked\n.*partition 0 of topic __consumer_offsets are not/,
    );
    assert.equal(await ends("lost-groups"), "0-4");
    coordinator.leaderId = 1;
    assert.equal(await advance(copy), "can_switch");
    assert.equal(await ends("lost-groups"), "2-4");
  });

  await t.step("forecast() foresees an old message format", async () => {
    const [partition] = source.add("magic", batches(0, 2));
    partition.batches[0][16] = 1;
    const copy = await start("magic");
    copy.options.dryRun = true;
    await planCopy(copy);
    const [{ message, isBlocking }] = await forecast(copy);
    assert.match(message, /message formats 0 and 1/);
    assert.ok(isBlocking);
  });

  await t.step("reports a deleted source until it is released", async () => {
    source.add("gone", batches(0, 2));
    await run("gone");
    source.topics.delete("gone");
    assert.match(await run("gone"), /^blocked\ngone: The source has deleted/);
    await cluster.run(["topics", "release", "gone", "--yes"]);
    assert.match(await run("gone"), /^blocked\n/, "no topic remains");
    source.add("gone-not", []);
    assert.match(await run("gone*"), /^can_switch\ngone: The source has del/);
    assert.equal(await ends("gone"), "0-2");
  });

  await t.step("accepts moved producers until the source grows", async () => {
    const [first, second] = source.add("moved", batches(0, 3), batches(0, 3));
    const copy = await start("moved");
    await advance(copy);
    await write("moved");
    await client.trim({ log: "moved", before: 2 });
    const MOVED = /^can_switch\nmoved: It has moved[^\n]*$/;
    assert.match(await run("moved"), MOVED);
    assert.match(await advance(copy), MOVED);
    assert.equal(await pauseOf("moved/1"), undefined);

    source.configs.set("moved", { "retention.ms": "1" });
    second.startOffset = 3;
    assert.match(await advance(copy), MOVED);
    const { configs } = await client.topics.describe("moved");
    assert.equal(configs["retention.ms"], "-1");
    assert.equal(await ends("moved"), "2-4 0-3");

    second.batches.push(...batches(3, 4));
    assert.match(await advance(copy), /^blocked\n.*write to both clusters/);
    first.batches.push(...batches(3, 4));
    assert.match(await advance(copy), /^blocked\n.*new records from offset 3/);
    assert.match(await run("moved"), /^blocked\n.*differs at offset 3/);
  });

  await t.step("blocks if the target has deleted its own records", async () => {
    for (const lateCount of [1, 2, 4]) {
      const name = `purged${lateCount}`;
      const [partition] = source.add(name, batches(0, 3));
      assert.equal(await run(name, "release"), "can_switch");
      await write(name);
      await write(name);
      await client.trim({ log: name, before: 5 });
      assert.match(await run(name, "release"), /^can_switch\n.*It has moved/);
      partition.batches.push(...batches(3, 3 + lateCount));
      assert.match(await run(name), /^blocked\n.*from offset 3 that another/);
      assert.equal(await ends(name), "5-5");
    }
  });

  await t.step("resets a reader to the first difference", async () => {
    const [partition] = source.add("cut", batches(0, 100));
    assert.equal(await run("cut", "release"), "can_switch");
    await client.groups.reset("reader", { topics: ["cut"], offset: 100 });
    const append = (from: number, end: number) => {
      for (let offset = from; offset < end; offset++) {
        partition.batches.push(storedBatch([record(offset, "k", "new")]));
      }
    };
    partition.batches = batches(0, 20);
    const copy = await start("cut");
    for (const [from, end] of [[20, 50], [50, 120], [120, 121]]) {
      append(from, end);
      for (const result of [await run("cut"), await advance(copy)]) {
        assert.match(
          result,
          /difference .*offset 20\. .* --to 20`$/,
        );
      }
    }
    // The source loses more, and the running copy sees only a new leader or a lower end.
    for (const [from, end, leaderId] of [[10, 121, 2], [5, 120, 2]]) {
      partition.batches = batches(0, from);
      partition.leaderId = leaderId;
      append(from, end);
      assert.match(
        await advance(copy),
        new RegExp(`--to ${from}\`$`),
      );
    }
  });

  await t.step("keeps a partition in which a group has no offset", async () => {
    const partitions = source.add("part", batches(0, 9), batches(0, 9));
    // With consent, a group that only the copy has written holds nothing back.
    source.groups.set("idle", new Map([["part/0", 9]]));
    await run("part");
    for (const partition of partitions) partition.startOffset = 2;
    await run("part", "keep", ["deletions"]);
    assert.equal(await ends("part"), "2-9 2-9");
    const first = { topics: ["part"], partitions: [0], offset: 4 };
    await client.groups.reset("busy", first);
    for (const partition of partitions) partition.startOffset = 6;
    await run("part", "keep", ["deletions"]);
    assert.equal(await ends("part"), "4-9 2-9");
  });

  await t.step(
    "blocks a group whose unread tombstone has expired on the target",
    async () => {
      const [partition] = source.add("expired", [
        ...batches(0, 1),
        ...batches(3, 4),
      ]);
      source.configs.set("expired", { "cleanup.policy": "compact" });
      assert.equal(await run("expired", "release"), "can_switch");
      // The sides now differ as if only the target had removed a tombstone.
      partition.batches.splice(1, 0, storedBatch([record(2, "gone", null)]));
      for (
        const [offset, expected] of [
          [0, /^can_switch$/],
          [3, /^can_switch$/],
          [2, /^blocked\nlate: .* tombstone at offset 2\. .* --to 2`$/],
        ]
      ) {
        source.groups.set("late", new Map([["expired/0", offset]]));
        assert.match(await run("expired"), expected);
      }
      const reset = { topics: ["expired"], offset: 2 };
      await client.groups.reset("late", reset);
      assert.equal(await run("expired"), "can_switch");
      source.groups.delete("late");
    },
  );

  await t.step(
    "says in a verdict where retention runs, and counts no conflict as equal",
    async () => {
      const [first] = source.add("told1", batches(0, 2));
      const [second] = source.add("told2", batches(0, 2));
      const printVerdict = async () => {
        const copy = await start("told*");
        await advance(copy);
        let text;
        new Reporter(copy, (_, lines) => text = lines.join("\n"))
          .printVerdict();
        return text;
      };
      first.batches.push(
        storedBatch([record(2)], { attributes: 0x10, producerId: 7 }),
      );
      first.openOffset = 2;
      assert.match(
        await printVerdict(),
        /2 of 2 .*retention is paused[^\n]*target$/s,
      );
      await run("told2", "release");
      await write("told2");
      second.batches.push(...batches(2, 3));
      assert.match(
        await printVerdict(),
        /1 of 2 .*retention runs [^\n]* topic told2$/s,
      );
    },
  );

  await t.step(
    "gives no record and no verdict to a target that would compact sooner",
    async () => {
      const [partition] = source.add("sooner", batches(0, 2));
      source.configs.set("sooner", { "cleanup.policy": "compact" });
      await run("sooner", "release");
      source.configs.delete("sooner");
      assert.match(await run("sooner"), /^blocked\n.*would compact/);
      partition.batches.push(...batches(2, 4));
      assert.match(await run("sooner"), /^blocked\n.*would compact/);
      assert.equal(await ends("sooner"), "0-2");
      assert.equal(await run("sooner", "keep", ["settings"]), "can_switch");
      assert.equal(await ends("sooner"), "0-4");
    },
  );

  await t.step("planCopy() checks the limits of the target", async () => {
    source.add("plan", batches(0, 4), []);
    source.configs.set("plan", { "max.message.bytes": "99000000" });
    source.partitionBytes = 2_000;
    const plan = async (changes) => {
      const status = async () => ({ ...await client.status(), ...changes });
      return await planCopy(await start("plan", { status }));
    };
    const { neededBytes, problems } = await plan({ diskFreeBytes: 1_999n });
    assert.equal(neededBytes, 2_000);
    assert.match(problems[0].message, /--message-bytes-max/);
    assert.match(problems[1].message, /lacks the space/);
    const full = await plan({ tables: [{ name: "logs", used: 9, limit: 10 }] });
    assert.match(full.problems[1].message, /2 more partitions/);
    await assert.rejects(
      plan({ featureLevel: { level: 13 } }),
      { code: "invalid_argument", details: { kind: "other_version" } },
    );
    await assert.rejects(client.topics.describe("plan"), /no topic/);
  });

  await t.step(
    "planCopy() notes an exclusion that matches nothing",
    async () => {
      source.add("kept-1", batches(0, 1));
      const copy = await start("kept-1");
      copy.options.exclude = ["kept-?", "pla*"];
      await planCopy(copy);
      assert.deepEqual(
        copy.listFindings().problems.flatMap(({ message }) =>
          message.match(/`--exclude .*`/) ?? []
        ),
        ["`--exclude 'kept-?'`"],
      );
    },
  );
});

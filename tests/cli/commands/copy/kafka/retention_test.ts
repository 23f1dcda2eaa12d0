/** Tests when a copy ends the pause of the target's retention. */
import assert from "node:assert/strict";
import { judge } from "../../../../../cli/commands/copy/kafka/report.ts";
import { PAUSE_LABEL } from "../../../../../core/cluster/logs/retention_pause.ts";
import { DAY_MS } from "../../../../../core/timing/time.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";
import { runOnce } from "./migration_runs.ts";
import { readValues } from "./migration_world.ts";

/** Returns one batch for each age, which is in days. */
function aged(...ages: number[]) {
  return ages.map((days, offset) =>
    storedBatch([{ ...record(offset), timeMs: Date.now() - days * DAY_MS }])
  );
}

Deno.test("the pause of a copy from Kafka", async (t) => {
  await using cluster = await TestCluster.start();
  const { client, source, start, advance, run, ends, pauseOf } = createFixture(
    cluster,
  );

  await t.step("stays for a reader that may come later", async () => {
    const week = { "retention.ms": `${7 * DAY_MS}` };
    const compact = { "cleanup.policy": "compact" };
    const large = () => batches(0, 7, "v".repeat(1_000));
    const cases = {
      "any-old": [aged(4, 0), week, "confirmed"],
      "any-young": [aged(3, 0), week, undefined],
      "any-long": [aged(3), { "retention.ms": `${2 ** 52}` }, undefined],
      "any-never": [
        aged(3),
        { "retention.ms": `${2n ** 63n - 1n}` },
        undefined,
      ],
      "any-brief": [aged(0.001), { "retention.ms": "3600000" }, "confirmed"],
      "any-empty": [[], { "retention.ms": "3600000" }, undefined],
      "any-large": [large(), { "retention.bytes": "10000" }, "confirmed"],
      "any-batch": [[storedBatch([record(0, "k", "v".repeat(20_000))])], {
        "retention.bytes": "10000",
      }, "confirmed"],
      "any-small": [large(), { "retention.bytes": "20000" }, "confirmed"],
      "any-old-state": [aged(0.75, 0), compact, "confirmed"],
      "any-young-state": [aged(0.25, 0), compact, undefined],
    };
    for (const [name, [content, configs]] of Object.entries(cases)) {
      source.add(name, content);
      source.configs.set(name, configs);
    }
    await run("any-*", "release");
    for (const [name, [, , pause]] of Object.entries(cases)) {
      assert.equal(await pauseOf(name), pause, name);
    }
    await run("any-*", "release", ["deletions"]);
    for (const name of Object.keys(cases)) {
      assert.equal(await pauseOf(name), undefined, name);
    }
  });

  await t.step(
    "keeps the pause while a group may soon lose records",
    async () => {
      for (const [name, offset] of [["soon-late", 0], ["soon-done", 1]]) {
        source.add(name, [storedBatch([{ ...record(0), timeMs: Date.now() }])]);
        source.configs.set(name, { "retention.ms": "3600000" });
        source.groups.set(name, new Map([[`${name}/0`, offset]]));
      }
      await run("soon-*", "release", ["deletions"]);
      assert.equal(await pauseOf("soon-late"), "confirmed");
      assert.equal(await pauseOf("soon-done"), undefined);
    },
  );

  await t.step(
    "keeps unread records even with consent to deletions",
    async () => {
      for (
        const [name, offset] of [["consent-late", 3], ["consent-done", 20]]
      ) {
        source.add(name, batches(0, 20));
        source.configs.set(name, { "retention.ms": "1000" });
        source.groups.set(name, new Map([[`${name}/0`, offset]]));
      }
      await run("consent-*", "release", ["deletions"]);
      assert.equal(await pauseOf("consent-late"), "confirmed");
      assert.equal(await pauseOf("consent-done"), undefined);
    },
  );

  await t.step(
    "protects or reports a reader that a size limit may overtake",
    async () => {
      const value = "v".repeat(1_000);
      source.add("sized", batches(0, 7, value));
      source.configs.set("sized", { "retention.bytes": "10000" });
      source.groups.set("sized", new Map([["sized/0", 0]]));
      await run("sized", "release");
      assert.equal(await pauseOf("sized"), "confirmed");
      await client.logs.alter("sized", { labels: { [PAUSE_LABEL]: "" } });
      const copy = await start("sized");
      copy.options.follow = false;
      await advance(copy);
      await copy.forEachTopic((topic) => topic.finish("release"));
      assert.match(
        copy.listFindings().problems[0].message,
        /readers keep up.*: sized$/,
      );
      source.groups.delete("sized");
    },
  );

  await t.step(
    "pauses retention again for a group that was rewound",
    async () => {
      source.add("rewound", batches(0, 7, "v".repeat(1_000)));
      source.configs.set("rewound", { "retention.bytes": "10000" });
      source.groups.set("rewound", new Map([["rewound/0", 7]]));
      await run("rewound", "release", ["deletions"]);
      assert.equal(await pauseOf("rewound"), undefined);
      source.groups.get("rewound").set("rewound/0", 0);
      const copy = await start("rewound");
      copy.options.follow = false;
      // The run is killed before any verdict.
      await copy.refresh("do");
      assert.equal(await pauseOf("rewound"), "confirmed");
      source.groups.delete("rewound");
    },
  );

  await t.step(
    "keeps the pause if the source now keeps records longer",
    async () => {
      const [partition] = source.add("longer", batches(0, 2));
      source.configs.set("longer", { "retention.bytes": "1000000" });
      await run("longer", "release");
      source.configs.set("longer", { "retention.bytes": "-1" });
      partition.batches.push(...batches(2, 4));
      await run("longer", "release");
      assert.equal(await pauseOf("longer"), "confirmed");
      await client.logs.alter("longer", { labels: { [PAUSE_LABEL]: "" } });
      const copy = await start("longer");
      copy.options.follow = false;
      assert.match(
        await advance(copy),
        /deletes records that the source keeps/,
      );
    },
  );

  await t.step(
    "keeps the pause for records with a future timestamp",
    async () => {
      const timeMs = Date.now() + 1_800_000;
      source.add("future", [storedBatch([{ ...record(0, "k", "v"), timeMs }])]);
      source.configs.set("future", { "retention.ms": "600000" });
      await run("future", "release");
      assert.equal(await pauseOf("future"), "confirmed");
    },
  );

  await t.step("keeps the pause where a group has no offset", async () => {
    const create = () => [storedBatch([{ ...record(0), timeMs: Date.now() }])];
    source.add("half", create(), create());
    source.configs.set("half", { "retention.ms": "3600000" });
    source.groups.set("half", new Map([["half/0", 1]]));
    await run("half", "release", ["deletions"]);
    assert.equal(await pauseOf("half"), undefined);
    assert.equal(await pauseOf("half/1"), "confirmed");
  });

  await t.step(
    "keeps the pause while tombstones may expire unread",
    async () => {
      source.add("tombs", [
        storedBatch([{ ...record(0), timeMs: Date.now() }]),
      ]);
      const configs = {
        "cleanup.policy": "compact",
        "delete.retention.ms": "5000",
      };
      source.configs.set("tombs", configs);
      source.groups.set("tombs", new Map([["tombs/0", 0]]));
      await run("tombs", "release", ["deletions"]);
      assert.equal(await pauseOf("tombs"), "confirmed");
    },
  );

  await t.step("stays for any size limit", async () => {
    const limits = { "r-large": "1000000", "r-small": "10" };
    for (const [name, limit] of Object.entries(limits)) {
      source.add(name, batches(0, 20));
      source.configs.set(name, { "retention.bytes": limit });
    }
    const readPauses = () => Promise.all(Object.keys(limits).map(pauseOf));
    assert.match(await run("r-*"), /^can_switch\n.*before compression/);
    assert.deepEqual(await readPauses(), ["unchecked", "unchecked"]);
    await run("r-*", "release");
    assert.deepEqual(await readPauses(), ["confirmed", "confirmed"]);
    assert.equal(await ends("r-small"), "0-20");
  });
});

Deno.test("a compacted copy keeps the records that a waiting group has not read", async () => {
  await using cluster = await TestCluster.start();
  const { client, source, run, pauseOf } = createFixture(cluster);
  const timeMs = Date.now();
  const cases = { late: [1, []], current: [3, []], agreed: [1, ["deletions"]] };
  for (const [name, [offset, include]] of Object.entries(cases)) {
    const records = [0, 1, 2].map((n) => ({ ...record(n, "k"), timeMs }));
    source.add(name, [storedBatch(records)]);
    source.configs.set(name, { "cleanup.policy": "compact" });
    source.groups.set(name, new Map([[`${name}/0`, offset]]));
    await run(name, "release", include);
  }
  assert.ok(await pauseOf("late"));
  assert.equal(await pauseOf("current"), undefined);
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  const count = async (name) => (await readValues(client, name)).values.size;
  assert.deepEqual(
    await Promise.all(Object.keys(cases).map(count)),
    [3, 1, 1],
  );
  const release = await cluster.run(["topics", "release", "late", "--dry-run"]);
  assert.match(release.out, /superseded records .*late did not read/);
  const options = { selection: "late", include: ["deletions"], dryRun: true };
  const { problems } = await runOnce({ source, client }, options);
  assert.ok(problems.some((it) => it.message.startsWith("Compaction may")));
});

Deno.test("a compacted copy keeps all of a partition in which a group has no offset", async () => {
  await using cluster = await TestCluster.start();
  const { client, source, run, pauseOf } = createFixture(cluster);
  const timeMs = Date.now();
  const records = [0, 1, 2].map((n) => ({ ...record(n, "k"), timeMs }));
  source.add("half", [storedBatch(records)], [storedBatch(records)]);
  source.configs.set("half", { "cleanup.policy": "compact" });
  source.groups.set("half", new Map([["half/0", 3]]));
  await run("half", "release");
  assert.equal(await pauseOf("half"), undefined);
  assert.equal(await pauseOf("half/1"), "confirmed");
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  const count = async (name) => (await readValues(client, name)).values.size;
  assert.deepEqual([await count("half"), await count("half/1")], [1, 3]);
  await client.groups.reset("half", { topics: ["half"], offset: 3 });
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  assert.equal(await count("half/1"), 1);
});

Deno.test("a long run does not claim the records that the target has since compacted", async () => {
  await using cluster = await TestCluster.start();
  const { source, start, advance } = createFixture(cluster);
  source.add("table", [storedBatch([record(0, "k"), record(1, "k")])]);
  source.configs.set("table", { "cleanup.policy": "compact" });
  const copy = await start("table");
  await advance(copy);
  await cluster.run(["cluster", "pack"]);
  await advance(copy);
  assert.match(judge(copy).text, /^Producers can switch.*may have removed/);
});

Deno.test("a group is late by the real age of its packed records", async () => {
  await using cluster = await TestCluster.start();
  const { source, run, pauseOf } = createFixture(cluster);
  // An estimate from the ends of the pack gives offset 18 an age of a day.
  source.add("burst", aged(...Array(19).fill(6.9), 0, 0, 0));
  source.configs.set("burst", { "retention.ms": `${7 * DAY_MS}` });
  source.groups.set("g", new Map([["burst/0", 18]]));
  await run("burst");
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  await run("burst", "release", ["deletions"]);
  assert.ok(await pauseOf("burst"));
});

Deno.test("the lag of a copied group has the same times before and after packing", async () => {
  await using cluster = await TestCluster.start();
  const { source, run } = createFixture(cluster);
  source.add("burst", aged(...Array(19).fill(6.5), 0, 0, 0));
  source.configs.set("burst", { "retention.ms": `${7 * DAY_MS}` });
  source.groups.set("g", new Map([["burst/0", 18]]));
  await run("burst");
  await cluster.run(["topics", "release", "burst", "--yes"]);
  const readHours = async () => {
    const { out } = await cluster.run(["groups", "describe", "g", "--json"]);
    const { lag } = JSON.parse(out);
    return [lag.age_ms, lag.time_to_loss_ms].map((ms) =>
      Math.round(ms / 3_600_000)
    );
  };
  assert.deepEqual(await readHours(), [156, 12]);
  assert.equal((await cluster.run(["cluster", "pack"])).code, 0);
  assert.deepEqual(await readHours(), [156, 12]);
});

Deno.test("a dry run does not take a missing timestamp for an old one", async () => {
  await using cluster = await TestCluster.start();
  const fixture = createFixture(cluster);
  const { source, pauseOf } = fixture;
  const untimed = (offset) => storedBatch([{ ...record(offset), timeMs: -1 }]);
  const cases = {
    untimed: [[untimed(0)], undefined, /^$/],
    // The old record expires with the first one, which only a copy can find out.
    mixed: [[untimed(0), aged(0, 8)[1]], undefined, /stay paused if it would/],
    old: [aged(8, 8), "confirmed", /about 2 records.*stay paused if it would/],
  };
  for (const [selection, [content, pause, notice]] of Object.entries(cases)) {
    source.add(selection, content);
    source.configs.set(selection, { "retention.ms": `${7 * DAY_MS}` });
    const { problems } = await runOnce(fixture, { selection, dryRun: true });
    const notices = problems.filter(({ name }) => name === selection);
    assert.match(notices.map(({ message }) => message).join("\n"), notice);
    await runOnce(fixture, { selection });
    assert.equal(await pauseOf(selection), pause, selection);
  }
});

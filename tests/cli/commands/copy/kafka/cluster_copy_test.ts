/** Tests the topics and partitions of a copy, with a model of Kafka as its source. */
import assert from "node:assert/strict";
import { ClusterCopy } from "../../../../../cli/commands/copy/kafka/cluster_copy.ts";
import { planCopy } from "../../../../../cli/commands/copy/kafka/plan.ts";
import { judge } from "../../../../../cli/commands/copy/kafka/report.ts";
import { PAUSE_LABEL } from "../../../../../core/cluster/logs/retention_pause.ts";
import { ProglogError } from "../../../../../core/errors.ts";
import {
  KafkaSource,
  marker,
  record,
  storedBatch,
} from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";

const DEFAULTS = { "cleanup.policy": "delete", "retention.ms": "-1" };

/** A source that also describes the settings of its topics. */
class Source extends KafkaSource {
  readonly configs = new Map();

  override send(api, request, options) {
    if (api.name !== "DescribeConfigs") {
      return super.send(api, request, options);
    }
    const results = request.resources.map(({ resourceName }) => {
      const values = { ...DEFAULTS, ...this.configs.get(resourceName) };
      const configs = Object.entries(values).map(([name, value]) => (
        { name, value, configSource: 1 }
      ));
      return { resourceName, errorCode: 0, configs };
    });
    return Promise.resolve({ results });
  }
}

/** Returns one batch for each offset from `from` up to `end`. */
function batches(from: number, end: number, value = "v") {
  return Array.from(
    { length: end - from },
    (_, n) => storedBatch([record(from + n, `k${from + n}`, value)]),
  );
}

Deno.test("ClusterCopy", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const source = new Source();
  const { signal } = new AbortController();
  /** Starts a run, in whose client of the target `overrides` replace methods. */
  const start = async (selection: string, overrides = {}) => {
    const target = new Proxy(client, {
      get: (_, key) =>
        overrides[key] ?? client[key]?.bind?.(client) ?? client[key],
    });
    const options = { selection, follow: true };
    const metadata = await source.fetchMetadata();
    return new ClusterCopy({ source, target, signal }, metadata, options);
  };
  /** Runs a round of a copy, and returns its conclusion followed by its problems. */
  const advance = async (copy): Promise<string> => {
    await copy.refresh("do");
    await copy.transfer(() =>
      copy.partitions.every(({ state, offset, ends }) =>
        state !== "copying" || offset >= ends.stableOffset
      )
    );
    await copy.verify(() => undefined);
    await copy.refresh("do");
    const { problems } = copy.listFindings();
    const lines = problems.map(({ name, message }) => `${name}: ${message}`);
    return [judge(copy).event, ...lines].join("\n");
  };
  /** Like `advance`, for a new run that then ends. */
  const run = async (selection: string, retention = "keep") => {
    const copy = await start(selection);
    const result = await advance(copy);
    await copy.forEachTopic((topic) => topic.finish(retention));
    return result;
  };
  /** Returns the start and the end of each partition of the target. */
  const ends = async (name: string) =>
    (await client.topics.describe(name, { partitions: true })).partitions
      .map(({ lowestOffset, nextOffset }) => `${lowestOffset}-${nextOffset}`)
      .join(" ");
  const pauseOf = async (log: string) =>
    (await client.logs.describe(log)).labels[PAUSE_LABEL];
  const write = (log: string) => client.produce(["foreign"], { log });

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
      /^blocked\nb-full: .*other records.*\nb-taken: .*b-taken\/1.*\nb-wide: .*more partitions.*$/,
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
    assert.match(await advance(copy), /^blocked\noffline: .*offline\/0/);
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
      message: /the target was written to.*differs at offset 5/,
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
    "a truncated source": {
      inject: (_, partition) => partition.batches.splice(3),
      message: /truncated from 5 to 3/,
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
    "retention that overtakes the copy": {
      inject(_, partition) {
        partition.batches.push(...batches(5, 9));
        partition.startOffset = 7;
      },
      message: /deleted offsets 5 to 6 before they were copied/,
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

  await t.step("reports a deleted source until it is released", async () => {
    source.add("gone", batches(0, 2));
    await run("gone");
    source.topics.delete("gone");
    assert.match(await run("gone"), /^blocked\ngone: The source has deleted/);
    await cluster.run(["topics", "release", "gone"]);
    assert.match(await run("gone"), /^can_switch\ngone: The source has del/);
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

  await t.step("releases retention unless a size limit deletes", async () => {
    const limits = { "r-large": "1000000", "r-small": "10" };
    for (const [name, limit] of Object.entries(limits)) {
      source.add(name, batches(0, 20));
      source.configs.set(name, { "retention.bytes": limit });
    }
    const readPauses = () => Promise.all(Object.keys(limits).map(pauseOf));
    assert.equal(await run("r-*"), "can_switch");
    assert.deepEqual(await readPauses(), ["unchecked", "unchecked"]);
    await run("r-*", "release");
    assert.deepEqual(await readPauses(), [undefined, "confirmed"]);
    assert.equal(await ends("r-small"), "0-20");
  });

  await t.step("planCopy() checks the limits of the target", async () => {
    source.add("plan", batches(0, 4), []);
    source.configs.set("plan", { "max.message.bytes": "99000000" });
    const { send } = source;
    const partitions = [{ partitionIndex: 0, sizeBytes: 4_000 }];
    const results = [{ topics: [{ name: "plan", partitions }] }];
    source.send = (api, ...rest) =>
      api.name === "DescribeLogDirs"
        ? Promise.resolve({ results })
        : send.call(source, api, ...rest);
    const { fetchMetadata } = source;
    const brokers = new Map([[1, {}], [2, {}]]);
    source.fetchMetadata = async () => (
      { ...await fetchMetadata.call(source), brokers }
    );
    const plan = async (changes) => {
      const status = async () => ({ ...await client.status(), ...changes });
      return await planCopy(await start("plan", { status }));
    };
    const { neededBytes, problems } = await plan({ diskFreeBytes: 3_999n });
    assert.equal(neededBytes, 4_000);
    assert.match(problems[0].message, /--message-bytes-max/);
    assert.match(problems[1].message, /lacks the space/);
    const full = await plan({ tables: [{ name: "logs", used: 9, limit: 10 }] });
    assert.match(full.problems[1].message, /2 more partitions/);
    await assert.rejects(
      plan({ featureLevel: { level: 13 } }),
      /needs feature level 14.*feature-level raise/,
    );
    await assert.rejects(client.topics.describe("plan"), /no topic/);
  });
});

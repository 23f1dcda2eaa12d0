/** Tests the metrics of logs, cursors, queues and consumer groups beyond their limits. */
import assert from "node:assert/strict";
import { finishSteps } from "../../../core/timing/steps.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { LagSurvey } from "../../../net/agent/metrics/lag_survey.ts";
import { LastKnown } from "../../../net/agent/metrics/last_known.ts";
import { computeLag } from "../../../net/service/cursors/cursor_lag.ts";
import { selectWorst } from "../../../net/agent/metrics/worst_cases.ts";
import { OFFSET_COMMIT } from "../../../net/protocol/kafka/messages/offsets.ts";
import { TestCluster } from "../../cli/support/cluster.ts";
import { ReplicaWorld } from "../../core/replica/support/replica_world.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";
import { GroupClient } from "../gateway/kafka/support/group_client.ts";
import { fc } from "../../support/property.ts";

const range = (length: number) => Array.from({ length }, (_, n) => n);

Deno.test("selectWorst() keeps an equal share of the worst items of each severity", async () => {
  const item = fc.record({ a: fc.nat(30), b: fc.nat(30) });
  await fc.assert(fc.property(fc.array(item, { size: "large" }), (items) => {
    const selected = finishSteps(
      selectWorst(items, 6, [({ a }) => a, ({ b }) => b]),
    );
    assert.equal(new Set(selected).size, Math.min(items.length, 6));
    for (const key of ["a", "b"] as const) {
      const findWorst = (list: typeof selected) =>
        list.map((item) => item[key]).sort((x, y) => y - x).slice(0, 3);
      assert.deepEqual(findWorst(selected), findWorst(items));
    }
  }));
});

Deno.test("LastKnown stops reporting a value while its read hangs", () => {
  const known = new LastKnown<number>();
  const cold = { cold: new Promise<void>(() => {}) };
  const values = [7, ...Array(11).fill(cold), 8].map((result) => {
    known.beginScrape();
    return known.get("key", () => result);
  });
  assert.deepEqual(values, [...Array(11).fill(7), undefined, 8]);
});

Deno.test("computeLag() reports a risk for a backlog at the size limit of an idle log", () => {
  const lag = computeLag({
    cursor: { offset: 0 },
    state: {
      startOffset: 0,
      nextOffset: 10,
      sizeBytes: 1_000,
      labels: new Map(),
    },
    log: {
      lowestOffset: 0,
      stableOffset: 10,
      packedOffset: 10,
      estimatePackedTimeMs: () => 0,
      getPackedTimeMaxMs: () => 0,
      isInLocalPack: () => false,
      offsetAtTime: () => 10,
    },
    replica: {
      logs: { settings: () => undefined },
      retention: { bytesMax: 1_000, ageMaxMs: Infinity },
    },
    nowMs: 3_600_000,
  } as never);
  assert.equal(lag.timeToLossMs, 0);
});

Deno.test("a scrape", async (t) => {
  await using cluster = await TestCluster.start({
    httpAddress: { host: "127.0.0.1", port: 0, ifPortInUse: "fail" },
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const { client } = cluster;
  const scrape = async () => {
    const url = `http://127.0.0.1:${cluster.httpPort}/metrics`;
    const lines = (await (await fetch(url)).text()).split("\n");
    return new Map(lines.map((line) => {
      const end = line.lastIndexOf(" ");
      return [line.slice(0, end), Number(line.slice(end))];
    }));
  };
  const commitOffsets = async (groupId: string) => {
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    const partitions = range(250).map((partitionIndex) => (
      { partitionIndex, committedOffset: 0 }
    ));
    const topics = [{ name: "orders", partitions }];
    await kafka.request(OFFSET_COMMIT, 8, { groupId, topics });
  };
  const configs = { "retention.ms": "3600000" };
  await client.topics.create("orders", { partitionCount: 250, configs });
  await client.produce(["1", "2"], { log: "orders" });
  await client.produce(["3", "4", "5"], { log: "orders/249" });

  await t.step("sums the lag of a group over all partitions", async () => {
    await commitOffsets("my group");
    const series = await scrape();
    const labels = '{consumer_group="my group",topic="orders"}';
    assert.equal(series.get(`proglog_group_lag_records${labels}`), 5);
    assert.ok(series.has(`proglog_group_lag_seconds${labels}`));
    const seconds = series.get(`proglog_group_time_to_loss_seconds${labels}`)!;
    assert.ok(seconds > 3_000 && seconds <= 3_600, `${seconds}`);
    assert.equal(series.get("proglog_consumer_omitted_cursors"), 50);
    assert.equal(series.get("proglog_group_omitted_pairs"), 0);
  });

  await t.step(
    "keeps the largest logs, and counts the omitted ones",
    async () => {
      const series = await scrape();
      assert.equal(series.get('proglog_log_next_offset{log="orders/249"}'), 3);
      assert.equal(series.get("proglog_logs_omitted"), 51);
    },
  );

  await t.step("counts partitions without a committed offset", async () => {
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    await client.topics.create("sales", { partitionCount: 3, configs });
    await client.produce(["1", "2"], { log: "sales" });
    await client.produce(["3", "4", "5"], { log: "sales/1" });
    const read = async (...names: string[]) => {
      const series = await scrape();
      const labels = '{consumer_group="stuck",topic="sales"}';
      return names.map((name) => series.get(`proglog_group_${name}${labels}`));
    };
    const readCounts = () =>
      read("lag_records", "uncommitted_records", "uncommitted_partitions");
    const group = new GroupClient(kafka, "stuck");
    const member = await group.join("sales");
    assert.deepEqual(await readCounts(), [5, 5, 2]);
    const [seconds] = await read("time_to_loss_seconds");
    assert.ok(seconds! > 3_000 && seconds! <= 3_600, `${seconds}`);
    await group.commit("sales", -1, member);
    assert.deepEqual(await readCounts(), [5, 5, 2]);
    await group.commit("sales", 1, member);
    await group.leave(member);
    assert.deepEqual(await readCounts(), [4, 3, 1]);
    await cluster.run([
      "topics",
      "trim",
      "sales",
      "-p",
      "1",
      "--before",
      "3",
      "--yes",
    ]);
    assert.deepEqual(await readCounts(), [1, 0, 0]);
    await client.topics.delete("sales");
    assert.deepEqual(await read("lag_records"), [undefined]);
  });

  await t.step(
    "finds a late cursor with a small lag that is at risk",
    async () => {
      await cluster.create("busy", "1", "2", "3", "4", "5");
      await Promise.all(
        range(800).map((n) =>
          client.cursors.put({ log: "busy", cursor: `c${n}`, offset: 0 })
        ),
      );
      await client.cursors.put({ log: "orders", cursor: "late", offset: 1 });
      const unmeasured = "proglog_consumer_unmeasured_positions";
      assert.ok((await scrape()).get(unmeasured)! > 0);
      await scrape();
      const series = await scrape();
      assert.equal(series.get(unmeasured), 0);
      const labels = '{log="orders",cursor="late"}';
      assert.ok(series.has(`proglog_consumer_time_to_loss_seconds${labels}`));
      assert.equal(series.get("proglog_consumer_omitted_cursors"), 50 + 601);
    },
  );

  await t.step("has every queue", async () => {
    await Promise.all(
      range(210).map((n) => client.queues.put({ log: "busy", queue: `q${n}` })),
    );
    const names = [...(await scrape()).keys()];
    const queues = names.filter((name) => /^proglog_queue_open_j/.test(name));
    assert.equal(queues.length, 210);
  });

  await t.step("measures many cursors in the background", async () => {
    for (const n of range(4)) await commitOffsets(`group${n}`);
    const name =
      'proglog_group_lag_records{consumer_group="group3",topic="orders"}';
    assert.equal((await scrape()).get(name), undefined);
    for (let count = 0; (await scrape()).get(name) !== 5; count++) {
      assert.ok(count < 100, "the survey does not end");
    }
  });
});

Deno.test("LagSurvey ends when its replica stops", async () => {
  const world = new ReplicaWorld();
  await world.open("n");
  await world.bootstrap("n", ["n"]);
  const { replica } = await world.leader();
  const env = { clock: world.time, scheduler: world.time };
  const timeSlicer = new TimeSlicer({ ...env, stepsPerSliceMax: 1 });
  let readCount = 0;
  const cursors = {
    size: 10_000,
    values: () => range(cursors.size).map((n) => ({ logId: 0, name: `c${n}` })),
    get: () => void readCount++,
  };
  const groups = { replica, serviceReplica: { ...replica.sections, cursors } };
  await new LagSurvey({ ...env, groups }).measure(timeSlicer);
  await world.stopAll();
  const countAtStop = readCount;
  assert.ok(countAtStop > 0 && countAtStop < cursors.size);
  await world.time.run(1_000);
  assert.equal(readCount, countAtStop);
});

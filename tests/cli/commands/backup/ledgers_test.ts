/** Tests that ledgers are hidden, and follow their owners through renames and backups. */
import assert from "node:assert/strict";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import { DESCRIBE_LOG_DIRS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import {
  checkLedgerSample,
  sendKeyed,
  writeLedgerSample,
} from "../../../support/ledger_sample.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string) {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out + err;
}

Deno.test("a ledger is in no listing, and counts toward no limit", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
    httpAddress: KAFKA_LOOPBACK,
    limits: [{ subject: "*", resource: "logs", max: 2 }],
    tableLimits: { logs: 2 },
  });
  const { client, directory } = cluster;
  await cluster.create("a");
  await sendKeyed(client, "a");
  await cluster.create("b");
  await sendKeyed(client, "b");
  assert.match(
    await run(cluster, `backup ${directory}/f`),
    /2 records of 3 partitions/,
  );
  for (
    const line of [
      "topics --json",
      "status --json",
      "cluster usage --json",
      "backup status --json",
      `backup verify ${directory}/f --json`,
      "topics release --all --dry-run",
      "copy --from b* --to a*",
    ]
  ) assert.doesNotMatch(await run(cluster, line), /:ledger/, line);
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { topics } = await kafka.request(METADATA, 12, { topics: null });
  assert.deepEqual(topics.map(({ name }) => name).sort(), [
    "a",
    "b",
    "default",
  ]);
  // The ID of a topic ends with the ID of its first log.
  const topicId = topics.find(({ name }) => name === "a").topicId.slice();
  topicId[15] += 1;
  const byId = await kafka.request(METADATA, 12, {
    topics: [{ topicId, name: null }, { name: ":ledger/2" }],
  });
  assert.ok(byId.topics.every(({ errorCode }) => errorCode !== 0));
  const dirs = await kafka.request(DESCRIBE_LOG_DIRS, 2, { topics: null });
  assert.equal(dirs.results[0].topics.length, 3);
  await assert.rejects(cluster.values(":ledger/2"), {
    code: "invalid_argument",
  });
  const base = `http://127.0.0.1:${cluster.httpPort}`;
  const metrics = await (await fetch(`${base}/metrics`)).text();
  assert.doesNotMatch(metrics, /:ledger\//);
  assert.match(metrics, /^proglog_logs 3$/m);
  assert.match(metrics, /^proglog_log_size_bytes\{log=":ledgers"\} [1-9]/m);
});

Deno.test("keys, job IDs, results and schedules follow their topic", async (t) => {
  await using cluster = await TestCluster.start();
  const [all, some] = ["all", "some"].map((f) => `${cluster.directory}/${f}`);
  await writeLedgerSample(cluster.client, "old");
  await writeLedgerSample(cluster.client, "other");

  await t.step("through a rename", async () => {
    await cluster.client.logs.rename("old", "mail");
    await checkLedgerSample(cluster.client, "mail");
    await run(cluster, `backup ${all}`);
    await run(cluster, `backup ${some} --topic mail`);
  });

  await t.step("through restore --topic, except for the keys", async () => {
    const output = await run(
      cluster,
      `backup restore ${all} --topic mail=restored`,
    );
    assert.match(output, /restored: .*no idempotency keys/);
    assert.match(output, /restored: .*schedules add jobs.*"leap"/);
    const queue = cluster.client.queue("restored");
    assert.equal((await queue.get("job"))?.result, 21);
    assert.equal((await queue.tryAdd(0, { id: "job" })).added, false);
    const [{ id, cron, value }] = await queue.schedules();
    assert.deepEqual(
      [id, cron, new TextDecoder().decode(value)],
      ["leap", "0 0 29 2 *", '"tick"'],
    );
    assert.ok(!await sendKeyed(cluster.client, "restored"));
  });

  await t.step(
    "but not through copy, which says so",
    async () => {
      for (
        const line of [
          "copy --topic mail --to copied",
          "copy --from mail --to copied-log",
          "copy --from ma* --to copied-*",
        ]
      ) assert.match(await run(cluster, line), /mail: .*schedules/, line);
      assert.ok(!await sendKeyed(cluster.client, "copied"));
      assert.doesNotMatch(
        await run(cluster, "copy --from copied --to r"),
        /sched/,
      );
    },
  );

  await t.step("but not into a new topic of the same name", async () => {
    await run(cluster, "topics delete other --yes");
    await writeLedgerSample(cluster.client, "other");
  });

  for (const file of [all, some]) {
    await t.step(
      `through a backup of ${file.split("/").at(-1)} topics`,
      async () => {
        await cluster.replace();
        const output = await run(cluster, `backup restore ${file}`);
        assert.match(output, /of idempotency keys/);
        assert.doesNotMatch(output, /:ledger/);
        await checkLedgerSample(cluster.client, "mail");
        if (file === all) await checkLedgerSample(cluster.client, "other");
      },
    );
  }
});

Deno.test("restored keys are known to a leader that had another ledger with the same ID", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/f`;
  await cluster.create("a");
  await sendKeyed(cluster.client, "a", "restored");
  await run(cluster, `backup ${file}`);
  await cluster.replace();
  // These lookups make the leader build a filter of the keys of its own ledger.
  await cluster.create("a");
  for (const key of ["x", "y", "z"]) await sendKeyed(cluster.client, "a", key);
  await run(cluster, "topics delete a --yes");
  await run(cluster, `backup restore ${file}`);
  assert.ok(await sendKeyed(cluster.client, "a", "restored"));
  assert.ok(!await sendKeyed(cluster.client, "a", "x"));
});

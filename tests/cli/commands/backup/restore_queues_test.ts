/** Tests the restore of a queue beside the dead letters of its deleted topic. */
import assert from "node:assert/strict";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";
import { replace } from "../../support/proglog.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out + err;
}

Deno.test("restore --topic reports the letters of jobs that died after the backup", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const file = `${cluster.directory}/f`;
  const queue = client.queue("mail", { attemptsMax: 1 });
  const kill = async (...ids: string[]) => {
    const worker = queue.work(() => Promise.reject(new Error("no")));
    for (const id of ids) await assert.rejects(queue.waitFor(id));
    await worker.close();
  };
  await queue.add("before", { id: "before" });
  await kill("before");
  await queue.add("open", { id: "open" });
  await run(cluster, `backup take ${file}`);
  await queue.add("added", { id: "added" });
  await kill("open", "added");
  await run(cluster, "topics delete mail --yes");
  const restore = `backup restore ${file} --topic mail`;
  assert.doesNotMatch(await run(cluster, `${restore}=copy`), /warning/);
  assert.doesNotMatch(
    await run(cluster, `${restore}=other --dry-run`),
    /warning/,
  );
  assert.match(
    await run(cluster, `${restore} --dry-run`),
    /warning: topic mail.dead .*may lack/,
  );
  assert.match(
    await run(cluster, restore),
    /warning: queue mail .* 2 dead jobs .* `proglog queues jobs mail --state dead`/,
  );

  // Without the letters that the warning names, each restored job is there once.
  await run(cluster, "queues discard mail 1 2 --letter --yes");
  await run(cluster, "queues retry mail --all dead --yes");
  assert.deepEqual(await cluster.values("mail"), ['"before"', '"open"']);
});

Deno.test("restore --topic does not report a trimmed job as done in a topic with gaps", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const file = `${cluster.directory}/f`;
  const queue = cluster.client.queue("mail");
  for (const id of ["dead", "skipped", "open"]) await queue.add(id, { id });
  await run(cluster, "queues set mail");
  await run(cluster, "queues discard mail 0 --yes");
  await run(cluster, "topics trim mail --before 2 --yes");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "id");
  await producer.send({ topic: "mail" }, ["aborted"]);
  await producer.abort();
  await queue.add("last", { id: "last" });
  await run(cluster, `backup take ${file}`);
  for (const [log, letters] of [["a", ""], ["b", ",mail.dead=b.dead"]]) {
    await run(cluster, `backup restore ${file} --topic mail=${log}${letters}`);
    const copy = cluster.client.queue(log);
    const worker = copy.work(() => undefined);
    await copy.waitFor("last");
    await worker.close();
    const { out, err } = await cluster.run([
      "queues",
      "show",
      log,
      "--id",
      "skipped",
    ]);
    assert.match(out + err, /Cannot tell whether job 1 has run/);
    assert.match(
      await run(cluster, `queues show ${log} --id dead`),
      /state +dead/,
    );
    assert.match(
      await run(cluster, `queues retry ${log} --all dead --yes`),
      /retried job 0 /,
    );
  }
});

Deno.test("restore --topic continues if a concurrent run creates the partitions first", async () => {
  await using cluster = await TestCluster.start();
  const file = `${cluster.directory}/f`;
  await run(cluster, "topics create mail --partitions 2");
  await cluster.client.produce(["a", "b"], { log: "mail" });
  await run(cluster, `backup take ${file}`);
  await run(cluster, "topics delete mail --yes");
  const logs = Object.getPrototypeOf(cluster.client.logs);
  const { create } = logs;
  const undo = replace(logs, "create", async function (...args) {
    await create.apply(this, args);
    return await create.apply(this, args);
  });
  await run(cluster, `backup restore ${file} --topic mail`).finally(undo);
  assert.deepEqual(await cluster.values("mail"), ["a", "b"]);
});

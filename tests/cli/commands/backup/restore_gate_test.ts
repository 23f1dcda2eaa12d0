/** Tests that clients cannot disturb, or be misled by, the restore of a topic. */
import assert from "node:assert/strict";
import { OFFSET_FOR_LEADER_EPOCH } from "../../../../net/protocol/kafka/messages/records.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import { ADD_PARTITIONS_TO_TXN } from "../../../../net/protocol/kafka/messages/transactions.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

const [LEADER_NOT_AVAILABLE, LOAD_IN_PROGRESS, STORAGE_ERROR] = [5, 14, 56];

async function run(cluster: TestCluster, line: string) {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out;
}

/** Backs up the topic "mail", in which jobs 0 and 1 are done and job 2 waits. */
async function takeBackup(source: TestCluster): Promise<string> {
  const queue = source.client.queue("mail");
  for (const id of ["a", "b"]) await queue.add(id, { id });
  const worker = queue.work(() => "sent");
  for (const id of ["a", "b"]) await queue.waitFor(id);
  await worker.close();
  await queue.add("c", { id: "c" });
  await run(source, `backup take ${source.directory}/f`);
  return `backup restore ${source.directory}/f --topic mail`;
}

Deno.test("a topic rejects its clients until its restore is complete", async () => {
  await using source = await TestCluster.start();
  const restore = await takeBackup(source);
  // The queue's cursor is restored after the records, and exceeds this limit.
  const limits = [{ subject: "*", resource: "cursors", max: 1 }];
  await using cluster = await TestCluster.start({
    limits,
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await cluster.create("blocker");
  await cluster.client.cursors.put({ log: "blocker", cursor: "c", offset: 0 });
  assert.match(
    (await cluster.run(restore.split(" "))).err,
    /did not complete the restore/,
  );
  await run(cluster, "topics delete blocker --yes");

  for (
    const line of [
      "produce --topic mail x",
      "consume --topic mail --cursor c",
      "consume --topic mail",
      "get --topic mail k",
    ]
  ) {
    const { code, err } = await cluster.run([
      ...line.split(" "),
      "--timeout",
      "1500ms",
    ]);
    assert.notEqual(code, 0, line);
    assert.match(err, /until its restore is complete/, line);
  }
  assert.match(
    (await cluster.run(["status", "--check"])).out,
    /the restore of .*mail is incomplete/,
  );
  assert.match(
    await run(cluster, "topics describe mail"),
    /restore +INCOMPLETE/,
  );
  for (
    const line of [
      "topics",
      "queues",
      "queues schedule mail",
      "groups",
      "copy --topic mail --to whole",
      "copy --from mail --to log",
      "copy --from ma* --to matched*",
    ]
  ) {
    const { err } = await cluster.run(line.split(" "));
    assert.match(err, /the restore of topic mail is incomplete/, line);
  }
  for (
    const line of [
      "topics list x",
      "queues list --topic default",
      "groups list --topic default",
    ]
  ) {
    assert.doesNotMatch((await cluster.run(line.split(" "))).err, /restore/);
  }
  const partial = `${cluster.directory}/partial`;
  for (
    const line of [
      `take ${partial}`,
      `verify ${partial}`,
      `restore ${partial} --topic mail=part --dry-run`,
    ]
  ) {
    const { err } = await cluster.run(["backup", ...line.split(" ")]);
    assert.match(
      err,
      /warning: topic mail may lack .* restore was incomplete/,
      line,
    );
  }
  const release = await cluster.run(["topics", "release", "mail", "--dry-run"]);
  assert.match(release.out + release.err, /WARNING: its restore is incomplete/);
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const metadata = await kafka.request(METADATA, 9, {
    topics: [{ name: "mail" }],
  });
  assert.equal(metadata.topics[0].errorCode, LEADER_NOT_AVAILABLE);
  const { topics } = await kafka.request(FETCH, 12, {
    topics: [{ name: "mail", partitions: [{ partitionMaxBytes: 1e6 }] }],
    maxBytes: 1e6,
  });
  assert.equal(topics[0].partitions[0].errorCode, STORAGE_ERROR);
  const { identity } = await TransactionalProducer.start(kafka, "tx");
  const enlisted = await kafka.request(ADD_PARTITIONS_TO_TXN, 3, {
    ...identity,
    topics: [{ name: "mail", partitions: [0] }],
  });
  assert.equal(enlisted.topics[0].partitions[0].errorCode, LOAD_IN_PROGRESS);

  // These wait, and continue after the restore.
  const queue = cluster.client.queue("mail");
  const ran: string[] = [];
  const worker = queue.work(({ data }) => void ran.push(data));
  const added = queue.add("d", { id: "d" });
  await new Promise((resolve) => setTimeout(resolve, 300));
  await run(cluster, restore);
  await added;
  assert.equal((await cluster.run(["topics"])).err, "");
  for (const id of ["c", "d"]) await queue.waitFor(id);
  await worker.close();
  assert.deepEqual(ran.sort(), ["c", "d"]);
  assert.equal((await queue.get("a"))?.result, "sent");
  assert.deepEqual(await cluster.values("mail"), ['"a"', '"b"', '"c"', '"d"']);
});

Deno.test("a Kafka consumer that outlives the deletion keeps its position in the restored topic", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("pay", "a", "b", "c");
  const metadata = await kafka.request(METADATA, 9, {
    topics: [{ name: "pay" }],
  });
  const { leaderEpoch } = metadata.topics[0].partitions[0];
  await run(cluster, `backup take ${cluster.directory}/f`);
  await run(cluster, "topics delete pay --yes");
  const fetchErrorCode = async () => {
    const partitions = [{ fetchOffset: 3, partitionMaxBytes: 1e6 }];
    const request = { topics: [{ name: "pay", partitions }], maxBytes: 1e6 };
    return (await kafka.request(FETCH, 12, request)).topics[0].partitions[0]
      .errorCode;
  };
  assert.notEqual(await fetchErrorCode(), 0);
  await run(cluster, `backup restore ${cluster.directory}/f --topic pay`);
  await cluster.client.produce(["d"], { log: "pay" });
  const findEnd = async (leaderEpoch: number) => {
    const topics = [{ name: "pay", partitions: [{ leaderEpoch }] }];
    const response = await kafka.request(OFFSET_FOR_LEADER_EPOCH, 3, {
      topics,
    });
    return response.topics[0].partitions[0].endOffset;
  };
  assert.equal(await fetchErrorCode(), 0);
  assert.equal(await findEnd(leaderEpoch), 3);
  assert.equal(await findEnd(leaderEpoch + 100), 0);

  // The consumer keeps its epoch until it reads a record, so it outlives further restores.
  await run(cluster, `backup take ${cluster.directory}/g`);
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `backup restore ${cluster.directory}/g --topic pay`);
  assert.equal(await findEnd(leaderEpoch), 3);
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `backup restore ${cluster.directory}/g --topic pay=copy`);
  await run(cluster, "topics rename copy pay");
  assert.equal(await findEnd(leaderEpoch), 3);
});

Deno.test("a time before the deletion selects the same records in the restored topic", async () => {
  await using cluster = await TestCluster.start();
  const pause = () => new Promise((resolve) => setTimeout(resolve, 10));
  await cluster.create("pay", "early");
  await pause();
  const time = new Date().toISOString();
  await pause();
  await cluster.client.produce(["late"], { log: "pay" });
  await run(cluster, `backup take ${cluster.directory}/f`);
  await run(cluster, "topics delete pay --yes");
  await run(cluster, `backup restore ${cluster.directory}/f --topic pay`);
  await cluster.client.produce(["new"], { log: "pay" });

  for (const flag of ["--topic", "--log"]) {
    assert.equal(
      await run(cluster, `consume ${flag} pay --since ${time}`),
      "late\nnew\n",
    );
  }
  await run(cluster, `groups reset billing --topic pay --to @${time} --yes`);
  const { topics } = await cluster.client.groups.describe("billing");
  assert.equal(topics[0].partitions[0].committedOffset, 1);
});

Deno.test("a client that opens its queue during a restore does not resolve the dead jobs", async () => {
  await using source = await TestCluster.start();
  const original = source.client.queue("mail", { attemptsMax: 1 });
  await original.add("bad", { id: "a" });
  const worker = original.work(() => Promise.reject(new Error("rejected")));
  await assert.rejects(original.waitFor("a"), /rejected/);
  await worker.close();
  await run(source, `backup take ${source.directory}/f`);

  const limits = [{ subject: "*", resource: "cursors", max: 3 }];
  await using cluster = await TestCluster.start({ limits });
  await cluster.create("blocker");
  for (const cursor of ["a", "b", "c"]) {
    await cluster.client.cursors.put({ log: "blocker", cursor, offset: 0 });
  }
  const restore = `backup restore ${source.directory}/f --topic mail,mail.dead`;
  assert.match(
    (await cluster.run(restore.split(" "))).err,
    /did not complete the restore/,
  );
  await run(cluster, "topics delete blocker --yes");
  const queue = cluster.client.queue("mail", { attemptsMax: 1 });
  await queue.open();
  await run(cluster, restore);
  assert.equal((await queue.get("a"))?.state, "dead");
  assert.equal(await queue.retry("a"), true);
});

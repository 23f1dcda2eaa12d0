/** The sample data that the console's tests and its screenshot show. */
import assert from "node:assert/strict";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { SHARE_GROUP_HEARTBEAT } from "../../../net/protocol/kafka/messages/share_groups.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../../net/protocol/kafka/messages/share_records.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import type { Cluster } from "./cluster.ts";
import { until } from "./process.ts";

const PARTITIONS = [0, 1, 2];
const REJECT = 3;
/** The epoch that ends a share session or a membership. */
const FINAL_EPOCH = -1;

/** Returns a client of all nodes, with the credential of root. */
export function connect(cluster: Cluster): ProglogClient {
  const path = (name: string) => cluster.workspace.path(`config/${name}.pem`);
  return createClient({
    addrs: cluster.names.map((name) => cluster.agent(name).address[1]!),
    tls: {
      certFile: path("root-client"),
      keyFile: path("root-client-key"),
      caFile: path("ca"),
    },
  });
}

/**
 * Creates the topic "orders" with 12 records in three partitions, its group "billing",
 * the topic "payments" with its cursor "audit", and the queue "mail" with two ready
 * jobs, one dead job and the schedule "digest".
 */
export async function addSampleData(cluster: Cluster): Promise<void> {
  await using client = connect(cluster);
  await client.topics.create("orders", { partitionCount: PARTITIONS.length });
  for (const partition of PARTITIONS) {
    const orders = [1, 2, 3, 4].map((n) => `{"order":${partition * 4 + n}}`);
    const target = ["--topic", "orders", "--partition", `${partition}`];
    await cluster.run("produce", ...target, ...orders);
  }
  const rewind = ["--topic", "orders", "--to", "earliest", "--yes"];
  await cluster.run("groups", "reset", "billing", ...rewind);
  await client.topics.create("payments");
  await cluster.run("produce", "--topic", "payments", '{"amount":30}');
  await cluster.run(
    "consume",
    "--topic",
    "payments",
    "--cursor",
    "audit",
    "-n",
    "1",
  );
  await addDeadJob(client, "mail");
  const mail = client.queue("mail", { attemptsMax: 1 });
  await mail.add({ to: "sales@example.com" });
  await mail.add({ to: "support@example.com" });
  await mail.schedule("digest", {
    cron: "0 8 1 1 *",
    data: { report: "sales" },
  });
}

/** Creates a queue with one dead job. */
export async function addDeadJob(
  client: ProglogClient,
  topic: string,
): Promise<void> {
  await client.topics.create(topic);
  const queue = client.queue(topic, { attemptsMax: 1 });
  await queue.add({ to: "nobody@example.com" }, { id: "welcome" });
  const worker = queue.work(() => {
    throw new Error("550 mailbox unavailable");
  });
  await assert.rejects(queue.waitFor("welcome"));
  await worker.close();
}

/** Creates a topic whose queue "workers" has one failed job, which is due in an hour. */
export async function addFailedJob(
  client: ProglogClient,
  log: string,
  value: Uint8Array | string,
): Promise<void> {
  await client.topics.create(log);
  await client.produce([value], { log });
  for await (
    const job of client.work({ log, queue: "workers", retryMs: 3_600_000 })
  ) {
    await job.retry({ reason: "550 mailbox unavailable" });
    break;
  }
}

/**
 * Creates the share group "packers" of "orders", and rejects the first record of each
 * partition. The cluster must listen for Kafka clients.
 */
export async function addShareGroup(cluster: Cluster): Promise<void> {
  const groupId = "packers";
  await cluster.run(
    "groups",
    "set",
    groupId,
    "share.auto.offset.reset=earliest",
  );
  await using kafka = await connectKafka(cluster);
  const send = async (api, fields) => {
    const request = { groupId, memberId: "packer", ...fields };
    const response = await kafka.request(api, 1, request);
    assert.equal(response.errorCode, 0, api.name);
    return response;
  };
  const topicId = await joinShareGroup(send);
  const toTopics = (acknowledgementBatches) => [{
    topicId,
    partitions: PARTITIONS.map((partitionIndex) => (
      { partitionIndex, acknowledgementBatches }
    )),
  }];
  await acquireAllPartitions(send, toTopics([]));
  const first = { firstOffset: 0, lastOffset: 0, acknowledgeTypes: [REJECT] };
  await send(SHARE_ACKNOWLEDGE, {
    shareSessionEpoch: FINAL_EPOCH,
    topics: toTopics([first]),
  });
  await send(SHARE_GROUP_HEARTBEAT, { memberEpoch: FINAL_EPOCH });
}

async function connectKafka(cluster: Cluster): Promise<KafkaClient> {
  const [ca, cert, key] = ["ca", "root-client", "root-client-key"].map((name) =>
    Deno.readTextFileSync(cluster.workspace.path(`config/${name}.pem`))
  );
  const port =
    cluster.kafkaPorts[cluster.names.indexOf(await cluster.leader())];
  return await KafkaClient.connect(port, { tls: { ca, cert, key } });
}

/** Sends heartbeats until the member has an assignment, and returns the topic's ID. */
async function joinShareGroup(send): Promise<Uint8Array> {
  let memberEpoch = 0;
  let topicId;
  await until("the member has an assignment", async () => {
    const response = await send(SHARE_GROUP_HEARTBEAT, {
      memberEpoch,
      subscribedTopicNames: memberEpoch === 0 ? ["orders"] : null,
    });
    memberEpoch = response.memberEpoch;
    topicId = response.assignment?.topicPartitions[0]?.topicId;
    return topicId !== undefined;
  });
  return topicId;
}

async function acquireAllPartitions(send, topics): Promise<void> {
  const acquired = new Set<number>();
  let shareSessionEpoch = 0;
  await until("the member holds records of each partition", async () => {
    const { responses } = await send(SHARE_FETCH, {
      shareSessionEpoch: shareSessionEpoch++,
      maxWaitMs: 100,
      maxBytes: 1024 * 1024,
      maxRecords: 100,
      topics,
    });
    for (const item of responses.flatMap(({ partitions }) => partitions)) {
      if (item.acquiredRecords.length > 0) acquired.add(item.partitionIndex);
    }
    return acquired.size === PARTITIONS.length;
  });
}

/** Tests that a restore from the archive keeps Kafka topics and group offsets. */
import assert from "node:assert/strict";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../net/protocol/kafka/messages/offsets.ts";
import { FETCH, PRODUCE } from "../../net/protocol/kafka/messages/records.ts";
import { CREATE_TOPICS } from "../../net/protocol/kafka/messages/topics.ts";
import { GroupClient } from "../net/gateway/kafka/support/group_client.ts";
import {
  batchOf,
  valuesOf,
} from "../net/gateway/kafka/support/partition_world.ts";
import { freePort } from "../support/free_port.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import {
  destroyNodes,
  directoryArchive,
  enableArchive,
  restoreNode,
  runStorage,
  untilBackedUp,
} from "./support/storage.ts";

const NODE = "node-1";
const TOPIC = "orders";
const GROUP = "billing team";
const PARTITIONS = [0, 1, 2];
const FETCH_BYTES_MAX = 1024 * 1024;

Deno.test("a consumer group resumes at its offsets after a restore from the archive", () =>
  Workspace.use(async (workspace) => {
    const port = await freePort();
    const cluster = await Cluster.start(workspace, {
      count: 1,
      args: () => ["--kafka-addr", `127.0.0.1:${port}`],
    });
    const archive = directoryArchive(workspace);
    await enableArchive(cluster, archive);
    {
      await using kafka = await connect(workspace, port);
      await createTopic(kafka);
      await produce(kafka, ["a", "b"]);
      await runStorage(cluster, "cluster", "pack");
      await produce(kafka, ["c"]);
      await commit(kafka, [0, 1, 2]);
    }
    await untilBackedUp(cluster);

    await destroyNodes(cluster, [NODE]);
    await restoreNode(cluster, NODE, archive);
    await cluster.leader();

    await using kafka = await connect(workspace, port);
    await produce(kafka, ["d"]);
    assert.deepEqual(await fetchUnread(kafka), [
      ["a0", "b0", "c0", "d0"],
      ["b1", "c1", "d1"],
      ["c2", "d2"],
    ]);
  }));

function connect(workspace: Workspace, port: number): Promise<KafkaClient> {
  const read = (name: string) =>
    Deno.readTextFileSync(workspace.path(`config/${name}.pem`));
  const [ca, cert, key] = ["ca", "root-client", "root-client-key"].map(read);
  return KafkaClient.connect(port, { tls: { ca, cert, key } });
}

async function createTopic(kafka: KafkaClient): Promise<void> {
  const { topics } = await kafka.request(CREATE_TOPICS, 7, {
    topics: [
      { name: TOPIC, numPartitions: PARTITIONS.length, replicationFactor: 1 },
    ],
    timeoutMs: 30_000,
  });
  assert.equal(topics[0].errorCode, 0, topics[0].errorMessage);
}

/** Appends the values to each partition, with its index as their suffix. */
async function produce(kafka: KafkaClient, values: string[]): Promise<void> {
  const partitions = PARTITIONS.map((index) => ({
    partitionIndex: index,
    records: batchOf(values.map((value) => `${value}${index}`)),
  }));
  const { topics } = await kafka.request(PRODUCE, 9, {
    acks: -1,
    timeoutMs: 30_000,
    topics: [{ name: TOPIC, partitions }],
  });
  assertNoErrors(topics[0].partitions);
}

/** Joins the group, and commits one offset per partition. */
async function commit(kafka: KafkaClient, offsets: number[]): Promise<void> {
  const claim = await new GroupClient(kafka, GROUP).join(TOPIC);
  const partitions = offsets.map((committedOffset, partitionIndex) => (
    { partitionIndex, committedOffset }
  ));
  const { topics } = await kafka.request(OFFSET_COMMIT, 8, {
    groupId: GROUP,
    ...claim,
    topics: [{ name: TOPIC, partitions }],
  });
  assertNoErrors(topics[0].partitions);
}

/** Returns the values of each partition from the group's committed offset. */
async function fetchUnread(kafka: KafkaClient): Promise<string[][]> {
  const committed = await kafka.request(OFFSET_FETCH, 7, {
    groupId: GROUP,
    topics: [{ name: TOPIC, partitionIndexes: PARTITIONS }],
  });
  assertNoErrors(committed.topics[0].partitions);
  const unread: string[][] = [];
  for (const partition of committed.topics[0].partitions) {
    const { partitionIndex, committedOffset } = partition;
    unread.push(await fetchToEnd(kafka, partitionIndex, committedOffset));
  }
  return unread;
}

async function fetchToEnd(
  kafka: KafkaClient,
  partitionIndex: number,
  fromOffset: number,
): Promise<string[]> {
  const values: string[] = [];
  await until(`partition ${partitionIndex} is read to its end`, async () => {
    const fetchOffset = fromOffset + values.length;
    const { topics } = await kafka.request(FETCH, 12, {
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: FETCH_BYTES_MAX,
      topics: [{
        name: TOPIC,
        partitions: [
          { partitionIndex, fetchOffset, partitionMaxBytes: FETCH_BYTES_MAX },
        ],
      }],
    });
    const { errorCode, records, highWatermark } = topics[0].partitions[0];
    assert.equal(errorCode, 0);
    values.push(...valuesOf(records));
    return fromOffset + values.length === highWatermark;
  });
  return values;
}

function assertNoErrors(partitions: readonly { errorCode: number }[]): void {
  const codes = partitions.map(({ errorCode }) => errorCode);
  assert.deepEqual(codes, PARTITIONS.map(() => 0));
}

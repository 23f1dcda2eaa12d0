/**
 * Measures the sizing table of docs/deployment.md: `deno task bench sizing [BUDGET...]`.
 * Each row adds loads to one agent, and reports its peak memory during each.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import * as limits from "../../core/limits.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { OFFSET_COMMIT } from "../../net/protocol/kafka/messages/offsets.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import type { KafkaClient } from "../support/kafka_client.ts";
import {
  KafkaError,
  TransactionalProducer,
} from "../support/transactional_producer.ts";
import { startProducer } from "./compare/history.ts";
import { runGoalTable } from "./goal_table.ts";
import {
  connect,
  forEachConcurrently,
  packAll,
  readProcField,
  restartAgent,
  type Row,
  watchMemory,
} from "./storage/row.ts";

const PARTITION_COUNT = 100;
const CONNECTION_COUNT = 64;
const QUEUE_COUNT = 8;
const JOB_COUNT = 240_000;
const WRITER_COUNT = 8;
const RECORDS_PER_WRITER = 640;
const RECORD_BYTES = 64 * 1024;

await runGoalTable({
  task: "bench sizing",
  rows: {
    "512MiB": sizingRow({ budgetMib: 512, tableShare: 0.01 }),
    "1GiB": sizingRow({ budgetMib: 1_024, tableShare: 0.5 }),
    "2GiB": sizingRow({ budgetMib: 2_048, tableShare: 0.99 }),
  },
});

function sizingRow(
  { budgetMib, tableShare }: { budgetMib: number; tableShare: number },
): Row {
  return async ({ workspace, scale, report }) => {
    const cluster = await KafkaCluster.start(workspace, 1, {
      args: () => [`--memory-budget=${budgetMib}MiB`],
    });
    await using client = connect(cluster.nodes);
    const reportPeak = (work: string, value: number) =>
      report({ work, value, unit: "MiB", goal: ["at most", 0.9 * budgetMib] });
    const jobCount = Math.ceil(JOB_COUNT * scale);
    const loads = {
      "tables": () => fillTables(cluster, client, tableShare * scale),
      "and delayed jobs": () => addJobs(client, jobCount),
      "and packing": () =>
        writeAndPack(client, Math.ceil(RECORDS_PER_WRITER * scale)),
    };
    for (const [work, load] of Object.entries(loads)) {
      reportPeak(
        work,
        (await watchMemory(cluster.nodes.agent("node-1"), load)).peakMib,
      );
    }
    const { pid } = await restartAgent(cluster.nodes);
    await scanQueues(client, jobCount);
    reportPeak("after a restart", readProcField(pid, "status", "VmHWM") / 1024);
  };
}

/** Adds partitions, producers, groups, offsets and transactional IDs up to a share of their limits. */
async function fillTables(
  cluster: KafkaCluster,
  client: ProglogClient,
  share: number,
): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const connections: KafkaClient[] = [];
  while (connections.length < CONNECTION_COUNT) {
    connections.push(stack.use(await cluster.connect()));
  }
  const pick = (n: number) => connections[n % CONNECTION_COUNT]!;
  const topicCount = Math.ceil(share * limits.LOG_COUNT_MAX / PARTITION_COUNT);
  for (let n = 0; n < topicCount; n++) {
    await client.topics.create(`topic-${n}`, {
      partitionCount: PARTITION_COUNT,
    });
    const append = await startProducer(
      pick(n),
      { name: `topic-${n}` },
      { partitionCount: PARTITION_COUNT },
    );
    await append();
  }
  // One subject may own half of the groups. With four offsets each, they fill the cursors.
  const partitions = [0, 1, 2, 3].map((partitionIndex) => ({
    partitionIndex,
    committedOffset: 1,
  }));
  await forEachConcurrently(
    share * limits.CONSUMER_GROUP_COUNT_MAX / 2,
    async (n) => {
      const { topics } = await pick(n).request(OFFSET_COMMIT, 8, {
        groupId: `group-${n}`,
        generationId: -1,
        topics: [{ name: `topic-${n % topicCount}`, partitions }],
      });
      KafkaError.check(topics[0]!.partitions[0]!.errorCode);
    },
  );
  await forEachConcurrently(
    share * limits.TRANSACTIONAL_ID_COUNT_MAX / 2,
    (n) => TransactionalProducer.start(pick(n), `sink-${n}`),
  );
}

async function addJobs(client: ProglogClient, count: number): Promise<void> {
  const log = "reminders";
  await client.logs.create(log);
  await using producer = client.producer({ log });
  for (let left = count; left > 0; left -= 10_000) {
    await producer.send(Array(Math.min(left, 10_000)).fill("job"), {
      delayMs: 86_400_000,
    });
  }
  for (let n = 0; n < QUEUE_COUNT; n++) {
    await client.queues.put({ log, queue: `queue-${n}` });
  }
  await scanQueues(client, count);
}

/** Lists the queues, which makes the leader read all their delayed jobs. */
async function scanQueues(
  client: ProglogClient,
  jobCount: number,
): Promise<void> {
  const queues = await Array.fromAsync(
    client.queues.list({ log: "reminders" }),
  );
  assert.deepEqual(
    queues.map(({ delayed }) => delayed),
    Array(QUEUE_COUNT).fill(jobCount),
  );
}

/** Writes to several logs at full speed, packs the records, and reads them back. */
async function writeAndPack(
  client: ProglogClient,
  count: number,
): Promise<void> {
  const value = randomBytes(RECORD_BYTES);
  const logs = Array.from({ length: WRITER_COUNT }, (_, n) => `events-${n}`);
  await Promise.all(logs.map(async (log) => {
    await client.logs.create(log);
    await using producer = client.producer({ log });
    await forEachConcurrently(count, () => producer.send(value));
  }));
  await packAll(client);
  await Promise.all(logs.map(async (log) => {
    let readCount = 0;
    for await (const _record of client.records({ log })) {
      if (++readCount === count) break;
    }
    assert.equal(readCount, count);
  }));
}

/** The row that measures an agent's memory with many active TLS connections. */
import assert from "node:assert/strict";
import {
  FETCH,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import { KafkaCluster } from "../../interop/kafka/cluster.ts";
import { runLoad, valueOf } from "../../interop/kafka/load.ts";
import {
  decodeTextBatches,
  encodeTextBatch,
} from "../../interop/kafka/text_batch.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";
import {
  forEachConcurrently,
  formatNumber,
  MB,
  MIB,
  type RowContext,
  watchMemory,
} from "../storage/row.ts";

const TOPIC = "events";
const ROUND_COUNT = 20;
const BATCH_RECORDS = 100;

/**
 * Opens 1,000 connections, in pairs that share a partition. In each round, one
 * of a pair waits in a fetch for the 100 records that the other produces.
 */
export async function measureConnections(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  const cluster = await KafkaCluster.start(workspace, 1);
  const partitions = Math.ceil(500 * scale);
  const settings = cluster.withCertificate();
  await runLoad("create", { settings, topic: TOPIC, partitions });
  await using connections = new AsyncDisposableStack();
  const connect = async () => connections.use(await cluster.connect());
  const agent = cluster.nodes.agent("node-1");
  const { beforeMib, peakMib } = await watchMemory(agent, async () => {
    const pairs: Pair[] = [];
    await forEachConcurrently(partitions, async (partitionIndex) => {
      const [reader, writer] = [await connect(), await connect()];
      pairs.push({ reader, writer, partitionIndex });
    });
    for (let round = 0; round < ROUND_COUNT; round++) {
      await Promise.all(pairs.map((pair) => exchange(pair, round)));
    }
  });
  report({
    work: `peak memory with ${formatNumber(2 * partitions)} TLS connections`,
    value: peakMib * MIB / MB,
    unit: "MB",
    goal: ["at most", 300],
    note: `${formatNumber(beforeMib * MIB / MB)} MB before`,
  });
}

interface Pair {
  readonly reader: KafkaClient;
  readonly writer: KafkaClient;
  readonly partitionIndex: number;
}

/** Passes one batch from the writer to the reader, and verifies it. */
async function exchange(
  { reader, writer, partitionIndex }: Pair,
  round: number,
) {
  const fetchOffset = round * BATCH_RECORDS;
  const first = partitionIndex * ROUND_COUNT * BATCH_RECORDS + fetchOffset;
  const values = Array.from(
    { length: BATCH_RECORDS },
    (_, n) => valueOf(first + n),
  );
  const select = <Fields>(fields: Fields) => [
    { name: TOPIC, partitions: [{ partitionIndex, ...fields }] },
  ];
  const [fetched, produced] = await Promise.all([
    reader.request(FETCH, 12, {
      maxWaitMs: 30_000,
      minBytes: 1,
      maxBytes: MIB,
      topics: select({ fetchOffset, partitionMaxBytes: MIB }),
    }),
    writer.request(PRODUCE, 9, {
      acks: -1,
      timeoutMs: 30_000,
      topics: select({ records: encodeTextBatch(values) }),
    }),
  ]);
  assert.equal(produced.topics[0]!.partitions[0]!.errorCode, 0);
  const { records } = fetched.topics[0]!.partitions[0]!;
  assert.deepEqual(decodeTextBatches(records, fetchOffset).values, values);
}

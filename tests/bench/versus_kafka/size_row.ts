/**
 * The row that compares the bytes of a compressed topic. proglog runs on three nodes
 * with TLS. A Kafka follower fetches like a consumer, so one broker suffices.
 */
import { until } from "../../e2e/support/process.ts";
import { SEGMENTS, sumFileSizes } from "../../e2e/support/storage.ts";
import { KafkaCluster } from "../../interop/kafka/cluster.ts";
import { FULL_BATCHES } from "../compare/kafka_rows.ts";
import { run } from "../rig/processes.ts";
import { compareValues, type RowContext } from "../storage/row.ts";
import {
  type Broker,
  getStoredBytes,
  LZ4,
  toBroker,
  Topic,
} from "./brokers.ts";

const RECORD_COUNT = 200_000;
const PARTITION_COUNT = 16;

/** Measures the bytes per record on disk, to a follower and to a consumer. */
export async function measureSizes(
  { workspace, scale, report }: RowContext,
  kafka: Broker,
): Promise<void> {
  const count = Math.ceil(RECORD_COUNT * scale);
  const load = { ...LZ4, ...FULL_BATCHES, partitions: PARTITION_COUNT, count };
  await using theirs = await Topic.create(kafka, load);
  await theirs.run("write");
  const { receivedBytes: fetchedBytes } = await theirs.run("read");

  const cluster = await KafkaCluster.start(workspace, 3);
  const { nodes } = cluster;
  const [follower = ""] = nodes.others(await nodes.leader());
  const ours = await Topic.create(toBroker(cluster.withCertificate()), load);
  const { pid } = nodes.agent(follower);
  const initialBytes = await countReceivedBytes(pid);
  await ours.run("write");
  const { receivedBytes } = await ours.run("read");
  await until("the follower has all records", async () => {
    const statuses = await Promise.all(
      nodes.names.map((name) => nodes.logStatus(name)),
    );
    return new Set(statuses.map((status) => status?.raft.commit_index)).size ===
      1;
  });
  const replicatedBytes = await countReceivedBytes(pid) - initialBytes;
  // A clean stop removes the padding of the active segment.
  await nodes.agent(follower).stop("SIGTERM");
  const sizes = {
    "on disk": [
      sumFileSizes(nodes.dataDirectory(follower), SEGMENTS),
      await getStoredBytes(kafka, theirs),
    ],
    "to a follower, against a Kafka fetch": [replicatedBytes, fetchedBytes],
    "to a consumer": [receivedBytes, fetchedBytes],
  };
  for (const [place, [bytes, baseline]] of Object.entries(sizes)) {
    report({
      work: `size of an lz4 record ${place}`,
      ...compareValues([bytes / count, baseline / count], "bytes"),
      goal: ["at most", 1.2],
    });
  }
}

/** Returns the bytes that the open TCP connections of a process have received. */
async function countReceivedBytes(pid: number): Promise<number> {
  return (await run([
    "ss",
    "--tcp",
    "--info",
    "--processes",
    "--numeric",
    "--oneline",
  ]))
    .split("\n")
    .filter((line) => line.includes(`pid=${pid},`))
    .reduce(
      (sum, line) => sum + Number(/bytes_received:(\d+)/.exec(line)?.[1] ?? 0),
      0,
    );
}

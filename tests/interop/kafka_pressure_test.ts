/**
 * Runs Kafka producers with their default timeouts and retries, and without
 * idempotence, through a slow disk, a backlog and a partial partition.
 */
import assert from "node:assert/strict";
import { isolatedNetwork, Network } from "../e2e/support/network.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { runBacklog, SEND_BACKLOG } from "./kafka/backlog.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { LoadProcess, runLoad } from "./kafka/load.ts";
import { confluentKafka, gcc, kafkaJs } from "./programs.ts";

const CLIENTS = allOf(confluentKafka(), kafkaJs());
/** The time to recover from a partition: 10 s plus librdkafka's request timeout. */
const RECOVERY_MAX_MS = 70_000;

testWith(
  allOf(CLIENTS, gcc()),
  "Kafka producers store a compressed backlog once and in order on a slow disk",
  () =>
    Workspace.use((workspace) =>
      // Together the backlogs exceed the proposal queue.
      runBacklog(workspace, {
        syncMs: 350,
        counts: { librdkafka: 14_000, kafkajs: 2_000 },
      })
    ),
);

testWith(
  allOf(CLIENTS, isolatedNetwork()),
  "Kafka producers leave a leader that is cut off from its peers",
  () =>
    Network.use(
      ["node-1", "node-2", "node-3"],
      (network) =>
        Workspace.use(async (workspace) => {
          const cluster = await KafkaCluster.startIn(workspace, network);
          await produceThroughPartition(cluster, network);
        }),
    ),
);

/** Isolates the leader under a running producer, and then starts new producers. */
async function produceThroughPartition(
  cluster: KafkaCluster,
  network: Network,
) {
  const { nodes } = cluster;
  const settings = cluster.withCertificate();
  const topic = "events";
  await runLoad("create", { settings, topic, partitions: 1 });
  const acknowledged: string[] = [];
  await using running = new LoadProcess(
    "relay",
    { settings, topic },
    ([value]) => acknowledged.push(value!),
  );
  const produce = async (value: string) => {
    await running.send(value);
    await until(`"${value}" is acknowledged`, () => {
      running.assertHealthy();
      return acknowledged.includes(value);
    }, RECOVERY_MAX_MS);
  };
  await produce("before");
  const leader = await nodes.leader();
  for (const peer of nodes.others(leader)) network.cut(leader, peer);
  await produce("during");
  // A client that tries its bootstrap addresses in order starts at the old leader.
  const servers = [leader, ...nodes.others(leader)].map((name) =>
    cluster.brokers[nodes.names.indexOf(name)]
  );
  const reordered = { ...settings, "bootstrap.servers": servers.join() };
  await Promise.all(
    Object.values(SEND_BACKLOG).map((send) =>
      send({ settings: reordered, topic, count: 1 })
    ),
  );
  await running.finish();
  const successor = await nodes.leader(nodes.others(leader));
  const { stdout } = await nodes.workspace.run(
    ["consume", "--log", topic, ...nodes.agent(successor).address],
  );
  // Without idempotence, a retry after a change of leader may store a duplicate.
  assert.match(stdout, /^(before\n)+(during\n)+(0{10000}\n){2,}$/);
}

/**
 * Tests each Kafka library while the leader offloads consumers to a follower that then
 * fails, lags, changes its role or cannot be reached. The programs are those of the restart scenario.
 */
import assert from "node:assert/strict";
import type { Cluster } from "../e2e/support/cluster.ts";
import { isolatedNetwork, Network } from "../e2e/support/network.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { assertRecordAge } from "./kafka/record_age.ts";
import { ClientDriver } from "./restarts/client_driver.ts";
import {
  goLibrary,
  javaLibrary,
  kafkaJsLibrary,
  librdkafkaLibrary,
} from "./restarts/libraries.ts";

/** The nodes. The bystander accepts no offload, so that all consumers go to one follower. */
const [LEADER, FOLLOWER, BYSTANDER] = ["node-1", "node-2", "node-3"];
const INTERVAL_MS = 200;
/** The number of times that all consumers must make progress after a fault. */
const ROUNDS = 8;
const TIMEOUT_MS = 120_000;

const LIBRARIES = [
  javaLibrary(),
  librdkafkaLibrary(),
  goLibrary("franz-go"),
  goLibrary("sarama"),
  // On a loaded machine, a TLS handshake can exceed the default of one second.
  kafkaJsLibrary({ "socket.connection.setup.timeout.ms": "30000" }),
];
/** The names of the libraries that the leader offloads. */
const OFFLOADED = ["java", "librdkafka"];

/** The faults of the follower. Each lasts until the end of its test. */
const FAULTS: Record<
  string,
  (cluster: KafkaCluster, network: Network) => unknown
> = {
  "is killed": ({ nodes }) => nodes.agent(FOLLOWER).stop("SIGKILL"),
  "lags behind its peers": (_, network) => {
    for (const peer of [LEADER, BYSTANDER]) network.cut(FOLLOWER, peer);
  },
  "becomes the leader": ({ nodes }) =>
    nodes.run("cluster", "transfer-leader", "--to", FOLLOWER),
  "gets a leader that does not offload": ({ nodes }) =>
    nodes.run("cluster", "transfer-leader", "--to", BYSTANDER),
  "is behind a firewall": ({ ports }, network) =>
    network.rejectPort(FOLLOWER, ports.get(FOLLOWER)!),
};

for (const [name, injectFault] of Object.entries(FAULTS)) {
  testWith(
    allOf(
      isolatedNetwork(),
      ...LIBRARIES.map(({ requirement }) => requirement),
    ),
    `each Kafka library reads every record once and in order if the follower of an offload ${name}`,
    () =>
      Network.use(
        [LEADER, FOLLOWER, BYSTANDER],
        (network) =>
          Workspace.use(async (workspace) => {
            const cluster = await startCluster(workspace, network);
            await runScenario(cluster, () => injectFault(cluster, network));
          }),
      ),
  );
}

/** Starts the nodes, and makes the first one the leader. */
async function startCluster(
  workspace: Workspace,
  network: Network,
): Promise<KafkaCluster> {
  const cluster = await KafkaCluster.startIn(workspace, network, {
    args: (name) => [
      `--kafka-offload=${name === BYSTANDER ? "never" : "always"}`,
      // The clients must not cause an election on a loaded machine.
      "--election-timeout=3s",
    ],
  });
  const { nodes } = cluster;
  if (await nodes.leader() !== LEADER) {
    await nodes.run("cluster", "transfer-leader", "--to", LEADER);
  }
  return cluster;
}

/** Runs all libraries through a fault. Throws if a consumer stalls, or misreads its topic. */
async function runScenario(
  cluster: KafkaCluster,
  injectFault: () => unknown,
): Promise<void> {
  const { nodes } = cluster;
  await using stack = new AsyncDisposableStack();
  const drivers: ClientDriver[] = [];
  for (const library of LIBRARIES) {
    await nodes.run("topics", "create", library.name, "--partitions=1");
    drivers.push(
      stack.use(new ClientDriver(library, await library.prepare(cluster))),
    );
  }
  // The offloaded libraries come first, which proves that the offload has begun for the others.
  for (const driver of drivers) {
    const { name } = driver.library;
    const isOffloaded = () => readsFromFollower(nodes, driver);
    if (OFFLOADED.includes(name)) {
      await until(`${name} is offloaded`, isOffloaded, TIMEOUT_MS);
    } else assert.ok(!await isOffloaded(), `${name} is offloaded`);
    driver.takeObservation();
  }
  const untilProgress = () =>
    Promise.all(drivers.map((driver) => driver.untilProgress()));
  for (const driver of drivers) driver.start("busy", INTERVAL_MS);
  await untilProgress();
  await injectFault();
  // The follower may take a few seconds to notice the fault.
  for (let n = 0; n < ROUNDS; n++) await untilProgress();
  await Promise.all(drivers.map((driver) => driver.stop()));
  for (const driver of drivers) {
    const { name } = driver.library;
    assertRecordAge(driver.takeObservation().recordAgeMs, name);
    const stored = await nodes.run(
      "consume",
      `--log=${name}`,
      "--consistency=linearizable",
    );
    driver.verify(stored.trim().split("\n").map(Number));
    assert.equal(driver.repeatCount, 0, `${name} has repeated records`);
  }
}

/** Passes a few records through one library, and reports whether the follower served any. */
async function readsFromFollower(
  nodes: Cluster,
  driver: ClientDriver,
): Promise<boolean> {
  const getReadBytes = async () =>
    (await nodes.logStatus(FOLLOWER))!.measures.read_bytes;
  const before = await getReadBytes();
  driver.start("busy", INTERVAL_MS);
  await driver.untilProgress();
  await driver.stop();
  return await getReadBytes() !== before;
}

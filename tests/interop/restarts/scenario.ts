/**
 * The restart scenario: on three nodes with TLS, clients with default settings commit
 * and read transactions through transfers, a kill of the leader and a rolling restart.
 * In a virtual network, they also run their other producers, and the former leader also
 * leads again at once, is paused, and is cut off from its peers.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { METADATA } from "../../../net/protocol/kafka/messages/cluster.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import type { Network } from "../../e2e/support/network.ts";
import {
  type AgentProcess,
  until,
  type Workspace,
} from "../../e2e/support/process.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import { scale } from "../../support/scale.ts";
import { KafkaCluster } from "../kafka/cluster.ts";
import {
  cutOffLeader,
  flapLeader,
  killLeader,
  pauseLeader,
  restartAll,
} from "../kafka/disruptions.ts";
import { assertRecordAge } from "../kafka/record_age.ts";
import { ClientDriver, MODES, type Observation } from "./client_driver.ts";
import type { Library } from "./libraries.ts";

/** The time between two records of a producer without transactions. */
const RECORD_INTERVAL_MS = scale({ small: 150, full: 40 });

/** The event in which the former leader leads again at once. */
const RETURN_EVENT = "return of the leader";

/** The observations of one library during one event. */
export interface EventResult extends Observation {
  readonly library: Library;
  readonly event: string;
  readonly isGraceful: boolean;
}

/** The clients and the size of the scenario. */
export interface RestartOptions {
  readonly libraries: readonly Library[];
  readonly transferCount: number;
  /** The time between the transactions of a busy producer. */
  readonly intervalMs: number;
  /** The minimum time between two disruptions. */
  readonly spacingMs?: number;
  /** The network of the three nodes. It enables the further producers and faults. */
  readonly network?: Network;
  readonly onResult: (result: EventResult) => void;
}

/** Runs the scenario. Throws if a client hangs, or a record is lost or duplicated. */
export async function runRestarts(
  workspace: Workspace,
  { libraries, transferCount, intervalMs, spacingMs = 0, network, onResult }:
    RestartOptions,
): Promise<void> {
  const cluster =
    await (network
      ? KafkaCluster.startIn(workspace, network)
      : KafkaCluster.start(workspace, 3));
  const { nodes } = cluster;
  await using stack = new AsyncDisposableStack();
  const drivers: ClientDriver[] = [];
  for (const library of libraries) {
    const suffixes = network ? MODES.map((mode) => `-${mode}`) : [];
    for (const suffix of ["", ...suffixes]) {
      await nodes.run(
        "topics",
        "create",
        library.name + suffix,
        "--partitions=1",
      );
    }
    const commandLine = await library.prepare(cluster);
    drivers.push(stack.use(new ClientDriver(library, commandLine)));
  }
  const untilProgress = () =>
    Promise.all([
      sleep(spacingMs),
      ...drivers.map((driver) => driver.untilProgress()),
    ]);
  const start = (producer: "busy" | "idle") =>
    drivers.forEach((driver) => driver.start(producer, intervalMs));
  const stop = () => Promise.all(drivers.map((driver) => driver.stop()));
  const hasLostQuorum = watchQuorum(nodes);
  const stopAndReport = async (event: string, kind: "graceful" | "crash") => {
    await stop();
    const isGraceful = !hasLostQuorum() && kind === "graceful";
    if (!isGraceful && kind === "graceful") event += ", with a lost quorum";
    for (const driver of drivers) {
      const { library } = driver;
      onResult({ library, event, isGraceful, ...driver.takeObservation() });
    }
  };

  for (const producer of ["idle", "busy"] as const) {
    start(producer);
    await stop();
  }
  for (const driver of drivers) {
    if (network) await driver.startModes(RECORD_INTERVAL_MS);
    assert.deepEqual(driver.takeObservation().errors, []);
  }
  hasLostQuorum();
  start("busy");
  await untilProgress();
  for (let n = 0; n < transferCount; n++) {
    // The nodes lead in turn.
    const next = nodes.names.indexOf(await nodes.leader()) + 1;
    const name = nodes.names[next % nodes.names.length]!;
    await nodes.run("cluster", "transfer-leader", "--to", name);
    await untilProgress();
  }
  await stopAndReport("transfer", "graceful");
  if (network) {
    start("busy");
    await flapLeader(nodes, untilProgress);
    await stopAndReport(RETURN_EVENT, "graceful");
  }
  // The kill precedes all restarts, so the clients still have their connections to the
  // former leaders. The node stays down until they have caught up.
  start("busy");
  await untilProgress();
  await killLeader(nodes, async () => {
    await untilProgress();
    await untilBrokerCount(cluster, 2);
    await stopAndReport("kill", "crash");
    start("idle");
    await stopAndReport("kill while idle", "crash");
  });
  start("busy");
  await restartAll(nodes, untilProgress);
  await stopAndReport("rolling restart", "graceful");
  start("idle");
  await stopAndReport("rolling restart while idle", "graceful");
  if (network) {
    start("busy");
    await untilProgress();
    await pauseLeader(nodes, untilProgress);
    await stopAndReport("pause", "crash");
    start("busy");
    await cutOffLeader(nodes, network, untilProgress);
    await stopAndReport("cut-off", "crash");
  }
  const read = async (topic: string) =>
    (await nodes.run("consume", `--log=${topic}`, "--consistency=linearizable"))
      .trim().split("\n").map(Number);
  for (const driver of drivers) {
    driver.verify(await read(driver.library.name));
    await driver.verifyModes(read);
  }
}

/** Throws if a consumer fell behind, or a client has reported an unjustified error. */
export function assertRecovered(result: EventResult): void {
  const { library, event, isGraceful, errors, recordAgeMs } = result;
  assertRecordAge(recordAgeMs, `${library.name}, ${event}`);
  if (!isGraceful && library.mayFailOnCrash) return;
  // KafkaJS never repeats a commit, and a former leader relays it across one term only.
  const mayFailCommit = library.name === "kafkajs" && event === RETURN_EVENT;
  const unexpected = errors.filter((error) =>
    !(mayFailCommit && /^failed .*(coordinator|Closed connection)/.test(error))
  );
  assert.deepEqual(unexpected, [], `${library.name}, ${event}: ${unexpected}`);
}

/**
 * Returns a function that reports whether a leader has lost its quorum since the last
 * call. That happens on a starved machine, and affects clients like a crash.
 */
function watchQuorum(nodes: Cluster): () => boolean {
  const agents = new Set<AgentProcess>();
  let count = 0;
  return () => {
    for (const name of nodes.names) agents.add(nodes.agent(name));
    const previousCount = count;
    count =
      [...agents].flatMap(({ log }) => log.match(/quorum_(lost|late)/g) ?? [])
        .length;
    return count > previousCount;
  };
}

/** Waits until the leader's Metadata lists `count` brokers. */
async function untilBrokerCount({ nodes, ports }: KafkaCluster, count: number) {
  const leader = await nodes.leader();
  const client = await KafkaClient.connect(ports.get(leader), {
    tls: {
      ...nodes.workspace.readCredentials(),
      host: nodes.location(leader).host,
    },
  });
  try {
    await until(`Metadata lists ${count} brokers`, async () => {
      const { brokers } = await client.request(METADATA, 9, { topics: [] });
      return brokers.length === count;
    });
  } finally {
    client.close();
  }
}

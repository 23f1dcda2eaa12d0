/**
 * Moves money between accounts on three nodes with TLS, with librdkafka and with
 * `transform`. Each fault hits unfinished transactions, while the cluster packs and
 * compacts.
 */
import assert from "node:assert/strict";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  destroyNodes,
  directoryArchive,
  enableArchive,
  restoreNode,
  runStorage,
  untilBackedUp,
} from "../e2e/support/storage.ts";
import { testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { confluentKafka } from "./programs.ts";
import { ACCOUNT_COUNT, Bank } from "./transfers/bank.ts";

const CYCLE_COUNT = scale({ small: 1, full: 6 });
/** The number of transfers per bank and fault. */
const TRANSFER_COUNT = scale({ small: 160, full: 600 });

/** A running scenario. */
interface Scenario {
  readonly nodes: KafkaCluster["nodes"];
  /** Runs an action for both banks concurrently. */
  readonly each: (action: (bank: Bank) => unknown) => Promise<unknown>;
}

/** The faults. Each one starts with held processors, and leaves running ones. */
const FAULTS = [
  killLeaderBeforeCommit,
  killProcessors,
  killLeaderDuringCommit,
  pauseProcessors,
];

testWith(
  confluentKafka(),
  "every transfer is stored once despite killed leaders, killed and paused processors, and a restore",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      const { nodes } = cluster;
      await using client = clusterClient(nodes);
      const archive = directoryArchive(workspace);
      await client.storage.configure({ backupIntervalMs: 500 });
      await enableArchive(nodes, archive);
      await using kafka = new Bank(cluster, "kafka");
      await using native = new Bank(cluster, "native");
      const each: Scenario["each"] = (action) =>
        Promise.all([kafka, native].map(action));
      await each((bank) => bank.open());

      for (let cycle = 0; cycle < CYCLE_COUNT; cycle++) {
        for (const fault of FAULTS) {
          await each((bank) => bank.submitAndHold(TRANSFER_COUNT));
          await client.storage.erase();
          await each((bank) => bank.verify("native"));
          await fault({ nodes, each });
          await each((bank) => bank.untilProcessed());
        }
      }
      await runStorage(nodes, "cluster", "pack");
      await each(async (bank) => {
        assert.equal(await bank.verify("native"), ACCOUNT_COUNT);
        assert.equal(await bank.verify("kafka"), ACCOUNT_COUNT);
      });

      // The archive gets packed, unpacked, aborted and open records.
      await each(async (bank) => {
        await bank.submitAndHold(TRANSFER_COUNT);
        await bank.resume();
        await bank.untilProcessed();
        await bank.submitAndHold(TRANSFER_COUNT);
      });
      await untilBackedUp(nodes);
      await each((bank) => bank.killProcessors());
      await destroyNodes(nodes, nodes.names);
      await restoreNode(nodes, "node-1", archive);
      await each(async (bank) => {
        await bank.reconnect();
        await bank.verify("native");
        bank.startProcessor();
        await bank.untilProcessed();
        await bank.verify("native");
        await bank.verify("kafka");
      });
    }),
);

async function killLeaderBeforeCommit(
  { nodes, each }: Scenario,
): Promise<void> {
  const leader = await nodes.leader();
  await nodes.agent(leader).stop("SIGKILL");
  await each((bank) => bank.resume());
  await restartAfterElection(nodes, leader);
}

async function killLeaderDuringCommit(
  { nodes, each }: Scenario,
): Promise<void> {
  const leader = await nodes.leader();
  await each((bank) => bank.resume());
  // The commits travel while the leader serves this request.
  await nodes.logStatus(leader);
  await nodes.agent(leader).stop("SIGKILL");
  await restartAfterElection(nodes, leader);
}

async function restartAfterElection(
  nodes: Scenario["nodes"],
  name: string,
): Promise<void> {
  await nodes.leader(nodes.others(name));
  await nodes.launch(name);
}

async function killProcessors({ each }: Scenario): Promise<void> {
  await each((bank) => bank.killProcessors());
  await each((bank) => bank.startProcessor());
}

async function pauseProcessors({ each }: Scenario): Promise<void> {
  await each((bank) => bank.pauseProcessor());
}

/**
 * The system under a long run: three agents with mutual TLS, each in its own network
 * namespace and on its own ext4 file system, and an S3 server in a fourth namespace.
 */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../e2e/support/cluster.ts";
import { isolatedNetwork, Network } from "../e2e/support/network.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import {
  createDiskImage,
  LOOP_DISKS,
  mountDiskImage,
  unmount,
} from "../e2e/support/small_disk.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { confluentKafka } from "../interop/programs.ts";
import { MINIO, type Minio, startMinio } from "../support/minio.ts";
import { allOf, type Requirement } from "../support/requirements.ts";

/** The time for which topics, results and restore points are kept. */
export const RETENTION_MS = 600_000;

const NODES = ["node-1", "node-2", "node-3"];
const ARCHIVE_HOST = "archive";
const METRICS_PORT = 8402;
/** Small limits, so that packing, archiving and deletion repeat every few minutes. */
const AGENT_FLAGS = [
  `--retention-age=${RETENTION_MS}ms`,
  "--segment-bytes-max=4MiB",
  "--local-bytes=16MiB",
];

/** Returns the programs and privileges that a rig needs. */
export function rigRequirement(): Requirement {
  return allOf(isolatedNetwork(), LOOP_DISKS, MINIO, confluentKafka());
}

/** A running cluster, with the controls of its machines. */
export class Rig {
  readonly network: Network;
  readonly archive: Minio;
  readonly #kafka: KafkaCluster;
  readonly #logDirectory: string;
  /** The nodes whose agents were stopped on purpose. */
  readonly #stopped = new Set<string>();

  /** Starts a rig, calls `run`, and writes the agents' logs to `logDirectory`. */
  static async use(
    logDirectory: string,
    run: (rig: Rig) => Promise<void>,
  ): Promise<void> {
    await Network.use(
      [...NODES, ARCHIVE_HOST],
      (network) =>
        Workspace.use(async (workspace) => {
          await using stack = new AsyncDisposableStack();
          const location = network.location(ARCHIVE_HOST);
          const archive = stack.use(await startMinio({ location }));
          for (const name of NODES) {
            const disk = workspace.path(`${name}.disk`);
            createDiskImage(disk, { type: "ext4", size: "2G" });
            mountDiskImage(disk);
            stack.defer(() => unmount(disk));
          }
          const kafka = await startCluster(workspace, network, archive);
          const rig = new Rig(network, archive, kafka, logDirectory);
          for (const name of NODES) stack.defer(() => rig.kill(name));
          await run(rig);
        }),
    );
  }

  private constructor(
    network: Network,
    archive: Minio,
    kafka: KafkaCluster,
    logDirectory: string,
  ) {
    this.network = network;
    this.archive = archive;
    this.#kafka = kafka;
    this.#logDirectory = logDirectory;
  }

  get nodes(): Cluster {
    return this.#kafka.nodes;
  }

  /** The settings with which librdkafka connects. */
  get kafkaSettings(): Record<string, string> {
    return this.#kafka.withCertificate();
  }

  /** Returns the mount point of a node's file system. */
  getDisk(name: string): string {
    return this.nodes.workspace.path(`${name}.disk`);
  }

  /** Returns the URL of a node's metrics. */
  getMetricsUrl(name: string): string {
    return `http://${this.network.location(name).host}:${METRICS_PORT}/metrics`;
  }

  /** Reports whether a node has been killed and not yet restarted. */
  isStopped(name: string): boolean {
    return this.#stopped.has(name);
  }

  /** Kills the agent of a node, and saves its log. */
  async kill(name: string): Promise<void> {
    if (this.#stopped.has(name)) return;
    this.#stopped.add(name);
    const agent = this.nodes.agent(name);
    await agent.stop("SIGKILL");
    appendFileSync(join(this.#logDirectory, `${name}.log`), agent.log);
  }

  /** Starts the agent of a node again. */
  async restart(name: string): Promise<void> {
    await this.nodes.launch(name);
    this.#stopped.delete(name);
  }

  /** Waits until every node has committed what the leader has committed now. */
  async untilCaughtUp(): Promise<void> {
    const getCommitIndex = async (name: string) =>
      Number((await this.nodes.logStatus(name))?.raft.commit_index);
    let target = NaN;
    await until("the leader responds", async () => {
      target = await getCommitIndex(await this.nodes.leader());
      return !Number.isNaN(target);
    });
    for (const name of NODES) {
      const hasCaughtUp = async () => await getCommitIndex(name) >= target;
      await until(`${name} has caught up`, hasCaughtUp);
    }
  }
}

async function startCluster(
  workspace: Workspace,
  network: Network,
  archive: Minio,
): Promise<KafkaCluster> {
  const kafka = await KafkaCluster.startIn(workspace, network, {
    dataDirectory: (name) => workspace.path(`${name}.disk/data`),
    env: () => archive.env,
    args: (name) => [
      ...AGENT_FLAGS,
      `--http-addr=${network.location(name).host}:${METRICS_PORT}`,
    ],
  });
  const { url, endpoint } = archive.address("long-run");
  await kafka.nodes.run(
    ...["backup", "enable", "--archive", url],
    ...["--endpoint", endpoint, "--region", "us-east-1"],
  );
  await kafka.nodes.run(
    "backup",
    "set",
    `--archive-keep=${RETENTION_MS}ms`,
    "--yes",
  );
  return kafka;
}

/**
 * The acceptance scenario of the archive, which tests run at a small scale and
 * tests/bench/storage.ts runs at full size. Three agents take more data than
 * they may keep on disk, while leaders are killed and the store is frozen. Then
 * all data directories are deleted, and the cluster is restored from the archive.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { Cluster } from "./cluster.ts";
import { clusterClient } from "./cluster_client.ts";
import { GeneratedLog } from "./generated_log.ts";
import { until, type Workspace } from "./process.ts";
import {
  destroyNodes,
  enableArchive,
  mountSmallDisks,
  restoreNode,
  runStorage,
  SEGMENTS,
  STORAGE_TIMEOUT_MS,
  sumFileSizes,
  type TestArchive,
  untilBackedUp,
} from "./storage.ts";

const CURSOR = { log: "large", cursor: "reader" };
const QUEUE = { log: "jobs", queue: "workers" };
const JOB_BYTES = 100;
const JOB_COUNT = 10;
const SMALL_LOG_COUNT = 8;
const SMALL_VALUE_BYTES = 50;

/** The size and the environment of one run. */
export interface ScenarioOptions {
  readonly archive: TestArchive;
  /** The size of all values. */
  readonly totalBytes: number;
  /** The space that each node has. */
  readonly diskBytes: number;
  /** Whether a tmpfs or the flag `--local-bytes` enforces `diskBytes`. */
  readonly limit: "tmpfs" | "flag";
  /** The duration of each freeze. Only MinIO is frozen. */
  readonly freezeMs: number;
  /** Whether to start with two more phases: a kill, and a freeze. Defaults to true. */
  readonly hasExtraPhases?: boolean;
  /** Runs one named step. Throws if the step fails. */
  readonly step: (name: string, run: () => Promise<void>) => Promise<void>;
}

/** Returns a `step` option that runs each step as a step of a test. */
export function stepsOf(test: Deno.TestContext): ScenarioOptions["step"] {
  return async (name, run) =>
    assert.ok(await test.step(name, run), `step "${name}" failed`);
}

/** Runs the scenario, and throws if a record, cursor or job is lost or changed. */
export async function runArchiveScenario(
  workspace: Workspace,
  options: ScenarioOptions,
): Promise<void> {
  const { archive, diskBytes, limit, step } = options;
  await using disks = limit === "tmpfs"
    ? await mountSmallDisks(workspace, diskBytes)
    : undefined;
  const flags = [
    ...["--local-bytes", `${Math.floor(diskBytes / 4)}`],
    ...["--segment-bytes-max", `${Math.floor(diskBytes / 32)}`],
  ];
  const cluster = await Cluster.start(workspace, {
    ...disks && { dataDirectory: disks.dataDirectory },
    args: () => limit === "flag" ? flags : [],
    env: () => archive.env,
  });
  await enableArchive(cluster, archive);
  await runStorage(cluster, "backup", "set", "--backup-every", "1s");
  const scenario = new Scenario(cluster, options);
  await step("write during faults", () => scenario.write());
  await step("read from every node", () => scenario.verifyEveryNode());
  await step("delete all disks and restore", () => scenario.restore());
  await step("read the restored cluster", () => scenario.verifyRestored());
}

class Scenario {
  readonly #cluster: Cluster;
  readonly #options: ScenarioOptions;
  readonly #bulk = [
    GeneratedLog.random(CURSOR.log, 100_000),
    GeneratedLog.random("medium", 10_000),
    GeneratedLog.random("fine", 1_000),
  ];
  readonly #small = Array.from(
    { length: SMALL_LOG_COUNT },
    (_, n) => GeneratedLog.random(`small/${n}`, SMALL_VALUE_BYTES),
  );
  readonly #jobs = GeneratedLog.random(QUEUE.log, JOB_BYTES);
  readonly #logs = [...this.#bulk, ...this.#small, this.#jobs];
  #cursorOffset = 0;

  constructor(cluster: Cluster, options: ScenarioOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  /** Writes all records in phases, each of which has a fault. */
  async write(): Promise<void> {
    await using client = this.#connect();
    for (const { name } of this.#logs) await client.logs.ensure(name);
    await this.#jobs.append(client, JOB_COUNT * JOB_BYTES);
    await this.#finishJobs(client, { from: 0, to: JOB_COUNT / 2 });
    await client.cursors.put(CURSOR);
    const { totalBytes, hasExtraPhases = true } = this.#options;
    const phaseBytes = totalBytes / (hasExtraPhases ? 4 : 2);
    const load = () => this.#append(client, phaseBytes);
    const loadAndKill = async () => {
      const halfway = this.#writtenBytes + phaseBytes / 2;
      await Promise.all([load(), this.#killLeaderAt(halfway)]);
    };
    if (hasExtraPhases) {
      await loadAndKill();
      await this.#duringFreeze(client, load);
    }
    await this.#duringFreeze(client, loadAndKill);
    await loadAndKill();
    this.#cursorOffset = Math.floor(this.#bulk[0]!.count / 3);
    await client.cursors.commit({ ...CURSOR, nextOffset: this.#cursorOffset });
  }

  /** Reads every record from every node. */
  async verifyEveryNode(): Promise<void> {
    const cluster = this.#cluster;
    await this.#untilPacked();
    await Promise.all(cluster.names.map(async (name) => {
      for (const log of this.#logs) await log.verify(cluster.address(name));
    }));
    await runStorage(cluster, "backup", "verify");
  }

  /** Replaces the cluster with one that is restored from the archive. */
  async restore(): Promise<void> {
    const cluster = this.#cluster;
    const [first = "", ...others] = cluster.names;
    await untilBackedUp(cluster);
    await destroyNodes(cluster, cluster.names);
    await restoreNode(cluster, first, this.#options.archive);
    const join = ["--join", cluster.seed(first)];
    await Promise.all(others.map((name) => cluster.launch(name, join)));
    await cluster.untilVoters(cluster.names);
  }

  /** Checks the logs, the cursor and the queue, and that all of them continue. */
  async verifyRestored(): Promise<void> {
    const cluster = this.#cluster;
    await using client = this.#connect();
    const listed = await Array.fromAsync(client.logs.list(), (log) => log.name);
    assert.deepEqual(
      listed.filter((name) => name !== "default").sort(),
      this.#logs.map(({ name }) => name).sort(),
    );
    await this.#append(client, this.#options.diskBytes / 20);
    await Promise.all(
      this.#logs.map((log, n) =>
        log.verify(cluster.address(cluster.names[n % cluster.names.length]!))
      ),
    );
    const { nextOffset } = await client.cursors.get(CURSOR);
    assert.equal(nextOffset, this.#cursorOffset);
    await this.#finishJobs(client, { from: JOB_COUNT / 2, to: JOB_COUNT });
  }

  #connect(): ProglogClient {
    return clusterClient(this.#cluster, { timeoutMs: STORAGE_TIMEOUT_MS });
  }

  get #writtenBytes(): number {
    return this.#bulk.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async #append(client: ProglogClient, bytes: number): Promise<void> {
    const batchBytes = Math.min(256 * 1024, this.#options.diskBytes / 500);
    await Promise.all([
      ...this.#bulk.map((log) =>
        log.append(client, bytes / this.#bulk.length, { batchBytes })
      ),
      ...this.#small.map((log) => log.append(client, SMALL_VALUE_BYTES)),
    ]);
  }

  /** Kills and restarts the leader once `bytes` of values are acknowledged. */
  async #killLeaderAt(bytes: number): Promise<void> {
    const cluster = this.#cluster;
    const isDue = () => this.#writtenBytes >= bytes;
    await until(`${bytes} bytes are written`, isDue, STORAGE_TIMEOUT_MS);
    const leader = await cluster.leader();
    await cluster.agent(leader).stop("SIGKILL");
    await cluster.launch(leader);
  }

  /**
   * Freezes the store, checks that appends continue, and thaws the store
   * `freezeMs` after `load` has started. The disks may fill up until then.
   */
  async #duringFreeze(
    client: ProglogClient,
    load: () => Promise<void>,
  ): Promise<void> {
    const { archive: { minio }, diskBytes, freezeMs } = this.#options;
    if (minio === undefined) return await load();
    await this.#untilPacked();
    await minio.freeze();
    await this.#append(client, diskBytes / 20);
    await Promise.all([load(), sleep(freezeMs).then(minio.thaw)]);
  }

  /** Waits until the segments of every node take less than half of its space. */
  async #untilPacked(): Promise<void> {
    const cluster = this.#cluster;
    const hasRoom = (name: string) =>
      sumFileSizes(cluster.dataDirectory(name), SEGMENTS) <
      this.#options.diskBytes / 2;
    await until(
      "every node has dropped its old segments",
      () => cluster.names.every(hasRoom),
      STORAGE_TIMEOUT_MS,
    );
  }

  /** Asserts that the next jobs of the queue are those of a range, and finishes them. */
  async #finishJobs(
    client: ProglogClient,
    { from, to }: { from: number; to: number },
  ): Promise<void> {
    await using work = client.work(QUEUE);
    let offset = from;
    for await (const job of work) {
      assert.equal(job.offset, offset);
      assert.deepEqual([...job.value], [...this.#jobs.valueAt(offset)]);
      await job.done();
      if (++offset === to) return;
    }
    assert.fail(`The worker ended before job ${offset}`);
  }
}

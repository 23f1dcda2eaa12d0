/**
 * Runs stateful jobs of Kafka Streams and Flink through failovers. The test writes the
 * input and reads the output over the native API, and computes the expected counts.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "../e2e/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { JavaProgram } from "./jvm/java_program.ts";
import { flinkJars, kafkaJars } from "./jvm/maven.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { killLeaderThenRestartAll } from "./kafka/disruptions.ts";
import { LineProcess } from "./kafka/load.ts";

/** The logs of the input topic. Numbers with the same last digit share one. */
const INPUT_LOGS = ["input", "input/1"];
const INPUT_INTERVAL_MS = 200;
const HANG_TIMEOUT_MS = 300_000;
/** The dependencies of each job, by its main class, which also names its output. */
const JOBS = {
  StreamsCounter: kafkaJars(),
  FlinkCounter: flinkJars(),
};

testWith(
  allOf(...Object.values(JOBS)),
  "Kafka Streams and Flink count exactly once through a kill and a rolling restart",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      const { nodes } = cluster;
      await nodes.run("topics", "create", "input", "--partitions=2");
      await using stack = new AsyncDisposableStack();
      const client = stack.use(clusterClient(nodes));
      const jobs = new Map<string, LineProcess>();
      for (const name of Object.keys(JOBS)) {
        jobs.set(name, stack.use(await startJob(cluster, name)));
      }
      const input = stack.use(new Input(client));
      const untilCounted = async (event: string, count = input.count + 1) => {
        for (const [name, job] of jobs) {
          await until(`${name} has caught up after ${event}`, async () => {
            job.assertHealthy();
            assert.ifError(input.failure);
            await sleep(500);
            return new Set(await readOutput(nodes, name)).size >= count;
          }, HANG_TIMEOUT_MS);
        }
      };

      await untilCounted("its start");
      await killLeaderThenRestartAll(nodes, untilCounted);
      await input[Symbol.asyncDispose]();
      await untilCounted("the end of the input", input.count);
      const expected = Array.from(
        { length: input.count },
        (_, number) => `${number} ${Math.floor(number / 10) + 1}`,
      );
      for (const [name, job] of jobs) {
        await job.finish();
        const output = await readOutput(nodes, name);
        assert.deepEqual(output.sort(), expected.sort());
      }
    }),
);

async function startJob(cluster: KafkaCluster, name: string) {
  const source = new URL(`jvm/${name}.java`, import.meta.url);
  const program = await JavaProgram.compile(JOBS[name], source);
  await cluster.nodes.run("topics", "create", name, "--partitions=1");
  const directory = cluster.nodes.workspace.path(name);
  await Deno.mkdir(directory);
  const commandLine = program
    .commandLine(name, cluster.withKeystore(), "input", name, directory)
    .toSpliced(1, 0, `-Djava.io.tmpdir=${directory}`);
  return new LineProcess(name, commandLine, () => {});
}

async function readOutput(nodes: Cluster, log: string): Promise<string[]> {
  const text = await nodes.run("consume", `--log=${log}`, "--timeout=2m");
  return text.split("\n").slice(0, -1);
}

/** A writer of the numbers 0, 1, 2 and so on. Disposing of it ends the input. */
class Input implements AsyncDisposable {
  /** The number of acknowledged records. */
  count = 0;
  failure: unknown;
  #isRunning = true;
  readonly #ended: Promise<unknown>;

  constructor(client: ReturnType<typeof clusterClient>) {
    this.#ended = this.#write(client).catch((error) => this.failure = error);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false;
    await this.#ended;
  }

  async #write(client: ReturnType<typeof clusterClient>): Promise<void> {
    const producers = INPUT_LOGS.map((log) => client.producer({ log }));
    while (this.#isRunning) {
      await producers[this.count % producers.length].send(`${this.count}`);
      this.count++;
      await sleep(INPUT_INTERVAL_MS);
    }
    for (const producer of producers) await producer.close();
  }
}

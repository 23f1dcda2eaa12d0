/**
 * Moves stateful applications from Kafka to proglog: Kafka Streams, Flink and a
 * Connect sink. Each reads the numbers 0, 1, 2 and so on, from which the test computes
 * the expected output.
 */
import assert from "node:assert/strict";
import { until } from "../../e2e/support/process.ts";
import { ConnectWorker } from "../connect/worker.ts";
import { JavaProgram } from "../jvm/java_program.ts";
import { flinkJars, kafkaJars } from "../jvm/maven.ts";
import type { ClientSettings } from "../kafka/cluster.ts";
import { LineProcess } from "../kafka/load.ts";
import { type Clients, HANG_TIMEOUT_MS } from "./clients.ts";
import type { Migration } from "./migration.ts";

/** The number of input records that each phase adds. */
const PHASE_RECORDS = 100;

/** An application that can run on either cluster. */
interface Application {
  /** The prefix of all its topics. Its input is the topic "PREFIX-input". */
  readonly prefix: string;
  /** Starts it, waits until it has processed `count` numbers in all, and stops it. */
  run(side: Side, count: number): Promise<void>;
}

/** The clients of a cluster, and the settings of its Java clients. */
interface Side {
  readonly clients: Clients;
  readonly settings: ClientSettings;
}

/** Moves a Streams application, and then restores its state from the copied changelog. */
export async function moveStreams(migration: Migration): Promise<void> {
  const counter = await Counter.prepare(migration, "streams");
  const target = await move(migration, counter);
  await Deno.remove(counter.directory, { recursive: true });
  await writeInput(target.clients, counter, 3);
  await counter.run(target, 4 * PHASE_RECORDS);
}

/**
 * Moves a Flink job, whose savepoint holds Kafka's offsets. The job has committed its
 * output before it stops: no other cluster could commit a transaction of the savepoint.
 */
export async function moveFlink(migration: Migration): Promise<void> {
  await move(migration, await Counter.prepare(migration, "flink"));
}

/** Moves a Connect worker, which finds its sink and the sink's offsets in the copy. */
export async function moveConnect(migration: Migration): Promise<void> {
  const delivered: string[] = [];
  await move(migration, {
    prefix: "connect",
    async run({ settings }, count) {
      const { workspace } = migration.cluster.nodes;
      await using worker = await ConnectWorker.prepare(workspace, settings);
      await worker.start();
      if (delivered.length === 0) {
        await worker.createConnector("sink", {
          "connector.class": "PrintSink",
          "topics": "connect-input",
        });
      }
      await worker.waitUntil(
        `the sink has ${count} records`,
        () => delivered.length + worker.delivered.length >= count,
      );
      await worker.stop();
      delivered.push(...worker.delivered);
      assert.deepEqual(delivered.toSorted(), listNumbers(0, count).sort());
    },
  });
}

/**
 * Runs an application on Kafka, and leaves it behind its input. After the copy, it
 * continues on proglog, where the input continues too. Returns that side.
 */
async function move(
  migration: Migration,
  application: Application,
): Promise<Side> {
  const { source, target, cluster } = migration;
  const { prefix } = application;
  await source.call("create", { topic: `${prefix}-input`, partitions: 2 });
  await writeInput(source, application, 0);
  await application.run(
    { clients: source, settings: source.settings },
    PHASE_RECORDS,
  );
  await writeInput(source, application, 1);

  await migration.copy(0, { pattern: `${prefix}-*` });

  await writeInput(target, application, 2);
  const side = { clients: target, settings: cluster.withKeystore() };
  await application.run(side, 3 * PHASE_RECORDS);
  return side;
}

/**
 * Writes the numbers of a phase. Those with the same last digit share a partition.
 * The markers of transactions make the offsets differ from a count of the records.
 */
async function writeInput(
  clients: Clients,
  { prefix }: Application,
  phase: number,
): Promise<void> {
  const numbers = listNumbers(phase * PHASE_RECORDS, PHASE_RECORDS);
  for (const partition of [0, 1]) {
    await clients.call("write", {
      topic: `${prefix}-input`,
      partition,
      values: numbers.filter((number) => Number(number) % 2 === partition),
      outcome: "commit",
    });
  }
}

function listNumbers(first: number, length: number): string[] {
  return Array.from({ length }, (_, index) => `${first + index}`);
}

/** The programs that count numbers by their last digit, by the prefix of their topics. */
const COUNTERS = {
  streams: { mainClass: "StreamsCounter", jars: kafkaJars, args: [] },
  flink: { mainClass: "FlinkCounter", jars: flinkJars, args: ["savepoint"] },
};

/** A job that counts exactly once. It keeps its directory when it moves. */
class Counter implements Application {
  readonly prefix: keyof typeof COUNTERS;
  readonly directory: string;
  readonly #program: JavaProgram;

  static async prepare(
    { source, cluster }: Migration,
    prefix: keyof typeof COUNTERS,
  ): Promise<Counter> {
    const { mainClass, jars } = COUNTERS[prefix];
    const file = new URL(`../jvm/${mainClass}.java`, import.meta.url);
    const program = await JavaProgram.compile(jars(), file);
    await source.call("create", { topic: `${prefix}-output` });
    return new Counter(prefix, cluster.nodes.workspace.path(prefix), program);
  }

  private constructor(
    prefix: keyof typeof COUNTERS,
    directory: string,
    program: JavaProgram,
  ) {
    this.prefix = prefix;
    this.directory = directory;
    this.#program = program;
  }

  async run({ clients, settings }: Side, count: number): Promise<void> {
    const { prefix, directory } = this;
    const { mainClass, args } = COUNTERS[prefix];
    const output = `${prefix}-output`;
    await Deno.mkdir(directory, { recursive: true });
    const commandLine = this.#program.commandLine(
      mainClass,
      // Flink's default exceeds Kafka's limit, and that of Streams is too short under load.
      { ...settings, "transaction.timeout.ms": "600000" },
      ...[`${prefix}-input`, output, directory, ...args],
    ).toSpliced(1, 0, `-Djava.io.tmpdir=${directory}`);
    await using job = new LineProcess(mainClass, commandLine, () => {});
    await until(`${mainClass} has counted ${count} numbers`, async () => {
      job.assertHealthy();
      return (await clients.values(output)).length >= count;
    }, HANG_TIMEOUT_MS);
    await job.finish();
    await clients.call("settle", { topics: [output] });
    const expected = listNumbers(0, count)
      .map((number) => `${number} ${Math.floor(Number(number) / 10) + 1}`);
    assert.deepEqual((await clients.values(output)).sort(), expected.sort());
  }
}

/**
 * Compares `proglog consume` of an Avro topic with Confluent's consumer and deserializer
 * for Python: `deno task bench schemas [ROW...] [--scale F] [--rounds N]`.
 *
 * It needs Linux and `python3` with `venv`. It runs the source, unless `PROGLOG_BIN`
 * names an executable.
 */
import assert from "node:assert/strict";
import { createReadStream, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { program } from "../e2e/support/process.ts";
import {
  CONFLUENT_PYTHON,
  CONFLUENT_SERIALIZERS,
} from "../ecosystem/support/confluent_python.ts";
import { FakeRegistry } from "../support/fake_registry.ts";
import { runGoalTable } from "./goal_table.ts";
import { median } from "./results.ts";
import {
  compareValues,
  formatNumber,
  MB,
  type RowContext,
} from "./storage/row.ts";
import { startProglog } from "./versus_kafka/brokers.ts";

const RECORD_COUNT = 1_000_000;
/** The factor by which the second topic of the row "memory" is larger than the first. */
const GROWTH = 4;
const ROUNDS_DEFAULT = 3;
const DIRECTORY = new URL("schemas/", import.meta.url).pathname;

/** The resources that a process used from its start to its exit. */
interface Usage {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

/** The two readers of one topic. Each verifies its records. */
interface Readers {
  proglog(): Promise<Usage>;
  python(): Promise<Usage>;
}

assert.ok(
  CONFLUENT_SERIALIZERS.isMet,
  `Cannot install Confluent's client, which needs: ${CONFLUENT_SERIALIZERS.remedy}`,
);
await using registry = new FakeRegistry();
await runGoalTable({
  task: "bench schemas",
  operandTitles: ["proglog consume", "baseline"],
  flags: { rounds: "N" },
  rows: { avro: compareRates, memory: compareMemory },
});

/** Alternates both readers on one topic, after a read that warms the agent. */
async function compareRates(context: RowContext): Promise<void> {
  const count = Math.ceil(RECORD_COUNT * context.scale);
  const readers = await writeTopic(context, count);
  await readers.proglog();
  const ours: Usage[] = [];
  const theirs: Usage[] = [];
  for (let round = 0; round < getRounds(context); round++) {
    ours.push(await readers.proglog());
    theirs.push(await readers.python());
  }
  const clocks = [["seconds", "s"], ["cpuSeconds", "CPU s"]] as const;
  for (const [clock, unit] of clocks) {
    const getRate = (rounds: readonly Usage[]): number =>
      count / median(rounds.map((usage) => usage[clock]));
    context.report({
      work: `${formatNumber(count)} Avro records, compared with Python`,
      ...compareValues([getRate(ours), getRate(theirs)], `per ${unit}`),
      goal: ["at least", 1],
    });
  }
}

/** Compares the peak resident memory of `proglog consume` for two sizes of a topic. */
async function compareMemory(context: RowContext): Promise<void> {
  const measurePeakMb = async (count: number): Promise<number> => {
    const readers = await writeTopic(context, count);
    const peaks: number[] = [];
    while (peaks.length < getRounds(context)) {
      peaks.push((await readers.proglog()).peakBytes / MB);
    }
    return median(peaks);
  };
  const small = Math.ceil(RECORD_COUNT * context.scale);
  const large = GROWTH * small;
  context.report({
    work: `peak memory for ${formatNumber(large)} records, compared with ${
      formatNumber(small)
    }`,
    ...compareValues(
      [await measurePeakMb(large), await measurePeakMb(small)],
      "MB",
    ),
    goal: ["at most", 1.1],
  });
}

function getRounds({ flags }: RowContext): number {
  return Number(flags["rounds"] ?? ROUNDS_DEFAULT);
}

/** Starts an agent, and has Confluent's serializer write a topic of `count` orders to it. */
async function writeTopic(
  { workspace }: RowContext,
  count: number,
): Promise<Readers> {
  const topic = `orders-${count}`;
  const { agent, broker } = await startProglog(workspace, {
    name: topic,
    dataDirectory: workspace.path(topic),
  });
  registry.register(
    `${topic}-value`,
    readFileSync(`${DIRECTORY}order.avsc`, "utf8"),
  );
  const output = workspace.path("output");
  const measure = async (...command: string[]): Promise<Usage> => {
    const { code, stdout, stderr } = await workspace.run(
      [`${DIRECTORY}measure.py`, output, ...command],
      { program: [CONFLUENT_PYTHON] },
    );
    assert.equal(code, 0, stderr);
    return JSON.parse(stdout);
  };
  const proglog = (...args: string[]): Promise<Usage> =>
    measure(...program(), ...args, "--insecure", ...agent.address);
  const python = (action: "write" | "read"): Promise<Usage> =>
    measure(
      CONFLUENT_PYTHON,
      `${DIRECTORY}orders.py`,
      action,
      broker["client.bootstrap.servers"],
      registry.url,
      topic,
      String(count),
    );
  await proglog("topics", "create", topic, "--partitions=1");
  await python("write");
  return {
    python: () => python("read"),
    async proglog() {
      const usage = await proglog(
        "consume",
        `--topic=${topic}`,
        `--schema-registry=${registry.url}`,
      );
      await verifyOrders(output, count);
      return usage;
    },
  };
}

/** Checks that a file has the JSON of each order that orders.py wrote. */
async function verifyOrders(path: string, count: number): Promise<void> {
  let number = 0;
  for await (const line of createInterface(createReadStream(path))) {
    const { id, customer, items } = JSON.parse(line);
    assert.ok(
      id === number && customer === `customer-${number % 5_000}` &&
        items.length === number % 3 + 1 &&
        items[0].price === number % 10_000 / 100,
      line,
    );
    number += 1;
  }
  assert.equal(number, count);
}

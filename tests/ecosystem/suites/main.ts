// deno-lint-ignore-file no-console
/**
 * Runs a client's suite against an agent. Each test that does not pass and is not an
 * intended difference then runs against Apache Kafka, and must not pass there either.
 *
 * Usage: main.ts SUITE [TEST...], in a network namespace, because the port is fixed.
 */
import assert from "node:assert/strict";
import { Workspace } from "../../e2e/support/process.ts";
import { SUITE_DIFFERENCES } from "../../../scripts/gen/kafka_suite_differences.ts";
import { startKafkaBroker } from "../../interop/jvm/kafka_broker.ts";
import { PORT, type Result, SUITES } from "./suites.ts";

const [client, ...selected] = Deno.args;
const suite = SUITES[client];
const { directory } = suite.install();
/** The partitions of a topic that is created on first use, as the suites expect. */
const PARTITIONS = { "kafka-go": 3, "kafka-python": 4 }[client] ?? 1;

async function runOnAgent(): Promise<Result[]> {
  let results: Result[] = [];
  await Workspace.use(async (workspace) => {
    await workspace.agent({
      args: [
        "--insecure",
        "--kafka-defaults",
        `--kafka-partitions=${PARTITIONS}`,
        `--kafka-addr=127.0.0.1:${PORT}`,
        `--advertise-kafka-addr=localhost:${PORT}`,
      ],
    });
    results = await suite.run(
      directory,
      selected.length > 0 ? selected : undefined,
    );
  });
  return results;
}

async function runOnKafka(names: readonly string[]): Promise<Result[]> {
  if (names.length === 0) return [];
  await using _broker = await startKafkaBroker({
    port: PORT,
    settings: {
      "advertised.listeners": `PLAINTEXT://localhost:${PORT}`,
      "group.initial.rebalance.delay.ms": 0,
      "num.partitions": PARTITIONS,
    },
  });
  return await suite.run(directory, names);
}

const hasPassed = ({ verdict }: Result) => verdict === "PASS";
const toName = ({ name }: Result) => name;

const results = await runOnAgent();
const others = results.filter((result) => !hasPassed(result));
const rows = SUITE_DIFFERENCES.filter((row) => row.suite === client);
const unexplained = others.filter(({ name }) =>
  !rows.some(({ tests }) => tests.test(name))
);
const passedOnKafka = (await runOnKafka(unexplained.map(toName))).filter(
  hasPassed,
).map(toName);
// A test that ends early reports none of its subtests.
const failures = unexplained.filter(({ name }) =>
  passedOnKafka.some((other) => `${other}/`.startsWith(`${name}/`))
);

for (const output of new Set(failures.map(({ output }) => output))) {
  console.log(output);
}
console.log(client, {
  passed: results.length - others.length,
  intendedDifferences: others.length - unexplained.length,
  notPassedOnKafka: unexplained.filter((result) => !failures.includes(result))
    .map(({ verdict, name }) => `${verdict} ${name}`),
});
assert.deepEqual(failures.map(toName), []);
if (selected.length === 0) {
  assert.ok(others.length < results.length / 2, "most tests did not pass");
  const unused = rows.filter(({ tests }) =>
    !others.some(({ name }) => tests.test(name))
  );
  assert.deepEqual(unused, []);
}

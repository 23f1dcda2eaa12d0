// deno-lint-ignore-file no-console
/**
 * Compares an agent with Apache Kafka, and prints Markdown tables:
 * `deno task bench versus-kafka [--broker HOST:PORT] [OPTION...] [ROW...]`.
 *
 * It installs and starts a broker unless `--broker` names one, on which it creates
 * and deletes topics named "proglog-bench-*". It needs Linux, a JDK, Maven, gcc,
 * librdkafka 2.2 or later, and root for the row "file-systems".
 */
import { KAFKA_ROWS } from "./compare/catalog.ts";
import { parseOptions, runComparison } from "./compare/command.ts";
import { formatGoals } from "./compare/goals.ts";
import { runGoalTable } from "./goal_table.ts";
import type { Row, RowContext } from "./storage/row.ts";
import { openKafka } from "./versus_kafka/apache_kafka.ts";
import {
  type Broker,
  toBroker,
  toSyncingKafka,
} from "./versus_kafka/brokers.ts";
import { measureIdleGroups } from "./versus_kafka/idle_groups_row.ts";
import { measureCompaction, measureLookups } from "./versus_kafka/key_rows.ts";
import { measureFileSystems } from "./versus_kafka/rate_rows.ts";
import { measureRebalance } from "./versus_kafka/rebalance_row.ts";
import { measureShareGroups } from "./versus_kafka/share_row.ts";
import { measureSizes } from "./versus_kafka/size_row.ts";

/** The rows that start their own servers. They run only when they are named. */
const SCENARIOS: Readonly<Record<string, Row>> = {
  "bytes": withKafka(measureSizes),
  "rebalance": withKafka(measureRebalance),
  "share": withKafka(
    measureShareGroups,
    (address) => toBroker({ "bootstrap.servers": address }),
  ),
  "file-systems": measureFileSystems,
  "idle-groups": measureIdleGroups,
  "get": measureLookups,
  "compaction": measureCompaction,
};

const options = parseOptions(Object.keys({ ...KAFKA_ROWS, ...SCENARIOS }));
await runComparison(
  options,
  Object.keys(KAFKA_ROWS),
  (results) => console.log(`\n${formatGoals(results)}`),
);
const scenarios = options.names.filter((name) => name in SCENARIOS);
if (scenarios.length > 0) {
  await runGoalTable({
    task: "bench versus-kafka",
    operandTitles: ["proglog", "Kafka or baseline"],
    rows: SCENARIOS,
    args: [...scenarios, "--scale", `${options.scale}`],
  });
}

function withKafka(
  row: (context: RowContext, kafka: Broker) => Promise<void>,
  toKafka = toSyncingKafka,
): Row {
  return async (context) => {
    await using kafka = await openKafka(options.broker);
    await row(context, toKafka(kafka.address));
  };
}

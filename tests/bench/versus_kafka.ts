/**
 * Compares an agent with a Kafka broker that syncs, and prints a Markdown table:
 * `deno task bench versus-kafka --broker HOST:PORT [ROW...] [--scale F]`.
 *
 * The broker must accept plaintext, and should be a single node on this machine. The
 * benchmark creates and deletes topics named "proglog-bench-*" there. It needs Linux,
 * gcc, librdkafka 2.2 or later, and root for the row "file-systems".
 */
import { runGoalTable } from "./goal_table.ts";
import type { Row } from "./storage/row.ts";
import { connect, LZ4, toSyncingKafka } from "./versus_kafka/brokers.ts";
import { measureIdleGroups } from "./versus_kafka/idle_groups_row.ts";
import { measureCompaction, measureLookups } from "./versus_kafka/key_rows.ts";
import {
  type KafkaRow,
  measureFileSystems,
  readRow,
  warmUp,
  writeRow,
} from "./versus_kafka/rate_rows.ts";
import { measureRebalance } from "./versus_kafka/rebalance_row.ts";
import { measureSizes } from "./versus_kafka/size_row.ts";

const KAFKA_ROWS: Readonly<Record<string, KafkaRow>> = {
  "write-1": writeRow("writes, 1 partition", { partitions: 1 }, 1),
  "write-16": writeRow("writes, 16 partitions", { partitions: 16 }, 1.3),
  "write-100": writeRow("writes, 100 partitions", { partitions: 100 }, 1.3),
  "write-lz4": writeRow(
    "lz4 writes, 16 partitions",
    { partitions: 16, ...LZ4 },
    0.9,
  ),
  "read-1": readRow("backlog reads, 1 partition", { partitions: 1 }),
  "read-16": readRow("backlog reads, 16 partitions", { partitions: 16 }),
  "read-lz4": readRow("lz4 backlog reads, 16 partitions", {
    partitions: 16,
    ...LZ4,
  }),
  "bytes": measureSizes,
};

let warmingUp: Promise<void> | undefined;

/** Returns a row that runs against the broker. The first row with records warms it up. */
function withKafka(row: KafkaRow, { hasRecords = true } = {}): Row {
  return async (context) => {
    const address = context.flags["broker"];
    if (address === undefined) {
      throw new Error("This row requires --broker HOST:PORT");
    }
    const kafka = toSyncingKafka(address);
    // librdkafka would retry a wrong address for a minute.
    await (await connect(kafka)).close();
    if (hasRecords) await (warmingUp ??= warmUp(kafka, context.scale));
    await row(context, kafka);
  };
}

await runGoalTable({
  task: "bench versus-kafka",
  flags: { broker: "HOST:PORT" },
  operandTitles: ["proglog", "Kafka or baseline"],
  rows: {
    ...Object.fromEntries(
      Object.entries(KAFKA_ROWS).map(([name, row]) => [name, withKafka(row)]),
    ),
    "rebalance": withKafka(measureRebalance, { hasRecords: false }),
    "file-systems": measureFileSystems,
    "idle-groups": measureIdleGroups,
    "get": measureLookups,
    "compaction": measureCompaction,
  },
  // These rows take as long as all others together.
  optionalRows: ["get", "compaction"],
});

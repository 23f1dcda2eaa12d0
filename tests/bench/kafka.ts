/**
 * Measures the Kafka goals on real agents, and prints whether each is met:
 * `deno task bench:kafka [ROW...] [--scale F]`. `--scale` multiplies all sizes,
 * and only scale 1 gets a verdict. It needs Linux and Python with confluent-kafka.
 */
import { runGoalTable } from "./goal_table.ts";
import { measureCpu, measurePartitions } from "./kafka/cpu_rows.ts";
import { measureFailover, runAcceptance } from "./kafka/failover_rows.ts";
import { measureConnections } from "./kafka/memory_row.ts";

await runGoalTable({
  task: "bench:kafka",
  rows: {
    "cpu": measureCpu,
    "partitions": measurePartitions,
    "failover": measureFailover,
    "connections": measureConnections,
    "acceptance": runAcceptance,
  },
});

/** The rows that kill leaders under a Kafka producer and a consumer group. */
import {
  type FailoverOptions,
  runFailover,
} from "../../interop/kafka/failover.ts";
import { formatNumber, type RowContext } from "../storage/row.ts";

/** Kills five leaders under a load that leaves the machine some idle time. */
export function measureFailover(context: RowContext): Promise<void> {
  return measure(context, {
    recordCount: 200_000,
    rate: 10_000,
    kills: new Array(5).fill("leader"),
  });
}

/** Writes a million records while three leaders and a consumer are killed. */
export function runAcceptance(context: RowContext): Promise<void> {
  return measure(context, {
    recordCount: 1_000_000,
    rate: 30_000,
    kills: ["leader", "leader", "consumer", "leader"],
  });
}

async function measure(
  { workspace, scale, report }: RowContext,
  options: FailoverOptions,
): Promise<void> {
  const recordCount = Math.ceil(options.recordCount * scale);
  const { pausesMs, reassignmentCount, rereadCount } = await runFailover(
    workspace,
    { ...options, recordCount },
  );
  report({
    work: "records stored once and in order, and read by the group",
    value: recordCount,
    unit: "",
    note: `${formatNumber(rereadCount)} read again`,
  });
  report({
    work: `longest time without a write, of ${pausesMs.length} killed leaders`,
    value: Math.max(...pausesMs),
    unit: "ms",
    goal: ["at most", 1_500],
    note: pausesMs.join(", "),
  });
  report({
    work: "new assignments of group members after those kills",
    value: reassignmentCount,
    unit: "",
    goal: ["at most", 0],
  });
}

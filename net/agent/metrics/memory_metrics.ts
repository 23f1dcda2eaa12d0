/** Metrics of the node's memory budget. */
import type { NodeBudget } from "../../../core/node_budget.ts";
import type { Metric, Sample } from "../../telemetry/metrics.ts";

/** The state from which the metrics are read. */
export interface MemorySources {
  readonly nodeBudget: NodeBudget;
  readonly isMemoryExhausted: () => boolean;
}

/** Returns the size of the budget, and the size and the limit of each pool. */
export function createMemoryMetrics(
  { nodeBudget, isMemoryExhausted }: MemorySources,
): readonly Metric[] {
  const readPools = (field: "usedBytes" | "limitBytes"): Sample[] =>
    nodeBudget.measure().map((pool) => ({
      labels: { pool: pool.name },
      value: pool[field],
    }));
  return [
    {
      name: "proglog_memory_budget_bytes",
      help: "Memory budget of the node.",
      type: "gauge",
      read: () => [{ value: nodeBudget.size.bytes }],
    },
    {
      name: "proglog_memory_exhausted",
      help:
        "1 if live data has exhausted the budget, so that a leader rejects new table entries.",
      type: "gauge",
      read: () => [{ value: Number(isMemoryExhausted()) }],
    },
    {
      name: "proglog_memory_pool_bytes",
      help: "Size of a cache, queue or buffer that the budget limits.",
      type: "gauge",
      read: () => readPools("usedBytes"),
    },
    {
      name: "proglog_memory_pool_limit_bytes",
      help: "Limit of a cache, queue or buffer.",
      type: "gauge",
      read: () => readPools("limitBytes"),
    },
  ];
}

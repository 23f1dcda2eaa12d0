/** Tests the metrics of the process. */
import assert from "node:assert/strict";
import { createProcessMetrics } from "../../../net/agent/metrics/process_metrics.ts";

Deno.test("the storage metrics have no samples until the data directory exists", () => {
  const dataDirectory = `${import.meta.dirname}/missing`;
  const metrics = createProcessMetrics({ dataDirectory, stalls: {} })
    .filter(({ name }) => name.startsWith("proglog_storage_"));
  assert.deepEqual(metrics.map((metric) => metric.read()), [[], []]);
});

/** Runs the Kafka producers against a leader that changes every second. */
import assert from "node:assert/strict";
import { simulateNodes } from "./node_simulation.ts";
import { drawTableOptions } from "./options.ts";

for (const workload of ["kafka_idempotent", "kafka_plain"] as const) {
  Deno.test(`simulateNodes() keeps the invariants of ${workload} while the leader flaps`, async () => {
    for (const seed of [6, 8]) {
      const options = { ...drawTableOptions(seed), workloads: [workload] };
      const { violation } = await simulateNodes(seed, undefined, options);
      assert.equal(violation?.message, undefined, `seed ${seed}: ${violation}`);
    }
  });
}

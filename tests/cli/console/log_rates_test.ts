/** Tests the append rates that the console computes from successive polls. */
import assert from "node:assert/strict";
import { createSnapshot } from "../../../cli/console/ui/log_rates.ts";

Deno.test("createSnapshot() computes no rate across the deletion and restore of a topic", () => {
  const poll = (previous, atMs: number, id: number, nextOffset: string) =>
    createSnapshot(previous, { atMs, logs: [{ name: "a", id, nextOffset }] });
  const first = poll(undefined, 0, 1, "0");
  const second = poll(first, 1_000, 1, "5");
  assert.deepEqual(second.rates.get("a"), [5]);
  assert.equal(poll(second, 2_000, 2, "9000").rates.get("a"), undefined);
});

/** Tests the table of compacted transactional IDs. */
import assert from "node:assert/strict";
import { CompactIds } from "../../../../core/cluster/transactions/compact_ids.ts";
import { EPOCH_MAX } from "../../../../core/cluster/transactions/types.ts";

Deno.test("CompactIds.fence() applies to an ID that was just looked up", () => {
  const ids = new CompactIds();
  ids.add([{
    id: "sink-1",
    owner: "flink",
    producerId: 7n,
    epoch: 3,
    timeoutMs: 60_000,
    state: "committed",
    updatedMs: 60_000,
  }]);
  assert.equal(ids.get("sink-1")!.epoch, 3);
  ids.fence();
  assert.ok(ids.get("sink-1")!.epoch > EPOCH_MAX);
});

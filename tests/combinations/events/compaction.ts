/**
 * Event: compaction is enabled, and deletes a record that a disconnected
 * activity has not yet processed. A log with a queue or a stream must reject it.
 */
import assert from "node:assert/strict";
import { type Cell, forEach } from "../support/cell.ts";
import { readValues } from "../support/log_tail.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  async apply(cluster, cells, timing) {
    const { admin } = cluster;
    const superseded = new Map<Cell, string>();
    await forEach(cells, async (cell) => {
      const { log, model, activity } = cell;
      const enabling = admin.logs.alter(log, { compact: true });
      if (activity.preventsCompaction !== undefined) {
        return await assert.rejects(enabling, activity.preventsCompaction);
      }
      await enabling;
      const values = activity.role === "reader"
        ? model.next("keyed", 2)
        : ["foreign-0", "foreign-1"];
      await admin.produce(values, { log, key: "shared" });
      superseded.set(cell, values[0]!);
      if (timing === "connected") await cell.waitForDelivery();
      else model.recordCompacted(values[0]!);
    });
    await cluster.pack();
    await forEach([...superseded.keys()], async (cell) => {
      const { log, activity } = cell;
      const values = await readValues(admin, { log });
      assert.ok(!values.includes(superseded.get(cell)!), `kept: ${values}`);
      if (activity.role === "reader") cell.sendsKeys = true;
      // The input of a writer has no keys.
      else await admin.logs.alter(log, { compact: false });
    });
  },
};

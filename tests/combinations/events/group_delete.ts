/**
 * Event: all consumer groups that read the log are deleted. The activity's own group is
 * kept, because a disconnected member remains one until its session expires.
 */
import assert from "node:assert/strict";
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  timings: ["disconnected"],
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, activity: { group, topic = log } }) => {
      const idle = `idle ${log}`;
      await admin.groups.reset(idle, { topics: [topic], start: "earliest" });
      const { deleted, active } = await admin.groups.delete({ topic });
      assert.deepEqual(deleted, [idle]);
      assert.deepEqual(active, group === undefined ? [] : [group]);
    }),
};

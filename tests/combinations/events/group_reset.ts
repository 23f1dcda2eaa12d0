/**
 * Event: a consumer group is reset to the start of the log. The activity's own group
 * rejects the reset, because it has a member.
 */
import assert from "node:assert/strict";
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  timings: ["connected"],
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, activity: { group, topic } }) => {
      const reset = { topics: [topic ?? log], start: "earliest" } as const;
      const { moves } = await admin.groups.reset(`idle ${log}`, reset);
      assert.deepEqual(
        moves.map(({ toOffset }) => toOffset),
        topic === undefined ? [0] : [0, 0],
      );
      if (group === undefined) return;
      await assert.rejects(admin.groups.reset(group, reset), /it has members/);
    }),
};

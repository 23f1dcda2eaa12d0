/** Event: the log is renamed. A partition must reject that. */
import assert from "node:assert/strict";
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, activity }) => {
      const renaming = admin.logs.rename(log, `${log}-moved`);
      if (activity.topic === undefined) await renaming;
      else await assert.rejects(renaming, /only partition \d+ of topic/);
    }),
};

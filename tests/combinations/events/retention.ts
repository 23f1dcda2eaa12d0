/**
 * Event: all records of the log expire, including any that are not yet
 * processed.
 */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";
import { waitFor } from "../support/wait.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, model, activity }) => {
      await admin.logs.alter(log, { retentionMs: 1 });
      await waitFor(() => "retention", async () => {
        const { lowestOffset, nextOffset } = await admin.logs.describe(log);
        return lowestOffset >=
          (activity.holdsRetention ? model.processedCount : nextOffset);
      });
      await admin.logs.alter(log, { retentionMs: Infinity });
      if (!activity.holdsRetention) model.recordsDeleted();
    }),
};

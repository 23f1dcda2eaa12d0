/**
 * Event: all records of the log are trimmed, including any that are not yet
 * processed.
 */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, model }) => {
      const { nextOffset } = await admin.logs.describe(log);
      await admin.trim({ log, before: nextOffset });
      model.recordsDeleted();
    }),
};

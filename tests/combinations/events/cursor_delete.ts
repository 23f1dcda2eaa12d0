/**
 * Event: the activity's cursor is deleted, or an unrelated cursor if it uses
 * none.
 */
import { forEach } from "../support/cell.ts";
import { CURSOR, type Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, activity }) => {
      const name = { log, cursor: CURSOR };
      if (!activity.usesCursor) await admin.cursors.put(name);
      await admin.cursors.delete(name);
    }),
};

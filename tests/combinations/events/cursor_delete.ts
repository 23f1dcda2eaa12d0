/** A cursor is deleted: the activity's own, if it has one. */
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

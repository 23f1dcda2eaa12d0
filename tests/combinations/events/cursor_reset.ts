/**
 * Event: the activity's cursor is reset to the start of the log, or an
 * unrelated cursor if it uses none.
 */
import { forEach } from "../support/cell.ts";
import { CURSOR, type Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async ({ log, model, activity }) => {
      const name = { log, cursor: CURSOR };
      if (!activity.usesCursor) {
        await admin.cursors.put({ ...name, start: "latest" });
      }
      model.cursorRewound();
      await admin.cursors.reset({ ...name, start: "earliest" });
    }),
};

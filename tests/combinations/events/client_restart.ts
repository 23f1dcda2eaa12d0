/** Event: the activity is stopped and then restarted from its stored state. */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  restarts: true,
  apply: (_cluster, cells) =>
    forEach(cells, async (cell) => {
      await cell.stop();
      await cell.send("stopped", 2);
    }),
};

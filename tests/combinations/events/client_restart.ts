/** The activity is stopped and started again with the state that it stored. */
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

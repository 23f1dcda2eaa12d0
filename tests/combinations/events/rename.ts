/** Event: the log is renamed. */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, ({ log }) => admin.logs.rename(log, `${log}-moved`)),
};

/** Event: the log is deleted, or the whole topic of a partition. */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(
      cells,
      ({ log, activity: { topic } }) =>
        topic === undefined
          ? admin.logs.delete(log)
          : admin.topics.delete(topic),
    ),
};

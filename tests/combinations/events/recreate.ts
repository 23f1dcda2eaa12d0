/**
 * Event: the log is deleted and replaced by a longer log with the same name,
 * type and cursor. A partition is replaced with its whole topic.
 */
import { forEach } from "../support/cell.ts";
import { CURSOR, type Event } from "../support/types.ts";

/**
 * The records of the new log. They outnumber the old ones, so that every old
 * offset is still valid.
 */
const FOREIGN = Array.from({ length: 20 }, (_, index) => `foreign-${index}`);

export const event: Event = {
  apply: ({ admin }, cells) =>
    forEach(cells, async (cell) => {
      const { log, activity: { topic } } = cell;
      const { labels } = await admin.logs.describe(log);
      const type = labels["stream.type"];
      if (topic === undefined) {
        await admin.logs.delete(log);
        await admin.logs.create(log, {
          labels: type === undefined ? {} : { "stream.type": type },
        });
      } else {
        await admin.topics.delete(topic);
        await admin.topics.create(topic, { partitionCount: 2 });
      }
      await admin.produce(FOREIGN, { log });
      await admin.cursors.put({ log, cursor: CURSOR });
      cell.replacedBy(FOREIGN);
    }),
};

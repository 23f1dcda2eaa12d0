/**
 * Activity: reads a log with `client.subscribe()` and acknowledges each record.
 */
import { createClient } from "../../../net/client/mod.ts";
import { type Activity, CURSOR } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  usesCursor: true,
  async setUp({ log, addrs, admin, deliver, warn }) {
    await admin().logs.create(log);
    return {
      async run(signal) {
        await using client = createClient({ addrs });
        await using records = client.subscribe({
          log,
          cursor: CURSOR,
          signal,
          onLease: ({ lostRecords }) => warn(`lostRecords: ${lostRecords}`),
        });
        for await (const record of records) {
          deliver(new TextDecoder().decode(record.value));
          record.ack();
        }
      },
    };
  },
};

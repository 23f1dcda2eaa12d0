/**
 * Activity: follows a log with `client.records()` and tracks its own offset.
 */
import { createClient } from "../../../net/client/mod.ts";
import type { Activity } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  async setUp({ log, addrs, admin, deliver }) {
    await admin().logs.create(log);
    let offset = 0;
    return {
      async run(signal) {
        await using client = createClient({ addrs });
        const range = { log, offset, follow: true, signal };
        for await (const record of client.records(range)) {
          deliver(new TextDecoder().decode(record.value));
          offset = record.offset + 1;
        }
      },
    };
  },
};

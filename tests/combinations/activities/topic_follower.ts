/** Activity: follows a topic with `client.topic().records()` and tracks its own offset. */
import { createClient } from "../../../net/client/mod.ts";
import type { Activity } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  async setUp({ log, addrs, admin, deliver }) {
    await admin().logs.create(log);
    let offsets = [{ partition: 0, offset: 0 }];
    return {
      async run(signal) {
        await using client = createClient({ addrs });
        const range = { offsets, follow: true, signal };
        for await (const record of client.topic(log).records(range)) {
          deliver(new TextDecoder().decode(record.value));
          offsets = [{ partition: 0, offset: record.offset + 1 }];
        }
      },
    };
  },
};

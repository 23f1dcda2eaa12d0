/** Activity: appends to a topic with `client.topic().producer()`. */
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../../net/client/mod.ts";
import { readValues, tailLog } from "../support/log_tail.ts";
import type { Activity } from "../support/types.ts";

const IDLE_MS = 50;
/** The time limit of a request, which outlasts every outage. */
const TIMEOUT_MS = 600_000;

export const activity: Activity = {
  role: "writer",
  async setUp(context) {
    const { log, addrs, admin } = context;
    await admin().logs.create(log);
    // In another cluster, a producer retries until its time limit.
    const timeoutMs = context.event === "restore" ? 10_000 : TIMEOUT_MS;
    let unsent: string[] = [];
    // Skip the records that events put into the log.
    const deliver = (value: string) => {
      if (!value.startsWith("foreign-")) context.deliver(value);
    };
    return {
      async run(signal) {
        // An earlier run may have been stopped before a response arrived.
        const stored = await readValues(admin(), { log });
        unsent = unsent.filter((value) => !stored.includes(value));
        await using client = createClient({ addrs, timeoutMs });
        signal.addEventListener("abort", () => void client.close());
        const producer = client.topic(log).producer();
        try {
          while (!signal.aborted) {
            const values = unsent.map((value) => ({ key: value, value }));
            if (values.length === 0) await sleep(IDLE_MS);
            else await producer.send(values);
            unsent.splice(0, values.length);
          }
        } catch (error) {
          if (!signal.aborted) throw error;
        }
      },
      send: (values) => Promise.resolve(void unsent.push(...values)),
      poll: tailLog({ ...context, deliver }, log),
    };
  },
};

/**
 * Activity: processes a work queue with `client.work().run()`, one job at a
 * time.
 */
import { createClient } from "../../../net/client/mod.ts";
import { type Activity, CURSOR } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  usesCursor: true,
  holdsRetention: true,
  preventsCompaction: /queue/,
  async setUp({ log, addrs, admin, deliver }) {
    await admin().logs.create(log);
    return {
      async run(signal) {
        await using client = createClient({ addrs });
        await client.work({ log, queue: CURSOR, signal }).run((job) =>
          deliver(new TextDecoder().decode(job.value))
        );
      },
      async hasWorker() {
        const queues = await Array.fromAsync(admin().queues.list({ log }));
        return queues.some(({ workers }) => workers > 0);
      },
    };
  },
};

/**
 * Activity: processes the jobs of a topic with `client.topic().work().run()`, one
 * job at a time.
 */
import { createClient } from "../../../net/client/mod.ts";
import { type Activity, CURSOR } from "../support/types.ts";

const TOPIC = "topic-worker";

export const activity: Activity = {
  role: "reader",
  topic: TOPIC,
  usesCursor: true,
  holdsRetention: true,
  preventsCompaction: /queue/,
  async setUp({ log, addrs, admin, deliver }) {
    await admin().topics.create(TOPIC, { partitionCount: 2 });
    return {
      async run(signal) {
        await using client = createClient({ addrs });
        await client.topic(TOPIC).work({ queue: CURSOR, signal }).run((job) =>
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

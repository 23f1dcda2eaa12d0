/**
 * Activity: appends to a log as an idempotent Kafka producer, which resends a
 * batch until it is acknowledged.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  INIT_PRODUCER_ID,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import { encodeTextBatch } from "../../interop/kafka/text_batch.ts";
import { firstPartition, repeatWithLink } from "../support/kafka_link.ts";
import { tailLog } from "../support/log_tail.ts";
import type { Activity } from "../support/types.ts";

const IDLE_MS = 50;

export const activity: Activity = {
  role: "writer",
  async setUp(context) {
    const { log, admin, kafkaPorts: ports } = context;
    await admin().logs.create(log);
    const unsent: string[] = [];
    // Skip the records that events put into the log.
    const deliver = (value: string) => {
      if (!value.startsWith("foreign-")) context.deliver(value);
    };
    return {
      run(signal) {
        let producerId: bigint | undefined;
        let sequence = 0;
        return repeatWithLink({ ports, signal }, async (link) => {
          if (unsent.length === 0) return await sleep(IDLE_MS);
          producerId ??=
            (await link.request([INIT_PRODUCER_ID, 4], {})).producerId;
          const values = [...unsent];
          const records = encodeTextBatch(values, { producerId, sequence });
          await link.request([PRODUCE, 9], {
            acks: -1,
            timeoutMs: 30_000,
            topics: [{ name: log, partitions: [{ records }] }],
          }, firstPartition);
          unsent.splice(0, values.length);
          sequence += values.length;
        });
      },
      send: (values) => Promise.resolve(void unsent.push(...values)),
      poll: tailLog({ ...context, deliver }, log),
    };
  },
};

/**
 * Event: the cluster is down for longer than the default timeout and lease
 * duration.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Event } from "../support/types.ts";

/**
 * The length of the outage, which exceeds the defaults of 10 s. The activities
 * keep those defaults, because an explicit timeout would also limit how long a
 * reader reconnects.
 */
const OUTAGE_MS = 13_000;

export const event: Event = {
  async apply(cluster) {
    await cluster.stop();
    await sleep(OUTAGE_MS);
    await cluster.start();
  },
};

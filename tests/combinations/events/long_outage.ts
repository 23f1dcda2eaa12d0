/** The cluster is down for longer than the default timeout and leases. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Event } from "../support/types.ts";

/**
 * The defaults are 10 s. The activities run with their defaults, because an explicit
 * timeout also limits how long a reader reconnects.
 */
const OUTAGE_MS = 13_000;

export const event: Event = {
  async apply(cluster) {
    await cluster.stop();
    await sleep(OUTAGE_MS);
    await cluster.start();
  },
};

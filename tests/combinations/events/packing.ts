/**
 * Event: all records move from segments into packs, including any that are not
 * yet processed.
 */
import type { Event } from "../support/types.ts";

export const event: Event = {
  apply: (cluster) => cluster.pack(),
};

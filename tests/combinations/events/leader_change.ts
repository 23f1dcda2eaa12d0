/**
 * Event: leadership is transferred and then the new leader stops, while input
 * keeps arriving.
 */
import { forEach } from "../support/cell.ts";
import type { Event } from "../support/types.ts";

export const event: Event = {
  agents: 3,
  timings: ["connected"],
  async apply(cluster, cells) {
    const { admin } = cluster;
    const send = () => forEach(cells, (cell) => cell.send("during", 2));
    await Promise.all([admin.transferLeader({}), send()]);
    const leader = (await admin.servers()).find(({ isLeader }) => isLeader)!;
    await Promise.all([cluster.stop(leader.rpcAddr), send()]);
  },
};

/**
 * Runs a gossip node as a separate process, for tests that need a network
 * namespace or measure its resource usage.
 *
 * Usage: `gossip_process_main.ts NAME BIND_ADDRESS lan|local [SEED...]`
 *
 * The node prints its member table as a line of JSON whenever it changes.
 */
import { TIMINGS_LAN, TIMINGS_LOCAL } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import { GossipNode } from "../../net/gossip/node.ts";
import { realEnvironment } from "./gossip_env.ts";

const [name, bindAddr, profile, ...seeds] = Deno.args;
const encoder = new TextEncoder();

const node = new GossipNode(
  {
    name: name!,
    bindAddr: bindAddr!,
    tags: { rpc_addr: "127.0.0.1:8400" },
    timings: profile === "lan" ? TIMINGS_LAN : TIMINGS_LOCAL,
    serfTimings: { ...SERF_TIMINGS, reconnectIntervalMs: 2000 },
  },
  realEnvironment,
  (event) => {
    if (event.kind.startsWith("member_")) queueMicrotask(print);
  },
);
await node.start();
print();
await node.join(seeds);

function print(): void {
  const table = Object.fromEntries(
    node.members().map(({ name, status }) => [name, status]),
  );
  Deno.stdout.writeSync(encoder.encode(JSON.stringify(table) + "\n"));
}

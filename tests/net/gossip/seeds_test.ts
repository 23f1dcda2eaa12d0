/** Tests the resolution of each form of seed, using a fake resolver. */
import assert from "node:assert/strict";
import { resolveSeed } from "../../../net/gossip/join.ts";
import type { Resolver } from "../../../net/gossip/types.ts";

const resolver: Resolver = {
  addresses: (host) =>
    Promise.resolve(
      host === "cluster" ? ["10.0.0.1", "10.0.0.2"] : [`ip-of-${host}`],
    ),
  services: () =>
    Promise.resolve([
      { host: "pod-0", port: 1 },
      { host: "pod-1", port: 2 },
    ]),
};

const SEEDS = [
  { seed: "host", found: [{ host: "ip-of-host", port: 8401 }] },
  { seed: "host:9", found: [{ host: "ip-of-host", port: 9 }] },
  {
    seed: "dns:cluster:9",
    found: [{ host: "10.0.0.1", port: 9 }, { host: "10.0.0.2", port: 9 }],
  },
  {
    seed: "dns:cluster",
    found: [{ host: "10.0.0.1", port: 8401 }, { host: "10.0.0.2", port: 8401 }],
  },
  {
    seed: "srv:_gossip._udp.proglog",
    found: [{ host: "ip-of-pod-0", port: 1 }, { host: "ip-of-pod-1", port: 2 }],
  },
];

for (const { seed, found } of SEEDS) {
  Deno.test(`resolveSeed() returns all endpoints of ${seed}`, async () => {
    const options = { resolver, defaultPort: 8401 };
    assert.deepEqual(await resolveSeed(seed, options), found);
  });
}

/** Tests the start and stop of the agent's gossip part. */
import assert from "node:assert/strict";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { GossipPart } from "../../../net/agent/gossip_part.ts";
import { createScheduler } from "../../../net/os/clock.ts";
import { createHost } from "../../../net/agent/host.ts";
import { dnsResolver } from "../../../net/gossip/dns_resolver.ts";
import { createGossipListener } from "../../../net/gossip/socket_transport.ts";
import { simLogger } from "../../sim/node/sim_logger.ts";

Deno.test("GossipPart.members() returns the last known members after stop()", async () => {
  const directory = await Deno.makeTempDir();
  const options: Partial<AgentOptions> = {
    nodeName: "a",
    dataDirectory: directory,
    bindAddress: { host: "127.0.0.1", port: 0 },
    joinSeeds: [],
  };
  const part = new GossipPart({
    options: options as AgentOptions,
    host: createHost(simLogger(() => {}), (cause) => {
      throw cause;
    }),
    network: {
      resolver: dnsResolver,
      listen: createGossipListener({
        scheduler: createScheduler(),
        onError: (reason) => assert.fail(reason),
      }),
    },
    tags: () => ({ rpc_addr: "127.0.0.1:1" }),
    missingAddresses: () => [],
    isWaiting: () => false,
  });
  assert.deepEqual(part.members(), []);
  await part.start();
  await part.stop();
  assert.deepEqual(part.members().map(({ name }) => name), ["a"]);
  await Deno.remove(directory, { recursive: true });
});

Deno.test("GossipPart.start() fails if the gossip key file is missing", async () => {
  const directory = Deno.makeTempDirSync();
  const options: Partial<AgentOptions> = {
    nodeName: "a",
    dataDirectory: directory,
    bindAddress: { host: "127.0.0.1", port: 0 },
    joinSeeds: [],
    gossipKeyFile: `${directory}/gossip.kye`,
  };
  const part = new GossipPart({
    options: options as AgentOptions,
    host: createHost(simLogger(() => {}), (cause) => {
      throw cause;
    }),
    network: {
      resolver: dnsResolver,
      listen: createGossipListener({
        scheduler: createScheduler(),
        onError: (reason) => assert.fail(reason),
      }),
    },
    tags: () => ({ rpc_addr: "127.0.0.1:1" }),
    missingAddresses: () => [],
    isWaiting: () => false,
  });
  await assert.rejects(part.start(), /no gossip key file .*gossip\.kye/);
  await part.stop();
  Deno.removeSync(directory, { recursive: true });
});

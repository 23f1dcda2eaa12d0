/** Tests the cache of gossip addresses in the data directory. */
import assert from "node:assert/strict";
import {
  KnownPeers,
  type KnownPeersHost,
} from "../../../../net/agent/cluster/known_peers.ts";
import { simLogger } from "../../../sim/node/sim_logger.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const PATH = "/data/gossip_peers";

function setUp() {
  const disk = new MemoryDisk();
  disk.makeDirectory("/data");
  const time = new VirtualTime();
  const logged: string[] = [];
  const host = {
    disk,
    scheduler: time,
    logger: simLogger((message) => logged.push(message)),
    fail: assert.fail,
  } as unknown as KnownPeersHost;
  return { disk, time, logged, open: () => new KnownPeers(host, "/data") };
}

Deno.test("KnownPeers keeps addresses across a restart until asked to forget them", async () => {
  const { disk, time, open } = setUp();
  const peers = open();
  peers.update(["10.0.0.2:8401", "no address"], "keep");
  await time.run(999);
  assert.equal(disk.exists(PATH), false);
  await time.run(10);
  peers.update(["10.0.0.3:8401"], "keep");
  await peers.flush();
  assert.deepEqual(open().addresses, ["10.0.0.3:8401", "10.0.0.2:8401"]);
  peers.update(["10.0.0.3:8401"], "forget");
  await peers.flush();
  assert.deepEqual(open().addresses, ["10.0.0.3:8401"]);
});

Deno.test("KnownPeers ignores a corrupt file", async () => {
  const { disk, logged, open } = setUp();
  const peers = open();
  peers.update(["10.0.0.2:8401"], "keep");
  await peers.flush();
  const bytes = disk.contentOf(PATH);
  bytes[bytes.length - 3] = 0x39;
  disk.put(PATH, bytes);
  assert.deepEqual(open().addresses, []);
  assert.deepEqual(logged, [
    "ignoring the corrupt file of gossip peer addresses",
  ]);
});

/**
 * Tests how fencing reasons from several sources are combined, expired and
 * logged.
 */
import assert from "node:assert/strict";
import { FenceManager } from "../../../../net/agent/cluster/fence_manager.ts";
import type { FenceReason } from "../../../../core/replica/health/fence.ts";
import { simLogger } from "../../../sim/node/sim_logger.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const GOSSIP_REASON = { kind: "copied", text: "seen by gossip" } as const;
const PEER_REASON = { kind: "copied", text: "seen by a peer" } as const;

function setUp() {
  const time = new VirtualTime();
  const states: (string | undefined)[] = [];
  const lines: string[] = [];
  const logger = simLogger((message) => lines.push(message));
  const fence = (reason: FenceReason | undefined) =>
    void states.push(reason?.text);
  const manager = new FenceManager({
    host: { clock: time, scheduler: time, logger },
    replicas: () => [{ fence }],
  });
  return { manager, time, states, lines };
}

Deno.test("FenceManager fences the node until the last reason is gone, and logs it once", async () => {
  const { manager, time, states, lines } = setUp();
  manager.hold("gossip", GOSSIP_REASON);
  manager.hold("gossip", GOSSIP_REASON);
  manager.hold("peer", PEER_REASON, 2_000);
  assert.deepEqual(states, ["seen by gossip"]);
  manager.release("gossip");
  assert.equal(manager.reason?.text, "seen by a peer");
  await time.run(1_500);
  manager.hold("peer", PEER_REASON, 2_000);
  await time.run(1_500);
  assert.equal(
    manager.reason?.text,
    "seen by a peer",
    "the second hold extended the fence",
  );
  await time.run(1_000);
  assert.deepEqual(states, ["seen by gossip", "seen by a peer", undefined]);
  assert.deepEqual(lines, [
    "this node has stopped serving",
    "this node has resumed serving",
  ]);
  manager.stop();
});

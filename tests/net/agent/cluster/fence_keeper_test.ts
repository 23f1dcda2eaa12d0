/**
 * Tests how fencing reasons from several sources are combined, expired and
 * logged.
 */
import assert from "node:assert/strict";
import { FenceKeeper } from "../../../../net/agent/cluster/fence_keeper.ts";
import type { FenceReason } from "../../../../core/replica/fence.ts";
import { simLogger } from "../../../sim/node/sim_logger.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const HERE = { kind: "copied", text: "seen by gossip" } as const;
const THERE = { kind: "copied", text: "seen by a peer" } as const;

function keeper() {
  const time = new VirtualTime();
  const states: (string | undefined)[] = [];
  const lines: string[] = [];
  const logger = simLogger((message) => lines.push(message));
  const fence = (reason: FenceReason | undefined) =>
    void states.push(reason?.text);
  const made = new FenceKeeper({
    host: { clock: time, scheduler: time, logger },
    replicas: () => [{ fence }],
  });
  return { made, time, states, lines };
}

Deno.test("FenceKeeper fences the node until the last reason is gone, and logs it once", async () => {
  const { made, time, states, lines } = keeper();
  made.hold("gossip", HERE);
  made.hold("gossip", HERE);
  made.hold("peer", THERE, 2_000);
  assert.deepEqual(states, ["seen by gossip"]);
  made.release("gossip");
  assert.equal(made.reason?.text, "seen by a peer");
  await time.run(1_500);
  made.hold("peer", THERE, 2_000);
  await time.run(1_500);
  assert.equal(
    made.reason?.text,
    "seen by a peer",
    "the second hold extended the fence",
  );
  await time.run(1_000);
  assert.deepEqual(states, ["seen by gossip", "seen by a peer", undefined]);
  assert.deepEqual(lines, [
    "this node has stopped serving",
    "this node has resumed serving",
  ]);
  made.stop();
});

/** Tests the timers of the coordinator. The group simulator covers the rest. */
import assert from "node:assert/strict";
import { CoalescingScheduler } from "../../../../core/coalescing_scheduler.ts";
import { Coordinator } from "../../../../net/service/consumer_groups/coordinator.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const SESSION_TIMEOUT_MS = 6_000;

Deno.test("Coordinator ends a session on time although timers are coalesced", async () => {
  const time = new VirtualTime();
  const member = {
    id: "m",
    instanceId: "i",
    clientId: "c",
    clientHost: "h",
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    rebalanceTimeoutMs: 60_000,
    metadata: new Uint8Array(),
    assignment: new Uint8Array(),
  };
  const generation = {
    id: 1,
    protocolType: "consumer",
    protocolName: "range",
    leaderId: member.id,
    members: [member],
  };
  const stored = { id: "g", owner: "", generation };
  const confirmed = new AbortController().signal;
  const coordinator = new Coordinator({
    replica: { isLeader: true },
    tenure: { confirmed, confirm: () => Promise.resolve(confirmed) },
    store: {
      values: () => [stored],
      get: () => stored,
      save: (change) => {
        stored.generation = change.generation;
        return Promise.resolve();
      },
    },
    clock: time,
    scheduler: new CoalescingScheduler(time, time),
    random: new SeededRandom(1),
  });
  coordinator.leaderChanged();
  await time.run(SESSION_TIMEOUT_MS - 1);
  assert.equal(coordinator.describe("g")?.state, "Stable");
  await time.run(2);
  assert.equal(coordinator.describe("g")?.state, "Empty");
  coordinator.close();
});

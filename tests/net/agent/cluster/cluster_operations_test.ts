/** Tests administrative cluster operations against a fake replica. */
import assert from "node:assert/strict";
import { transferLeader } from "../../../../net/agent/cluster/cluster_operations.ts";
import type { Host } from "../../../../net/agent/host.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("transferLeader() waits for a response from a restarted node before it blocks writes", async () => {
  const time = new VirtualTime();
  const startedMs: number[] = [];
  const leadership = { leaderId: "a" };
  // The last contact with the follower was before its restart, and responds
  // again at 300 ms.
  const silentMs = () => {
    const nowMs = time.monotonicMs();
    return nowMs < 300 ? nowMs + 100 : nowMs - 300;
  };
  const replica = {
    nodeId: "a",
    leadership,
    getLessHealthyFollowers: () => new Map(),
    status: () => ({
      role: "leader",
      configuration: {
        members: ["a", "b"].map((id) => ({ id, name: id, role: "voter" })),
      },
      followers: [{ id: "b", silentMs: silentMs() }],
    }),
    transferLeadership: (to: string) => {
      startedMs.push(time.monotonicMs());
      leadership.leaderId = to;
      return Promise.resolve({ ok: true });
    },
  } as unknown as Replica;
  const host = { clock: time, scheduler: time } as unknown as Host;
  const transferred = transferLeader(replica, "b", host);
  await time.until(() => startedMs.length > 0);
  assert.deepEqual(startedMs, [300]);
  assert.deepEqual(await transferred, { id: "b", name: "b" });
});

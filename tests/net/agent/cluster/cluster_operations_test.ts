/** Tests administrative cluster operations against a fake replica. */
import assert from "node:assert/strict";
import {
  removeNode,
  transferLeader,
} from "../../../../net/agent/cluster/cluster_operations.ts";
import { TAG_NODE_ID } from "../../../../core/membership/node_view.ts";
import type { Host } from "../../../../net/agent/host.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { getScope } from "../../../../core/cluster/retention/plan_scope.ts";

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
  const transferred = transferLeader(replica, "b", { host, members: [] });
  await time.until(() => startedMs.length > 0);
  assert.deepEqual(startedMs, [300]);
  assert.deepEqual(await transferred, { id: "b", name: "b" });
});

Deno.test("transferLeader() never selects a node whose certificate has expired", async () => {
  const time = new VirtualTime();
  const leadership = { leaderId: "a" };
  const replica = {
    nodeId: "a",
    leadership,
    getLessHealthyFollowers: () => new Map(),
    status: () => ({
      role: "leader",
      configuration: {
        members: ["a", "b", "c"].map((id) => ({ id, name: id, role: "voter" })),
      },
      followers: [
        { id: "b", isHeard: true, silentMs: 0, matchIndex: 9 },
        { id: "c", isHeard: true, silentMs: 0, matchIndex: 8 },
      ],
    }),
    transferLeadership: (to) => {
      leadership.leaderId = to;
      return Promise.resolve({ ok: true });
    },
  };
  const context = {
    host: { clock: time, scheduler: time },
    members: [{
      status: "alive",
      tags: { [TAG_NODE_ID]: "b", cert: "expired" },
    }],
  };
  await assert.rejects(
    transferLeader(replica, "b", context),
    /to node b: its certificate has expired/,
  );
  assert.equal(leadership.leaderId, "a");
  assert.equal((await transferLeader(replica, undefined, context)).id, "c");
});

Deno.test("removeNode() waits for a membership change that is in progress", async () => {
  const time = new VirtualTime();
  const changes: unknown[] = [];
  const replica = {
    status: () => ({
      id: "a",
      role: "leader",
      configuration: {
        members: ["a", "b", "c"].map((id) => ({ id, name: id, role: "voter" })),
      },
      configurationIndex: 7,
      commitIndex: time.monotonicMs() < 300 ? 6 : 7,
      followers: [{ id: "b", isHeard: true, silentMs: 0, matchIndex: 7 }],
    }),
    changeMembership: (change: unknown) => {
      changes.push(change);
      return Promise.resolve({ ok: true });
    },
  } as unknown as Replica;
  await time.settled(
    removeNode(
      replica,
      { node: "c", mode: "do", living: "refused" },
      {
        host: { clock: time, scheduler: time },
        getLiveness: () => ({ alive: new Set(["a", "b"]), leaving: new Set() }),
        amend: (plan) => plan,
      },
    ),
  );
  assert.deepEqual(changes, [{ kind: "remove", id: "c" }]);
});

Deno.test("removeNode() refuses another node, or less tolerance, than its preview had", async () => {
  const time = new VirtualTime();
  const remove = (ids: string[], heardIds: string[], request: object) => {
    const replica = {
      status: () => ({
        id: "a",
        role: "leader",
        configuration: {
          members: ids.map((id) => ({ id, name: id[0], role: "voter" })),
        },
        configurationIndex: 7,
        commitIndex: 7,
        followers: heardIds.map((id) => ({ id, isHeard: true, silentMs: 0 })),
      }),
      changeMembership: () => Promise.resolve({ ok: true }),
    };
    return time.settled(
      removeNode(
        replica,
        { node: "d", living: "removed", ...request },
        {
          host: { clock: time, scheduler: time },
          getLiveness: () => ({ leaving: new Set() }),
          amend: (plan) => plan,
        },
      ),
    );
  };
  const ids = ["a", "b", "c", "d1"];
  const plan = await remove(ids, ["b", "c", "d1"], { mode: "dry_run" });
  const request = { mode: "do", confirmed: getScope(plan) };
  await assert.rejects(remove(["a", "b", "c", "d2"], ["b", "c"], request), {
    details: { kind: "plan_changed", reason: "target" },
  });
  await assert.rejects(remove(ids, ["b", "d1"], request), {
    details: { kind: "plan_changed", reason: "loss" },
  });
  assert.equal((await remove(ids, ["b", "c"], request)).member.id, "d1");
});

Deno.test("transferLeader() fails at once if the target is known to be down", async () => {
  const time = new VirtualTime();
  const replica = {
    nodeId: "a",
    getLessHealthyFollowers: () => new Map(),
    status: () => ({
      role: "leader",
      configuration: {
        members: ["a", "b"].map((id) => ({ id, name: id, role: "voter" })),
      },
      followers: [{ id: "b", isHeard: true, silentMs: 60_000 }],
    }),
  };
  for (const status of ["left", "failed"]) {
    const transfer = transferLeader(replica, "b", {
      host: { clock: time, scheduler: time },
      members: [{ status, tags: { [TAG_NODE_ID]: "b" } }],
    });
    await time.settled(assert.rejects(transfer, {
      code: "invalid_argument",
      message: /to node b: it is down/,
    }));
  }
  assert.equal(time.monotonicMs(), 0);
});

Deno.test("transferLeader() says that it still leads if the target does not take over", async () => {
  const time = new VirtualTime();
  const replica = {
    nodeId: "a",
    leadership: { leaderId: "a" },
    getLessHealthyFollowers: () => new Map(),
    status: () => ({
      role: "leader",
      configuration: {
        members: [
          { id: "a", name: "log1", role: "voter" },
          { id: "b", name: "log2", role: "voter" },
        ],
      },
      followers: [{ id: "b", isHeard: true, silentMs: 0 }],
    }),
    transferLeadership: () => Promise.resolve({ ok: true }),
  };
  const transfer = transferLeader(replica, undefined, {
    host: { clock: time, scheduler: time },
    members: [],
  });
  await time.settled(assert.rejects(transfer, {
    code: "unavailable",
    details: { transfer_target: "b" },
    message: /node log2: .* 5 s.* log1 still leads/,
  }));
});

/** Returns leader a of voters a, b and c. Follower b is the most up to date. */
function createLeader(lessHealthyIds: string[] = []) {
  const leadership = { leaderId: "a" };
  return {
    nodeId: "a",
    leadership,
    getLessHealthyFollowers: () =>
      new Map(lessHealthyIds.map((id) => [id, {}])),
    status: () => ({
      id: "a",
      role: "leader",
      configuration: {
        members: ["a", "b", "c"].map((id) => ({ id, name: id, role: "voter" })),
      },
      followers: [
        { id: "b", isHeard: true, silentMs: 0, matchIndex: 9 },
        { id: "c", isHeard: true, silentMs: 0, matchIndex: 8 },
      ],
    }),
    transferLeadership: (to) => {
      leadership.leaderId = to;
      return Promise.resolve({ ok: true });
    },
  };
}

/** Returns the gossip members with these tags, by ID. */
function createMembers(tagsById: Record<string, object>) {
  return Object.entries(tagsById).map(([id, tags]) => ({
    status: "alive",
    tags: { [TAG_NODE_ID]: id, ...tags },
  }));
}

const DRAINED = { drained: "1" };

Deno.test("transferLeader() prefers a voter that is not drained", async () => {
  const time = new VirtualTime();
  const select = async (tagsById) =>
    (await transferLeader(createLeader(), undefined, {
      host: { clock: time, scheduler: time },
      members: createMembers(tagsById),
    })).id;
  assert.equal(await select({ b: DRAINED }), "c");
  // Gossip may not have reported the end of a drain yet.
  assert.equal(await select({ b: DRAINED, c: DRAINED }), "b");
});

Deno.test("transferLeader() does not call voters with a full disk silent", async () => {
  await assert.rejects(
    transferLeader(createLeader(["b", "c"]), undefined, { members: [] }),
    {
      code: "invalid_argument",
      message: /no other voter .* full disk/,
    },
  );
});

import assert from "node:assert/strict";
import { ProglogError } from "../../../../../core/errors.ts";
import { CoordinatorBudget } from "../../../../../net/service/kafka/consumer_groups/coordinator_budget.ts";
import { AclGuard } from "../../../../../net/service/access/guard.ts";
import { fakeGroup } from "../../../../support/fake_cluster.ts";
import {
  createTestCall,
  createTestNode,
  createTestService,
} from "../../../../support/test_service.ts";
import { settle, VirtualTime } from "../../../../support/virtual_time.ts";

const JOIN = {
  groupId: "g",
  memberId: "",
  instanceId: undefined,
  clientId: "client",
  sessionTimeoutMs: 10_000,
  rebalanceTimeoutMs: 10_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: new Uint8Array(0) }],
  requiresMemberId: false,
  canSkipAssignment: false,
};

/** Returns a leader that rejects all commands. Subjects have every permission but "admin". */
function setUp() {
  const time = new VirtualTime();
  const replica = { ...fakeGroup() };
  const guard = new AclGuard({
    generation: 0,
    resources: { source: {}, grants: () => false, isReserved: () => false },
    hasAnyPermission: () => true,
    authorize: ({ action }) =>
      action === "admin" ? { ok: false, message: "Denied" } : { ok: true },
  });
  const options = { clock: time, scheduler: time };
  const node = createTestNode("a", { ...options, replica, guard });
  const { membership } = createTestService(node, options);
  return { time, replica, group: node.raftGroup, membership };
}

function callOf(subject: string, signal = new AbortController().signal) {
  return createTestCall({
    peer: { subject, role: "client", address: "127.0.0.1:1" },
    signal,
  });
}

Deno.test("membershipOperations() deny another subject a group that is not stored yet", async () => {
  const { group, membership } = setUp();
  const joining = membership.join(callOf("alice"), JOIN);
  await settle();
  const { id: memberId } = group.coordinator.describe("g")!.members[0]!;
  const claim = {
    groupId: "g",
    memberId,
    instanceId: undefined,
    generationId: 0,
  };
  const bob = callOf("bob");
  for (
    const request of [
      () => membership.join(bob, JOIN),
      () => membership.heartbeat(bob, claim),
      () =>
        membership.sync(bob, {
          ...claim,
          protocolType: undefined,
          protocolName: undefined,
          assignments: [],
        }),
      () => membership.leave(bob, { groupId: "g", members: [claim] }),
    ]
  ) {
    await assert.rejects(request, { code: "permission_denied" });
  }
  assert.deepEqual(group.coordinator.describe("g")!.members.length, 1);
  group.close();
  await joining;
});

Deno.test("membershipOperations() end a waiting join when leadership is lost", async () => {
  const { time, replica, group, membership } = setUp();
  const joining = membership.join(callOf("alice"), JOIN);
  await settle();
  replica.isLeader = false;
  group.leaderChanged();
  assert.deepEqual(await joining, { ok: false, error: "not_coordinator" });
  assert.deepEqual(time.timerCount, 0);
  await assert.rejects(
    () => membership.join(callOf("alice"), JOIN),
    { code: "not_leader" },
  );
});

Deno.test("membershipOperations() end a waiting join when its call ends", async () => {
  const { group, membership } = setUp();
  const connection = new AbortController();
  const joining = membership.join(callOf("alice", connection.signal), JOIN);
  await settle();
  connection.abort();
  await assert.rejects(() => joining, { code: "cancelled" });
  group.close();
});

Deno.test("membershipOperations() return the error of a failed store as the cause", async () => {
  const { time, group, membership } = setUp();
  const response = await time.settled(membership.join(callOf("alice"), JOIN));
  assert.ok(!response.ok && response.cause instanceof ProglogError);
  assert.deepEqual(response.error, "coordinator_not_available");
  group.close();
});

Deno.test("membershipOperations() wait until damage no longer hides commands", async () => {
  const { time, replica, group, membership } = setUp();
  replica.isSkippingCommands = true;
  group.leaderChanged();
  await assert.rejects(() => membership.join(callOf("alice"), JOIN), {
    code: "unavailable",
  });
  // By then, the leader has looked for expired leases.
  await time.run(15_000);
  assert.equal(time.timerCount, 1);
  replica.isSkippingCommands = false;
  await time.run(1_000);
  assert.equal(time.timerCount, 0);
  const outsider = { memberId: "", instanceId: undefined, generationId: -1 };
  assert.equal(group.coordinator.checkCommit("g", outsider), undefined);
});

Deno.test("CoordinatorBudget gives one subject half of each limit", () => {
  const half = { groups: 10_000, bytes: 32 * 1024 * 1024 };
  const budget = new CoordinatorBudget();
  const free = (
    owner: string,
  ) => [budget.allowsGroup(owner), budget.freeBytes(owner)];
  budget.add("alice", half);
  assert.deepEqual(
    [free("alice"), free("bob")],
    [[false, 0], [true, half.bytes]],
  );
  budget.add("bob", half);
  assert.deepEqual(free("carol"), [false, 0]);
  budget.add("alice", { groups: -half.groups, bytes: -half.bytes });
  assert.deepEqual(free("alice"), [true, half.bytes]);
});

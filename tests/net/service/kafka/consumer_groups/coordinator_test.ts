/**
 * Tests the timers of the coordinator, and commits to inactive groups.
 * The group simulator covers the rest.
 */
import assert from "node:assert/strict";
import { CoalescingScheduler } from "../../../../../core/timing/coalescing_scheduler.ts";
import { TimeSlicer } from "../../../../../core/timing/time_slicer.ts";
import { Coordinator } from "../../../../../net/service/kafka/consumer_groups/coordinator.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import { VirtualTime } from "../../../../support/virtual_time.ts";

const SESSION_TIMEOUT_MS = 6_000;
const MEMBER = {
  id: "m",
  instanceId: "i",
  clientId: "c",
  clientHost: "h",
  sessionTimeoutMs: SESSION_TIMEOUT_MS,
  rebalanceTimeoutMs: 60_000,
  metadata: new Uint8Array(),
  assignment: new Uint8Array(),
};
const GENERATION = {
  id: 1,
  protocolType: "consumer",
  protocolName: "range",
  leaderId: MEMBER.id,
  members: [MEMBER],
};

Deno.test("Coordinator ends a session on time although timers are coalesced", async () => {
  const time = new VirtualTime();
  const stored = { id: "g", owner: "", generation: GENERATION };
  const confirmed = new AbortController().signal;
  const coordinator = new Coordinator({
    replica: { isLeader: true },
    leaderTerm: { confirmed, confirm: () => Promise.resolve(confirmed) },
    store: {
      values: () => [stored],
      get: () => stored,
      save: (change) => {
        stored.generation = change.generation;
        return Promise.resolve();
      },
    },
    clock: time,
    timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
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

Deno.test("Coordinator rejects the commit of a member of a deleted or empty group", () => {
  const time = new VirtualTime();
  const confirmed = new AbortController().signal;
  const empty = { id: "empty", owner: "", generation: undefined };
  const coordinator = new Coordinator({
    replica: { isLeader: true },
    leaderTerm: { confirmed, confirm: () => Promise.resolve(confirmed) },
    store: {
      values: () => [empty],
      get: (id) => id === empty.id ? empty : undefined,
    },
    clock: time,
    timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
    scheduler: time,
    random: new SeededRandom(1),
  });
  const check = (groupId: string, generationId: number) =>
    coordinator.checkCommit(groupId, { generationId, memberId: "m" });
  assert.equal(check("deleted", 0), "illegal_generation");
  assert.equal(check("empty", 1), "unknown_member");
  // A client that assigns its own partitions sends no generation.
  assert.equal(check("deleted", -1), undefined);
  coordinator.close();
});

Deno.test("Coordinator serves a member whose group a new leader has not loaded yet", async () => {
  const time = new VirtualTime();
  const stored = Array.from(
    { length: 200 },
    (_, n) => ({ id: `${n}`, owner: "", generation: GENERATION }),
  );
  const confirmed = new AbortController().signal;
  let workMs = 0;
  const clock = { monotonicMs: () => time.monotonicMs() + (workMs += 0.1) };
  const coordinator = new Coordinator({
    replica: { isLeader: true },
    leaderTerm: { confirmed, confirm: () => Promise.resolve(confirmed) },
    store: { values: () => stored, get: (id) => stored[id] },
    clock,
    timeSlicer: new TimeSlicer({ clock, scheduler: time }),
    scheduler: time,
    random: new SeededRandom(1),
  });
  assert.ok(coordinator.groupIds().length < 100);
  assert.equal(
    coordinator.checkCommit("199", { generationId: 1, memberId: "m" }),
    undefined,
  );
  // The offsets of a group with members must not be overwritten from outside.
  assert.equal(
    coordinator.checkCommit("198", { generationId: -1, memberId: "" }),
    "unknown_member",
  );
  assert.equal(coordinator.describe("197")?.state, "Stable");
  await time.run(1_000);
  assert.equal(coordinator.groupIds().length, stored.length);
  coordinator.close();
});

/**
 * Tests the error handling and removal counter of the membership reconciliation
 * loop.
 */
import assert from "node:assert/strict";
import { Sections } from "../../../../core/cluster/sections.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { ReconcileLoop } from "../../../../net/agent/cluster/reconcile_loop.ts";
import type { MemberView } from "../../../../core/swim/serf/events.ts";
import type { Host } from "../../../../net/agent/host.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { simLogger } from "../../../sim/node/sim_logger.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const STATUS = {
  id: "a",
  role: "follower",
  configuration: { members: [] },
  configurationIndex: 0,
  commitIndex: 0,
  followers: [],
};

/**
 * The status of a leader of four voters, of which d has left and does not
 * respond.
 */
const LEADER_STATUS = {
  ...STATUS,
  role: "leader",
  configuration: {
    members: ["a", "b", "c", "d"].map((id) => ({
      id,
      name: id,
      address: `${id}:8400`,
      role: "voter",
    })),
  },
  followers: ["b", "c", "d"].map((id) => ({
    id,
    silentMs: id === "d" ? 3_600_000 : 0,
    isHeard: true,
  })),
};

function newLoop() {
  const time = new VirtualTime();
  const logged: string[] = [];
  const failures: unknown[] = [];
  const state = {
    error: undefined as Error | undefined,
    statusCallCount: 0,
    status: STATUS as object,
    members: [] as MemberView[],
    removedCount: 0,
  };
  const replica = {
    sections: new Sections({}),
    status: () => {
      state.statusCallCount += 1;
      if (state.error !== undefined) throw state.error;
      return state.status;
    },
    changeMembership: () => {
      state.status = STATUS;
      return Promise.resolve({ ok: true });
    },
  };
  const host = {
    clock: time,
    scheduler: time,
    logger: simLogger((message) => logged.push(message)),
    fail: (cause: unknown) => failures.push(cause),
    events: { countAbsentMemberRemoval: () => state.removedCount += 1 },
  };
  const loop = new ReconcileLoop({
    host: host as unknown as Host,
    replica: replica as unknown as Replica,
    members: () => state.members,
    clusterId: () => "c",
    setRejected: () => undefined,
    peers: {
      isAuthenticated: () => true,
      getConnectedAddress: () => undefined,
      leftAtMs: (id) => id === "d" ? -3_600_000 : undefined,
    },
    failedReapMs: undefined,
    leftGraceMs: undefined,
  });
  return { time, logged, failures, state, loop };
}

Deno.test("ReconcileLoop logs a persistent error once and keeps running", async () => {
  const { time, logged, failures, state, loop } = newLoop();
  loop.start();
  const expected = ["cannot reconcile membership, will retry"];
  state.error = new ProglogError("disk_failed", "Cannot read the log");
  await time.run(5_500);
  loop.wake();
  assert.equal(
    state.statusCallCount,
    6,
    "one run per second, plus one for wake()",
  );
  assert.deepEqual(logged, expected);
  state.error = undefined;
  await time.run(1_000);
  assert.deepEqual(logged, expected);
  state.error = new ProglogError("disk_failed", "Cannot read the log");
  await time.run(1_000);
  assert.deepEqual(
    logged,
    [...expected, ...expected],
    "the error is logged again after a successful run",
  );
  assert.deepEqual(failures, []);
  loop.stop();
});

Deno.test("ReconcileLoop stops the node on an unexpected error", async () => {
  const { time, failures, state, loop } = newLoop();
  loop.start();
  state.error = new TypeError("no function");
  await time.run(1_000);
  assert.deepEqual(failures, [state.error]);
  loop.stop();
});

Deno.test("ReconcileLoop counts the removal of an absent member, but not of a replaced one", async () => {
  for (const isReplaced of [false, true]) {
    const { time, state, loop } = newLoop();
    const address = { host: "127.0.0.1", port: 8401 };
    state.status = LEADER_STATUS;
    state.members = [{
      ...address,
      name: "d",
      tags: {},
      status: isReplaced ? "alive" : "left",
      sinceMs: 0,
    }];
    loop.start();
    await time.run(2_000);
    assert.equal(state.removedCount, isReplaced ? 0 : 1);
    assert.equal(state.status, STATUS, "the member was removed");
    loop.stop();
  }
});

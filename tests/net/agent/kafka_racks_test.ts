/** Tests which replicas serve the consumers of a rack. */
import assert from "node:assert/strict";
import { toBrokerId } from "../../../net/agent/kafka_brokers.ts";
import { RackDirectory } from "../../../net/agent/kafka_racks.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Returns the view of node a in the east, which leads node b in the west. */
function viewRack(
  rack: string,
  { tags = {}, status = "alive", role = "voter", progress = {}, ...overrides } =
    {},
) {
  const sources = {
    nodeId: "a",
    rack: "east",
    listener: {
      name: "ssl",
      protocol: "ssl",
      isPrimary: true,
      address: { host: "a", port: 1 },
    },
    clusterId: "cluster",
    leaderId: "a",
    isLeaderReachable: true,
    isInSync: true,
    impairedIds: [],
    raftMembers: [{ id: "a", role: "voter" }, { id: "b", role }],
    gossipMembers: [{
      status,
      tags: { node_id: "b", kafka_addr: "b:2", kafka_rack: "west", ...tags },
    }],
    followers: [{ id: "b", isHeard: true, silentMs: 0, lagMs: 0, ...progress }],
    ...overrides,
  };
  return new RackDirectory({ clock: new VirtualTime(), read: () => sources })
    .view(rack);
}

Deno.test("chooseFollower() spreads logs over the replicas of a rack, including the leader", () => {
  const choose = (rack, overrides?) =>
    [2, 3].map(viewRack(rack, overrides).chooseFollower);
  const b = toBrokerId("b");
  assert.deepEqual(choose("west"), [b, b]);
  assert.deepEqual(choose("west", { rack: "west" }), [undefined, b]);
  assert.deepEqual(choose("east"), [undefined, undefined]);
  assert.deepEqual(choose("unknown"), [undefined, undefined]);
});

Deno.test("chooseFollower() avoids a follower that cannot serve", () => {
  const rows = {
    "failed": { status: "failed" },
    "learner": { role: "learner" },
    "lagging": { progress: { lagMs: 5_000 } },
    "silent": { progress: { silentMs: 5_000 } },
    "not heard in this term": { progress: { isHeard: false } },
    "stale": { tags: { stale: "1" } },
    "slow disk": { tags: { disk: "slow" } },
    "lacks records": { impairedIds: ["b"] },
  };
  for (const [name, overrides] of Object.entries(rows)) {
    assert.equal(
      viewRack("west", overrides).chooseFollower(1),
      undefined,
      name,
    );
  }
});

Deno.test("mayServeAsFollower() requires the node's rack, a leader and a current state", () => {
  const mayServe = (rack, overrides = {}) =>
    viewRack(rack, { leaderId: "b", ...overrides }).mayServeAsFollower();
  assert.ok(mayServe("east"));
  assert.ok(!mayServe("west"));
  assert.ok(!mayServe("east", { rack: undefined }));
  assert.ok(!mayServe("east", { isInSync: false }));
  assert.ok(!mayServe("east", { isLeaderReachable: false }));
});

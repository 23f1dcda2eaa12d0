/** Tests which replicas serve a Kafka consumer. */
import assert from "node:assert/strict";
import { toBrokerId } from "../../../net/agent/kafka_brokers.ts";
import { ReplicaDirectory } from "../../../net/agent/kafka_replicas.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const OFFLOAD_TAGS = { kafka_offload: "1" };
const REDIRECTING = { isActive: true, isRedirecting: true };

/** Returns the directory of node a in the east, which leads node b in the west. */
function createDirectory(
  {
    tags = {},
    status = "alive",
    role = "voter",
    progress = {},
    offload = { isActive: false, isRedirecting: false },
    ...overrides
  } = {},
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
  return new ReplicaDirectory({
    clock: new VirtualTime(),
    read: () => sources,
    offload,
  });
}

function viewRack(rack: string, overrides = {}) {
  return createDirectory(overrides).view({}, { rack, mayOffload: () => true });
}

/** Like `viewRack`, during an offload that node b has accepted. */
function viewOffload(rack: string, { tags = {}, ...overrides } = {}) {
  return viewRack(rack, {
    offload: REDIRECTING,
    tags: { ...OFFLOAD_TAGS, ...tags },
    ...overrides,
  });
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
    assert.equal(viewOffload("", overrides).chooseFollower(1), undefined, name);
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

Deno.test("view() leaves a consumer without a rack to the leader unless it may be offloaded", () => {
  assert.equal(viewRack("", { tags: OFFLOAD_TAGS }), undefined);
  const directory = createDirectory({
    tags: OFFLOAD_TAGS,
    offload: REDIRECTING,
  });
  assert.equal(
    directory.view({}, { rack: "", mayOffload: () => false }),
    undefined,
  );
});

Deno.test("chooseFollower() offloads a consumer unless its rack has a replica", () => {
  const b = toBrokerId("b");
  assert.equal(viewOffload("").chooseFollower(1), b);
  assert.equal(viewOffload("unknown").chooseFollower(1), b);
  assert.equal(viewOffload("east").chooseFollower(1), undefined);
  assert.equal(viewOffload("west").reason, "rack");
});

Deno.test("chooseFollower() offloads only to a follower that has accepted and can be addressed", () => {
  const rows = {
    "no offload tag": { tags: { kafka_offload: undefined } },
    "the leader's address": { tags: { kafka_addr: "a:1" } },
    "only announced": { offload: { isActive: true, isRedirecting: false } },
  };
  for (const [name, overrides] of Object.entries(rows)) {
    assert.equal(viewOffload("", overrides).chooseFollower(1), undefined, name);
  }
});

Deno.test("chooseFollower() gives each offloaded connection to one follower, in turn", () => {
  const ids = ["b", "c"];
  const directory = createDirectory({
    offload: REDIRECTING,
    raftMembers: ["a", ...ids].map((id) => ({ id, role: "voter" })),
    gossipMembers: ids.map((id) => ({
      status: "alive",
      tags: { node_id: id, kafka_addr: `${id}:1`, ...OFFLOAD_TAGS },
    })),
    followers: ids.map((id) => ({ id, isHeard: true, silentMs: 0, lagMs: 0 })),
  });
  const choose = (connection: object) =>
    [2, 3].map(
      directory.view(connection, { rack: "", mayOffload: () => true })
        .chooseFollower,
    );
  const [b, c] = ids.map(toBrokerId);
  const [first, second] = [{}, {}];
  assert.deepEqual([first, second, second, {}].map(choose), [
    [b, b],
    [c, c],
    [c, c],
    [b, b],
  ]);
});

Deno.test("mayServeAsFollower() admits any rack while the node is fit and the offload lasts", () => {
  const offload = { isActive: true, isRedirecting: false };
  const view = (rack, overrides = {}) =>
    viewRack(rack, { leaderId: "b", offload, ...overrides });
  assert.ok(view("west").mayServeAsFollower());
  assert.ok(!view("", { isInSync: false }).mayServeAsFollower());
  assert.ok(!view("", { isLeaderReachable: false }).mayServeAsFollower());
  const waiting = view("");
  assert.ok(waiting.mayServeAsFollower());
  offload.isActive = false;
  assert.ok(!waiting.mayServeAsFollower());
});

/**
 * Tests how a server list becomes endpoints, and how the picker orders them.
 */
import assert from "node:assert/strict";
import {
  type Endpoints,
  initialEndpoints,
  type ListedServer,
  ServerPicker,
  updateEndpoints,
} from "../../../net/client/endpoints.ts";

/** Returns a server list. A trailing "*" marks the leader. */
function toServers(...addresses: string[]): ListedServer[] {
  return addresses.map((address) => ({
    rpcAddr: address.replace("*", ""),
    isLeader: address.endsWith("*"),
  }));
}

function endpoints(...addresses: string[]): Endpoints {
  const servers = toServers(...addresses);
  return updateEndpoints(initialEndpoints(["seed"]), {
    from: "seed",
    servers,
    clusterId: "",
  });
}

function firstPicks(
  kind: "write" | "read" | "node",
  known: Endpoints,
): string[] {
  const picker = new ServerPicker();
  return Array.from(
    { length: 5 },
    () => picker.order(kind, known)[0] ?? "none",
  );
}

Deno.test("updateEndpoints() separates the leader from the followers", () => {
  const { leader, followers } = endpoints("localhost:9001*", "localhost:9002");
  assert.equal(leader, "localhost:9001");
  assert.deepEqual(followers, ["localhost:9002"]);
});

Deno.test("updateEndpoints() forgets a leader that the new list does not mark", () => {
  const before = endpoints("a*", "b");
  const after = updateEndpoints(before, {
    from: "b",
    servers: toServers("a", "b"),
    clusterId: "",
  });
  assert.equal(after.leader, undefined);
  assert.deepEqual(after.followers, ["a", "b"]);
  assert.equal(before.leader, "a");
  assert.ok(Object.isFrozen(after) && Object.isFrozen(after.followers));
});

Deno.test("updateEndpoints() keeps the responding address for a single server", () => {
  assert.equal(endpoints("its-own-name:8400*").leader, "seed");
  assert.deepEqual(endpoints("its-own-name:8400").followers, ["seed"]);
});

Deno.test("updateEndpoints() keeps the responding address for an empty list", () => {
  assert.deepEqual(endpoints().followers, ["seed"]);
});

Deno.test("order() returns the seeds before any server list is known", () => {
  const initial = initialEndpoints(["s1", "s2"]);
  assert.deepEqual(new ServerPicker().order("write", initial), ["s1", "s2"]);
  assert.deepEqual(new ServerPicker().order("read", initial), ["s1", "s2"]);
});

Deno.test("order() sends writes to the leader", () => {
  assert.deepEqual(firstPicks("write", endpoints("a", "b*", "c")), [
    "b",
    "b",
    "b",
    "b",
    "b",
  ]);
});

Deno.test("order() rotates reads through the followers", () => {
  assert.deepEqual(firstPicks("read", endpoints("a", "b*", "c")), [
    "a",
    "c",
    "a",
    "c",
    "a",
  ]);
});

Deno.test("order() sends reads to the leader if there is no follower", () => {
  assert.equal(firstPicks("read", endpoints("a*"))[0], "seed");
});

Deno.test("order() sends node calls to the seed address", () => {
  assert.equal(firstPicks("node", endpoints("a*", "b"))[0], "seed");
});

Deno.test("order() lists every other server once as a fallback", () => {
  const order = new ServerPicker().order("read", endpoints("a", "seed*", "c"));
  assert.deepEqual(order, ["a", "c", "seed"]);
});

Deno.test("order() sends reads to the given addresses first if asked to", () => {
  const picker = new ServerPicker({ readsFromAddrs: true });
  const known = endpoints("a", "b*", "seed");
  assert.deepEqual(picker.order("read", known), ["seed", "b", "a"]);
  assert.equal(picker.order("write", known)[0], "b");
});

/**
 * Tests the member addresses advertised to clients, and the detection of
 * duplicate node IDs.
 */
import assert from "node:assert/strict";
import type { NodeView } from "../../../core/membership/node_view.ts";
import { listAdvertisedMembers } from "../../../core/membership/advertised_members.ts";
import { findDuplicateNode } from "../../../core/membership/duplicate_node.ts";
import { makeConfiguration } from "../../../core/raft/configuration.ts";

const MEMBERS = makeConfiguration(
  ["a", "b"].map((id) => ({
    id,
    name: `name-${id}`,
    address: `${id}:1`,
    role: "voter" as const,
  })),
);

function node(id: string, overrides: Partial<NodeView> = {}): NodeView {
  return {
    name: `name-${id}`,
    id,
    rpcAddress: `${id}:1`,
    clusterId: "c1",
    status: "alive",
    sinceMs: 0,
    supportedLevel: 1,
    ...overrides,
  };
}

const ROWS: readonly [name: string, nodes: NodeView[], expect: string[]][] = [
  ["lists all members", [node("a"), node("b")], ["a a:1", "b b:1"]],
  ["lists a member that gossip has dropped", [node("a")], ["a a:1", "b b:1"]],
  [
    "lists a member that moved at its new address",
    [node("a"), node("b", { rpcAddress: "b:2" })],
    ["a a:1", "b b:2"],
  ],
  [
    "omits a member whose address is used by a node of another cluster",
    [node("a"), node("x", { rpcAddress: "b:1", clusterId: "c2" })],
    ["a a:1"],
  ],
  [
    "omits a member whose address is used by a new node",
    [node("a"), node("x", { rpcAddress: "b:1", clusterId: "" })],
    ["a a:1"],
  ],
  [
    "omits a member that gossip reports in another cluster",
    [node("a"), node("b", { clusterId: "c2" })],
    ["a a:1"],
  ],
  [
    "lists a member whose address was used by a node that has failed",
    [node("a"), node("x", { rpcAddress: "b:1", status: "failed" })],
    ["a a:1", "b b:1"],
  ],
];

for (const [name, nodes, expect] of ROWS) {
  Deno.test(`listAdvertisedMembers() ${name}`, () => {
    const served = listAdvertisedMembers(MEMBERS, nodes, {
      clusterId: "c1",
      getConnectedAddress: () => undefined,
    });
    const found = served.map(({ member, address }) =>
      `${member.id} ${address}`
    );
    assert.deepEqual(found, expect);
  });
}

Deno.test("listAdvertisedMembers() prefers the address of a peer connection to gossip", () => {
  const nodes = [
    node("a"),
    node("b", { rpcAddress: "evil:9" }),
    node("x", { rpcAddress: "b:1" }),
  ];
  const served = listAdvertisedMembers(MEMBERS, nodes, {
    clusterId: "c1",
    getConnectedAddress: (id) => id === "b" ? "b:1" : undefined,
  });
  assert.deepEqual(served.map(({ address }) => address), ["a:1", "b:1"]);
});

Deno.test("findDuplicateNode() returns a live node with the same ID and another name", () => {
  const self = { id: "a", name: "name-a" };
  const duplicate = node("a", { name: "other" });
  assert.equal(findDuplicateNode(self, [node("a"), node("b")]), undefined);
  assert.equal(findDuplicateNode(self, [node("a"), duplicate]), duplicate);
  const left = node("a", { name: "other", status: "left" });
  assert.equal(findDuplicateNode(self, [node("a"), left]), undefined);
});

/** Tests which peers a node dials, and at which addresses. */
import assert from "node:assert/strict";
import {
  createNodeTags,
  type NodeView,
  toNodeViews,
} from "../../../core/membership/node_view.ts";
import { peerAddresses } from "../../../core/membership/peer_addresses.ts";
import { makeConfiguration } from "../../../core/raft/configuration.ts";

function node(name: string, overrides: Partial<NodeView> = {}): NodeView {
  return {
    name,
    id: `id-${name}`,
    rpcAddress: `${name}:1`,
    clusterId: "c1",
    status: "alive",
    sinceMs: 0,
    ...overrides,
  };
}

/** Returns the peers that node a dials, each as "id address...". */
function peersToDial(
  nodes: readonly NodeView[],
  members: string,
  { isLeaderless = false, known = ["id-b", "id-x"] } = {},
): string[] {
  const configuration = makeConfiguration(
    members.split(" ").filter((name) => name !== "").map((name) => ({
      id: `id-${name}`,
      name,
      address: `${name}:1`,
      role: "voter",
    })),
  );
  const addresses = peerAddresses({
    configuration,
    leaderId: isLeaderless ? undefined : "id-a",
    nodes,
    selfId: "id-a",
    peers: { isAuthenticated: (id) => known.includes(id) },
  });
  return [...addresses].map(([id, all]) => `${id} ${all.join(" ")}`);
}

const ROWS: readonly [
  string,
  readonly NodeView[],
  string,
  readonly string[],
][] = [
  [
    "uses the configured addresses if gossip has no information",
    [],
    "a b c",
    ["id-b b:1", "id-c c:1"],
  ],
  [
    "prefers the gossip address of a live member",
    [node("b", { rpcAddress: "b:9" }), node("c", { status: "failed" })],
    "a b c",
    ["id-b b:9 b:1", "id-c c:1"],
  ],
  [
    "prefers the configured address of a member that left or failed",
    [
      node("b", { rpcAddress: "b:9", status: "left" }),
      node("c", { rpcAddress: "c:9", status: "failed" }),
    ],
    "a b c",
    ["id-b b:1 b:9", "id-c c:1 c:9"],
  ],
  [
    "dials the cluster's live nodes if there is no configuration yet",
    [node("a"), node("b"), node("c", { status: "failed" })],
    "",
    ["id-b b:1"],
  ],
  [
    "skips nodes of another cluster",
    [node("a"), node("x", { clusterId: "c2" })],
    "a",
    [],
  ],
  [
    "uses only the configured address of a member in conflict",
    [node("b", { rpcAddress: "z:1" }), node("d", { rpcAddress: "z:1" })],
    "a b",
    ["id-b b:1"],
  ],
];

Deno.test("peerAddresses() dials unauthenticated non-members only if the node has no leader or is not a member", () => {
  const nodesWithUnknown = [
    node("a"),
    node("b"),
    node("ghost1"),
    node("ghost2"),
  ];
  assert.deepEqual(peersToDial(nodesWithUnknown, "a b"), ["id-b b:1"]);
  const options = { known: ["id-ghost2"] };
  assert.deepEqual(peersToDial(nodesWithUnknown, "a b", options), [
    "id-b b:1",
    "id-ghost2 ghost2:1",
  ]);
  assert.equal(
    peersToDial(nodesWithUnknown, "a b", { isLeaderless: true }).length,
    3,
  );
  assert.equal(
    peersToDial(nodesWithUnknown, "b").length,
    3,
    "the node is not a member yet",
  );
});

for (const [name, nodes, members, expected] of ROWS) {
  Deno.test(`peerAddresses() ${name}`, () => {
    assert.deepEqual(peersToDial(nodes, members), expected);
  });
}

Deno.test("toNodeViews() parses the output of createNodeTags() and skips other agents", () => {
  const tags = createNodeTags(node("b"));
  const view = {
    host: "10.0.0.2",
    port: 8401,
    status: "alive",
    sinceMs: 7,
  } as const;
  assert.deepEqual(
    toNodeViews([
      { ...view, name: "serf", tags: { role: "web" } },
      { ...view, name: "b", tags },
    ]),
    [node("b", { sinceMs: 7, supportedLevel: 1 })],
  );
});

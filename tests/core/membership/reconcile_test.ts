/**
 * Table-driven tests of membership reconciliation. Each row specifies the
 * gossip and Raft state, the expected change and the expected findings. The
 * current time is 1,000 s, and ages are relative to it.
 */
import assert from "node:assert/strict";
import type { NodeView } from "../../../core/membership/node_view.ts";
import { reconcile } from "../../../core/membership/reconcile.ts";
import {
  INITIAL_RECONCILE_STATE,
  withAcceptedChange,
} from "../../../core/membership/reconcile_state.ts";
import {
  RECONCILE_CONFIG_DEFAULT,
  type ReconcileInput,
  type ReconcileState,
} from "../../../core/membership/reconcile_types.ts";
import { createVoterSet, hasQuorum } from "../../../core/cluster/voter_set.ts";
import { logIndex } from "../../../core/ids.ts";
import {
  applyChange,
  makeConfiguration,
  type Member,
} from "../../../core/raft/configuration.ts";
import { fc } from "../../support/property.ts";

const NOW_MS = 1_000_000;
const HOUR_MS = 3_600_000;

/**
 * Returns a node that has been alive for a minute. Node "b" has ID id-b and
 * address b:1.
 */
function node(
  name: string,
  overrides: Partial<NodeView> & { ageMs?: number } = {},
) {
  const { ageMs = 60_000, ...rest } = overrides;
  const view: NodeView = {
    name,
    id: `id-${name}`,
    rpcAddress: `${name}:1`,
    clusterId: "c1",
    status: "alive",
    sinceMs: NOW_MS - ageMs,
    supportedLevel: 2,
    ...rest,
  };
  return view;
}

function member(name: string, overrides: Partial<Member> = {}): Member {
  return {
    id: `id-${name}`,
    name,
    address: `${name}:1`,
    role: "voter",
    ...overrides,
  };
}

interface Row {
  readonly name: string;
  readonly gossip: readonly NodeView[];
  readonly members: readonly Member[];
  /**
   * Names of the members that have no contact with the leader, which is the
   * local node a.
   */
  readonly silent?: readonly string[];
  /** IDs of those members, for rows in which two members share a name. */
  readonly silentIds?: readonly string[];
  readonly silentMs?: number;
  readonly role?: "leader" | "follower";
  readonly isPending?: boolean;
  readonly conflictedNames?: readonly string[];
  readonly state?: ReconcileState;
  /** Names of the nodes that have not presented a certificate. */
  readonly unauthenticated?: readonly string[];
  /**
   * Addresses of peer connections that differ from the gossip address, by ID.
   */
  readonly getConnectedAddress?: Readonly<Record<string, string>>;
  /** Names of the nodes whose leave is reported only by gossip. */
  readonly leftByGossipOnly?: readonly string[];
  readonly expect: string;
  readonly findings?: readonly string[];
}

const ABC = [member("a"), member("b"), member("c")];
const gossipABC = [node("a"), node("b"), node("c")];
/** Four voters, so that one can be removed automatically. */
const ABCD = [...ABC, member("d")];
const gossipABD = [node("a"), node("b"), node("d")];

const ROWS: readonly Row[] = [
  {
    name: "makes no change if gossip and Raft agree",
    gossip: gossipABC,
    members: ABC,
    expect: "none",
  },
  {
    name: "adds a new live node as a learner",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "reports a node that is too old, and still adds a newer one",
    gossip: [
      node("a"),
      node("b", { supportedLevel: 1 }),
      node("c", { supportedLevel: 3 }),
    ],
    members: [member("a")],
    expect: "add_learner id-c c c:1",
    findings: ["too_old b"],
  },
  {
    name: "reports and keeps a member that is too old",
    gossip: [node("a"), node("b", { supportedLevel: 1 }), node("c")],
    members: ABC,
    expect: "none",
    findings: ["too_old b"],
  },
  {
    name:
      "does not replace a member with a node of the same name that is too old",
    gossip: [...gossipABD, node("c", { id: "id-old", supportedLevel: 1 })],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    findings: ["failed c", "too_old c"],
  },
  {
    name: "adds a node that has not joined a cluster yet",
    gossip: [node("a"), node("b", { clusterId: "" })],
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "adds one node at a time",
    gossip: gossipABC,
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "does not yet add a node that has just started",
    gossip: [node("a"), node("b", { ageMs: 500 })],
    members: [member("a")],
    expect: "none",
  },
  {
    name: "makes no change in a single-node cluster",
    gossip: [node("a")],
    members: [member("a")],
    expect: "none",
  },
  {
    name: "does not add a node of another cluster",
    gossip: [node("a"), node("x", { clusterId: "c2" })],
    members: [member("a")],
    expect: "none",
    findings: ["other_cluster x"],
  },
  {
    name: "leaves the promotion of a learner to Raft",
    gossip: gossipABC,
    members: [member("a"), member("b"), member("c", { role: "learner" })],
    expect: "none",
  },
  {
    name: "makes no change on a follower",
    gossip: [...gossipABC, node("d")],
    members: ABC,
    role: "follower",
    expect: "none",
  },
  {
    name: "makes no change while another is pending",
    gossip: [...gossipABC, node("d")],
    members: ABC,
    isPending: true,
    expect: "none",
  },
  {
    name: "makes no change without a quorum",
    gossip: [node("a"), node("b", { status: "left" }), node("c")],
    members: ABC,
    silent: ["b", "c"],
    expect: "none",
    findings: ["no_quorum "],
  },
  {
    name: "removes a member that left",
    gossip: [...gossipABD, node("c", { status: "left" })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "keeps a member that left within the grace period",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 29_999 })],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    findings: ["left c"],
  },
  {
    name: "removes a member that left once the grace period ends",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 30_000 })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "keeps a voter that left if fewer than three would remain",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: HOUR_MS }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    findings: ["kept c"],
  },
  {
    name: "removes a learner that left, regardless of the cluster size",
    gossip: [node("a"), node("b", { status: "left", ageMs: HOUR_MS })],
    members: [member("a"), member("b", { role: "learner" })],
    silent: ["b"],
    expect: "remove id-b",
  },
  {
    name:
      "keeps a voter that left if the remaining voters are not a majority of the largest past cluster size",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    state: { ...INITIAL_RECONCILE_STATE, largestVoterCount: 6 },
    expect: "none",
    findings: ["kept c"],
  },
  {
    name: "keeps a member that left but is still in contact with the leader",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    expect: "none",
    findings: ["left c"],
  },
  {
    name: "keeps a member that left if contact was lost only recently",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    silentMs: 9_000,
    expect: "none",
    findings: ["left c"],
  },
  {
    name:
      "keeps a member that left if another has just stopped and the quorum is lost",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: HOUR_MS }),
      node("d", { status: "leaving", ageMs: 800 }),
    ],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    findings: ["no_quorum "],
  },
  {
    name: "starts the grace period at the leave, even after a long absence",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 1_000 })],
    members: ABCD,
    silent: ["c"],
    state: {
      ...INITIAL_RECONCILE_STATE,
      absentSinceMs: new Map([["id-c", NOW_MS - 10 * HOUR_MS]]),
    },
    expect: "none",
    findings: ["left c"],
  },
  {
    name: "treats a leave that only gossip reports as a failure",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 71 * HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    leftByGossipOnly: ["c"],
    expect: "none",
    findings: ["failed c"],
  },
  {
    name:
      "removes a member after the reap time if only gossip reports its leave",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 72 * HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    leftByGossipOnly: ["c"],
    expect: "remove id-c",
  },
  {
    name: "keeps a member that left and returned as a voter",
    gossip: [node("a"), node("b"), node("c", { ageMs: 100 })],
    members: ABC,
    state: {
      ...INITIAL_RECONCILE_STATE,
      absentSinceMs: new Map([["id-c", NOW_MS - 40_000]]),
    },
    expect: "none",
  },
  {
    name: "removes no member while all the others restart",
    gossip: [
      node("a"),
      node("b", { status: "leaving", ageMs: 100 }),
      node("c", { status: "left", ageMs: 2_000 }),
    ],
    members: ABC,
    expect: "none",
    findings: ["no_quorum "],
  },
  {
    name: "does not let a leaving leader remove itself",
    gossip: [node("a", { status: "leaving" }), node("b"), node("c")],
    members: ABC,
    expect: "none",
    findings: ["left a"],
  },
  {
    name: "keeps a member that left and adds another node at its address",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: 2_000 }),
      node("d", { rpcAddress: "c:1" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-d d c:1",
    findings: ["left c"],
  },
  {
    name: "keeps the last voter even if it leaves",
    gossip: [node("a", { status: "leaving" })],
    members: [member("a")],
    expect: "none",
    findings: ["left a"],
  },
  {
    name: "makes no removal that would lose the quorum",
    gossip: [
      node("a"),
      node("b", { status: "leaving" }),
      node("c", { status: "failed" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    findings: ["no_quorum "],
  },
  {
    name: "keeps a failed member",
    gossip: [node("a"), node("b"), node("c", { status: "failed" })],
    members: ABC,
    silent: ["c"],
    expect: "none",
    findings: ["failed c"],
  },
  {
    name: "removes a failed member after the reap time",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "failed", ageMs: 72 * HOUR_MS }),
      node("d"),
    ],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name:
      "measures a member's absence from its start, even after gossip has dropped the member",
    gossip: gossipABD,
    members: ABCD,
    silent: ["c"],
    state: {
      ...INITIAL_RECONCILE_STATE,
      absentSinceMs: new Map([["id-c", NOW_MS - 73 * HOUR_MS]]),
    },
    expect: "remove id-c",
  },
  {
    name: "keeps a member that gossip does not know yet",
    gossip: [node("a"), node("b")],
    members: ABC,
    silent: ["c"],
    expect: "none",
    findings: ["failed c"],
  },
  {
    name:
      "keeps a member that is in contact with the leader, regardless of gossip",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "failed", ageMs: 100 * HOUR_MS }),
    ],
    members: ABC,
    expect: "none",
  },
  {
    name: "updates the address of a member that moved",
    gossip: [node("a"), node("b", { rpcAddress: "b:9" }), node("c")],
    members: ABC,
    silent: ["b"],
    expect: "readdress id-b b:9",
  },
  {
    name: "does not move a member that is connected at its old address",
    gossip: [node("a"), node("b", { rpcAddress: "evil:9" }), node("c")],
    members: ABC,
    getConnectedAddress: { "id-b": "b:1" },
    expect: "none",
  },
  {
    name: "does not move a member that is not connected at the new address",
    gossip: [node("a"), node("b", { rpcAddress: "evil:9" }), node("c")],
    members: ABC,
    silent: ["b"],
    getConnectedAddress: { "id-b": "" },
    expect: "none",
  },
  {
    name: "prefers an address change to a removal",
    gossip: [
      node("a"),
      node("b", { rpcAddress: "b:9" }),
      node("c", { status: "left" }),
    ],
    members: ABC,
    expect: "readdress id-b b:9",
    findings: ["left c"],
  },
  {
    name: "updates the leader's own address",
    gossip: [node("a", { rpcAddress: "a:9" }), node("b"), node("c")],
    members: ABC,
    getConnectedAddress: { "id-a": "" },
    expect: "readdress id-a a:9",
  },
  {
    name: "treats a node ID that returns under a new name as the same member",
    gossip: [node("a"), node("b2", { id: "id-b" }), node("c")],
    members: ABC,
    expect: "readdress id-b b2:1",
  },
  {
    name: "renames a member that returns at its address under a new name",
    gossip: [
      node("a"),
      node("b2", { id: "id-b", rpcAddress: "b:1" }),
      node("c"),
    ],
    members: ABC,
    expect: "readdress id-b b:1",
  },
  {
    name: "adds a wiped node's new ID first if there are few voters",
    gossip: [node("a"), node("b"), node("c", { id: "id-c2" })],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-c2 c c:1",
    findings: ["kept c"],
  },
  {
    name: "removes a wiped node's old ID once the new ID is a voter",
    gossip: [node("a"), node("b"), node("c", { id: "id-c2" })],
    members: [...ABC, member("c", { id: "id-c2" })],
    silent: ["c"],
    silentIds: ["id-c"],
    expect: "remove id-c",
  },
  {
    name: "removes a wiped node's old ID if the new ID is the leader",
    gossip: [node("a"), node("b"), node("c")],
    members: [...ABC, member("a", { id: "id-a0" })],
    silentIds: ["id-a0"],
    expect: "remove id-a0",
  },
  {
    name: "removes a wiped node's old ID first if there are enough voters",
    gossip: [...gossipABD, node("c", { id: "id-c2" })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "does not replace a member with a node of another cluster",
    gossip: [
      node("a"),
      node("b"),
      node("c", { id: "id-c2", clusterId: "c2" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    findings: ["failed c", "other_cluster c"],
  },
  {
    name:
      "keeps a member during the grace period if its name reappears at another address",
    gossip: [...gossipABD, node("c", { id: "id-c2", rpcAddress: "z:1" })],
    members: [...ABCD, member("c", { id: "id-c2", address: "z:1" })],
    silent: ["c"],
    silentIds: ["id-c"],
    expect: "none",
    findings: ["failed c"],
  },
  {
    name:
      "removes a member after the grace period if its name reappears at another address",
    gossip: [...gossipABD, node("c", { id: "id-c2", rpcAddress: "z:1" })],
    members: [...ABCD, member("c", { id: "id-c2", address: "z:1" })],
    silent: ["c"],
    silentIds: ["id-c"],
    state: {
      ...INITIAL_RECONCILE_STATE,
      absentSinceMs: new Map([["id-c", NOW_MS - 30_000]]),
    },
    expect: "remove id-c",
  },
  {
    name: "does not add a node that has not presented a certificate",
    gossip: [node("a"), node("b"), node("ghost1")],
    members: [member("a"), member("b")],
    unauthenticated: ["ghost1"],
    expect: "none",
    findings: ["not_authenticated ghost1"],
  },
  {
    name: "does not add a node again that was removed while alive",
    gossip: gossipABC,
    members: [member("a"), member("b")],
    state: {
      ...INITIAL_RECONCILE_STATE,
      memberIds: new Set(["id-a", "id-b", "id-c"]),
    },
    expect: "none",
    findings: ["expelled c"],
  },
  {
    name: "adds a node at the address of a failed member",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "failed" }),
      node("d", { rpcAddress: "c:1" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-d d c:1",
    findings: ["failed c"],
  },
  {
    name: "reports a node that claims the address of a live member",
    gossip: [node("a"), node("b"), node("d", { rpcAddress: "b:1" })],
    members: [member("a"), member("b")],
    expect: "none",
    findings: ["address_conflict b and d"],
  },
  {
    name: "reports a node that claims the name of a live member",
    gossip: [node("a"), node("b", { id: "id-b2", rpcAddress: "z:1" })],
    members: [member("a"), member("b")],
    expect: "none",
    findings: ["name_conflict b"],
  },
  {
    name: "makes no change for a name that two live nodes claim",
    gossip: [node("a"), node("b", { rpcAddress: "b:9" })],
    members: [member("a"), member("b")],
    conflictedNames: ["b"],
    expect: "none",
    findings: ["name_conflict b"],
  },
  {
    name: "reports a copied data directory and changes neither node",
    gossip: [node("a"), node("b"), node("b2", { id: "id-b" })],
    members: [member("a"), member("b")],
    expect: "none",
    findings: ["id_conflict b and b2"],
  },
  {
    name: "delays adding a flapping node",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    state: {
      ...INITIAL_RECONCILE_STATE,
      changes: new Map([["id-b", { count: 3, lastMs: NOW_MS - 19_000 }]]),
    },
    expect: "none",
  },
  {
    name: "adds a flapping node after the delay",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    state: {
      ...INITIAL_RECONCILE_STATE,
      changes: new Map([["id-b", { count: 3, lastMs: NOW_MS - 20_000 }]]),
    },
    expect: "add_learner id-b b b:1",
  },
];

function toInput(row: Omit<Row, "name" | "expect">): ReconcileInput {
  const silent = new Set(row.silent ?? []);
  const isSilent = ({ id, name }: Member) =>
    row.silentIds?.includes(id) ?? silent.has(name);
  return {
    nodes: row.gossip,
    conflictedNames: new Set(row.conflictedNames ?? []),
    clusterId: "c1",
    featureLevel: { level: 2, version: "0.2.0" },
    peers: {
      // A node has no connection to itself.
      isAuthenticated: (id) =>
        id !== "id-a" &&
        !(row.unauthenticated ?? []).includes(id.replace("id-", "")),
      getConnectedAddress: (id) =>
        row.getConnectedAddress?.[id] ??
          row.gossip.find((it) => it.id === id)?.rpcAddress,
      leftAtMs: (id) =>
        row.gossip.find((it) =>
          it.id === id && !(row.leftByGossipOnly ?? []).includes(it.name) &&
          (it.status === "leaving" || it.status === "left")
        )?.sinceMs,
    },
    raft: {
      id: "id-a",
      role: row.role ?? "leader",
      configuration: makeConfiguration(row.members),
      configurationIndex: logIndex(9),
      commitIndex: logIndex(row.isPending === true ? 8 : 9),
      peers: row.members.filter(({ id }) => id !== "id-a").map((peer) => ({
        id: peer.id,
        state: "replicate",
        matchIndex: logIndex(9),
        silentMs: isSilent(peer) ? row.silentMs ?? 60_000 : 100,
        isHeard: true,
      })),
    },
    nowMs: NOW_MS,
    state: row.state ?? INITIAL_RECONCILE_STATE,
    config: { ...RECONCILE_CONFIG_DEFAULT, leaveGracePeriodMs: 30_000 },
  };
}

function formatChange(change: ReturnType<typeof reconcile>["change"]): string {
  switch (change?.kind) {
    case undefined:
      return "none";
    case "add_learner": {
      const { id, name, address } = change.member;
      return `add_learner ${id} ${name} ${address}`;
    }
    case "readdress":
      return `readdress ${change.id} ${change.address}`;
    default:
      return `${change?.kind} ${change?.id}`;
  }
}

for (const row of ROWS) {
  Deno.test(`reconcile() ${row.name}`, () => {
    const result = reconcile(toInput(row));
    assert.equal(formatChange(result.change), row.expect);
    assert.equal(result.reason === undefined, row.expect === "none");
    assert.deepEqual(
      result.findings.map(({ kind, node }) => `${kind} ${node}`),
      row.findings ?? [],
    );
  });
}

Deno.test("reconcile() neither removes nor replaces a member that may have the only copy", () => {
  const rows = ROWS.filter(({ expect }) => expect.startsWith("remove "));
  assert(rows.length > 3);
  for (const row of rows) {
    const input = toInput(row);
    const decide = (absent: string[]): string => {
      const possibleLoss = { term: 3, timeMs: 0, electionCount: 1, absent };
      const raft = { ...input.raft, possibleLoss };
      return formatChange(reconcile({ ...input, raft }).change);
    };
    const { name } = row.members.find(({ id }) =>
      row.expect === `remove ${id}`
    )!;
    assert.notEqual(decide([name]), row.expect, row.name);
    assert.notEqual(decide([]), row.expect, row.name);
    assert.equal(decide(["another"]), row.expect, row.name);
  }
});

Deno.test("reconcile() tracks how long a member has been absent, also on a follower", () => {
  const failed = node("c", { status: "failed", ageMs: 5_000 });
  const row = { members: ABC, role: "follower" } as const;
  const first = reconcile(
    toInput({ ...row, gossip: [node("a"), node("b"), failed] }),
  );
  assert.deepEqual([...first.state.absentSinceMs], [["id-c", NOW_MS - 5_000]]);
  const { state } = first;
  const forgotten = toInput({ ...row, gossip: gossipABC.slice(0, 2), state });
  assert.deepEqual(
    reconcile(forgotten).state.absentSinceMs,
    state.absentSinceMs,
  );
  const back = toInput({ ...row, gossip: gossipABC, state });
  assert.equal(reconcile(back).state.absentSinceMs.size, 0);
});

Deno.test("reconcile() forgets an expelled node once it leaves gossip", () => {
  const members = ABC.slice(0, 2);
  const state = { ...INITIAL_RECONCILE_STATE, memberIds: new Set(["id-c"]) };
  const out = reconcile(toInput({ members, gossip: gossipABC, state })).state;
  assert.deepEqual([...out.expelled], ["id-c"]);
  const still = reconcile(toInput({ members, gossip: gossipABC, state: out }));
  assert.deepEqual([...still.state.expelled], ["id-c"]);
  const left = [...gossipABC.slice(0, 2), node("c", { status: "left" })];
  const gone = reconcile(toInput({ members, gossip: left, state: out }));
  assert.equal(gone.state.expelled.size, 0);
});

Deno.test("reconcile() does not treat a rolled-back addition as a removal", () => {
  const state = {
    ...INITIAL_RECONCILE_STATE,
    memberIds: new Set(["id-a", "id-b"]),
  };
  const pending = toInput({
    members: ABC,
    gossip: gossipABC,
    isPending: true,
    state,
  });
  const after = reconcile(pending).state;
  const back = toInput({
    members: ABC.slice(0, 2),
    gossip: gossipABC,
    state: after,
  });
  assert.equal(formatChange(reconcile(back).change), "add_learner id-c c c:1");
});

Deno.test("withAcceptedChange() counts additions and moves, not removals", () => {
  const added = withAcceptedChange(INITIAL_RECONCILE_STATE, {
    kind: "add_learner",
    member: { id: "b", name: "b", address: "b:1" },
  }, 10);
  const moved = withAcceptedChange(added, {
    kind: "readdress",
    id: "b",
    address: "b:2",
  }, 20);
  assert.deepEqual([...moved.changes], [["b", { count: 2, lastMs: 20 }]]);
  assert.equal(
    withAcceptedChange(moved, { kind: "remove", id: "b" }, 30),
    moved,
  );
});

Deno.test("reconcile() never loses the quorum for any gossip input", async () => {
  const names = ["a", "b", "c", "d", "e"];
  const views = fc.array(
    fc.record({
      name: fc.constantFrom(...names, "x"),
      id: fc.constantFrom(...names.map((name) => `id-${name}`), "id-x"),
      rpcAddress: fc.constantFrom(...names.map((name) => `${name}:1`)),
      clusterId: fc.constantFrom("", "c1", "c2"),
      status: fc.constantFrom("alive", "leaving", "left", "failed"),
      ageMs: fc.constantFrom(0, 5_000, 80 * HOUR_MS),
    }),
    { maxLength: 8 },
  );
  await fc.assert(
    fc.property(
      views,
      fc.subarray(names, { minLength: 1 }),
      fc.subarray(names),
      (gossip, voters, silent) => {
        const input = toInput({
          gossip: gossip.map(({ name, ageMs, ...rest }) =>
            node(name, { ...rest, ageMs } as Partial<NodeView>)
          ),
          members: ["a", ...voters.filter((name) => name !== "a")]
            .map((name) => member(name)),
          silent,
        });
        const { change } = reconcile(input);
        if (change === undefined) return;
        const isReachable = (id: string) =>
          id === "id-a" || !silent.includes(id.slice(3));
        if (change.kind === "remove") {
          assert.ok(!isReachable(change.id), "a reachable member was removed");
        }
        const { configuration } = input.raft;
        assert.ok(hasQuorum(createVoterSet(configuration, isReachable)));
        const next = applyChange(configuration, change);
        assert.ok(next.ok, JSON.stringify(change));
        assert.ok(hasQuorum(createVoterSet(next.configuration, isReachable)));
      },
    ),
  );
});

Deno.test("reconcile() announces the removal of a member that left only if it will happen", () => {
  const describe = (members: readonly Member[]) => {
    const gossip = members.map(({ name }) =>
      node(name, name === "c" ? { status: "left", ageMs: 1_000 } : {})
    );
    return reconcile(toInput({ gossip, members, silent: ["c"] })).findings[0]
      .text;
  };
  assert.match(
    describe(ABCD),
    /will be removed .* 30 s$/,
  );
  assert.match(
    describe(ABC),
    /stays a voter, because fewer than 3 voters would remain$/,
  );
});

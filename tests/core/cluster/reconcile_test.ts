/**
 * Gossip to membership as a table. A row gives what gossip sees and what Raft
 * knows, and names the one change that follows, if any, and what is reported.
 * Time is 1,000 s; ages are given backwards from there.
 */
import assert from "node:assert/strict";
import type { NodeView } from "../../../core/cluster/node_view.ts";
import { reconcile } from "../../../core/cluster/reconcile.ts";
import {
  NO_MEMORY,
  withChange,
} from "../../../core/cluster/reconcile_memory.ts";
import {
  RECONCILE_CONFIG_DEFAULT,
  type ReconcileInput,
  type ReconcileMemory,
} from "../../../core/cluster/reconcile_types.ts";
import { hasQuorum, voterSet } from "../../../core/cluster/voter_set.ts";
import { logIndex } from "../../../core/ids.ts";
import {
  applyChange,
  makeConfiguration,
  type Member,
} from "../../../core/raft/configuration.ts";
import { fc } from "../../support/property.ts";

const NOW_MS = 1_000_000;
const HOUR_MS = 3_600_000;

/** "b": alive for long, known as b with identity id-b at b:1. */
function node(name: string, over: Partial<NodeView> & { ageMs?: number } = {}) {
  const { ageMs = 60_000, ...rest } = over;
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

function member(name: string, over: Partial<Member> = {}): Member {
  return {
    id: `id-${name}`,
    name,
    address: `${name}:1`,
    role: "voter",
    ...over,
  };
}

interface Row {
  readonly name: string;
  readonly gossip: readonly NodeView[];
  readonly members: readonly Member[];
  /** Names of members that Raft does not hear; node a is this node and leads. */
  readonly silent?: readonly string[];
  /** Where two members have one name, which of them. */
  readonly silentIds?: readonly string[];
  readonly silentMs?: number;
  readonly role?: "leader" | "follower";
  readonly isPending?: boolean;
  readonly conflictedNames?: readonly string[];
  readonly memory?: ReconcileMemory;
  /** Nodes that have shown no certificate. */
  readonly unauthenticated?: readonly string[];
  /** Where links are up, of those that are not where gossip says. */
  readonly linkedAt?: Readonly<Record<string, string>>;
  /** Nodes that did not say themselves that they left. */
  readonly rumoured?: readonly string[];
  readonly expect: string;
  readonly reports?: readonly string[];
}

const ABC = [member("a"), member("b"), member("c")];
const gossipABC = [node("a"), node("b"), node("c")];
/** With one more than may go without anybody's word. */
const ABCD = [...ABC, member("d")];
const gossipABD = [node("a"), node("b"), node("d")];

const ROWS: readonly Row[] = [
  {
    name: "nothing to do when gossip and Raft agree",
    gossip: gossipABC,
    members: ABC,
    expect: "none",
  },
  {
    name: "a new living node becomes a learner",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "a node that is too old is reported, and does not delay a newer one",
    gossip: [
      node("a"),
      node("b", { supportedLevel: 1 }),
      node("c", { supportedLevel: 3 }),
    ],
    members: [member("a")],
    expect: "add_learner id-c c c:1",
    reports: ["too_old b"],
  },
  {
    name: "a member that is too old is reported and stays",
    gossip: [node("a"), node("b", { supportedLevel: 1 }), node("c")],
    members: ABC,
    expect: "none",
    reports: ["too_old b"],
  },
  {
    name: "a node that is too old does not replace the member of its name",
    gossip: [...gossipABD, node("c", { id: "id-old", supportedLevel: 1 })],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    reports: ["failed c", "too_old c"],
  },
  {
    name: "a node that has not joined a cluster yet is taken in",
    gossip: [node("a"), node("b", { clusterId: "" })],
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "of two new nodes one is added at a time",
    gossip: gossipABC,
    members: [member("a")],
    expect: "add_learner id-b b b:1",
  },
  {
    name: "a node that has just come up is not added yet",
    gossip: [node("a"), node("b", { ageMs: 500 })],
    members: [member("a")],
    expect: "none",
  },
  {
    name: "a node without our tags is nobody",
    gossip: [node("a")],
    members: [member("a")],
    expect: "none",
  },
  {
    name: "a node of another cluster is not taken in",
    gossip: [node("a"), node("x", { clusterId: "c2" })],
    members: [member("a")],
    expect: "none",
    reports: ["other_cluster x"],
  },
  {
    name: "a learner is left to Raft, which makes it a voter",
    gossip: gossipABC,
    members: [member("a"), member("b"), member("c", { role: "learner" })],
    expect: "none",
  },
  {
    name:
      "nobody but the leader changes anything (defect 11: no event is lost)",
    gossip: [...gossipABC, node("d")],
    members: ABC,
    role: "follower",
    expect: "none",
  },
  {
    name: "no change while another is under way",
    gossip: [...gossipABC, node("d")],
    members: ABC,
    isPending: true,
    expect: "none",
  },
  {
    name: "no change without a quorum",
    gossip: [node("a"), node("b", { status: "left" }), node("c")],
    members: ABC,
    silent: ["b", "c"],
    expect: "none",
    reports: ["no_quorum "],
  },
  {
    name: "a member that left is removed",
    gossip: [...gossipABD, node("c", { status: "left" })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "a member that left a moment ago stays, as it may only restart",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 29_999 })],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    reports: ["left c"],
  },
  {
    name: "a member that left 30 s ago is removed",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 30_000 })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "a voter that left stays where fewer than three would be left",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: HOUR_MS }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    reports: ["kept c"],
  },
  {
    name: "a learner that left is removed from any cluster",
    gossip: [node("a"), node("b", { status: "left", ageMs: HOUR_MS })],
    members: [member("a"), member("b", { role: "learner" })],
    silent: ["b"],
    expect: "remove id-b",
  },
  {
    name:
      "a voter that left stays where the rest is no majority of the largest",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    memory: { ...NO_MEMORY, largestVoterCount: 6 },
    expect: "none",
    reports: ["kept c"],
  },
  {
    name: "a member that Raft hears is not removed as one that left",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    expect: "none",
    reports: ["left c"],
  },
  {
    name: "nor one that Raft has missed for a moment only",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    silentMs: 9_000,
    expect: "none",
    reports: ["left c"],
  },
  {
    name: "one that left is not removed while another has just stopped",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: HOUR_MS }),
      node("d", { status: "leaving", ageMs: 800 }),
    ],
    members: ABCD,
    silent: ["c"],
    expect: "none",
    reports: ["no_quorum "],
  },
  {
    name: "a leave of one that gossip has missed for long begins then",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 1_000 })],
    members: ABCD,
    silent: ["c"],
    memory: {
      ...NO_MEMORY,
      goneSinceMs: new Map([["id-c", NOW_MS - 10 * HOUR_MS]]),
    },
    expect: "none",
    reports: ["left c"],
  },
  {
    name: "a leave that gossip alone tells is a failure",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 71 * HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    rumoured: ["c"],
    expect: "none",
    reports: ["failed c"],
  },
  {
    name: "and ends as one",
    gossip: [...gossipABD, node("c", { status: "left", ageMs: 72 * HOUR_MS })],
    members: ABCD,
    silent: ["c"],
    rumoured: ["c"],
    expect: "remove id-c",
  },
  {
    name: "a member that left and came back is a voter as before",
    gossip: [node("a"), node("b"), node("c", { ageMs: 100 })],
    members: ABC,
    memory: {
      ...NO_MEMORY,
      goneSinceMs: new Map([["id-c", NOW_MS - 40_000]]),
    },
    expect: "none",
  },
  {
    name: "all the others leave, to restart: nobody is removed",
    gossip: [
      node("a"),
      node("b", { status: "leaving", ageMs: 100 }),
      node("c", { status: "left", ageMs: 2_000 }),
    ],
    members: ABC,
    expect: "none",
    reports: ["no_quorum "],
  },
  {
    name: "a leader that leaves does not remove itself",
    gossip: [node("a", { status: "leaving" }), node("b"), node("c")],
    members: ABC,
    expect: "none",
    reports: ["left a"],
  },
  {
    name: "one whose address another shows stays, and the other joins",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "left", ageMs: 2_000 }),
      node("d", { rpcAddress: "c:1" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-d d c:1",
    reports: ["left c"],
  },
  {
    name: "the last voter stays, also when it leaves",
    gossip: [node("a", { status: "leaving" })],
    members: [member("a")],
    expect: "none",
    reports: ["left a"],
  },
  {
    name: "a removal that would cost the quorum is not made",
    gossip: [
      node("a"),
      node("b", { status: "leaving" }),
      node("c", { status: "failed" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    reports: ["no_quorum "],
  },
  {
    name: "a failed member stays (defect 11)",
    gossip: [node("a"), node("b"), node("c", { status: "failed" })],
    members: ABC,
    silent: ["c"],
    expect: "none",
    reports: ["failed c"],
  },
  {
    name: "a failed member is removed after the reap time",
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
      "one that gossip has forgotten is reaped from when it was missed first",
    gossip: gossipABD,
    members: ABCD,
    silent: ["c"],
    memory: {
      ...NO_MEMORY,
      goneSinceMs: new Map([["id-c", NOW_MS - 73 * HOUR_MS]]),
    },
    expect: "remove id-c",
  },
  {
    name: "one that gossip does not know yet is not reaped",
    gossip: [node("a"), node("b")],
    members: ABC,
    silent: ["c"],
    expect: "none",
    reports: ["failed c"],
  },
  {
    name: "a member that Raft hears is not gone, whatever gossip says",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "failed", ageMs: 100 * HOUR_MS }),
    ],
    members: ABC,
    expect: "none",
  },
  {
    name: "a member at a new address is readdressed",
    gossip: [node("a"), node("b", { rpcAddress: "b:9" }), node("c")],
    members: ABC,
    silent: ["b"],
    expect: "readdress id-b b:9",
  },
  {
    name: "a member that a link reaches is not readdressed by gossip's word",
    gossip: [node("a"), node("b", { rpcAddress: "evil:9" }), node("c")],
    members: ABC,
    linkedAt: { "id-b": "b:1" },
    expect: "none",
  },
  {
    name: "nor one that no link reaches at the new address",
    gossip: [node("a"), node("b", { rpcAddress: "evil:9" }), node("c")],
    members: ABC,
    silent: ["b"],
    linkedAt: { "id-b": "" },
    expect: "none",
  },
  {
    name: "a move is made before a removal",
    gossip: [
      node("a"),
      node("b", { rpcAddress: "b:9" }),
      node("c", { status: "left" }),
    ],
    members: ABC,
    expect: "readdress id-b b:9",
    reports: ["left c"],
  },
  {
    name: "a leader at a new address readdresses itself",
    gossip: [node("a", { rpcAddress: "a:9" }), node("b"), node("c")],
    members: ABC,
    linkedAt: { "id-a": "" },
    expect: "readdress id-a a:9",
  },
  {
    name: "an identity that comes back under a new name is the same member",
    gossip: [node("a"), node("b2", { id: "id-b" }), node("c")],
    members: ABC,
    expect: "readdress id-b b2:1",
  },
  {
    name: "a member that returns at its address under a new name is renamed",
    gossip: [
      node("a"),
      node("b2", { id: "id-b", rpcAddress: "b:1" }),
      node("c"),
    ],
    members: ABC,
    expect: "readdress id-b b:1",
  },
  {
    name: "a wiped node's new identity is added first where voters are few",
    gossip: [node("a"), node("b"), node("c", { id: "id-c2" })],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-c2 c c:1",
    reports: ["kept c"],
  },
  {
    name: "and when it votes, the old one is removed",
    gossip: [node("a"), node("b"), node("c", { id: "id-c2" })],
    members: [...ABC, member("c", { id: "id-c2" })],
    silent: ["c"],
    silentIds: ["id-c"],
    expect: "remove id-c",
  },
  {
    name: "a wiped node's old identity is removed first where they are many",
    gossip: [...gossipABD, node("c", { id: "id-c2" })],
    members: ABCD,
    silent: ["c"],
    expect: "remove id-c",
  },
  {
    name: "a node of another cluster is nobody's heir",
    gossip: [
      node("a"),
      node("b"),
      node("c", { id: "id-c2", clusterId: "c2" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "none",
    reports: ["failed c", "other_cluster c"],
  },
  {
    name: "a name that comes back elsewhere costs nobody a vote at once",
    gossip: [...gossipABD, node("c", { id: "id-c2", rpcAddress: "z:1" })],
    members: [...ABCD, member("c", { id: "id-c2", address: "z:1" })],
    silent: ["c"],
    silentIds: ["id-c"],
    expect: "none",
    reports: ["failed c"],
  },
  {
    name: "but after the grace",
    gossip: [...gossipABD, node("c", { id: "id-c2", rpcAddress: "z:1" })],
    members: [...ABCD, member("c", { id: "id-c2", address: "z:1" })],
    silent: ["c"],
    silentIds: ["id-c"],
    memory: {
      ...NO_MEMORY,
      goneSinceMs: new Map([["id-c", NOW_MS - 30_000]]),
    },
    expect: "remove id-c",
  },
  {
    name: "a node that has shown no certificate is not taken in",
    gossip: [node("a"), node("b"), node("ghost1")],
    members: [member("a"), member("b")],
    unauthenticated: ["ghost1"],
    expect: "none",
    reports: ["not_authenticated ghost1"],
  },
  {
    name: "a node that was removed while it lived is not taken in again",
    gossip: gossipABC,
    members: [member("a"), member("b")],
    memory: { ...NO_MEMORY, memberIds: new Set(["id-a", "id-b", "id-c"]) },
    expect: "none",
    reports: ["expelled c"],
  },
  {
    name:
      "another node at a stale member's address is taken in all the same (defect 12)",
    gossip: [
      node("a"),
      node("b"),
      node("c", { status: "failed" }),
      node("d", { rpcAddress: "c:1" }),
    ],
    members: ABC,
    silent: ["c"],
    expect: "add_learner id-d d c:1",
    reports: ["failed c"],
  },
  {
    name: "a member that lives is not pushed out of its address",
    gossip: [node("a"), node("b"), node("d", { rpcAddress: "b:1" })],
    members: [member("a"), member("b")],
    expect: "none",
    reports: ["address_conflict b and d"],
  },
  {
    name: "a second node with the name of a living member is reported",
    gossip: [node("a"), node("b", { id: "id-b2", rpcAddress: "z:1" })],
    members: [member("a"), member("b")],
    expect: "none",
    reports: ["name_conflict b"],
  },
  {
    name: "nothing is changed about a name that two living nodes claim",
    gossip: [node("a"), node("b", { rpcAddress: "b:9" })],
    members: [member("a"), member("b")],
    conflictedNames: ["b"],
    expect: "none",
    reports: ["name_conflict b"],
  },
  {
    name: "a copied data directory is reported, and neither copy is touched",
    gossip: [node("a"), node("b"), node("b2", { id: "id-b" })],
    members: [member("a"), member("b")],
    expect: "none",
    reports: ["id_conflict b and b2"],
  },
  {
    name: "a node that comes and goes waits before it is added again",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    memory: {
      ...NO_MEMORY,
      changes: new Map([["id-b", { count: 3, lastMs: NOW_MS - 19_000 }]]),
    },
    expect: "none",
  },
  {
    name: "and is added when it has waited",
    gossip: [node("a"), node("b")],
    members: [member("a")],
    memory: {
      ...NO_MEMORY,
      changes: new Map([["id-b", { count: 3, lastMs: NOW_MS - 20_000 }]]),
    },
    expect: "add_learner id-b b b:1",
  },
];

function inputOf(row: Omit<Row, "name" | "expect">): ReconcileInput {
  const silent = new Set(row.silent ?? []);
  const isSilent = ({ id, name }: Member) =>
    row.silentIds?.includes(id) ?? silent.has(name);
  return {
    nodes: row.gossip,
    conflictedNames: new Set(row.conflictedNames ?? []),
    clusterId: "c1",
    featureLevel: { level: 2, version: "0.2.0" },
    peers: {
      isAuthenticated: (id) =>
        !(row.unauthenticated ?? []).includes(id.replace("id-", "")),
      linkedAt: (id) =>
        row.linkedAt?.[id] ??
          row.gossip.find((it) => it.id === id)?.rpcAddress,
      leftMs: (id) =>
        row.gossip.find((it) =>
          it.id === id && !(row.rumoured ?? []).includes(it.name) &&
          (it.status === "leaving" || it.status === "left")
        )?.sinceMs,
    },
    raft: {
      id: "id-a",
      role: row.role ?? "leader",
      configuration: makeConfiguration(row.members),
      configurationIndex: logIndex(9),
      commitIndex: logIndex(row.isPending === true ? 8 : 9),
      peers: row.members.filter(({ id }) => id !== "id-a").map((one) => ({
        id: one.id,
        state: "replicate",
        matchIndex: logIndex(9),
        silentMs: isSilent(one) ? row.silentMs ?? 60_000 : 100,
        isHeard: true,
      })),
    },
    nowMs: NOW_MS,
    memory: row.memory ?? NO_MEMORY,
    config: { ...RECONCILE_CONFIG_DEFAULT, leftGraceMs: 30_000 },
  };
}

function inWords(change: ReturnType<typeof reconcile>["change"]): string {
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
  Deno.test(`reconcile(): ${row.name}`, () => {
    const result = reconcile(inputOf(row));
    assert.equal(inWords(result.change), row.expect);
    assert.equal(result.reason === undefined, row.expect === "none");
    assert.deepEqual(
      result.findings.map(({ kind, node }) => `${kind} ${node}`),
      row.reports ?? [],
    );
  });
}

Deno.test("reconcile() remembers since when a member is gone, on every node", () => {
  const failed = node("c", { status: "failed", ageMs: 5_000 });
  const row = { members: ABC, role: "follower" } as const;
  const first = reconcile(
    inputOf({ ...row, gossip: [node("a"), node("b"), failed] }),
  );
  assert.deepEqual([...first.memory.goneSinceMs], [["id-c", NOW_MS - 5_000]]);
  const { memory } = first;
  const forgotten = inputOf({ ...row, gossip: gossipABC.slice(0, 2), memory });
  assert.deepEqual(reconcile(forgotten).memory.goneSinceMs, memory.goneSinceMs);
  const back = inputOf({ ...row, gossip: gossipABC, memory });
  assert.equal(reconcile(back).memory.goneSinceMs.size, 0);
});

Deno.test("reconcile() forgets whom it put out when it leaves gossip", () => {
  const members = ABC.slice(0, 2);
  const memory = { ...NO_MEMORY, memberIds: new Set(["id-c"]) };
  const out = reconcile(inputOf({ members, gossip: gossipABC, memory })).memory;
  assert.deepEqual([...out.expelled], ["id-c"]);
  const still = reconcile(inputOf({ members, gossip: gossipABC, memory: out }));
  assert.deepEqual([...still.memory.expelled], ["id-c"]);
  const left = [...gossipABC.slice(0, 2), node("c", { status: "left" })];
  const gone = reconcile(inputOf({ members, gossip: left, memory: out }));
  assert.equal(gone.memory.expelled.size, 0);
});

Deno.test("reconcile() takes a learner that was rolled back for no removal", () => {
  const memory = { ...NO_MEMORY, memberIds: new Set(["id-a", "id-b"]) };
  const pending = inputOf({
    members: ABC,
    gossip: gossipABC,
    isPending: true,
    memory,
  });
  const after = reconcile(pending).memory;
  const back = inputOf({
    members: ABC.slice(0, 2),
    gossip: gossipABC,
    memory: after,
  });
  assert.equal(inWords(reconcile(back).change), "add_learner id-c c c:1");
});

Deno.test("withChange() counts additions and moves, not removals", () => {
  const added = withChange(NO_MEMORY, {
    kind: "add_learner",
    member: { id: "b", name: "b", address: "b:1" },
  }, 10);
  const moved = withChange(added, {
    kind: "readdress",
    id: "b",
    address: "b:2",
  }, 20);
  assert.deepEqual([...moved.changes], [["b", { count: 2, lastMs: 20 }]]);
  assert.equal(withChange(moved, { kind: "remove", id: "b" }, 30), moved);
});

Deno.test("reconcile() never takes the quorum away, whatever gossip says", () => {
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
  fc.assert(
    fc.property(
      views,
      fc.subarray(names, { minLength: 1 }),
      fc.subarray(names),
      (gossip, voters, silent) => {
        const input = inputOf({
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
          assert.ok(!isReachable(change.id), "whom Raft hears is removed");
        }
        const { configuration } = input.raft;
        assert.ok(hasQuorum(voterSet(configuration, isReachable)));
        const next = applyChange(configuration, change);
        assert.ok(next.ok, JSON.stringify(change));
        assert.ok(hasQuorum(voterSet(next.configuration, isReachable)));
      },
    ),
  );
});

/** Tests the plans for removing and stopping a member. */
import assert from "node:assert/strict";
import {
  findRemovalTarget,
  planRemoval,
  planStop,
  rejectUnsafeStop,
} from "../../../core/membership/removal.ts";
import { formatRejection } from "../../../core/cluster/retention/plan.ts";
import type { LeaderView } from "../../../core/cluster/voter_set.ts";
import { logIndex } from "../../../core/ids.ts";
import {
  makeConfiguration,
  type Member,
} from "../../../core/raft/configuration.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const NO_NODES: ReadonlySet<string> = new Set();

function member(name: string, role: Member["role"] = "voter"): Member {
  return { id: `id-${name}`, name, address: `${name}:1`, role };
}

/**
 * Returns the status of leader a. Members written in upper case are
 * unreachable.
 */
function leader(text: string, pending: "pending" | "" = ""): LeaderView {
  const names = text.split(" ");
  const members = names.map((name) => member(name.toLowerCase()));
  return {
    id: "id-a",
    configuration: makeConfiguration(members),
    configurationIndex: logIndex(5),
    commitIndex: logIndex(pending === "pending" ? 4 : 5),
    peers: names.slice(1).map((name) => ({
      id: `id-${name.toLowerCase()}`,
      state: "replicate",
      matchIndex: logIndex(5),
      silentMs: name === name.toUpperCase() ? 9_000 : 10,
      isHeard: true,
    })),
  };
}

function summarizePlan(
  view: LeaderView,
  name: string,
  { leaving = "", living = "removed" as "removed" | "refused" } = {},
): string {
  const gossip = {
    leaving: new Set(
      leaving.split(" ").map((leavingName) => `id-${leavingName}`),
    ),
  };
  const plan = planRemoval(view, member(name), { gossip, living });
  const { before, after } = plan.voters;
  const sets = [before, after].map((
    { voters, quorum, reachable, faultToleranceLeft },
  ) =>
    `${reachable}/${voters.length} need ${quorum} left ${faultToleranceLeft}`
  );
  return `${sets.join(" -> ")}: ${plan.rejection?.reason ?? "ok"}`;
}

const ROWS: readonly [name: string, actual: () => string, expected: string][] =
  [
    [
      "allows removing a failed voter out of three",
      () => summarizePlan(leader("a b C"), "c"),
      "2/3 need 2 left 0 -> 2/2 need 2 left 0: ok",
    ],
    [
      "allows removing a live voter out of three",
      () => summarizePlan(leader("a b c"), "c"),
      "3/3 need 2 left 1 -> 2/2 need 2 left 0: ok",
    ],
    [
      "rejects removing a live voter if another has failed",
      () => summarizePlan(leader("a b C"), "b"),
      "2/3 need 2 left 0 -> 1/2 need 2 left -1: would_cost_quorum",
    ],
    [
      "rejects removing a live voter if the caller requires it to be stopped",
      () => summarizePlan(leader("a b c"), "c", { living: "refused" }),
      "3/3 need 2 left 1 -> 2/2 need 2 left 0: is_alive",
    ],
    [
      "does not treat a leaving member as alive",
      () =>
        summarizePlan(leader("a b c"), "c", {
          leaving: "c",
          living: "refused",
        }),
      "2/3 need 2 left 0 -> 2/2 need 2 left 0: ok",
    ],
    [
      "does not count leaving members toward the quorum",
      () => summarizePlan(leader("a b c d E"), "e", { leaving: "c d" }),
      "2/5 need 3 left -1 -> 2/4 need 3 left -1: no_quorum",
    ],
    [
      "rejects any removal without a quorum",
      () => summarizePlan(leader("a B C"), "c"),
      "1/3 need 2 left -1 -> 1/2 need 2 left -1: no_quorum",
    ],
    [
      "rejects removing the only voter",
      () => summarizePlan(leader("a"), "a"),
      "1/1 need 1 left 0 -> 1/1 need 1 left 0: last_voter",
    ],
    [
      "rejects a removal while another change is pending",
      () => summarizePlan(leader("a b c", "pending"), "c"),
      "3/3 need 2 left 1 -> 2/2 need 2 left 0: change_pending",
    ],
  ];

for (const [name, actual, expected] of ROWS) {
  Deno.test(`planRemoval() ${name}`, () => assert.equal(actual(), expected));
}

Deno.test("planRemoval() explains why the quorum would be lost", () => {
  const gossip = { leaving: NO_NODES };
  const plan = planRemoval(leader("a b C"), member("b"), {
    gossip,
    living: "refused",
  });
  assertText("a removal that would lose the quorum", formatRejection(plan));
});

Deno.test("planRemoval() does not count members that the leader has not heard from", () => {
  const view = leader("a b c");
  const peers = view.peers.map((peer) => ({ ...peer, isHeard: false }));
  const plan = summarizePlan({ ...view, peers }, "c");
  assert.match(plan, /^1\/3 .* no_quorum$/);
});

Deno.test("planRemoval() suggests stopping a live member first", () => {
  const options = {
    gossip: { leaving: NO_NODES },
    living: "refused",
  } as const;
  const message = (name: string) => {
    const plan = planRemoval(leader("a b c"), member(name), options);
    return formatRejection(plan);
  };
  assertText("the removal of a live follower", message("c"));
  assertText("the removal of a live leader", message("a"));
});

Deno.test("planStop() reports the remaining voters and whether writes stop", () => {
  const stop = (reachable: string) => {
    const { configuration } = leader("a b c");
    const { voters: { after }, remarks } = planStop(
      configuration,
      member("b"),
      (id) => reachable.includes(id.slice(3)),
    );
    return [after.reachable, after.faultToleranceLeft, ...remarks];
  };
  assert.deepEqual(stop("abc"), [2, 0]);
  assert.deepEqual(stop("ab"), [
    1,
    -1,
    "writes stop while b is down: only 1 of 3 voters can be reached and 2 are needed",
  ]);
});

Deno.test("rejectUnsafeStop() rejects a stop that endangers the majority", () => {
  const rows = [
    { voters: "a", isRejected: false },
    { voters: "a b", isRejected: true },
    { voters: "a b c", isRejected: false },
    { voters: "a b C", isRejected: true },
    { voters: "a b c", drained: "a", isRejected: false },
    { voters: "a b c", drained: "b", isRejected: true },
    { voters: "a b c d E", isRejected: false },
    { voters: "a b c d e", drained: "b", isRejected: false },
    { voters: "a b c d E", drained: "b", isRejected: true },
    { voters: "a B C", stopped: member("l", "learner"), isRejected: false },
  ];
  for (const row of rows) {
    const { voters, drained, stopped = member("a"), isRejected } = row;
    const plan = planStop(
      leader(voters).configuration,
      stopped,
      (id) => voters.includes(id.slice(3)),
    );
    const { rejection } = rejectUnsafeStop(plan, {
      stoppedId: stopped.id,
      drainedIds: new Set(drained ? [`id-${drained}`] : []),
    });
    const expected = isRejected ? "would_cost_quorum" : undefined;
    assert.equal(rejection?.reason, expected, JSON.stringify(row));
  }
});

Deno.test("findRemovalTarget() accepts an ID or a name, and reports an ambiguous name", () => {
  const configuration = makeConfiguration([
    member("a"),
    { ...member("b"), id: "id-b1" },
    { ...member("b"), id: "id-b2" },
  ]);
  assert.equal(findRemovalTarget(configuration, "a").kind, "found");
  assert.equal(findRemovalTarget(configuration, "id-b2").kind, "found");
  assert.equal(findRemovalTarget(configuration, "z").kind, "unknown");
  assert.deepEqual(findRemovalTarget(configuration, "b"), {
    kind: "ambiguous",
    ids: ["id-b1", "id-b2"],
  });
});

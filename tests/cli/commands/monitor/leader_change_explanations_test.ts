/** Tests how explain() reports the leader changes that the remaining events show only in part. */
import assert from "node:assert/strict";
import { explain } from "../../../../cli/commands/monitor/explanations.ts";
import { openTranscript } from "../../../support/texts.ts";
import type { Line, Started } from "./synthetic_events.ts";

const assertText = openTranscript(import.meta.url);

/** Returns the explanations of leader changes after an election that only its winner a remembers. */
function explainChanges(lines: readonly Line[], started: Started) {
  const first: Line = [0, "a", "leader changed", { leader: "a", term: 1 }];
  const events = [first, ...lines].map(([atS, node, message, fields = {}]) => (
    { timeMs: atS * 1_000, node, message, fields }
  ));
  const startedMs = new Map(
    Object.entries(started).map(([node, atS]) => [node, atS * 1_000]),
  );
  return explain({ events, startedMs })
    .filter(({ incident }) => /leader|leads|over|elected/.test(incident));
}

const RESUMED_LEADER: readonly Line[] = [
  [40, "a", "the process stood still", { took_ms: 30_000 }],
  [40.1, "a", "stepped down", { reason: "higher_term" }],
];

Deno.test("explain() does not date an election by the time at which a paused node learned of it", () => {
  const [change] = explainChanges([
    ...RESUMED_LEADER,
    [40.2, "a", "leader changed", { leader: "b", term: 2 }],
  ], { a: -1, b: 50, c: 60 });
  assertText(
    "an election of which a paused node learned late",
    change.incident,
  );
  assert.match(change.cause, /^the process of a stalled/);
});

Deno.test("explain() names no predecessor if the events of the terms in between are lost", () => {
  const changes = explainChanges([
    [30, "c", "standing for election", { term: 3, reason: "no leader" }],
    [30.1, "c", "leader changed", { leader: "c", term: 4 }],
    ...RESUMED_LEADER,
    [40.2, "a", "leader changed", { leader: "c", term: 4 }],
  ], { a: -1, b: 20, c: 29 });
  assert.deepEqual(changes.map(({ incident }) => incident), [
    "c was elected (term 4)",
  ]);
  assert.ok(changes[0].isCauseUnknown);
});

Deno.test("explain() reports an election that its winner has logged while another node was isolated", () => {
  const explainUntil = (...lines: Line[]) =>
    explainChanges([
      [10, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
      [30, "b", "leader changed", { leader: "b", term: 3 }],
      ...lines,
    ], { a: -1, b: 29, c: 50 }).map(({ incident }) => incident);
  assert.deepEqual(
    explainUntil([45, "a", "leader changed", { leader: "b", term: 3 }]),
    ["a knew no leader for 35 s", "b was elected (term 3)"],
  );
  assert.equal(explainUntil()[0], "a knew no leader for at least 20 s");
});

Deno.test("explain() infers no cause from a term that a paused node reported after the next election", () => {
  const [election] = explainChanges([
    [30, "b", "leader changed", { leader: "b", term: 3 }],
    ...RESUMED_LEADER,
    [40.2, "a", "leader changed", { leader: "b", term: 2 }],
  ], { a: -1, b: 29, c: 35 });
  assert.equal(election.incident, "b was elected (term 3)");
  assert.ok(election.isCauseUnknown);
});

Deno.test("explain() does not take old gossip about a shutdown for the cause of an election", () => {
  const [election] = explainChanges([
    [10, "b", "the process stood still", { took_ms: 30_000 }],
    [10.2, "b", "member leave", { member: "a" }],
    [10.3, "b", "member join", { member: "a" }],
    [29, "a", "stepped down", { reason: "quorum_lost" }],
    [30, "b", "leader changed", { leader: "b", term: 2 }],
  ], { a: -1, b: -30, c: -1 });
  assert.match(election.cause, /^a was running/);
});

Deno.test("explain() lists the first election in the log lines, unless it has formed the cluster", () => {
  const list = (...lines: Line[]) => {
    const events = lines.map(([atS, node, message, fields = {}]) => (
      { timeMs: atS * 1_000, node, message, fields }
    ));
    return explain({ events, startedMs: new Map() })
      .map(({ incident, cause }) => `${incident}: ${cause}`).join("\n");
  };
  const start = (node: string, lastIndex: number): Line => [
    1,
    node,
    "opened log",
    { node_id: `id of ${node}`, last_index: lastIndex },
  ];
  const learn = (node: string): Line => [
    2,
    node,
    "leader changed",
    { leader: "b", term: 10 },
  ];
  assertText(
    "the first election after a start",
    list(start("a", 90), start("b", 90), learn("a"), learn("b")),
  );
  assert.match(list(learn("b")), /^b was elected \(term 10\): .* reach back/);
  assert.equal(list(start("b", 0), learn("b")), "");
  // A follower also logs a leader that was elected long ago.
  assert.doesNotMatch(list(start("a", 90), learn("a")), /elected/);
});

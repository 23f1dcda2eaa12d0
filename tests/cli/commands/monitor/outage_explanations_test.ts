/** Tests how explain() reports the outages of nodes, on synthetic log events. */
import assert from "node:assert/strict";
import { explain } from "../../../../cli/commands/monitor/explanations.ts";
import { openTranscript } from "../../../support/texts.ts";
import {
  explainAfterFirstElection,
  type Line,
  REFUSED,
  type Started,
} from "./synthetic_events.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("explain() does not take the view of an isolated node for outages of the others", () => {
  const explanations = explainAfterFirstElection([
    [10, "a", "member failed", { member: "c" }],
    [10, "b", "member failed", { member: "c" }],
    [11, "c", "member failed", { member: "a" }],
    [40, "a", "member join", { member: "c" }],
    [40, "c", "member join", { member: "a" }],
  ], { a: -1, b: -1, c: -1 });
  assert.deepEqual(explanations.map(({ incident }) => incident), [
    "c was unreachable for at least 30 s",
    "c could not reach a for at least 29 s",
  ]);
});

Deno.test("explain() blames no node if all nodes have lost each other", () => {
  const pairs = ["ab", "ac", "ba", "bc", "ca", "cb"];
  const explanations = explainAfterFirstElection([
    ...pairs.map(([node, member]) => [10, node, "member failed", { member }]),
    ...pairs.map(([node, member]) => [40, node, "member join", { member }]),
  ], { a: -1, b: -1, c: -1 });
  assertText(
    "nodes that have all lost each other",
    explanations.map(({ incident }) => incident).sort(),
  );
});

Deno.test("explain() does not trust one report about a node whose own log is unavailable", () => {
  const [outage] = explainAfterFirstElection([
    [11, "c", "member failed", { member: "b" }],
    [40, "c", "member join", { member: "b" }],
  ], { a: -1, c: -1 });
  assert.equal(outage.incident, "c could not reach b for at least 29 s");
});

Deno.test("explain() does not take the report of a resumed node for an outage", () => {
  const explainReport = (endS: number) =>
    explainAfterFirstElection([
      [11, "c", "member failed", { member: "b" }],
      [endS, "c", "member join", { member: "b" }],
    ], { a: -1, b: 100, c: -1 }).map(({ incident }) => incident);
  assert.deepEqual(explainReport(11.1), []);
  assert.deepEqual(explainReport(20), ["c could not reach b for at least 9 s"]);
});

Deno.test("explain() names a stall as the cause of an outage", () => {
  const [outage] = explainAfterFirstElection([
    [10, "a", "member failed", { member: "c" }],
    [10, "b", "member failed", { member: "c" }],
    [39, "c", "the process stood still", { took_ms: 34_000 }],
    [40, "a", "member join", { member: "c" }],
  ], { a: -1, b: -1, c: -1 });
  assert.match(outage.cause, /stalled .* 34 s/);
});

Deno.test("explain() lists the graceful stop of a follower", () => {
  const stop: Line[] = [
    [10, "a", "member leave", { member: "c" }],
    [10.1, "b", "member leave", { member: "c" }],
  ];
  const describe = (lines: Line[], started: Started) =>
    explainAfterFirstElection(lines, started).map((it) =>
      `${it.incident}: ${it.cause}`
    );
  assertText("a stopped follower", describe(stop, { a: -1, b: -1 }));
  const restart: Line[] = [...stop, [40, "a", "member join", { member: "c" }]];
  assertText(
    "a restarted follower",
    describe(restart, { a: -1, b: -1, c: 39 }),
  );
});

Deno.test("explain() does not take a refuted report of a failure for an outage", () => {
  const lines: Line[] = [
    [50, "b", "member failed", { member: "c" }],
    [50.002, "a", "member failed", { member: "c" }],
    [50.008, "b", "member join", { member: "c" }],
  ];
  const events = lines.map(([atS, node, message, fields = {}]) => (
    { timeMs: atS * 1_000, node, message, fields }
  ));
  const startedMs = new Map([["a", 0], ["b", 0], ["c", 0]]);
  assertText(
    "a refuted failure",
    explain({ events, startedMs }).map(({ incident }) => incident),
  );
});

Deno.test("explain() does not date an outage from the earlier report of an isolated node", () => {
  const describe = (message: string) =>
    explainAfterFirstElection([
      [10, "a", "member failed", { member: "c" }],
      [11, "c", "member failed", { member: "b" }],
      [25, "a", "no link to peer", { ...REFUSED, peer: "b" }],
      [30, "a", message, { member: "b" }],
      [50, "a", "member join", { member: "b" }],
      [60, "a", "member join", { member: "c" }],
    ], { a: -1, b: 49, c: -1 }).slice(1).map((it) =>
      `${it.timeMs / 1_000} ${it.incident}: ${it.cause}`
    );
  assertText("an isolation, then a shutdown", describe("member leave"));
  assertText("an isolation, then a crash", describe("member failed"));
});

Deno.test("explain() does not take a node's isolation for the outage of one that restarts meanwhile", () => {
  const explanations = explainAfterFirstElection([
    [10, "a", "member failed", { member: "c" }],
    [11, "c", "member failed", { member: "b" }],
    [600, "a", "member join", { member: "c" }],
    [600, "c", "member join", { member: "b" }],
  ], { a: -1, b: 300, c: -1 });
  assert.equal(
    explanations.at(-1).incident,
    "c could not reach b for at least 9 min",
  );
});

Deno.test("explain() does not take a restart during a partition for a crash", () => {
  const findCause = (...lines: Line[]) =>
    explainAfterFirstElection([
      ...lines,
      [15, "a", "member failed", { member: "c" }],
      [15, "b", "member failed", { member: "c" }],
      [40, "a", "member join", { member: "c" }],
    ], { a: -1, b: -1, c: 30 })[0].cause;
  const refusal = { ...REFUSED, peer: "c" };
  assert.match(findCause(), /restarted.* cut off/);
  assert.match(
    findCause([10, "a", "no link to peer", refusal]),
    /without a shutdown/,
  );
  // The port is also closed while a node that was cut off restarts.
  assert.match(findCause([29, "a", "no link to peer", refusal]), /cut off/);
});

Deno.test("explain() does not take the gossip that a resumed node catches up on for an outage", () => {
  const explanations = explainAfterFirstElection([
    [40, "c", "the process stood still", { took_ms: 30_000 }],
    [40.2, "c", "member leave", { member: "b" }],
    [40.3, "c", "member join", { member: "b" }],
  ], { a: -1, b: 33, c: -1 });
  assert.deepEqual(explanations.map(({ incident }) => incident), [
    "c stalled for at least 30 s",
  ]);
});

Deno.test("explain() counts a departure from an earlier term, and a replacement that waited for a leader", () => {
  const explanations = explainAfterFirstElection([
    [43, "b", "member leave", { member: "c" }],
    [50, "b", "leader changed", { leader: "b", term: 2 }],
    [51, "b", "member leave", { member: "a" }],
    [53, "b", "stepped down", { reason: "quorum_lost", term: 2 }],
    [55, "b", "member join", { member: "c" }],
    [68, "b", "member join", { member: "a" }],
    [69, "b", "leader changed", { leader: "b", term: 3 }],
    [69.1, "b", "members changed", { members: "c, c (learner), a, b" }],
  ], { a: 155, b: -1, c: 155 });
  const text = explanations.map((it) => `${it.incident}: ${it.cause}`).join(
    "\n",
  );
  assert.match(
    text,
    /no leader for 16 s: c and a .*shut down: b .*majority/,
  );
  assert.match(text, /elected again \(term 3\): c and a were shut down/);
  assert.match(
    text,
    /^c was .*: it stopped.* empty/m,
  );
});

Deno.test("explain() lists a restart that no other node has reported as an outage", () => {
  const list = (...lines: Line[]) =>
    explainAfterFirstElection(lines, { a: -1, b: -1, c: 52 })
      .map(({ incident }) => incident);
  const start = (lastIndex: number): Line => [
    53,
    "c",
    "opened log",
    { node_id: "id of c", last_index: lastIndex },
  ];
  assert.deepEqual(list(start(7)), ["c was restarted"]);
  assert.deepEqual(list(start(0)), []);
  const leave = (
    atS: number,
  ): Line => [atS, "a", "member leave", { member: "c" }];
  const join: Line = [53.5, "a", "member join", { member: "c" }];
  assert.deepEqual(list(leave(40), start(7), join), [
    "c was away for at least 13 s",
  ]);
  assert.deepEqual(list(start(7), leave(53.2), join), [
    "c was briefly reported as having left",
  ]);
});

Deno.test("explain() lists the restart of a leader only as the cause of the election", () => {
  const explanations = explainAfterFirstElection([
    [50, "b", "leader changed", { leader: "b", term: 2 }],
    [53, "a", "opened log", { node_id: "id of a", last_index: 7 }],
  ], { a: 52, b: -1, c: -1 });
  assert.deepEqual(explanations.map(({ incident }) => incident), [
    "b took over from a (term 2)",
  ]);
});

/**
 * Tests of explain() on synthetic log events. End-to-end tests verify that real
 * nodes log these events.
 */
import assert from "node:assert/strict";
import { explain } from "../../../../cli/commands/monitor/explanations.ts";
import { openTranscript } from "../../../support/texts.ts";
import {
  explainAfterFirstElection,
  findCause,
  FIRST_ELECTION,
  type Line,
  REFUSED,
  SECOND_ELECTION,
  type Started,
} from "./synthetic_events.ts";

const assertText = openTranscript(import.meta.url);

/** Each `cause` is the name of a text in the transcript. */
const CASES: [name: string, lines: Line[], cause: string, started?: Started][] =
  [
    [
      "a killed leader that is restarted later",
      [[98.9, "c", "no link to peer", REFUSED]],
      "a crash, and a restart 20 s later",
      { a: 120 },
    ],
    [
      "a killed leader that is restarted before a majority can vote",
      [],
      "a crash, and a restart before the election",
      { a: 99 },
    ],
    [
      "links that were closed for their certificates",
      [
        [98, "a", "closed a connection to another agent", { reason: "no CA" }],
        [98.3, "a", "stepped down", { reason: "no quorum" }],
      ],
      "a closed connection",
    ],
    [
      "no cause for a leader that is still unreachable",
      [],
      "an unknown cause, of an unreachable leader",
      { a: undefined },
    ],
    [
      "a stall that ends long after the election",
      [[349, "a", "the process stood still", { took_ms: 251_000 }]],
      "a stall of 251 s",
    ],
    [
      "an expired certificate",
      [[
        100.2,
        "a",
        "transferred leadership because a certificate has expired",
      ]],
      "an expired certificate",
    ],
    [
      "a graceful shutdown",
      [[98, "c", "member leave", { member: "a" }]],
      "a shutdown",
      { a: 120 },
    ],
    [
      "a leadership transfer",
      [[99, "a", "an operator's call", {
        act: "TransferLeader",
        subject: "root",
      }]],
      "a transfer",
    ],
    [
      "a drained leader",
      [[101, "a", "an operator's call", { act: "Drain", subject: "root" }]],
      "a drain",
    ],
    [
      "that the drain of another node is unrelated",
      [[101, "c", "an operator's call", { act: "Drain", subject: "root" }]],
      "an unknown cause",
    ],
    [
      "that the end of a drain is unrelated",
      [[99, "a", "an operator's call", {
        act: "Drain",
        end: true,
        subject: "root",
      }]],
      "an unknown cause",
    ],
    [
      "a network that loses packets",
      [
        [98, "a", "stepped down", { reason: "quorum_late", term: 1 }],
        [98.5, "a", "not ready", { problem: "disk_writable: No space left" }],
      ],
      "a lost majority",
    ],
    [
      "a pause that began during a sync",
      [
        [101, "a", "the process stood still", { took_ms: 2_950 }],
        [101.001, "a", "syncs of the log are slow", { last_ms: 3_000 }],
      ],
      "a stall of 2.95 s",
    ],
    [
      "a stalled disk",
      [
        [98, "a", "stepped down", { reason: "disk_stalled", term: 1 }],
        [101, "a", "syncs of the log are slow", { last_ms: 2_000 }],
      ],
      "a slow disk",
    ],
    [
      "a full disk",
      [
        [98, "a", "stepped down", { reason: "write_failed", term: 1 }],
        [98.5, "a", "not ready", { problem: "disk_writable: No space left" }],
      ],
      "a full disk",
    ],
    ...[
      "Cannot append: no majority has space; the disk is full on b, c",
      "The agent is stopping",
      "This node has stopped serving: another node has its ID",
    ].map((problem): [string, Line[], string] => [
      `that the disk is not the cause of "${problem}"`,
      [
        [98, "a", "not ready", { problem: `disk_writable: ${problem}` }],
        [98.5, "a", "stepped down", { reason: "higher_term", term: 1 }],
      ],
      "an unknown cause",
    ]),
    [
      "a disk that is low on space",
      [[98, "a", "left the lead to a node with a better disk", {
        disk: "low",
      }]],
      "a disk that is low on space",
    ],
    [
      "a paused process",
      [
        [103, "a", "the process stood still", { took_ms: 8_000 }],
        [103, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
      ],
      "a stall of 8 s",
    ],
    [
      "a majority that was killed while a disk was slow",
      [
        [96, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
        [96.5, "a", "syncs of the log are slow", { last_ms: 700 }],
      ],
      "a majority that was down",
      { b: 98, c: 99 },
    ],
    [
      "a killed majority of which one node is still down",
      [
        [90, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
        [94, "a", "member failed", { member: "b" }],
        [95, "a", "member failed", { member: "c" }],
      ],
      "a majority that was down",
      { b: 99, c: 4_000 },
    ],
    [
      "a stalled majority",
      [
        [96, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
        [98, "b", "the process stood still", { took_ms: 5_000 }],
        [98, "c", "the process stood still", { took_ms: 5_000 }],
      ],
      "a majority that stalled",
    ],
    [
      "a partition while one node is down",
      [
        [96, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
        [97, "a", "member failed", { member: "c" }],
      ],
      "a lost majority, with c down",
      { c: 98 },
    ],
    [
      "that a later restart lost the evidence",
      [
        [96, "b", "member failed", { member: "a" }],
        [105, "b", "member join", { member: "a" }],
        [3_600, "b", "member leave", { member: "a" }],
      ],
      "evidence that a restart has lost",
      { a: 3_601 },
    ],
    [
      "that a restart after a transfer lost the evidence",
      [[100, "b", "standing for election", {
        reason: "a is transferring leadership",
      }]],
      "evidence that a restart has lost",
      { a: 108 },
    ],
    [
      "that the evidence is on an unreachable node",
      [[110, "b", "member update", { member: "a" }]],
      "evidence on an unreachable node",
      { a: undefined },
    ],
    [
      "that a much earlier pause is unrelated",
      [[78, "a", "the process stood still", { took_ms: 2_000 }]],
      "an unknown cause",
    ],
    [
      "that a pause which had ended is unrelated",
      [
        [94, "b", "the process stood still", { took_ms: 12_000 }],
        [98, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
      ],
      "a lost majority",
    ],
    [
      "that an earlier slow sync is unrelated",
      [
        [75, "a", "syncs of the log are slow", { last_ms: 2_000 }],
        [98, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
      ],
      "a lost majority",
    ],
    [
      "overloaded processors",
      [
        [92, "b", "the process stood still", { took_ms: 1_500 }],
        [98, "a", "stepped down", { reason: "quorum_late", term: 1 }],
      ],
      "a lost majority, with b starved",
    ],
    [
      "a stall that began before the time that its duration implies",
      [
        [104.1, "a", "the process stood still", { took_ms: 3_950 }],
        [104.2, "a", "stepped down", { reason: "higher_term", term: 2 }],
      ],
      "a stall of 3.95 s",
    ],
    [
      "that a stall after the loss of the majority is unrelated",
      [
        [99.5, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
        [110.5, "a", "the process stood still", { took_ms: 10_000 }],
      ],
      "a lost majority",
    ],
    [
      "that a leader which learns of a later term may not have been running",
      [[103, "a", "stepped down", { reason: "higher_term", term: 2 }]],
      "an unknown cause",
    ],
    [
      "a partition",
      [[98, "a", "stepped down", { reason: "quorum_lost", term: 1 }]],
      "a lost majority",
    ],
  ];

for (const [name, lines, cause, started] of CASES) {
  Deno.test(`explain() recognizes ${name}`, () => {
    assertText(cause, findCause(lines, started));
  });
}

Deno.test("explain() reports nothing for the first election", () => {
  const events = FIRST_ELECTION.map(([atS, node, message, fields = {}]) => ({
    timeMs: atS,
    node,
    message,
    fields,
  }));
  assert.deepEqual(explain({ events, startedMs: new Map() }), []);
});

Deno.test("explain() resolves the name of a leader that was logged only by its ID", () => {
  const line = (
    timeMs: number,
    node: string,
    message: string,
    fields = {},
  ) => ({
    timeMs,
    node,
    message,
    fields,
  });
  const events = [
    line(0, "b", "leader changed", { leader: "0a", leader_id: "0a", term: 1 }),
    line(9, "b", "leader changed", { leader: "b", leader_id: "0b", term: 2 }),
    line(20, "a", "opened log", { node_id: "0a" }),
  ];
  const [change] = explain({ events, startedMs: new Map([["a", 19]]) });
  assert.equal(change?.incident, "b took over from a (term 2)");
  assertText("evidence that a restart has lost", change.cause);
});

Deno.test("explain() does not guess a cause if the leader's events are no longer kept", () => {
  const election = (timeMs: number, leader: string, term: number) => ({
    timeMs,
    node: "b",
    message: "leader changed",
    fields: { leader, term },
  });
  const later = { timeMs: 20_000, node: "a", message: "ready", fields: {} };
  const events = [election(0, "a", 1), election(10_000, "b", 2), later];
  const startedMs = new Map([["a", -1_000], ["b", -1_000]]);
  const [change] = explain({ events, startedMs });
  assertText("evidence that is not kept", change?.cause);
});

Deno.test("explain() attributes a transfer to the change that it caused, not to the next one", () => {
  const election = (timeMs: number, leader: string, term: number) => ({
    timeMs,
    node: "b",
    message: "leader changed",
    fields: { leader, term },
  });
  const fields = { act: "TransferLeader", subject: "root" };
  const events = [
    election(0, "a", 1),
    election(10_000, "b", 2),
    { timeMs: 10_100, node: "b", message: "an operator's call", fields },
    election(16_000, "a", 3),
  ];
  events.unshift({ ...election(0, "a", 1), node: "a" });
  const startedMs = new Map([["a", -1_000], ["b", -1_000]]);
  const [first, second] = explain({ events, startedMs });
  assertText("a transfer", first!.cause);
  assertText("an unknown cause, of the leader b", second!.cause);
});

Deno.test("explain() reports each stall without a leader change once", () => {
  const line = (atS: number, message: string, fields = {}) => ({
    timeMs: atS * 1_000,
    node: "b",
    message,
    fields,
  });
  const events = [
    line(0, "the process stood still", { took_ms: 3_000 }),
    line(0.001, "syncs of the log are slow", { last_ms: 3_050 }),
    line(5, "syncs of the log are slow", { last_ms: 2_000 }),
    line(15, "syncs of the log are slow", { last_ms: 1_500 }),
    line(25, "syncs of the log are slow", { last_ms: 210 }),
    line(600, "syncs of the log are slow", { last_ms: 900 }),
  ];
  const explanations = explain({ events, startedMs: new Map() });
  assertText(
    "stalls without a leader change",
    explanations.map(({ incident, cause }) => `${incident} as ${cause}`),
  );
});

Deno.test("explain() reports a period of rejected appends once, even if other checks change", () => {
  const line = (atS: number, message: string, problem = "") => ({
    timeMs: atS * 1_000,
    node: "b",
    message,
    fields: { problem },
  });
  const calls = "checks fail, and calls are served";
  const events = [
    line(0, calls, "disk_writable: full"),
    line(5, calls, "disk_writable: full; leader_known: nobody leads"),
    line(9, "not ready", "not_draining: the agent stops; disk_writable: full"),
    line(20, "ready"),
    line(30, calls, "disk_writable: full"),
  ];
  const explanations = explain({ events, startedMs: new Map() });
  assert.deepEqual(explanations.map(({ timeMs }) => timeMs), [0, 30_000]);
});

Deno.test("explain() does not attribute a re-election to a later crash of the winner", () => {
  const election = (timeMs: number, term: number) => ({
    timeMs,
    node: "b",
    message: "leader changed",
    fields: { leader: "a", term },
  });
  const events = [election(0, 1), election(10_000, 2)];
  const findCauseIfStartedAt = (timeMs: number) =>
    explain({ events, startedMs: new Map([["a", timeMs], ["b", -1]]) })[0]
      .cause;
  assert.match(findCauseIfStartedAt(9_000), /ended without a shutdown/);
  assert.doesNotMatch(findCauseIfStartedAt(17_000), /ended without a shutdown/);
});

Deno.test("explain() does not say that a leader with a rejected certificate has stopped", () => {
  const events = [FIRST_ELECTION[0], ...SECOND_ELECTION].map((
    [atS, node, message, fields],
  ) => ({ timeMs: atS * 1_000, node, message, fields }));
  const [change] = explain({
    events,
    startedMs: new Map(),
    rejectedNodes: ["a"],
  });
  assertText("a rejected certificate", change.cause);
});

Deno.test("explain() reports an election that has no winner yet", () => {
  const explainLines = (lines) =>
    explain({
      events: lines.map(([atS, node, message, fields = {}]) => (
        { timeMs: atS * 1_000, node, message, fields }
      )),
      startedMs: new Map([["b", -1_000]]),
    });
  const outage = [
    ...FIRST_ELECTION,
    [99, "b", "standing for election", { term: 1 }],
    [103, "b", "member failed", { member: "a" }],
    [104, "b", "member failed", { member: "c" }],
  ];
  assert.deepEqual(
    explainLines(outage).map(({ timeMs, incident, cause }) => [
      timeMs,
      incident,
      cause,
    ]),
    [[
      99_000,
      "b stood for election, and has not reported a leader since",
      "b lost contact with a and c",
    ]],
  );
  const otherSide = [105, "a", "member failed", { member: "b" }];
  assert.equal(
    explainLines([...outage, otherSide])[0].cause,
    "b lost contact with a and c",
  );
  const recovery = [110, "b", "leader changed", { leader: "a", term: 1 }];
  assert.deepEqual(
    explainLines([...outage, recovery]).map(({ incident }) => incident),
    ["a became unreachable", "c became unreachable"],
  );
});

Deno.test("explain() names the user who deleted a topic", () => {
  const fields = {
    act: "Logs.Delete",
    name: "orders",
    subject: "ops",
    address: "10.0.0.1:1",
  };
  const events = ["done", "NOT_FOUND"].map((outcome) => (
    {
      timeMs: 0,
      node: "a",
      message: "an operator's call",
      fields: { ...fields, outcome },
    }
  ));
  assertText(
    "a deleted topic",
    explain({ events, startedMs: new Map() }).map((it) =>
      `${it.incident}: ${it.cause}`
    ),
  );
});

Deno.test("explain() lists the outage of a follower once, and a clock that jumped", () => {
  const lines: Line[] = [
    [5, "a", "no link to peer", { ...REFUSED, peer: "c" }],
    [10, "a", "member failed", { member: "c" }],
    [11, "b", "member failed", { member: "c" }],
    [60, "a", "member join", { member: "c" }],
    [
      70,
      "a",
      "the clock jumped ahead: retention by age ignores the jump for a day",
      {
        error: { message: "The clock is 45 d ahead of the expected time" },
      },
    ],
  ];
  const events = lines.map(([atS, node, message, fields]) => ({
    timeMs: atS * 1_000,
    node,
    message,
    fields,
  }));
  const describe = (startedAtMs: number) =>
    explain({ events, startedMs: new Map([["c", startedAtMs]]) }).map((it) =>
      `${it.incident}: ${it.cause}`
    );
  assertText("a crashed follower, and a clock that jumped", describe(59_000));
  assert.match(describe(0)[0], /its process, its machine or its network/);

  const joined = { timeMs: 62_000, node: "a", message: "members changed" };
  events.push({ ...joined, fields: { members: "a, b, c (learner), c" } });
  assertText("a follower that returned with an empty disk", describe(0)[0]);
});

const HANDOVER: readonly Line[] = [
  [99.9, "b", "standing for election", {
    reason: "a is transferring leadership",
  }],
  [100, "a", "stepped down", { reason: "higher_term" }],
];

Deno.test("explain() gives a handover only a cause for which it has evidence", () => {
  assertText("a handover for an unknown reason", findCause(HANDOVER));
  const forDisk: Line = [
    100.1,
    "a",
    "left the lead to a node with a better disk",
    { disk: "low" },
  ];
  assertText("a disk that is low on space", findCause([...HANDOVER, forDisk]));
  const laterShutdown: Line[] = [
    [100.2, "b", "leader changed", { leader: "a", term: 3 }],
    [103, "b", "member leave", { member: "a" }],
  ];
  assert.doesNotMatch(findCause([...HANDOVER, ...laterShutdown]), /shut down/);
  assert.match(findCause([...HANDOVER, laterShutdown[1]]), /may be unrelated/);
  const promptShutdown: Line = [100.4, "b", "member leave", { member: "a" }];
  assertText(
    "a handover before a shutdown",
    findCause([...HANDOVER, promptShutdown]),
  );
});

Deno.test("explain() gives the lost majority as the cause of the handover that it forced", () => {
  for (const reason of ["quorum_lost", "quorum_late"]) {
    assertText(
      "a lost majority",
      findCause([[99, "a", "stepped down", { reason }], HANDOVER[0]]),
    );
  }
});

Deno.test("explain() does not infer a crash from an inexact start time", () => {
  const events = [[1, "a"], [2, "b"]].map(([term, leader]) => (
    {
      timeMs: term * 1e5,
      node: "a",
      message: "leader changed",
      fields: { term, leader },
    }
  ));
  const [{ cause }] = explain({
    events,
    startedMs: new Map([["a", 1e5 + 20], ["b", 0]]),
  });
  assert.doesNotMatch(cause, /process of a ended/);
});

const SHUT_DOWN_MAJORITY: readonly Line[] = [
  [10, "a", "member leave", { member: "b" }],
  [10.1, "a", "member leave", { member: "c" }],
  [11, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
  [12, "a", "standing for election", { term: 1 }],
  [40, "a", "member join", { member: "b" }],
  [61, "a", "leader changed", { leader: "a", term: 2 }],
];

Deno.test("explain() lists a period without a leader, and attributes it and the election to the shutdowns", () => {
  const laterOutage: Line[] = [
    [63, "a", "member leave", { member: "b" }],
    [64, "a", "stepped down", { reason: "quorum_lost", term: 2 }],
  ];
  const cases: [Line[], Started][] = [
    [[], { a: -1, b: 39 }],
    [laterOutage, {
      a: -1,
    }],
  ];
  for (const [later, started] of cases) {
    const explanations = explainAfterFirstElection([
      ...SHUT_DOWN_MAJORITY,
      ...later,
    ], started).filter(({ timeMs }) => timeMs <= 61_000);
    assertText(
      "a majority that was shut down",
      explanations.map((it) => `${it.incident}: ${it.cause}`),
    );
    const evidence = explanations.flatMap(({ evidence }) => evidence);
    assert.ok(evidence.every(({ timeMs }) => timeMs < 61_000));
  }
});

Deno.test("explain() lists a period without a leader after the leader and a follower have stopped", () => {
  const [period] = explainAfterFirstElection([
    [10, "b", "member leave", { member: "a" }],
    [11, "b", "standing for election", { term: 1 }],
    [15, "b", "member failed", { member: "c" }],
    [61, "b", "leader changed", { leader: "a", term: 2 }],
  ], { a: 60, b: -1 });
  assert.equal(period.incident, "the cluster had no leader for 50 s");
  assertText("a leader and a follower that stopped", period.cause);
});

Deno.test("explain() does not take the campaign of an isolated follower for a period without a leader", () => {
  const explanations = explainAfterFirstElection([
    [10, "c", "standing for election", { term: 1 }],
    ...SECOND_ELECTION,
  ], { a: -1, b: -1, c: -1 });
  assert.deepEqual(explanations.map(({ incident }) => incident), [
    "b took over from a (term 2)",
  ]);
});

Deno.test("explain() does not attribute an election to later events or to a failed transfer", () => {
  const unrelated: Line[] = [
    [116, "a", "stepped down", { reason: "quorum_lost", term: 3 }],
    [103, "a", "syncs of the log are slow", { last_ms: 900 }],
    [104, "a", "the process stood still", { took_ms: 1_500 }],
    [99, "a", "an operator's call", {
      act: "TransferLeader",
      outcome: "INVALID_ARGUMENT",
    }],
  ];
  for (const line of unrelated) {
    assertText("an unknown cause", findCause([line]));
  }
});

const LOST_CONTACT: readonly Line[] = [
  [99.9, "b", "standing for election", { reason: "no contact with a" }],
  [101, "a", "the process stood still", { took_ms: 2_000 }],
];

Deno.test("explain() does not attribute a lost contact to a request or a shutdown", () => {
  const transfer = { act: "TransferLeader", subject: "root" };
  const unrelated: Line[] = [
    [102, "b", "an operator's call", transfer],
    [98, "a", "an operator's call", transfer],
    [102, "a", "an operator's call", { act: "Drain", subject: "root" }],
    [101.5, "b", "member leave", { member: "a" }],
  ];
  for (const line of unrelated) {
    assertText("a stall of 2 s", findCause([...LOST_CONTACT, line]));
  }
});

Deno.test("explain() attributes a handover only to the request that is closest to it", () => {
  const call = (atS: number, node: string, act: string): Line => [
    atS,
    node,
    "an operator's call",
    { act, subject: "root" },
  ];
  const nextTransfer: Line[] = [
    [103, "b", "leader changed", { leader: "c", term: 3 }],
    call(103.1, "b", "TransferLeader"),
  ];
  for (const lines of [nextTransfer, [call(80, "a", "TransferLeader")]]) {
    assertText(
      "a handover for an unknown reason",
      findCause([...HANDOVER, ...lines]),
    );
  }
  const drain = [call(98, "a", "TransferLeader"), call(100.1, "a", "Drain")];
  assertText("a drain", findCause([...HANDOVER, ...drain]));
});

Deno.test("explain() does not take a later restart for the cause of an election", () => {
  for (const a of [103, 3_600]) {
    assertText(
      "evidence that a restart has lost",
      findCause(LOST_CONTACT, { a }),
    );
  }
  const laterExit: Line = [102, "b", "no link to peer", REFUSED];
  assertText(
    "evidence that a restart has lost",
    findCause([...LOST_CONTACT, laterExit], { a: 103 }),
  );
});

Deno.test("explain() lists an outage near an election that does not explain it", () => {
  const outage: Line[] = [
    [110, "a", "member failed", { member: "c" }],
    [110, "b", "member failed", { member: "c" }],
    [150, "b", "member join", { member: "c" }],
  ];
  const started: Started = { a: -1, b: -1, c: 149 };
  const [, last] = explainAfterFirstElection(
    [...SECOND_ELECTION, ...outage],
    started,
  );
  assert.equal(last?.incident, "c was unreachable for at least 40 s");
});

Deno.test("explain() says that a crashed leader returned with an empty data directory", () => {
  const [, last] = explainAfterFirstElection([
    [99, "b", "no link to peer", REFUSED],
    ...SECOND_ELECTION,
    [103, "b", "member failed", { member: "a" }],
    [150, "b", "member join", { member: "a" }],
    [151, "b", "members changed", { members: "a, a (learner), b, c" }],
  ], { a: 149, b: -1, c: -1 });
  assertText("a leader that returned with an empty disk", last?.cause);
});

const ISOLATED_LEADER: readonly Line[] = [
  [10, "a", "stepped down", { reason: "quorum_lost", term: 1 }],
  [14, "a", "member failed", { member: "b" }],
  [14, "a", "member failed", { member: "c" }],
];

Deno.test("explain() does not take the view of an isolated node for that of the cluster", () => {
  const cases: [term: number, started: Started][] = [
    [2, { a: -1, b: 40, c: 50 }],
    [2, { a: -1, c: 50 }],
    // The winner may have led in term 2 before its restart.
    [3, { a: -1, b: 18, c: 15 }],
  ];
  for (const [term, started] of cases) {
    const explanations = explainAfterFirstElection([
      ...ISOLATED_LEADER,
      [20, "a", "leader changed", { leader: "b", term }],
    ], started).filter(({ incident }) => /leader|leads|took/.test(incident));
    assert.deepEqual(explanations.map(({ incident }) => incident), [
      "a knew no leader for 10 s",
      `a learned that b leads (term ${term})`,
    ]);
    assertText("the view of an isolated node", explanations[0].cause);
  }
});

Deno.test("explain() ignores the campaign of an isolated follower while the later winner had a leader", () => {
  const explanations = explainAfterFirstElection([
    [5, "b", "member update", { member: "a" }],
    [10, "c", "standing for election", { term: 1 }],
    [14, "c", "member failed", { member: "a" }],
    ...SECOND_ELECTION,
  ], { a: 120, b: -1, c: -1 });
  assert.ok(!explanations.some(({ incident }) => /no leader/.test(incident)));
});

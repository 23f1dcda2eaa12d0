/**
 * Tests the plans for trimming and deleting logs, and for moving and deleting
 * cursors.
 */
import assert from "node:assert/strict";
import type { CursorState } from "../../../../core/cluster/cursors/cursors.ts";
import type { LogState } from "../../../../core/cluster/logs/logs.ts";
import type { Plan } from "../../../../core/cluster/retention/plan.ts";
import {
  planCursorDeletion,
  planCursorMove,
  planDeletion,
  planTrim,
} from "../../../../core/cluster/retention/plan_records.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../../core/ids.ts";

/** A log with offsets 10 to 109 and a total size of 1,000 bytes. */
const LOG: LogState = {
  id: 7 as LogId,
  name: "orders",
  startOffset: 10,
  nextOffset: 110,
  firstIndex: 1,
  lastIndex: 9,
  sizeBytes: 1_000,
  appendedMs: 0,
  createdMs: 0,
  createdBy: "",
  retentionBytes: undefined,
  retentionMs: undefined,
  labels: new Map(),
};

function cursor(name: string, offset: number): CursorState {
  return {
    logId: LOG.id,
    name,
    offset,
    epoch: 0,
    holder: name === "busy" ? "app-1" : "",
    leaseMs: 0,
    holdBytesMax: 0,
    createdMs: 0,
    createdBy: "",
    committedMs: 0,
  };
}

/** A catalog without entries, in which every name is that of a topic. */
const NO_TOPICS = {
  logs: { name: () => undefined, findId: () => undefined },
  topics: { findByLog: () => undefined },
};

const VIEW = {
  log: LOG,
  title: "topic orders",
  cursors: [
    cursor("busy", 40),
    cursor("ahead", 90),
    cursor("absent", 0),
  ],
};

function formatPlan({ records, bytes, cursors, remarks }: Plan): string {
  const moves = cursors.map((move) =>
    `${move.name} ${move.fromOffset}>${move.toOffset} -${move.skipped} +${move.repeated}`
  );
  return [`${records} records ${bytes} bytes`, ...moves, ...remarks].join(", ");
}

const startAt = (startOffset: number) =>
  planTrim(VIEW, { change: "trim", startOffset });

const ROWS: readonly [name: string, plan: () => Plan, expected: string][] = [
  [
    "a trim lists the cursors that skip records, excluding records deleted earlier",
    () => startAt(50),
    "40 records 400 bytes, absent 0>50 -40 +0, busy 40>50 -10 +0",
  ],
  [
    "a trim before the start has no effect and adds a note",
    () => startAt(5),
    "0 records 0 bytes, no records are deleted: topic orders begins at 10",
  ],
  [
    "a trim at the end deletes all records",
    () => startAt(110),
    "100 records 1000 bytes, absent 0>110 -100 +0, ahead 90>110 -20 +0, busy 40>110 -70 +0, no record is left in topic orders",
  ],
  [
    "deleting a log affects all its cursors",
    () => planDeletion(VIEW),
    "100 records 1000 bytes, absent 0>110 -100 +0, ahead 90>110 -20 +0, busy 40>110 -70 +0",
  ],
  [
    "moving a cursor back repeats records",
    () =>
      planCursorMove(NO_TOPICS, cursor("busy", 40), { log: LOG, toOffset: 15 }),
    "0 records 0 bytes, busy 40>15 -0 +25",
  ],
  [
    "deleting a cursor skips its unread records",
    () => planCursorDeletion(NO_TOPICS, cursor("ahead", 90), { log: LOG }),
    "0 records 0 bytes, ahead 90>110 -20 +0",
  ],
];

for (const [name, plan, expected] of ROWS) {
  Deno.test(`plans: ${name}`, () => assert.equal(formatPlan(plan()), expected));
}

Deno.test("planDeletion() rejects the default log and suggests a remedy", () => {
  const log = { ...LOG, id: DEFAULT_LOG_ID, name: "default" };
  const { rejection } = planDeletion({ log, cursors: [] });
  assert.equal(rejection?.reason, "is_default");
  assert.match(rejection.remedy, /trim it/);
  assert.equal(planDeletion({ log: LOG, cursors: [] }).rejection, undefined);
});

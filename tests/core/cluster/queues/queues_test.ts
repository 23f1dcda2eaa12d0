/** Tests the work queue section, its command codec and OffsetRuns. */
import assert from "node:assert/strict";
import { ByteReader, ByteWriter } from "../../../../core/bytes/byte_codec.ts";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { OffsetRuns } from "../../../../core/cluster/queues/offset_runs.ts";
import {
  decodeQueueCommand,
  encodeQueueCommand,
  type Outcome,
  type QueueCommand,
  type QueueSettings,
} from "../../../../core/cluster/queues/queue_commands.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import type { CommandResult } from "../../../../core/cluster/replicated_state.ts";
import type { Sections } from "../../../../core/cluster/sections.ts";
import { QUEUE_REASONS_MAX } from "../../../../core/limits.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import { fc } from "../../../support/property.ts";
import { CURSORS, QUEUES } from "../../../../core/cluster/section_tags.ts";
import { createSections } from "../../../support/sections.ts";

const JOBS = { logId: DEFAULT_LOG_ID, name: "jobs" };

/**
 * Creates a replicated state without records, and helpers that apply commands
 * to it.
 */
function createGroup() {
  let index = 0;
  const sections = createSections();
  const apply = (section: number, bytes: Uint8Array): CommandResult => {
    const entry = commandEntry(++index, { section, bytes: bytes.slice() });
    return sections.apply(entry) ?? assert.fail("There is no result");
  };
  const queue = (command: QueueCommand) =>
    apply(QUEUES, encodeQueueCommand(command));
  const open = (options: Partial<QueueSettings> = {}) => {
    const result = queue({
      ...{ kind: "open", ...JOBS, offset: 0, createdBy: "anna", ...options },
    });
    if (!result.ok) assert.fail(result.message);
    return new ByteReader(result.response, "an epoch").varint();
  };
  return { sections, apply, queue, open };
}

const errorCode = (result: CommandResult) => result.ok ? "" : result.reason;

function getQueue(sections: Sections): QueueState {
  return sections.queues.get(JOBS) ?? assert.fail("There is no queue");
}

Deno.test("a queue's cursor advances to the first unfinished job", () => {
  const { sections, queue, open } = createGroup();
  const epoch = open();
  const settle = (...outcomes: Outcome[]) =>
    queue({ kind: "settle", ...JOBS, epoch, outcomes });
  const offset = () => sections.cursors.get(JOBS)?.offset;
  assert.ok(settle({ kind: "done", offset: 1, count: 2 }).ok);
  assert.equal(offset(), 0);
  settle({ kind: "retry", offset: 0, attempts: 1, dueMs: 5_000, reason: "" });
  assert.deepEqual(
    [...getQueue(sections).failed],
    [[0, { attempts: 1, dueMs: 5_000, reason: "" }]],
  );
  settle({ kind: "done", offset: 0, count: 1 });
  assert.equal(offset(), 3);
  assert.equal(getQueue(sections).failed.size, 0);
  // A late outcome for a finished job has no effect.
  settle({ kind: "retry", offset: 0, attempts: 2, dueMs: 9_000, reason: "" });
  assert.equal(getQueue(sections).failed.size, 0);
});

Deno.test("a dead job is finished once its dead letter has been written", () => {
  const { sections, queue, open } = createGroup();
  const epoch = open();
  const dead = (offset: number): Outcome => ({
    kind: "dead",
    offset,
    attempts: 5,
    reason: "x",
  });
  queue({
    ...{ kind: "settle", ...JOBS, epoch },
    outcomes: [dead(1), dead(0), dead(1)],
  });
  const letters = () =>
    getQueue(sections).dead.map(({ letterNumber, offset }) => [
      letterNumber,
      offset,
    ]);
  assert.deepEqual(letters(), [[1, 1], [2, 0]]);
  queue({ kind: "buried", ...JOBS, epoch, letterNumber: 1 });
  queue({ kind: "buried", ...JOBS, epoch, letterNumber: 1 });
  assert.deepEqual(letters(), [[2, 0]]);
  assert.equal(sections.cursors.get(JOBS)?.offset, 0);
  queue({ kind: "buried", ...JOBS, epoch, letterNumber: 2 });
  assert.equal(sections.cursors.get(JOBS)?.offset, 2);
});

Deno.test("a queue is removed when its cursor is reset or deleted, and rejects a wrong epoch", () => {
  const { sections, apply, queue, open } = createGroup();
  const epoch = open();
  const done: Outcome = { kind: "done", offset: 4, count: 1 };
  const settle = (epoch: number) =>
    queue({ kind: "settle", ...JOBS, epoch, outcomes: [done] });
  assert.equal(errorCode(settle(epoch + 1)), "fenced");
  apply(CURSORS, encodeCursorCommand({ kind: "reset", ...JOBS, offset: 2 }));
  assert.equal(sections.queues.size, 0);
  assert.equal(errorCode(settle(epoch)), "not_found");
  const later = open();
  assert.ok(later > epoch);
  assert.equal(getQueue(sections).finished.floor, 2);
  apply(CURSORS, encodeCursorCommand({ kind: "delete", ...JOBS }));
  assert.equal(sections.queues.size, 0);
});

Deno.test("reopening a queue keeps the settings that are not specified", () => {
  const { sections, open } = createGroup();
  open({ attemptsMax: 3, isByKey: true });
  open({ retryMs: 0 });
  const { attemptsMax, retryMs, isByKey } = getQueue(sections);
  assert.deepEqual([attemptsMax, retryMs, isByKey], [3, 0, true]);
});

Deno.test("queues round-trip through encode() and reset(), and an unused section is omitted", () => {
  const { sections, queue, open } = createGroup();
  const without = sections.encode();
  const epoch = open({ isByKey: true });
  const at = { ...JOBS, epoch };
  queue({ kind: "join", ...at, worker: "w1", leaseMs: 10_000 });
  queue({
    ...{ kind: "settle", ...at },
    outcomes: [
      { kind: "done", offset: 3, count: 4 },
      { kind: "retry", offset: 1, attempts: 2, dueMs: 7_000, reason: "" },
      { kind: "retry", offset: 8, attempts: 1, dueMs: 7_000, reason: "büsy" },
      { kind: "deleted", offset: 0, count: 1 },
      { kind: "dead", offset: 2, attempts: 5, reason: "näh" },
    ],
  });
  const copy = sections.createEmpty();
  copy.reset(sections.encode());
  assert.deepEqual(copy.encode(), sections.encode());
  assert.deepEqual(copy.queues.get(JOBS), sections.queues.get(JOBS));
  copy.reset(without);
  assert.equal(copy.queues.size, 0);
  // Versions without queues know only the tags up to 4.
  assert.deepEqual(copy.encode(), without);
});

Deno.test("a queue counts each deleted job once, and stores a bounded number of reasons", () => {
  const { sections, queue, open } = createGroup();
  const epoch = open();
  const settle = (...outcomes: Outcome[]) =>
    queue({ kind: "settle", ...JOBS, epoch, outcomes });
  settle(
    { kind: "done", offset: 2, count: 2 },
    { kind: "dead", offset: 5, attempts: 1, reason: "" },
  );
  for (let n = 0; n < 2; n++) settle({ kind: "deleted", offset: 0, count: 8 });
  assert.equal(getQueue(sections).deletedCount, 5);

  const fail = (offset: number) => {
    settle({ kind: "retry", offset, attempts: 1, dueMs: 0, reason: "why" });
    return getQueue(sections).failed.get(offset)?.reason;
  };
  for (let n = 0; n < QUEUE_REASONS_MAX; n++) fail(10 + n);
  assert.deepEqual([fail(10), fail(9)], ["why", ""]);
  settle({ kind: "done", offset: 10, count: 1 });
  assert.equal(fail(9), "why");
});

Deno.test("decodeQueueCommand() round-trips the output of encodeQueueCommand()", () => {
  const epoch = 7;
  const commands: QueueCommand[] = [
    {
      ...{ kind: "open", ...JOBS, offset: 9, createdBy: "" },
      ...{ attemptsMax: undefined, retryMs: undefined, isByKey: undefined },
    },
    {
      ...{ kind: "open", ...JOBS, offset: 0, attemptsMax: 1, retryMs: 0 },
      ...{ isByKey: false, createdBy: "anna" },
    },
    { kind: "buried", ...JOBS, epoch, letterNumber: 300 },
    { kind: "join", ...JOBS, epoch, worker: "w", leaseMs: 1 },
    { kind: "leave", ...JOBS, epoch, worker: "w" },
    {
      ...{ kind: "settle", ...JOBS, epoch },
      outcomes: [
        { kind: "done", offset: 1, count: 2 },
        { kind: "retry", offset: 5, attempts: 1, dueMs: 2 ** 41, reason: "" },
        {
          kind: "retry",
          offset: 5,
          attempts: 2,
          dueMs: 2 ** 41,
          reason: "why",
        },
        { kind: "deleted", offset: 0, count: 1 },
        { kind: "dead", offset: 6, attempts: 5, reason: "no" },
      ],
    },
  ];
  for (const command of commands) {
    assert.deepEqual(decodeQueueCommand(encodeQueueCommand(command)), command);
  }
});

Deno.test("OffsetRuns behaves like a set of offsets for any order of additions", async () => {
  const run = fc.tuple(fc.nat(60), fc.integer({ min: 1, max: 6 }));
  await fc.assert(fc.property(fc.array(run, { maxLength: 40 }), (additions) => {
    const runs = new OffsetRuns(5);
    const known = new Set([0, 1, 2, 3, 4]);
    for (const [start, length] of additions) {
      runs.add({ start, end: start + length });
      for (let n = 0; n < length; n++) known.add(start + n);
    }
    for (let n = 0; n < 70; n++) assert.equal(runs.has(n), known.has(n));
    let floor = 0;
    while (known.has(floor)) floor += 1;
    assert.equal(runs.floor, floor);
    assert.equal(
      runs.countAboveFloor,
      [...known].filter((n) => n > floor).length,
    );
    const writer = new ByteWriter();
    finishSteps(runs.write(writer));
    const read = finishSteps(
      OffsetRuns.read(new ByteReader(writer.finish(), "runs")),
    );
    assert.deepEqual(read, runs);
  }));
});

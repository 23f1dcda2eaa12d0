/**
 * Tests `EntryLog`, which must look the same before and after the runtime
 * writes its pending changes.
 */
import assert from "node:assert/strict";
import { type LogIndex, logIndex, term } from "../../../core/ids.ts";
import { EntryLog } from "../../../core/raft/entry_log.ts";
import type { HardState } from "../../../core/raft/ready.ts";
import { fc } from "../../support/property.ts";
import { MemoryLog } from "./support/memory_log.ts";

const READY = { readyNumber: 1, startedAtMs: 0, hardState: undefined };

function append(log: EntryLog, entryTerm: number): LogIndex {
  const index = logIndex(log.lastIndex + 1);
  const proposal = { sizeBytes: 10, text: `v${index}` };
  log.append({ kind: "data", index, term: term(entryTerm), proposal });
  return index;
}

function write(log: EntryLog, view: MemoryLog): void {
  const persist = log.take(READY);
  if (persist !== undefined) view.write(persist as never);
}

function listTerms(log: EntryLog): (number | undefined)[] {
  const from = log.start.index;
  const count = log.lastIndex - from + 3;
  return Array.from(
    { length: count },
    (_, at) => log.termAt(logIndex(Math.max(0, from - 1) + at)),
  );
}

Deno.test("take() does not change the visible contents of the log", async () => {
  const steps = fc.array(
    fc.record({
      kind: fc.constantFrom(
        "append",
        "append",
        "append",
        "truncate",
        "write",
        "reset",
      ),
      amount: fc.nat({ max: 4 }),
    }),
    { maxLength: 40 },
  );
  await fc.assert(fc.property(steps, (all) => {
    const view = new MemoryLog();
    const log = new EntryLog(view);
    let lastTerm = 1;
    for (const { kind, amount } of all) {
      if (kind === "append") append(log, lastTerm += amount > 3 ? 1 : 0);
      if (kind === "truncate" && log.lastIndex - amount > log.start.index) {
        log.truncateFrom(logIndex(log.lastIndex - amount));
      }
      if (kind === "reset" && amount === 4) {
        const index = logIndex(log.lastIndex + 5);
        const start = { index, term: term(lastTerm) };
        log.resetTo({ start, configuration: { members: [] }, state: [] });
      }
      const before = listTerms(log);
      const { lastIndex, start } = log;
      if (kind === "write") write(log, view);
      assert.deepEqual(listTerms(log), before);
      assert.equal(log.lastIndex, lastIndex);
      assert.deepEqual(log.start, start);
    }
    write(log, view);
    assert.deepEqual(listTerms(new EntryLog(view)), listTerms(log));
  }));
});

Deno.test("measure() spans written and unwritten entries", () => {
  const view = new MemoryLog();
  const log = new EntryLog(view);
  append(log, 1);
  append(log, 1);
  write(log, view);
  append(log, 1);
  append(log, 1);
  const written = view.measure({
    from: logIndex(2),
    to: logIndex(2),
    bytesMax: 1,
  }).sizeBytes;
  const range = { from: logIndex(2), to: logIndex(4), entriesMax: 10 };
  assert.deepEqual(
    log.measure({ ...range, bytesMax: written + 10 }),
    { to: 3, sizeBytes: written + 10 },
  );
  assert.deepEqual(
    log.measure({ ...range, bytesMax: written + 10, entriesMax: 1 }),
    { to: 2, sizeBytes: written },
  );
  assert.deepEqual(
    log.measure({ ...range, from: logIndex(4), bytesMax: 1 }),
    { to: 4, sizeBytes: 10 },
  );
});

Deno.test("lastIndexWithTermAtMost() finds the last entry at or below a term", () => {
  const view = new MemoryLog();
  const log = new EntryLog(view);
  for (const entryTerm of [1, 1, 2, 2, 4]) append(log, entryTerm);
  const last = (index: number, termMax: number): number =>
    log.lastIndexWithTermAtMost(logIndex(index), term(termMax));
  assert.equal(last(5, 4), 5);
  assert.equal(last(5, 3), 4);
  assert.equal(last(9, 1), 2);
  assert.equal(last(1, 4), 1);
  assert.equal(last(5, 0), 0);
});

Deno.test("discardUnwritten() discards the entries that were not written", () => {
  const view = new MemoryLog();
  const log = new EntryLog(view);
  append(log, 1);
  write(log, view);
  append(log, 7);
  log.take(READY);
  log.discardUnwritten();
  assert.equal(log.lastIndex, 1);
  append(log, 8);
  assert.equal(log.termAt(logIndex(2)), 8);
});

/** Writes all pending changes as the `Ready` with the given number. */
function writeAs(
  { log, view }: { readonly log: EntryLog; readonly view: MemoryLog },
  readyNumber: number,
): void {
  const persist = log.take({ ...READY, readyNumber });
  if (persist !== undefined) view.write(persist as never);
}

Deno.test("markPersisted() marks all writes up to its number as durable", () => {
  const view = new MemoryLog();
  const log = new EntryLog(view);
  for (const readyNumber of [1, 2, 3]) {
    append(log, 1);
    writeAs({ log, view }, readyNumber);
  }
  assert.equal(log.durableIndex, 0);
  log.markPersisted(2);
  assert.equal(log.durableIndex, 2);
  log.markPersisted(1);
  assert.equal(log.durableIndex, 2);
});

Deno.test("truncateFrom() prevents an in-flight write from marking replaced entries as durable", () => {
  const view = new MemoryLog();
  const log = new EntryLog(view);
  append(log, 1);
  append(log, 1);
  writeAs({ log, view }, 1);
  // Replace entry 2 twice, with the same index and term as the original.
  for (const readyNumber of [2, 3]) {
    log.truncateFrom(logIndex(2));
    append(log, 1);
    writeAs({ log, view }, readyNumber);
  }
  log.markPersisted(1);
  assert.equal(log.durableIndex, 1);
  log.markPersisted(2);
  assert.equal(log.durableIndex, 1);
  log.markPersisted(3);
  assert.equal(log.durableIndex, 2);
});

Deno.test("isHardStateDurable depends on the last hard state, not on later entries", () => {
  const log = new EntryLog(new MemoryLog());
  const hardState = { term: term(1), votedFor: undefined, memory: "whole" };
  log.take({ ...READY, hardState: hardState as HardState });
  append(log, 1);
  log.take({ ...READY, readyNumber: 2 });
  assert.equal(log.isHardStateDurable, false);
  log.markPersisted(1);
  assert.equal(log.isHardStateDurable, true);
  assert.equal(log.oldestPendingWriteAtMs, 0);
  log.markPersisted(2);
  assert.equal(log.oldestPendingWriteAtMs, undefined);
});

/**
 * Tests the tracking of unapplied entries across appends, truncations and
 * commits.
 */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { unknownOutcomeError } from "../../../../core/errors.ts";
import {
  DEFAULT_LOG_ID,
  logIndex,
  offset,
  term,
} from "../../../../core/ids.ts";
import { PendingEntries } from "../../../../core/replica/stored/pending_entries.ts";
import {
  createNoopEntry,
  type EntryWaiter,
  type PendingEntry,
} from "../../../../core/replica/stored/entries.ts";

function entryAt(
  index: number,
  fields: Partial<PendingEntry> = {},
): PendingEntry {
  return createNoopEntry({ index: logIndex(index), term: term(1), ...fields });
}

Deno.test("nextOffset() reuses the offsets of truncated entries", () => {
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const entry = (index: number, baseOffset: number) =>
    entryAt(index, {
      kind: "data",
      logId: DEFAULT_LOG_ID,
      baseOffset: offset(baseOffset),
      recordCount: 3,
    });
  const next = () => pendingEntries.nextOffset(DEFAULT_LOG_ID);
  pendingEntries.append(entry(1, 0));
  pendingEntries.append(entry(2, 3));
  assert.equal(next(), 6);
  pendingEntries.commitTo(logIndex(1));
  assert.equal(next(), 6);
  pendingEntries.truncateFrom(logIndex(2));
  assert.equal(next(), 3);
  pendingEntries.append(entry(2, 3));
  pendingEntries.commitTo(logIndex(2));
  assert.equal(next(), 6);
});

Deno.test("truncateFrom() leaves waiters pending until an entry is committed at their index", () => {
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const outcomes: string[] = [];
  const waiterAt = (index: number) => ({
    index: logIndex(index),
    term: term(1),
    committed: () => outcomes.push(`${index} is committed`),
    failed: ({ code }: { readonly code: string }) =>
      outcomes.push(`${index}: ${code}`),
  });
  for (const index of [1, 2, 3]) {
    pendingEntries.append(entryAt(index, { waiter: waiterAt(index) }));
  }
  pendingEntries.truncateFrom(logIndex(1));
  assert.deepEqual(outcomes, []);
  pendingEntries.append(entryAt(1));
  pendingEntries.commitTo(logIndex(1));
  assert.deepEqual(outcomes, ["1 is committed"]);
  pendingEntries.failWaiters(
    unknownOutcomeError("this is a test"),
    ({ index }) => index === 3,
  );
  assert.deepEqual(outcomes.slice(1), ["3: unavailable"]);
  pendingEntries.append(entryAt(2, { term: term(2) }));
  pendingEntries.commitTo(logIndex(2));
  assert.deepEqual(outcomes.slice(2), ["2: not_leader"]);
  assert.equal(pendingEntries.hasWaiters, false);
});

Deno.test("commitTo() fails the waiters of earlier terms beyond the end of the log", () => {
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const outcomes: string[] = [];
  const createWaiter = (index: number, entryTerm: number): EntryWaiter => ({
    index: logIndex(index),
    term: term(entryTerm),
    committed: () => outcomes.push(`${index}/${entryTerm} is committed`),
    failed: ({ code, outcome }) =>
      outcomes.push(`${index}/${entryTerm}: ${code}, ${outcome}`),
  });
  pendingEntries.append(entryAt(1));
  pendingEntries.append(entryAt(2));
  pendingEntries.append(entryAt(3, { waiter: createWaiter(3, 1) }));
  pendingEntries.wait(createWaiter(4, 1));
  pendingEntries.truncateFrom(logIndex(2));
  pendingEntries.append(entryAt(2, { term: term(2) }));
  pendingEntries.wait(createWaiter(3, 2));
  // Until entry 2 is committed, another leader may restore the truncated ones.
  pendingEntries.commitTo(logIndex(1));
  assert.deepEqual(outcomes, []);
  pendingEntries.commitTo(logIndex(2));
  assert.deepEqual(outcomes.toSorted(), [
    "3/1: not_leader, not_done",
    "4/1: not_leader, not_done",
  ]);
  pendingEntries.append(entryAt(3, { term: term(2) }));
  pendingEntries.commitTo(logIndex(3));
  assert.deepEqual(outcomes.slice(2), ["3/2 is committed"]);
  assert.equal(pendingEntries.hasWaiters, false);
});

Deno.test("measure() uses the cached sizes of recent entries, even after a truncation", () => {
  const pendingEntries = new PendingEntries(emptyState(), new Sections({}));
  const sized = (index: number, sizeBytes: number) =>
    pendingEntries.append(entryAt(index, { sizeBytes }));
  const measure = (from: number, to: number, bytesMax: number) =>
    pendingEntries.measure({
      from: logIndex(from),
      to: logIndex(to),
      bytesMax,
    });
  for (let index = 1; index <= 20_000; index++) sized(index, 10);
  pendingEntries.truncateFrom(logIndex(19_000));
  sized(19_000, 25);
  assert.equal(pendingEntries.hasCachedSize(logIndex(3_616)), false);
  assert.equal(pendingEntries.hasCachedSize(logIndex(3_617)), true);
  assert.deepEqual(measure(18_998, 19_000, 1_000), {
    to: 19_000,
    sizeBytes: 45,
  });
  assert.deepEqual(measure(18_998, 19_000, 44), { to: 18_999, sizeBytes: 20 });
  assert.deepEqual(measure(19_000, 19_000, 1), { to: 19_000, sizeBytes: 25 });
});

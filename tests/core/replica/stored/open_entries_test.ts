/** What is known of entries, whatever becomes of them before they are applied. */
import assert from "node:assert/strict";
import { emptyState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { outcomeUnknown } from "../../../../core/errors.ts";
import {
  DEFAULT_LOG_ID,
  logIndex,
  offset,
  term,
} from "../../../../core/ids.ts";
import { OpenEntries } from "../../../../core/replica/stored/open_entries.ts";
import {
  emptyEntry,
  type OpenEntry,
} from "../../../../core/replica/stored/entries.ts";

function entryAt(index: number, given: Partial<OpenEntry> = {}): OpenEntry {
  return emptyEntry({ index: logIndex(index), term: term(1), ...given });
}

Deno.test("nextOffset() goes on where entries were cut off, not behind them", () => {
  const openEntries = new OpenEntries(emptyState(), new Sections({}));
  const entry = (index: number, baseOffset: number) =>
    entryAt(index, {
      kind: "data",
      logId: DEFAULT_LOG_ID,
      baseOffset: offset(baseOffset),
      recordCount: 3,
    });
  const next = () => openEntries.nextOffset(DEFAULT_LOG_ID);
  openEntries.append(entry(1, 0));
  openEntries.append(entry(2, 3));
  assert.equal(next(), 6);
  openEntries.commitTo(logIndex(1));
  assert.equal(next(), 6);
  openEntries.cutFrom(logIndex(2));
  assert.equal(next(), 3);
  openEntries.append(entry(2, 3));
  openEntries.commitTo(logIndex(2));
  assert.equal(next(), 6);
});

Deno.test("cutFrom() decides nothing: the same entry may come back, or another in its place", () => {
  const openEntries = new OpenEntries(emptyState(), new Sections({}));
  const heard: string[] = [];
  const waiterAt = (index: number) => ({
    index: logIndex(index),
    term: term(1),
    committed: () => heard.push(`${index} is committed`),
    failed: ({ code }: { readonly code: string }) =>
      heard.push(`${index}: ${code}`),
  });
  for (const index of [1, 2, 3]) {
    openEntries.append(entryAt(index, { waiter: waiterAt(index) }));
  }
  openEntries.cutFrom(logIndex(1));
  assert.deepEqual(heard, []);
  openEntries.append(entryAt(1));
  openEntries.append(entryAt(2, { term: term(2) }));
  openEntries.commitTo(logIndex(2));
  assert.deepEqual(heard, ["1 is committed", "2: not_leader"]);
  openEntries.refuse(outcomeUnknown("this is a test"));
  assert.deepEqual(heard.slice(2), ["3: unavailable"]);
  assert.equal(openEntries.hasWaiters, false);
});

Deno.test("measure() knows the sizes of the last entries, also behind a cut", () => {
  const openEntries = new OpenEntries(emptyState(), new Sections({}));
  const sized = (index: number, sizeBytes: number) =>
    openEntries.append(entryAt(index, { sizeBytes }));
  const measure = (from: number, to: number, bytesMax: number) =>
    openEntries.measure({ from: logIndex(from), to: logIndex(to), bytesMax });
  for (let index = 1; index <= 20_000; index++) sized(index, 10);
  openEntries.cutFrom(logIndex(19_000));
  sized(19_000, 25);
  assert.equal(openEntries.isSized(logIndex(3_616)), false);
  assert.equal(openEntries.isSized(logIndex(3_617)), true);
  assert.deepEqual(measure(18_998, 19_000, 1_000), {
    to: 19_000,
    sizeBytes: 45,
  });
  assert.deepEqual(measure(18_998, 19_000, 44), { to: 18_999, sizeBytes: 20 });
  assert.deepEqual(measure(19_000, 19_000, 1), { to: 19_000, sizeBytes: 25 });
});

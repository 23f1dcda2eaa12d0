/** Tests which listeners a commit calls. */
import assert from "node:assert/strict";
import { CommitWatchers } from "../../../../core/replica/reads/commit_watchers.ts";

const NAMES = { nameChangeCount: 0, nextId: 9 };

function createWatchers() {
  const watchers = new CommitWatchers();
  watchers.notify(new Set(), NAMES);
  const calls: string[] = [];
  return {
    watchers,
    watch: (name: string, logIds: number[]) =>
      watchers.watch(logIds, (change) => calls.push(`${name} ${change}`)),
    notify: (logIds?: number[], names = NAMES) => {
      watchers.notify(logIds && new Set(logIds), names);
      return calls.splice(0);
    },
  };
}

Deno.test("CommitWatchers calls only the listeners of the changed logs", () => {
  const { watchers, watch, notify } = createWatchers();
  const stopA = watch("a", [1, 1, 2]);
  const stopB = watch("b", [2, 3]);
  assert.deepEqual(notify([4]), []);
  assert.deepEqual(notify([1]), ["a records"]);
  assert.deepEqual(notify([2]), ["a records", "b records"]);
  stopA();
  stopA();
  assert.deepEqual(notify([1, 2]), ["b records"]);
  stopB();
  assert.ok(watchers.isEmpty);
});

Deno.test("CommitWatchers calls every listener after a snapshot or a change of names", () => {
  const { watch, notify } = createWatchers();
  watch("a", []);
  assert.deepEqual(notify(undefined), ["a records"]);
  const created = { ...NAMES, nextId: 10 };
  assert.deepEqual(notify([], created), ["a names"]);
  assert.deepEqual(notify([], created), []);
  assert.deepEqual(notify([], { ...created, nameChangeCount: 1 }), ["a names"]);
});

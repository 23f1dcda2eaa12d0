/** Tests the immutable sorted list against a map. */
import assert from "node:assert/strict";
import { ListMap, SortedList } from "../../../core/pack/sorted_list.ts";
import { fc } from "../../support/property.ts";

type Item = { key: number };
const EMPTY = new SortedList<Item>((a, b) => a.key - b.key);
const KEY_MAX = 3_000;

/** Sets or deletes every `step`th key of a range. */
const EDIT = fc.record({
  isDelete: fc.boolean(),
  from: fc.nat(KEY_MAX),
  length: fc.nat(1_500),
  step: fc.integer({ min: 1, max: 3 }),
});

const toSorted = (model: Map<number, Item>) =>
  [...model.values()].sort((a, b) => a.key - b.key);

Deno.test("SortedList keeps every version, and diffs any two of them", async () => {
  const versions = fc.array(fc.array(EDIT, { maxLength: 3 }), { maxLength: 6 });
  await fc.assert(
    fc.property(versions, fc.nat(KEY_MAX), (versions, probe) => {
      const history = [{ list: EMPTY, model: new Map<number, Item>() }];
      for (const edits of versions) {
        const editor = history.at(-1)!.list.edit();
        const model = new Map(history.at(-1)!.model);
        for (const { isDelete, from, length, step } of edits) {
          for (let key = from; key < from + length; key += step) {
            if (isDelete) {
              assert.equal(editor.delete({ key }), model.delete(key));
            } else editor.set(model.set(key, { key }).get(key)!);
          }
        }
        history.push({ list: editor.finish(), model });
      }
      const last = history.at(-1)!;
      for (const { list, model } of history) {
        const items = toSorted(model);
        assert.deepEqual([list.size, ...list], [items.length, ...items]);
        const rest = items.filter(({ key }) => key >= probe);
        assert.deepEqual([...list.from({ key: probe })], rest);
        assert.equal(list.ceiling({ key: probe }), rest[0]);
        const map = new ListMap(list, "key", (key) => ({ key }));
        for (const key of [probe, probe, probe + 1, probe + 2, probe - 300]) {
          assert.equal(map.get(key), model.get(key));
        }
        const changes = toSorted(new Map([...model, ...last.model]))
          .map(({ key }) => ({
            before: model.get(key),
            after: last.model.get(key),
          }))
          .filter(({ before, after }) => before !== after);
        assert.deepEqual([...list.diff(last.list)], changes);
      }
    }),
    { numRuns: 40 },
  );
});

Deno.test("SortedList compares few items to edit and diff a long list", () => {
  let count = 0;
  const editor = new SortedList<Item>((a, b) => (count++, a.key - b.key))
    .edit();
  for (let key = 0; key < 100_000; key += 2) editor.set({ key });
  const list = editor.finish();
  count = 0;
  const next = list.edit();
  next.set({ key: 50_001 });
  next.delete({ key: 10 });
  assert.equal([...list.diff(next.finish())].length, 2);
  assert.ok(count < 100, `${count} comparisons`);
});

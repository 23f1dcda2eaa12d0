/** Tests that snapshots keep the state that guards deletions. */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { createSections } from "../../../support/sections.ts";

Deno.test("StorageState encodes the clock and the oldest erasure, with or without a fork", () => {
  const state = {
    wallMs: 9,
    forward: [{ sizeMs: 5, elapsedMs: 1 }],
    backward: [],
  };
  const oldest = { index: 1, timeMs: 2 };
  const sections = createSections();
  let index = 1;
  const execute = (decoded) => {
    sections.apply(
      committedEntry(++index, { command: encodeStorageCommand(decoded) }),
    );
    sections.reset(sections.encode());
    const { storage } = sections;
    return [storage.clock, storage.oldestErasure.index, storage.getPrefix("a")];
  };
  assert.deepEqual(execute({ kind: "clock", state }), [state, 0, "a"]);
  assert.deepEqual(execute({ kind: "extend_erasure", oldest }), [
    state,
    1,
    "a",
  ]);
  assert.deepEqual(
    execute({ kind: "fork", fork: { clusterId: "a", prefix: "b" } }),
    [state, 1, "b"],
  );
  assert.deepEqual(execute({ kind: "erase" }), [state, 5, "b"]);
});

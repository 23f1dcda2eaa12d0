/**
 * Tests that old entries replay by the rules of their own feature level. Other rules
 * would end in another state without any error, and a node that starts from its base
 * snapshot would then disagree with one that starts from a checkpoint.
 */
import assert from "node:assert/strict";
import { readStoredStates, replayArchive } from "../../formats/replay.ts";
import { listArchives } from "../../formats/tarballs.ts";

for (const name of listArchives()) {
  Deno.test(`Sections.apply() replays the entries of ${name} to their stored state`, () => {
    assert.deepEqual(replayArchive(name), readStoredStates()[name]);
  });
}

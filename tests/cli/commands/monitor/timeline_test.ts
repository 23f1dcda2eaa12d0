// Tests of the merged event timeline of `proglog doctor history`.

import assert from "node:assert/strict";
import { replaceIdsWithNames } from "../../../../cli/commands/monitor/timeline.ts";

Deno.test("replaceIdsWithNames() replaces node IDs with names, except in ID fields", () => {
  const fields = { leader: "3f78", leader_id: "3f78", term: 2, peer: "x" };
  const names = new Map([["3f78", "node-1"]]);
  assert.deepEqual(replaceIdsWithNames(fields, names), {
    ...fields,
    leader: "node-1",
  });
});

// Tests the walk through the ancestors of this process.

import assert from "node:assert/strict";
import { walkAncestors } from "../../../net/os/process_table.ts";

Deno.test("walkAncestors() starts with this process", () => {
  const [self] = walkAncestors();
  assert.deepEqual([self?.pid, self?.parentPid], [Deno.pid, Deno.ppid]);
});

// Tests that the copies of the V8 flags in deno.json are up to date.

import assert from "node:assert/strict";
import { V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import configuration from "../../../deno.json" with { type: "json" };

Deno.test("the tasks in deno.json use the same V8 flags as the executable", () => {
  const { start, proglog } = configuration.tasks;
  for (const { command } of [start, proglog]) {
    assert.ok(command.includes(V8_FLAGS), command);
  }
});

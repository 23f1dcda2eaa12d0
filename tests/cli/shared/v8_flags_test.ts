// Tests that the copies of the V8 flags in deno.json are up to date, and that
// the runtime accepts the flags.

import assert from "node:assert/strict";
import { COMMAND_V8_FLAGS, V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import configuration from "../../../deno.json" with { type: "json" };

Deno.test("the tasks in deno.json use the same V8 flags as the executable", () => {
  const { start, proglog } = configuration.tasks;
  for (const { command } of [start, proglog]) {
    assert.ok(command.includes(V8_FLAGS), command);
  }
});

Deno.test("agents and commands can use each other's code cache", async () => {
  const code = `console.log((await import("node:v8")).cachedDataVersionTag())`;
  const tags = await Promise.all(
    [V8_FLAGS, COMMAND_V8_FLAGS].map(async (flags) => {
      const { stdout } = await new Deno.Command(Deno.execPath(), {
        args: ["eval", "--no-config", flags, code],
        env: { NO_COLOR: "1" },
      }).output();
      return new TextDecoder().decode(stdout);
    }),
  );
  assert.match(tags[0], /^\d+\n$/);
  assert.equal(tags[1], tags[0]);
});

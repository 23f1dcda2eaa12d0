/** Runs the examples that embed the log engine and Raft. */
import assert from "node:assert/strict";
import { appendAndRead } from "../../examples/embedded_log.ts";
import { replicate } from "../../examples/embedded_raft.ts";

Deno.test("examples/embedded_log.ts keeps its records when it reopens the log", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_example_" });
  try {
    assert.deepEqual(await appendAndRead(directory, ["a", "b"]), ["a", "b"]);
    assert.deepEqual(await appendAndRead(directory, ["c"]), ["a", "b", "c"]);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("examples/embedded_raft.ts replicates the same values to all nodes", async () => {
  const values = ["one", "two", "three"];
  assert.deepEqual(await replicate(values), [values, values, values]);
});

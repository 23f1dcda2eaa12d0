/** Tests that a retention limit of 0 in an agent's settings means no limit. */
import assert from "node:assert/strict";
import { Workspace } from "./support/process.ts";

Deno.test("an agent with a retention of 0 starts, keeps everything and warns", () =>
  Workspace.use(async (workspace) => {
    const { address, log } = await workspace.agent({
      args: ["--retention-bytes", "0"],
      env: { PROGLOG_RETENTION_AGE: "0s" },
    });
    assert.match(log, /warn +--retention-bytes /);
    assert.match(log, /warn +--retention-age /);
    await workspace.run(["produce", "--batch", "1", "a", "b", "c", ...address]);
    // The dry run applies the rule that the agent applies every few seconds.
    const dryRun = ["topics", "set", "default", "--label", "a=b", "--dry-run"];
    const { stdout } = await workspace.run([...dryRun, "--json", ...address]);
    assert.equal(JSON.parse(stdout).records, 0);
    const consumed = await workspace.run(["consume", ...address]);
    assert.equal(consumed.stdout, "a\nb\nc\n");
  }));

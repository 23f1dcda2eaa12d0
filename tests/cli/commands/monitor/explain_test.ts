/** Tests that `proglog doctor history` says only what the log lines show. */
import assert from "node:assert/strict";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";

Deno.test("doctor history does not rule out incidents before its oldest log line", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_history_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, async ({ address }) => {
      const { out } = await proglog([
        "doctor",
        "history",
        "--insecure",
        "--addr",
        address,
      ]);
      assert.match(out, /^The available log lines show no /);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("doctor history --json has the notice about its coverage", async () => {
  await using cluster = await TestCluster.start();
  const { out, err } = await cluster.run(["doctor", "history", "--json"]);
  const { coverage_notice: notice } = JSON.parse(out);
  assert.match(notice, /^this history reaches back only to /);
  assert.ok(err.includes(notice));
});

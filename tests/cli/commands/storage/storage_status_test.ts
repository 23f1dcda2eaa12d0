/** Tests that `proglog backup status` says what it cannot know. */
import assert from "node:assert/strict";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";

Deno.test("backup status does not confirm an erasure without a leader", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_status_" });
  try {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      bootstrap: false,
      bootstrapExpect: 3,
    };
    await withAgent(options, async ({ address }) => {
      const { out, err } = await proglog([
        "backup",
        "status",
        "--insecure",
        "--addr",
        address,
      ]);
      assert.match(out + err, /\nerasure +unknown without a leader\n/);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

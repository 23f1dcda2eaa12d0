/** Tests fencing between producers that share an identity. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

Deno.test("a producer with a higher epoch fences the previous one, also after an agent restart", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_epoch_" });
  const options = agentOptions(directory, { kind: "insecure" });
  const isFenced = (error: unknown) =>
    isProglogError(error, "fenced") && error.details["epoch"] === "5";
  try {
    await withAgent(options, async ({ client }) => {
      const before = client().producer({ identity: { id: 17n, epoch: 4 } });
      const after = client().producer({ identity: { id: 17n, epoch: 5 } });
      assert.equal((await before.send(["a"])).offset, 0);
      assert.equal((await after.send(["b"])).offset, 1);
      await assert.rejects(before.send(["c"]), isFenced);
      assert.equal((await after.send(["d"])).offset, 2);
      await after.close();
    });
    await withAgent(options, async ({ client }) => {
      const before = client().producer({ identity: { id: 17n, epoch: 4 } });
      await assert.rejects(before.send(["c"]), isFenced);
      const next = client().producer({ identity: { id: 17n, epoch: 6 } });
      assert.equal((await next.send(["e"])).offset, 3);
      await next.close();
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

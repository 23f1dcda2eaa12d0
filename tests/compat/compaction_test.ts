/** Tests the client's compaction features against an agent that has none. */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { Workspace } from "../e2e/support/process.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.2.0",
  "an agent of 0.2.0 stores tombstones, and the client reports that it cannot compact",
  ({ program }) =>
    Workspace.use(async (workspace) => {
      const { rpcPort } = await workspace.agent({
        args: ["--insecure"],
        program,
      });
      await using client = createClient({ addrs: [`127.0.0.1:${rpcPort}`] });
      await client.produce({ key: "a", tombstone: true });
      const [record] = await Array.fromAsync(client.records());
      assert.equal(record?.tombstone, true);
      const isOlderAgent = ({ details }) => details.kind === "older_agent";
      await assert.rejects(client.get("a"), isOlderAgent);
      await assert.rejects(
        client.logs.alter("default", { compact: true }),
        isOlderAgent,
      );
      // A stored label would start compaction unnoticed after an upgrade.
      assert.deepEqual((await client.logs.describe("default")).labels, {});
    }),
);

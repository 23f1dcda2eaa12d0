/** Tests reading by key from an agent that has no filter. */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { Workspace } from "../e2e/support/process.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.2.0",
  "the client filters by key if the agent is 0.2.0",
  ({ program }) =>
    Workspace.use(async (workspace) => {
      const { rpcPort } = await workspace.agent({
        args: ["--insecure"],
        program,
      });
      const client = createClient({ addrs: [`127.0.0.1:${rpcPort}`] });
      try {
        await client.produce([..."abab"].map((key) => ({ key, value: key })));
        const offsets = await Array.fromAsync(
          client.records({ key: "b" }),
          ({ offset }) => offset,
        );
        assert.deepEqual(offsets, [1, 3]);
      } finally {
        await client.close();
      }
    }),
);

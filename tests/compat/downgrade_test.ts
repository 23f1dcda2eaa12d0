/** Follows the documented way below a feature level, beside a transactional application. */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { certificateFiles } from "../support/agent_in_process.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Ledger } from "../e2e/support/ledger.ts";
import { runShell } from "../e2e/support/page_commands.ts";
import { Workspace } from "../e2e/support/process.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.5.0",
  "docs/reference/operations.md: logs with transactions can be restored below their level",
  ({ program }) =>
    Workspace.use(async (workspace) => {
      const cluster = await Cluster.start(workspace, {
        count: 1,
        hasKafka: true,
      });
      const old = await workspace.agent({
        name: "old",
        program,
        args: ["--bootstrap"],
      });
      await using ledger = await Ledger.start(cluster);
      await using client = createClient({
        addrs: cluster.addresses.slice(1),
        tls: certificateFiles(workspace.path("config"), "root-client"),
      });
      await client.queues.import({
        options: { log: "debits", queue: "mail" },
        finished: [],
        failed: [],
      });
      const finishTransfer = await ledger.open();
      const { code } = (await readCodeBlocks("docs/reference/operations.md"))
        .find((
          { name },
        ) => name === "downgrade");
      const output = await runShell(workspace, code, {
        placeholders: {
          NAMES: "debits,credits",
          OLD: `127.0.0.1:${old.rpcPort}`,
        },
        addresses: cluster.addresses.slice(1),
      });
      assert.match(
        output,
        /skipped the queues of topic "debits": .* runs version 0\.5\.0/,
      );
      const runOnOld = (...args: string[]) =>
        workspace.run([...args, ...old.address]);
      const transfers = await ledger.checkCopy({
        run: async (...args) => (await runOnOld(...args)).stdout,
      });
      assert.ok(transfers.includes("transfer-1"));
      assert.ok(
        output.includes(`debits: restored, ${transfers.length} records`),
        output,
      );
      assert.equal(await finishTransfer(), true);
      await ledger.check();
    }),
);

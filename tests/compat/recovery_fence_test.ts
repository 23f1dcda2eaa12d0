/** Rolls a node back to a release that does not know the recovery fence. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { Ledger } from "../e2e/support/ledger.ts";
import { Workspace } from "../e2e/support/process.ts";
import { listFiles, PACKS } from "../e2e/support/storage.ts";
import { DocumentedUpgrade } from "./support/documented_upgrade.ts";
import { testWithRelease } from "./support/released_program.ts";

const NODE = "node-1";

testWithRelease(
  "0.6.0",
  "a fenced producer cannot commit after a rollback",
  (released) =>
    Workspace.use(async (workspace) => {
      const upgrade = await DocumentedUpgrade.start(workspace, {
        released,
        count: 1,
      });
      const { cluster } = upgrade;
      await cluster.run("produce", "lost");
      await cluster.run("storage", "pack");
      await using ledger = await Ledger.start(cluster);
      await upgrade.install(NODE, "current");
      // A running agent has cached the pack, to report the age of its records.
      await cluster.agent(NODE).stop("SIGTERM");
      for (
        const path of listFiles(cluster.dataDirectory(NODE), PACKS)
      ) await rm(path);
      await cluster.launch(NODE);
      assert.equal(
        (await workspace.run(["consume", ...cluster.addresses])).code,
        1,
      );
      const finish = await ledger.open();
      await cluster.run("storage", "accept-loss", "--yes");
      await ledger.untilCommitted(2);
      assert.match(cluster.agent(NODE).log, /fenced all transactional IDs/);

      await upgrade.install(NODE, "released");
      assert.equal(await finish(), false);
      await ledger.untilCommitted();
      await ledger.check();
    }),
);

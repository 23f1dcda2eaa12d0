/** Tests the ownership of an archive beside agents of 0.6.0, which do not probe for an owner. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { Cluster } from "../e2e/support/cluster.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import {
  directoryArchive,
  enableArchive,
  runStorage,
  untilBackedUp,
} from "../e2e/support/storage.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.6.0",
  "the backup continues through a partial upgrade and its rollback",
  (released) =>
    Workspace.use(async (workspace) => {
      let version = released.program;
      const cluster = await Cluster.start(workspace, {
        program: () => version,
      });
      await enableArchive(cluster, directoryArchive(workspace));
      await runStorage(cluster, "set", "--backup-every", "100ms");
      for (version of [program(), released.program]) {
        assert.equal(await cluster.agent("node-2").stop("SIGTERM"), 0);
        await (await cluster.launch("node-2")).untilLogged("info  ready");
        for (const leader of ["node-1", "node-2"]) {
          await cluster.run("transfer-leader", "--to", leader);
          await cluster.run("produce", leader);
          await untilBackedUp(cluster);
        }
        await runStorage(cluster, "pack");
      }
      await runStorage(cluster, "verify", "--deep");
    }),
);

testWithRelease(
  "0.6.0",
  "a running owner of 0.6.0 keeps its prefix from an upgraded copy, and lists the hold of a restore",
  (released) =>
    Workspace.use(async (workspace) => {
      const archive = directoryArchive(workspace);
      const original = await Cluster.start(workspace, {
        count: 1,
        program: () => released.program,
      });
      await enableArchive(original, archive);
      await runStorage(original, "set", "--backup-every", "100ms");
      await original.run("produce", "shared");
      await runStorage(original, "pack");
      // The new restore point refers to the pack, whereas the first one needs none.
      await runStorage(original, "reset-backup", "--yes");
      await untilBackedUp(original);
      const restore = await workspace.run([
        "restore",
        archive.url,
        "--data-dir",
        workspace.path("restored"),
      ]);
      assert.equal(restore.code, 0, restore.stderr);

      const directory = workspace.path("copy");
      cpSync(original.dataDirectory("node-1"), directory, { recursive: true });
      const copy = await Cluster.prepare(workspace, {
        count: 1,
        dataDirectory: () => directory,
      });
      await (await copy.launch("node-1")).untilLogged("info  ready");
      const { stderr } = await workspace.run([
        "storage",
        "claim",
        "--yes",
        ...copy.addresses,
      ]);
      assert.match(stderr, /its owner is running/);
      await original.run("produce", "later");
      await untilBackedUp(original);
      assert.match(
        await runStorage(original, "status"),
        /^held +for cluster /m,
      );
    }),
);

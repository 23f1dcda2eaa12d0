/** Tests the commands with which an operator separates a node from a copy of it. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import {
  directoryArchive,
  enableArchive,
  runStorage,
  untilBackedUp,
} from "./support/storage.ts";

Deno.test("a copy of a data directory stays out of the archive until an operator decides", () =>
  Workspace.use(async (workspace) => {
    const archive = directoryArchive(workspace);
    const original = await Cluster.start(workspace, { count: 1 });
    await enableArchive(original, archive);
    await runStorage(original, "backup", "set", "--backup-every", "100ms");
    await original.run("produce", "shared");
    await runStorage(original, "cluster", "pack");
    await original.agent("node-1").stop("SIGTERM");
    const startCopy = async (name: string) => {
      cpSync(original.dataDirectory("node-1"), workspace.path(name), {
        recursive: true,
      });
      const copy = await Cluster.prepare(workspace, {
        count: 1,
        dataDirectory: () => workspace.path(name),
      });
      await copy.launch("node-1");
      await copy.run("produce", name);
      await until("health fails", async () => {
        const { code, stdout } = await workspace.run([
          "status",
          "--check",
          ...copy.addresses,
        ]);
        return code !== 0 &&
          /copied or moved.*repair fork.*repair claim/.test(stdout);
      });
      const { stdout } = await workspace.run([
        "doctor",
        "history",
        ...copy.addresses,
      ]);
      assert.match(stdout, /stopped using the archive[^]*copied or moved/);
      return copy;
    };
    const readRestored = async (prefix: string) => {
      const directory = workspace.path(`restored-${prefix}`);
      const { code, stderr } = await workspace.run([
        "backup",
        "restore",
        archive.url,
        "--cluster",
        prefix,
        "--data-dir",
        directory,
      ]);
      assert.equal(code, 0, stderr);
      const restored = await Cluster.prepare(workspace, {
        count: 1,
        dataDirectory: () => directory,
      });
      await restored.launch("node-1");
      return await restored.run("consume");
    };

    const test = await startCopy("test");
    const { prefix, previous_prefix } = JSON.parse(
      await runStorage(test, "repair", "fork", "--json"),
    );
    await untilBackedUp(test);
    assert.match(
      await runStorage(test, "repair", "fork"),
      /nothing was changed/,
    );
    await test.run("status", "--check");

    const moved = await startCopy("moved");
    assert.match(
      await runStorage(moved, "repair", "claim", "--dry-run"),
      /^would claim/,
    );
    assert.match(
      await runStorage(moved, "backup", "status"),
      /^backup +stopped; /m,
    );
    await runStorage(moved, "repair", "claim", "--yes");
    await untilBackedUp(moved);
    await moved.run("status", "--check");
    assert.match(
      await runStorage(moved, "repair", "reset-backup", "--yes"),
      /^deleted \d+ objects/,
    );
    await untilBackedUp(moved);

    assert.equal(await readRestored(prefix), "shared\ntest\n");
    assert.equal(await readRestored(previous_prefix), "shared\nmoved\n");

    const directory = workspace.path("moved");
    await moved.agent("node-1").stop("SIGTERM");
    const { stdout } = await workspace.run([
      "repair",
      "recover",
      directory,
      "--dry-run",
    ]);
    assert.ok(
      stdout.includes(
        `proglog backup restore ${archive.url} --cluster ${previous_prefix} --dry-run`,
      ),
      stdout,
    );
  }));

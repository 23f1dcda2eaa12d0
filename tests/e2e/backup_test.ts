/**
 * Tests `proglog backup` and `restore` as a nightly job would use them:
 * overwriting a file, using pipes, and restoring single logs into a running
 * cluster.
 */
import assert from "node:assert/strict";
import { program, Workspace } from "./support/process.ts";

Deno.test("backup overwrites files and supports pipes, and single logs can be restored", (t) =>
  Workspace.use(async (workspace) => {
    const { address } = await workspace.agent();
    const run = (...args: string[]) => workspace.run([...args, ...address]);
    const mustRun = async (...args: string[]) => {
      const { code, stdout, stderr } = await run(...args);
      assert.equal(code, 0, stderr);
      return stdout;
    };
    await mustRun("topics", "create", "orders", "--label", "team=shop");
    await mustRun("topics", "create", "other");
    await mustRun(
      "produce",
      "--log",
      "orders",
      "--key",
      "k",
      "a",
      "b",
      "c",
      "d",
    );
    await mustRun("produce", "--log", "other", "kept");
    await mustRun("topics", "trim", "orders", "--before", "1", "--yes");
    const reader = ["--cursor", "billing", "--count", "1"];
    assert.equal(await mustRun("consume", "--log", "orders", ...reader), "b\n");
    const path = workspace.path("monday.backup");
    await mustRun("backup", path);

    await t.step(
      "--force writes through a symbolic link and keeps the mode",
      async () => {
        const [link, target] = [
          workspace.path("latest"),
          workspace.path("target"),
        ];
        Deno.writeTextFileSync(target, "old");
        Deno.chmodSync(target, 0o640);
        Deno.symlinkSync("target", link);
        await mustRun("backup", link, "--force");
        assert.equal(Deno.readLinkSync(link), "target");
        assert.equal(Deno.statSync(target).mode & 0o777, 0o640);
        assert.equal(
          (await workspace.run(["backup", "verify", target])).code,
          0,
        );
      },
    );

    await t.step("--force replaces a file", async () => {
      const rejected = await run("backup", path);
      assert.equal(rejected.code, 1);
      assert.match(rejected.stderr, /the file exists.*--force/s);
      await mustRun("backup", path, "--force");
    });
    await t.step("- means standard output or standard input", async () => {
      const shell = `set -o pipefail
        "$@" backup - ${address.join(" ")} | "$@" backup verify - --json`;
      const { code, stdout, stderr } = await workspace.run([], {
        program: ["bash", "-c", shell, "bash", ...program()],
      });
      assert.equal(code, 0, stderr);
      assert.match(stderr, /^proglog: backup: 4 records of 3 partitions/);
      const { logs } = JSON.parse(stdout);
      const names = logs.map(({ name }: { name: string }) => name);
      assert.deepEqual(names, ["default", "orders", "other"]);
    });
    await t.step("restore does not overwrite an existing log", async () => {
      const { code, stderr } = await run(
        "backup",
        "restore",
        path,
        "--log",
        "orders",
      );
      assert.equal(code, 1);
      assert.match(
        stderr,
        /a topic with this name already exists.*--topic NAME=/s,
      );
      const missing = await run("backup", "restore", path, "--log", "nothing");
      assert.match(missing.stderr, /it is not in the backup/);
    });
    await t.step("restore keeps keys, timestamps and cursors", async () => {
      const json = ["consume", "--json", "--log"];
      const before = (await mustRun(...json, "orders")).trim().split("\n");
      await mustRun("topics", "delete", "orders", "--yes");
      const names = "orders,other=other-monday";
      const backup = await Deno.readFile(path);
      const restored = await workspace.run(
        ["backup", "restore", "-", "--log", names, ...address],
        { stdin: backup },
      );
      assert.equal(
        restored.stdout,
        "orders: restored, 3 records\n" +
          "other-monday: restored, 1 record\n",
        restored.stderr,
      );
      const after = (await mustRun(...json, "orders")).trim().split("\n");
      const [original, restoredRecords] = [before, after].map((lines) =>
        lines.map((line) => JSON.parse(line))
      );
      assert.deepEqual(
        restoredRecords!.map(({ offset, key, value }) => ({
          offset,
          key,
          value,
        })),
        original!.map(({ offset, key, value }) => ({ offset, key, value })),
      );
      assert.equal(
        restoredRecords![0].timestamp_ms,
        original![0].append_time_ms,
      );
      const log = JSON.parse(
        await mustRun("topics", "describe", "orders", "-p", "0", "--json"),
      );
      assert.equal(log.cursors[0].next_offset, 2);
      assert.deepEqual(log.labels, {
        team: "shop",
        "proglog.restored-from": "2 4",
      });
      assert.equal(await mustRun("consume", "--log", "other-monday"), "kept\n");
    });
  }));

/** Follows the documented restore of a lost cluster, beside a transactional application. */
import assert from "node:assert/strict";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { Cluster } from "./support/cluster.ts";
import { Ledger } from "./support/ledger.ts";
import { runShell } from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";
import {
  destroyNodes,
  directoryArchive,
  enableArchive,
  listFiles,
  runStorage,
  untilBackedUp,
} from "./support/storage.ts";

Deno.test("docs/reference/disaster_recovery.md: a restore keeps its packs and records until they are released", () =>
  Workspace.use(async (workspace) => {
    const archive = directoryArchive(workspace);
    const cluster = await Cluster.start(workspace, {
      count: 1,
      hasKafka: true,
    });
    const blocks = await readCodeBlocks("docs/reference/disaster_recovery.md");
    const placeholders = {
      URL: archive.url,
      DATA: cluster.dataDirectory("node-1"),
    };
    const run = (block: string) =>
      runShell(workspace, blocks.find(({ name }) => name === block).code, {
        placeholders,
        addresses: cluster.addresses.slice(1),
      });
    const countHolds = () =>
      listFiles(workspace.path("archive"), "*/owner/hold-*").length;
    await enableArchive(cluster, archive);
    await runStorage(cluster, "backup", "set", "--backup-every", "100ms");
    await using ledger = await Ledger.start(cluster);
    for (const log of ["debits", "credits"]) {
      await cluster.run("topics", "set", log, "--retention-age", "1d");
    }
    await cluster.run("produce", "old");
    await runStorage(cluster, "cluster", "pack");
    const finishTransfer = await ledger.open();
    await untilBackedUp(cluster);

    await destroyNodes(cluster, ["node-1"]);
    assert.match(await run("restore"), /these packs are held/);
    assert.equal(countHolds(), 1);
    await cluster.launch("node-1", ["--retention-age", "1s"]);
    assert.equal(await finishTransfer(), false);
    await until("health names the paused log", async () => {
      const { stdout } = await workspace.run([
        "status",
        "--check",
        ...cluster.addresses,
      ]);
      return stdout.includes("paused the retention of topic default:");
    });
    assert.equal(await cluster.run("consume"), "old\n");
    assert.match(
      await run("release"),
      /would delete 1 record[^]*released 1 paused partition/,
    );
    await until(
      "retention has resumed",
      async () => await cluster.run("consume") === "",
    );
    await ledger.check({ mayLose: true });
  }));

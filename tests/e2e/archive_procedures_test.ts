/**
 * Follows the manual's procedures for an archive, with the commands that it quotes.
 * Transactions commit and abort throughout, and one is open during each procedure.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cpSync, readFileSync, renameSync, rmSync } from "node:fs";
import { listObjects } from "../../core/object_store.ts";
import { openObjectStore } from "../../net/store/open.ts";
import { MINIO, startMinio } from "../support/minio.ts";
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { Ledger } from "./support/ledger.ts";
import { until, Workspace } from "./support/process.ts";
import { mountTmpfs, unmount } from "./support/small_disk.ts";
import {
  directoryArchive,
  enableArchive,
  minioArchive,
  runStorage,
  type TestArchive,
  untilBackedUp,
} from "./support/storage.ts";

const NODE = "node-1";

/** Returns the arguments of the commands from a text to the end of its section. */
function readCommands(start: string): string[][] {
  const text = readFileSync(
    new URL("../../docs/reference/disaster_recovery.md", import.meta.url),
    "utf8",
  );
  const [section] = text.split(start)[1].split("\n#");
  return [...section.matchAll(/`proglog ([^`]+)`/g)].map(([, line]) =>
    line.split(/\s+/)
  );
}

async function startCluster(workspace: Workspace, archive: TestArchive) {
  const cluster = await Cluster.start(workspace, {
    count: 1,
    hasKafka: true,
    env: () => archive.env,
  });
  await enableArchive(cluster, archive);
  await runStorage(cluster, "backup", "set", "--backup-every", "100ms");
  return cluster;
}

function untilStatus(cluster: Cluster, pattern: RegExp) {
  return until(
    `the status matches ${pattern}`,
    async () => pattern.test(await runStorage(cluster, "backup", "status")),
    60_000,
  );
}

/** Stops the node, and starts it on the directory that `create` has built at a path. */
async function replaceDirectory(
  cluster: Cluster,
  create: (path: string) => unknown,
) {
  const path = cluster.workspace.path("replacement");
  await cluster.agent(NODE).stop("SIGTERM");
  await create(path);
  rmSync(cluster.dataDirectory(NODE), { recursive: true });
  renameSync(path, cluster.dataDirectory(NODE));
  await cluster.launch(NODE);
}

Deno.test("Copies and rollbacks, and Move an archive: the backup resumes with whole transactions", () =>
  Workspace.use(async (workspace) => {
    const archive = directoryArchive(workspace);
    const cluster = await startCluster(workspace, archive);
    await using ledger = await Ledger.start(cluster);
    await runStorage(cluster, "cluster", "pack");
    const copyTo = (path: string) =>
      cpSync(cluster.dataDirectory(NODE), path, { recursive: true });
    const followRow = async (cause: string, symptom: RegExp) => {
      await untilStatus(cluster, symptom);
      await cluster.run(...readCommands(cause)[0], "--yes");
      await untilBackedUp(cluster);
      await ledger.untilCommitted();
    };

    let finishTransfer = await ledger.open();
    await replaceDirectory(cluster, copyTo);
    await followRow("the data directory was moved", /copied or moved/);
    const snapshot = workspace.path("snapshot");
    await replaceDirectory(cluster, (path) => [path, snapshot].forEach(copyTo));
    await followRow("the data directory was moved", /copied or moved/);
    assert.ok(await finishTransfer());

    finishTransfer = await ledger.open();
    await replaceDirectory(cluster, (path) => renameSync(snapshot, path));
    await followRow("its disks were rolled back", /never had/);
    assert.equal(await finishTransfer(), false);

    finishTransfer = await ledger.open();
    await untilBackedUp(cluster);
    const prefix =
      /, prefix (\S+)/.exec(await runStorage(cluster, "backup", "status"))![1];
    const [, restore, verify] = readCommands(
      "Another bucket name",
    );
    Deno.mkdirSync(workspace.path("new"));
    await replaceDirectory(cluster, async (path) => {
      const values = {
        OLD: archive.url,
        NEW: `file://${workspace.path("new")}`,
        DATA: path,
      };
      const { code, stderr } = await workspace.run([
        ...restore.map((word) => values[word] ?? word),
        "--cluster",
        prefix,
      ]);
      assert.equal(code, 0, stderr);
      rmSync(workspace.path("archive"), { recursive: true });
    });
    await untilBackedUp(cluster);
    assert.match(await cluster.run(...verify), /is intact/);
    assert.equal(await finishTransfer(), false);
    await ledger.check({ mayLose: true });
    assert.ok((await ledger.checkCopy(cluster)).includes("transfer-1"));
  }));

testWith(
  tmpfsMounts(),
  "A full archive: the steps resume the backup",
  () =>
    Workspace.use(async (workspace) => {
      const archive = directoryArchive(workspace);
      await using mounts = new AsyncDisposableStack();
      await mountTmpfs(workspace.path("archive"), 1024 * 1024);
      mounts.defer(() => unmount(workspace.path("archive")));
      const cluster = await startCluster(workspace, archive);
      await using ledger = await Ledger.start(cluster);
      const finishTransfer = await ledger.open();
      await cluster.run("topics", "create", "big");
      const values = Array.from(
        { length: 30 },
        () => randomBytes(20_000).toString("hex"),
      );
      await cluster.run("produce", "--log", "big", ...values);
      await untilStatus(cluster, /full/);

      await cluster.run("topics", "delete", "big", "--yes");
      assert.ok(await finishTransfer());
      for (const command of readCommands("## A full archive")) {
        const { code, stderr } = await workspace.run([
          ...command,
          // At a terminal, the operator would answer a question.
          ...command.includes("pack") ? [] : ["--yes"],
          ...cluster.addresses,
        ]);
        assert.ok(
          code === 0 || (command.includes("pack") && /full/.test(stderr)),
          stderr,
        );
      }
      await untilStatus(cluster, /up to date; it can restore/);
      await ledger.check();
      assert.match(
        await runStorage(cluster, "backup", "verify", "--deep"),
        /is intact/,
      );
      await cluster.agent(NODE).stop("SIGTERM");
    }),
);

testWith(
  MINIO,
  "Move an archive: another server is accepted once it has all objects",
  () =>
    Workspace.use(async (workspace) => {
      await using oldServer = await startMinio();
      await using newServer = await startMinio();
      using stores = new DisposableStack();
      const [from, to] = [oldServer, newServer].map((server) =>
        stores.adopt(
          openObjectStore(server.address("cluster"), {
            getEnv: (name) => server.env[name],
          }),
          (store) => store.close(),
        )
      );
      const cluster = await startCluster(workspace, minioArchive(oldServer));
      await using ledger = await Ledger.start(cluster);
      await runStorage(cluster, "cluster", "pack");
      const finishTransfer = await ledger.open();
      await untilBackedUp(cluster);
      const copyFolders = async (...folders: string[]) => {
        for (const { key } of await Array.fromAsync(listObjects(from, ""))) {
          if (folders.includes(key.split("/")[1])) {
            await to.put(key, await from.get(key));
          }
        }
      };
      const moved = minioArchive(newServer);
      await copyFolders("bases", "manifests", "receipts", "tail");
      await assert.rejects(
        enableArchive(cluster, moved),
        /incomplete .*\/packs\//,
      );
      await copyFolders("packs");
      await enableArchive(cluster, moved);
      assert.ok(await finishTransfer());
      await ledger.check();
      await untilBackedUp(cluster);
      assert.match(
        await runStorage(cluster, "backup", "verify", "--deep"),
        /is intact/,
      );
    }),
);

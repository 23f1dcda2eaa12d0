/** Tests the owners of the files that offline commands create when they run as root. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  createOfflineDisk,
  openOfflineStore,
} from "../../cli/shared/file_owners.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  directoryArchive,
  enableArchive,
  runStorage,
  untilBackedUp,
} from "../e2e/support/storage.ts";
import { ROOT_USER, testWith } from "../support/requirements.ts";

const AGENT = "4242:4243";
const ROOT = "0:0";
/** The data directories of a cluster in the legacy format 1. */
const FORMAT_1_DATA = new URL("../formats/6fc65b7.tar.gz", import.meta.url);

/** Returns a directory and all paths below it. */
function listTree(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return [directory, ...names.map((name) => join(directory, name))];
}

function giveToAgent(directory: string): void {
  for (const path of listTree(directory)) Deno.chownSync(path, 4242, 4243);
}

function readOwner(path: string): string {
  const { uid, gid } = Deno.lstatSync(path);
  return `${uid}:${gid}`;
}

/** Returns the paths in a directory that do not belong to the agent. */
function listForeignPaths(directory: string): string[] {
  return listTree(directory).filter((path) => readOwner(path) !== AGENT);
}

/** Runs a command that must succeed, and returns its standard error. */
async function run(workspace: Workspace, ...args: string[]): Promise<string> {
  const { code, stderr } = await workspace.run(args);
  assert.equal(code, 0, stderr);
  return stderr;
}

testWith(
  ROOT_USER,
  "backup restore and repair recover give new files to the owners of their directories",
  () =>
    Workspace.use(async (workspace) => {
      const archive = directoryArchive(workspace);
      const archivePath = fileURLToPath(archive.url);
      const cluster = await Cluster.start(workspace, { count: 3 });
      await enableArchive(cluster, archive);
      await runStorage(cluster, "backup", "set", "--backup-every", "100ms");
      await cluster.run("produce", "one");
      await runStorage(cluster, "cluster", "pack");
      await untilBackedUp(cluster);
      await Promise.all(
        ["node-1", "node-2", "node-3"].map((name) =>
          cluster.agent(name).stop("SIGKILL")
        ),
      );
      const [clusterId = ""] = readdirSync(archivePath);
      const survivor = cluster.dataDirectory("node-1");
      const home = workspace.path("home");
      Deno.mkdirSync(home);
      for (const path of [archivePath, survivor, home]) giveToAgent(path);
      const restore = (directory: string): Promise<string> =>
        run(
          workspace,
          ...["backup", "restore", archive.url, "--cluster", clusterId],
          ...["--data-dir", directory],
        );

      assert.doesNotMatch(await restore(join(home, "new/data")), /chown/);
      assert.deepEqual(listForeignPaths(home), []);
      assert.deepEqual(listForeignPaths(archivePath), []);

      const secret = join(survivor, "secret");
      Deno.writeTextFileSync(secret, "", { mode: 0o600 });
      await run(workspace, "repair", "recover", survivor, "--yes");
      assert.deepEqual(listForeignPaths(survivor), [secret]);
      assert.deepEqual(listForeignPaths(archivePath), []);

      // The agent may write to an archive of root through its group.
      Deno.chownSync(archivePath, 0, 4243);
      assert.match(
        await restore(join(home, "other")),
        /`chown -R 4242:4243 \S+`/,
      );
    }),
);

testWith(
  ROOT_USER,
  "createOfflineDisk() changes the owner only of what it creates",
  () =>
    Workspace.use(async (workspace) => {
      const home = workspace.path("home");
      Deno.mkdirSync(home);
      giveToAgent(home);
      Deno.writeTextFileSync(`${home}/existing`, "");
      Deno.symlinkSync(workspace.path("target"), `${home}/link`);
      const disk = createOfflineDisk();
      disk.makeDirectory(`${home}/a/b`);
      disk.lock(`${home}/a/lock`).release();
      for (const name of ["a/b/new", "existing", "link"]) {
        disk.open(`${home}/${name}`, "create_or_existing").close();
      }
      await disk.syncDirectory(home);
      assert.deepEqual(listForeignPaths(home).sort(), [
        `${home}/existing`,
        `${home}/link`,
      ]);
      assert.equal(readOwner(workspace.path("target")), ROOT);
    }),
);

testWith(
  ROOT_USER,
  "openOfflineStore() keeps the owners of a link's target and of other users' directories",
  () =>
    Workspace.use(async (workspace) => {
      const { url } = directoryArchive(workspace);
      const root = fileURLToPath(url);
      giveToAgent(root);
      const outside = workspace.path("outside");
      Deno.mkdirSync(outside);
      Deno.symlinkSync(outside, `${root}/link`);
      Deno.mkdirSync(`${root}/other`);
      Deno.chownSync(`${root}/other`, 5000, 5001);
      const store = openOfflineStore(
        { url, endpoint: "", region: "" },
        { getEnv: () => undefined },
      );
      try {
        for (const key of ["new/a/b", "link/a", "other/a"]) {
          await store.put(key, new Uint8Array(1));
        }
      } finally {
        store.close();
      }
      assert.deepEqual(listForeignPaths(`${root}/new`), []);
      assert.deepEqual(listTree(outside).map(readOwner), [ROOT, ROOT]);
      assert.deepEqual(listTree(`${root}/other`).map(readOwner), [
        "5000:5001",
        "5000:5001",
      ]);
    }),
);

testWith(
  ROOT_USER,
  "repair upgrade gives new files to the owner of the data directory",
  () =>
    Workspace.use(async (workspace) => {
      const home = workspace.path("home");
      Deno.mkdirSync(home);
      execFileSync("tar", ["-xzf", fileURLToPath(FORMAT_1_DATA), "-C", home]);
      giveToAgent(home);
      await run(workspace, "repair", "upgrade", join(home, "n1"));
      assert.deepEqual(listForeignPaths(home), []);
    }),
);

/**
 * Tests upgrading a format 1 data directory, including after failures and with
 * damaged input.
 */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { verifyLogFiles } from "../../../core/log/recovery/verify.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import { inspectNode } from "../../../core/node/inspect.ts";
import { upgradeData } from "../../../core/node/upgrade.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";

const ARCHIVE = new URL("../../formats/6fc65b7.tar.gz", import.meta.url);
const DIRECTORY = "/old";

/** Returns the paths and contents of one node's files in the archive. */
const archivedFiles = (() => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog-upgrade-" });
  const args = ["-xzf", ARCHIVE.pathname, "-C", directory];
  assert.ok(new Deno.Command("tar", { args }).outputSync().success);
  const files = new Map<string, Uint8Array>();
  const read = (path: string) => {
    for (const { name, isFile } of Deno.readDirSync(`${directory}${path}`)) {
      if (!isFile) read(`${path}/${name}`);
      else {
        const bytes = Deno.readFileSync(`${directory}${path}/${name}`);
        files.set(`${path}/${name}`, bytes);
      }
    }
  };
  read("");
  Deno.removeSync(directory, { recursive: true });
  return (node: string) =>
    [...files].filter(([path]) => path.startsWith(`/${node}/`))
      .map(([path, bytes]) =>
        [path.replace(`/${node}`, DIRECTORY), bytes] as const
      );
})();

function diskWith(node: string): MemoryDisk {
  const disk = new MemoryDisk();
  for (const [path, bytes] of archivedFiles(node)) disk.put(path, bytes);
  return disk;
}

function upgrade(disk: MemoryDisk, to = DIRECTORY) {
  return upgradeData({
    disk,
    random: new SeededRandom(1),
    from: DIRECTORY,
    to,
    onBegin: () => undefined,
    onProgress: () => undefined,
  });
}

function checkOldFiles(disk: MemoryDisk, node: string): void {
  for (const [path, bytes] of archivedFiles(node)) {
    assert.deepEqual(disk.contentOf(path), bytes, path);
  }
}

Deno.test("upgradeData() can be rerun after any disk failure or power loss, and never modifies old files", async () => {
  let failedCount = 0;
  for (let failAt = 1;; failAt++) {
    const disk = diskWith("n1");
    disk.operationCount = 0;
    disk.failOperation = failAt;
    const outcome = await upgrade(disk).catch((error) => {
      if (!isProglogError(error, "disk_failed")) throw error;
      return undefined;
    });
    const ranToCompletion = disk.operationCount < failAt;
    disk.crash(new SeededRandom(failAt));
    checkOldFiles(disk, "n1");
    const again = await upgrade(disk);
    if (outcome !== undefined) assert.equal(again.outcome, "done_before");
    assert.equal(disk.exists(`${DIRECTORY}/upgrade_unfinished`), false);
    const { damage, records } = verifyLogFiles(
      disk,
      `${DIRECTORY}/groups/0/log`,
    );
    assert.deepEqual({ damage, records }, { damage: [], records: 324 });
    checkOldFiles(disk, "n1");
    if (ranToCompletion) break;
    failedCount += 1;
  }
  assert.ok(failedCount > 50, `${failedCount} operations failed`);
});

Deno.test("upgradeData() preserves the cluster ID, membership and log position", async () => {
  const disk = diskWith("n1");
  await upgrade(disk, "/new");
  checkOldFiles(disk, "n1");
  const { clusterId, configuration, lastEntry: last, sections } = inspectNode(
    disk,
    "/new",
  );
  assert.equal(clusterId, "947cea72ed642780");
  assert.deepEqual(configuration.members.map(({ name }) => name).sort(), [
    "n1",
    "n2",
    "n3",
  ]);
  assert.deepEqual(last, { index: 21, term: 3 });
  const log = sections.logs.get(sections.logs.findId("default")!);
  assert.equal(log?.startOffset, 880);
  assert.equal(log?.nextOffset, 1204);
  assert.equal((await upgrade(disk, "/new")).outcome, "done_before");
});

Deno.test("upgradeData() rejects damage to durable entries and drops a torn tail", async () => {
  const paths = diskWith("one").paths()
    .filter((path) => path.endsWith(".segment"));
  const damaged = (path: string, position: number) => {
    const disk = diskWith("one");
    const bytes = disk.contentOf(path);
    bytes.fill(0, position, position + 40);
    disk.put(path, bytes);
    return disk;
  };
  const [first = "", last = ""] = paths;
  const torn = diskWith("one");
  const intact = torn.contentOf(last);
  torn.put(last, Uint8Array.from([...intact, ...intact.subarray(72, 172)]));
  assert.equal((await upgrade(torn)).recordCount, 1204);
  await assert.rejects(upgrade(damaged(first, 1_000)), {
    code: "corrupt",
    message: /at byte \d+: an entry is damaged/,
  });
  const sizeBytes = diskWith("one").contentOf(last).length;
  const closed = damaged(last, sizeBytes - 60);
  await assert.rejects(upgrade(closed), { message: /had been durable/ });
  closed.remove(`${DIRECTORY}/logs/default/log/closed`);
  // Without the clean-shutdown marker, the state file still shows that the
  // entry was committed.
  await assert.rejects(upgrade(closed), { message: /had been durable/ });
});

Deno.test("upgradeData() does not overwrite another node's data", async () => {
  const disk = diskWith("one");
  await upgrade(disk, "/new");
  for (const [path, bytes] of archivedFiles("n1")) disk.put(path, bytes);
  const { nodeId } = readIdentity({ disk, directory: "/new" })!;
  await assert.rejects(upgrade(disk, "/new"), { code: "already_exists" });
  disk.remove("/new/node");
  await assert.rejects(upgrade(disk, "/new"), { code: "already_exists" });
  assert.equal(nodeId, "1505067a6497f484");
  assert.ok(disk.paths().includes("/new/groups/0/state"));
});

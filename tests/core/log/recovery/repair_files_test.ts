/** Tests offline repair of a log from a copy. */

import assert from "node:assert/strict";
import {
  repairLogFiles,
  type RepairOptions,
} from "../../../../core/log/recovery/repair_files.ts";
import { verifyLogFiles } from "../../../../core/log/recovery/verify.ts";
import type { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import {
  appendNumberedEntries,
  createNextEntry,
  DIRECTORY,
  newLog,
  openLog,
  readValues,
} from "../support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 464 };
const COPY = "/backup";
const ENTRY_BYTES = 74;
const HEADER_BYTES = 120;

/**
 * Creates a closed log of several segments and a copy that lacks the newest
 * one.
 */
async function logAndCopy(appendTimeMs = 1): Promise<MemoryDisk> {
  const { disk, log } = await newLog(CONFIG);
  for (let i = 0; i < 15; i++) {
    log.append(
      createNextEntry(log, [`v${log.lastIndex + 1}`], { appendTimeMs }),
    );
    await log.sync();
  }
  await log.close();
  disk.makeDirectory(COPY);
  for (const path of segmentPaths(disk).slice(0, -1)) {
    disk.put(path.replace(DIRECTORY, COPY), disk.contentOf(path));
  }
  return disk;
}

function segmentPaths(disk: MemoryDisk): string[] {
  return disk.paths().filter((path) =>
    path.startsWith(DIRECTORY) && path.endsWith(".segment")
  );
}

function damage(disk: MemoryDisk, path: string, position: number): void {
  const content = disk.contentOf(path);
  content[position] = (content[position] ?? 0) ^ 0x10;
  disk.put(path, content);
}

/**
 * Runs a repair and returns one line per damaged range, such as "repaired
 * 5..5".
 */
async function repair(disk: MemoryDisk, more: Partial<RepairOptions> = {}) {
  const lines: string[] = [];
  const options: RepairOptions = {
    directory: DIRECTORY,
    from: COPY,
    mode: "repair",
    ...more,
  };
  for await (const { range, outcome } of repairLogFiles(disk, options)) {
    lines.push(`${outcome} ${range.firstIndex}..${range.lastIndex}`);
  }
  return lines;
}

Deno.test("repairLogFiles() restores damaged entries from a copy", async () => {
  const disk = await logAndCopy();
  const [first = "", second = ""] = segmentPaths(disk);
  damage(disk, first, HEADER_BYTES + ENTRY_BYTES + 66);
  damage(disk, second, HEADER_BYTES + 3);
  damage(disk, second, HEADER_BYTES + 3 * ENTRY_BYTES + 20);
  const before = disk.contentOf(second);
  const found = ["2..2", "5..5", "8..8"];
  assert.deepEqual(
    await repair(disk, { mode: "dry_run" }),
    found.map((it) => `repairable ${it}`),
  );
  assert.deepEqual(disk.contentOf(second), before);
  assert.deepEqual(await repair(disk), found.map((it) => `repaired ${it}`));
  assert.deepEqual(verifyLogFiles(disk, DIRECTORY).damage, []);
  const { log } = await openLog(disk, CONFIG);
  assert.equal(readValues(log).length, 15);
});

Deno.test("repairLogFiles() reports damage as lost if there is no copy", async () => {
  const disk = await logAndCopy();
  const [, second = ""] = segmentPaths(disk);
  damage(disk, second, HEADER_BYTES + 66);
  const options = { from: undefined, mode: "dry_run" } as const;
  assert.deepEqual(await repair(disk, options), ["lost 5..5"]);
});

Deno.test("repairLogFiles() repairs damage in the newest segment that prevents opening", async () => {
  const disk = await logAndCopy();
  const newest = segmentPaths(disk).at(-1) ?? "";
  disk.put(newest.replace(DIRECTORY, COPY), disk.contentOf(newest));
  damage(disk, newest, HEADER_BYTES + 66);
  await assert.rejects(openLog(disk.clone(), CONFIG), { code: "corrupt" });
  assert.deepEqual(await repair(disk), ["repaired 13..13"]);
  const { log } = await openLog(disk, CONFIG);
  assert.equal(readValues(log).length, 15);
});

Deno.test("repairLogFiles() rejects entries from a different log", async () => {
  const disk = await logAndCopy(1);
  const other = await logAndCopy(2);
  for (const path of other.paths()) {
    if (path.startsWith(COPY)) disk.put(path, other.contentOf(path));
  }
  const [, second = ""] = segmentPaths(disk);
  for (const position of [1, 66]) {
    const copy = disk.clone();
    damage(copy, second, HEADER_BYTES + position);
    assert.deepEqual(await repair(copy), ["lost 5..5"]);
  }
});

Deno.test("repairLogFiles() rejects a log that is open", async () => {
  const disk = await logAndCopy();
  const { log } = await openLog(disk, CONFIG);
  appendNumberedEntries(log, 1);
  await assert.rejects(repair(disk), { code: "locked" });
});

Deno.test("repairLogFiles() does not mark entries lost by a failed sync as durable", async () => {
  const disk = await logAndCopy();
  const { log } = await openLog(disk, CONFIG);
  appendNumberedEntries(log, 1);
  await log.sync();
  // Fill two new segments. The sync of the first one fails.
  appendNumberedEntries(log, 8);
  disk.countedKinds = ["sync"];
  disk.failOperation = disk.operationCount + 2;
  await assert.rejects(log.sync(), { code: "disk_failed" });
  disk.kill();
  const newest = segmentPaths(disk).at(-1) ?? "";
  disk.put(newest.replace(DIRECTORY, COPY), disk.contentOf(newest));
  damage(disk, newest, HEADER_BYTES + ENTRY_BYTES + 66);
  assert.deepEqual(await repair(disk), ["repaired 22..22"]);
  disk.crash(new SeededRandom(1));
  const { log: reopened } = await openLog(disk, CONFIG);
  assert.equal(readValues(reopened).length, 16);
});

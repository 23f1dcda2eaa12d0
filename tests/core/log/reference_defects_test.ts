/**
 * Regression tests for defects found in the log of the Go reference
 * implementation. Each test would fail against that log.
 */

import assert from "node:assert/strict";
import { logIndex } from "../../../core/ids.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  appendEntries,
  appendNumberedEntries,
  createNextEntry,
  getNextOffset,
  newLog,
  openLog,
  readValues,
} from "./support/log_fixture.ts";

Deno.test("a restart does not duplicate data", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 3);
  await log.close();
  for (let restart = 0; restart < 3; restart++) {
    const { log: reopened } = await openLog(disk);
    assert.deepEqual(readValues(reopened), ["v1", "v2", "v3"]);
    assert.deepEqual([reopened.lastIndex, getNextOffset(reopened)], [3, 3]);
    await reopened.close();
  }
});

Deno.test("entries acknowledged by sync() survive a power loss", async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const { disk, log } = await newLog({ segmentBytesMax: 364 });
    appendNumberedEntries(log, 7);
    await log.sync();
    assert.equal(log.durableIndex, 7);
    appendNumberedEntries(log, 5);
    assert.equal(log.durableIndex, 7);
    disk.crash(new SeededRandom(seed));
    const { log: reopened } = await openLog(disk);
    const values = readValues(reopened);
    assert.ok(values.length >= 7);
    assert.deepEqual(values, values.map((_, i) => `v${i + 1}`));
  }
});

Deno.test("an unclean shutdown corrupts neither the index nor later offsets", async () => {
  const { disk, log } = await newLog({ segmentBytesMax: 1_064 });
  appendNumberedEntries(log, 40);
  await log.sync();
  disk.kill();
  for (const path of disk.paths().filter((path) => path.endsWith(".index"))) {
    const grown = new Uint8Array(1_024);
    grown.set(disk.contentOf(path));
    disk.put(path, grown);
  }
  const { log: reopened } = await openLog(disk, { segmentBytesMax: 1_064 });
  assert.equal(getNextOffset(reopened), 40);
  reopened.append(createNextEntry(reopened, ["v41"]));
  assert.equal(getNextOffset(reopened), 41);
  assert.equal(reopened.termAt(logIndex(3)), 1);
  assert.equal(readValues(reopened).length, 41);
});

Deno.test("segments of empty records roll at the size limit", async () => {
  const { log } = await newLog({ segmentBytesMax: 1_088 });
  for (let i = 0; i < 500; i++) appendEntries(log, [[""]]);
  await log.sync();
  assert.equal(getNextOffset(log), 500);
  assert.equal(readValues(log).length, 500);
  const sizes = log.segmentStats().map(({ sizeBytes }) => sizeBytes);
  assert.ok(sizes.every((sizeBytes) => sizeBytes <= 1_088));
});

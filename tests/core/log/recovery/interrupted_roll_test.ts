/** Tests the recovery of a segment that is longer than the next header records. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import {
  appendEntries,
  DIRECTORY,
  openLog,
  readValues,
} from "../support/log_fixture.ts";

const FIRST_SEGMENT = `${DIRECTORY}/00000000000000000001.segment`;
const CONFIG = { segmentBytesMax: 4_000 };
/** A value that does not fit into a segment that has an entry. */
const LARGE = "x".repeat(3_900);

async function createSyncedLog() {
  const disk = new MemoryDisk();
  const { log } = await openLog(disk, CONFIG);
  appendEntries(log, [["synced"]]);
  await log.sync();
  return { disk, log };
}

Deno.test("open() recovers if a power loss restores a failed append before a roll", async () => {
  let tornCount = 0;
  for (let seed = 1; seed <= 300; seed++) {
    const { disk, log } = await createSyncedLog();
    const failed = Array(1 + seed % 3).fill("y".repeat(300));
    disk.failOperation = disk.operationCount + 1;
    assert.throws(() => appendEntries(log, failed.map((value) => [value])));
    appendEntries(log, [[LARGE]]);
    await disk.syncDirectory(DIRECTORY);
    disk.crash(new SeededRandom(seed));
    const { log: reopened, recovery } = await openLog(disk, CONFIG);
    const [first, ...rest] = readValues(reopened, 10_000);
    assert.equal(first, "synced");
    assert.deepEqual(
      rest,
      rest[0] === LARGE ? [LARGE] : failed.slice(0, rest.length),
    );
    if (recovery.cut?.file === FIRST_SEGMENT) tornCount += 1;
  }
  assert.ok(tornCount > 15, `only ${tornCount} torn tails`);
});

Deno.test("open() rejects a segment that has grown after a durable roll", async () => {
  const { disk, log } = await createSyncedLog();
  await log.repairer.seal();
  for (const value of ["durable", "proof"]) {
    appendEntries(log, [[value]]);
    await log.sync();
  }
  disk.kill();
  disk.put(
    FIRST_SEGMENT,
    concatBytes([disk.contentOf(FIRST_SEGMENT), Uint8Array.of(1)]),
  );
  await assert.rejects(openLog(disk, CONFIG), { code: "corrupt" });
  await assert.rejects(openLog(disk, CONFIG, { canRepair: () => true }), {
    code: "corrupt",
  });
});

Deno.test("open() keeps the last synced entry if the segment before it has grown", async () => {
  for (let seed = 1; seed <= 16; seed++) {
    const isSyncedAtRoll = seed <= 8;
    const { disk, log } = await createSyncedLog();
    appendEntries(log, [["before"]]);
    if (isSyncedAtRoll) await log.sync();
    appendEntries(log, [[LARGE]]);
    await log.sync();
    disk.kill();
    const original = disk.contentOf(FIRST_SEGMENT).slice();
    disk.put(FIRST_SEGMENT, concatBytes([original, Uint8Array.of(1)]));
    const { log: reopened } = await openLog(disk, CONFIG);
    assert.deepEqual(readValues(reopened, 10_000), ["synced", "before", LARGE]);
    disk.crash(new SeededRandom(seed));
    assert.deepEqual(disk.contentOf(FIRST_SEGMENT), original);
  }
});

Deno.test("open() reports a torn tail if only an empty segment follows it", async () => {
  const { disk, log } = await createSyncedLog();
  await log.repairer.seal();
  disk.kill();
  disk.put(
    FIRST_SEGMENT,
    concatBytes([disk.contentOf(FIRST_SEGMENT), Uint8Array.of(1)]),
  );
  const { log: reopened, recovery } = await openLog(disk, CONFIG);
  assert.deepEqual(readValues(reopened, 10_000), ["synced"]);
  assert.equal(recovery.cut?.file, FIRST_SEGMENT);
});

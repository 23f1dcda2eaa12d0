/** Tests resetting a log on a full disk. */
import assert from "node:assert/strict";
import { logIndex, offset, term } from "../../../../core/ids.ts";
import {
  appendNumberedEntries,
  createNextEntry,
  getNextOffset,
  newLog,
  readValues,
} from "../support/log_fixture.ts";

Deno.test("resetTo() on a full disk leaves the log usable and can be retried", async () => {
  const { disk, log } = await newLog();
  appendNumberedEntries(log, 3);
  await log.sync();
  disk.setFreeBytes(10);
  const start = { index: logIndex(9), term: term(2) };
  await assert.rejects(log.resetTo(start), { code: "disk_full" });
  assert.deepEqual(readValues(log), ["v1", "v2", "v3"]);
  disk.capacityBytes = Infinity;
  appendNumberedEntries(log, 1);
  await log.sync();
  assert.equal(log.lastIndex, 4);
  await log.resetTo(start);
  log.append(
    createNextEntry(log, ["new"], { term: term(2), baseOffset: offset(7) }),
  );
  assert.deepEqual(readValues(log), ["new"]);
  assert.equal(getNextOffset(log), 8);
  await log.close();
});

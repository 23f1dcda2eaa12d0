/**
 * Tests that the caches of a log forget its entries when a truncation or a reset
 * replaces them with others at the same indexes and offsets.
 */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, logIndex, offset, term } from "../../../core/ids.ts";
import type { Log } from "../../../core/log/log.ts";
import { ENTRY_HEADER_BYTES } from "../../../core/log/entry.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import {
  createNextEntry,
  encodeValues,
  newLog,
} from "./support/log_fixture.ts";

const ENTRY_COUNT = 12;

const REMOVALS = {
  "truncateFrom()": (log: Log) => log.truncateFrom(logIndex(1)),
  "resetTo()": (log: Log) => log.resetTo({ index: logIndex(0), term: term(0) }),
};

/** Fills several segments. Entry N has the term `firstTerm` + N - 1. */
function appendEntries(log: Log, value: string, firstTerm = 1): void {
  for (let n = 0; n < ENTRY_COUNT; n++) {
    log.append(createNextEntry(log, [value], { term: term(firstTerm + n) }));
  }
}

for (const [method, removeAll] of Object.entries(REMOVALS)) {
  Deno.test(`${method} discards the cached terms`, async () => {
    const { log } = await newLog({ segmentBytesMax: 464 });
    for (const firstTerm of [1, 21]) {
      appendEntries(log, "v", firstTerm);
      await log.sync();
      for (let n = 0; n < ENTRY_COUNT; n++) {
        assert.equal(log.termAt(logIndex(n + 1)), firstTerm + n);
      }
      await removeAll(log);
    }
  });

  Deno.test(`${method} discards the cached sizes`, async () => {
    const { log } = await newLog({ segmentBytesMax: 464 });
    for (const value of ["old", "newer"]) {
      appendEntries(log, value);
      await log.sync();
      const parts = log.records.partsNewestFirst({
        logId: DEFAULT_LOG_ID,
        fromOffset: offset(0),
        endOffset: offset(ENTRY_COUNT),
      });
      assert.equal(
        parts.reduce((sum, { bytes }) => sum + bytes, 0),
        ENTRY_COUNT * (ENTRY_HEADER_BYTES + encodeValues([value]).length),
      );
      await removeAll(log);
    }
  });

  Deno.test(`${method} discards a cached large entry`, async () => {
    const { log } = await newLog();
    for (const value of ["old", "new"]) {
      // Only the first record differs, so both entries have the same later chunks.
      const values = [value, ...Array(300).fill("x".repeat(1_000))];
      const appendTimeMs = value === "old" ? 1_000 : 2_000;
      log.append(createNextEntry(log, values, { appendTimeMs }));
      const result = log.records.read({
        logId: DEFAULT_LOG_ID,
        offset: offset(200),
        bytesMax: 1,
        oversized: "split",
      });
      assert.ok(result.ok);
      assert.equal(decodeRecords(result.records).length, 1);
      assert.equal(result.appendTimeMs, appendTimeMs);
      await removeAll(log);
    }
  });
}

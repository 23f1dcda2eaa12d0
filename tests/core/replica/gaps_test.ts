/** Tests that only a gap marker makes a hole between entries a gap. */
import assert from "node:assert/strict";
import { emptyState } from "../../../core/cluster/applied_state.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID, logIndex, offset, term } from "../../../core/ids.ts";
import {
  decodeGapMarker,
  encodeGapMarker,
} from "../../../core/log/record/gap_marker.ts";
import { encodeImportMarker } from "../../../core/log/record/import_marker.ts";
import { Log } from "../../../core/log/log.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { createNoopEntry } from "../../../core/replica/stored/entries.ts";
import { PendingEntries } from "../../../core/replica/stored/pending_entries.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { makeLogService } from "../../support/log_service.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { fc } from "../../support/property.ts";

const RECORD = encodeRecords([{ value: new Uint8Array(1) }]);

/** Opens a log with one record per entry. Each is an offset and the gap before it. */
async function openLog(entries) {
  const { log } = await Log.open({
    disk: new MemoryDisk(),
    directory: "/log",
    random: new SeededRandom(1),
  });
  for (const [baseOffset, skipCount] of entries) {
    log.append({
      index: logIndex(log.lastIndex + 1),
      term: term(1),
      appendTimeMs: 1,
      kind: "data",
      logId: DEFAULT_LOG_ID,
      baseOffset,
      recordCount: 1,
      records: RECORD,
      ...(skipCount > 0 && { meta: encodeGapMarker(skipCount) }),
    });
  }
  const read = (from, options = {}) => {
    const request = {
      logId: DEFAULT_LOG_ID,
      offset: from,
      bytesMax: 1_000,
      gaps: "span",
    } as const;
    const result = log.records.read({ ...request, ...options });
    if (!result.ok) return "missing";
    const { baseOffset, count, offsetDeltas } = result;
    if (count === 0) return `none before ${baseOffset}`;
    return Array.from(
      { length: count },
      (_, n) => baseOffset + (offsetDeltas?.[n] ?? n),
    );
  };
  return { log, read };
}

Deno.test("decodeGapMarker() reverses encodeGapMarker()", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 2 ** 52 }), (skipCount) => {
      assert.equal(decodeGapMarker(encodeGapMarker(skipCount)), skipCount);
    }),
  );
});

Deno.test("read() spans or stops at the gaps that entries declare", async () => {
  const { log, read } = await openLog([[2, 2], [3, 0], [7, 3], [8, 0]]);
  assert.deepEqual(read(0), [2, 3, 7, 8]);
  assert.deepEqual(read(0, { gaps: "stop" }), [2, 3]);
  assert.deepEqual(read(5), [7, 8]);
  assert.equal(read(4, { limitOffset: 6 }), "none before 6");
  assert.equal(read(4, { gaps: undefined }), "missing");
  await log.close();
});

Deno.test("read() never reports a missing entry as a gap", async () => {
  // The entries with the offsets 4 and 10 are missing.
  const { log, read } = await openLog([[2, 2], [7, 2], [11, 0]]);
  assert.deepEqual(read(0), [2]);
  for (const from of [3, 4, 8, 10]) assert.equal(read(from), "missing");
  assert.equal(read(3, { limitOffset: 5 }), "missing");
  assert.deepEqual(read(5), [7]);
  await log.close();
});

Deno.test("truncateFrom() frees the offsets that a truncated entry skipped", () => {
  const pending = new PendingEntries(emptyState(), new Sections({}));
  const entry = {
    kind: "data",
    term: term(1),
    logId: DEFAULT_LOG_ID,
    recordCount: 1,
  } as const;
  pending.append(createNoopEntry({ ...entry, index: logIndex(1) }));
  pending.append(
    createNoopEntry({
      ...entry,
      index: logIndex(2),
      baseOffset: offset(9),
      skipCount: 8,
    }),
  );
  pending.truncateFrom(logIndex(2));
  assert.equal(pending.nextOffset(DEFAULT_LOG_ID), 1);
});

Deno.test("propose() skips no offsets in a log that was never compacted", async () => {
  const { log } = await makeLogService();
  const proposal = {
    records: RECORD,
    count: 1,
    expectedOffset: 0,
  };
  await assert.rejects(
    log.propose({ ...proposal, skipCount: 1 }),
    /not compacted/,
  );
  await log.stop();
});

Deno.test("an old imported entry does not expire an earlier one from the future", async () => {
  const { log } = await openLog([]);
  const meta = encodeImportMarker({
    skipCount: 0,
    originalTimeMs: 5,
    isPlaceholder: false,
  });
  const entries = [
    { appendTimeMs: 900, meta },
    { appendTimeMs: 2_000 },
    { appendTimeMs: 950, meta },
  ];
  for (const [n, fields] of entries.entries()) {
    log.append({
      ...{ index: logIndex(n + 1), term: term(1), kind: "data" },
      ...{ logId: DEFAULT_LOG_ID, baseOffset: offset(n), recordCount: 1 },
      records: RECORD,
      ...fields,
    });
  }
  const query = { logId: DEFAULT_LOG_ID, fromMs: 500, nowMs: 1_000 };
  assert.equal(log.records.offsetAtTime(query), 1);
  assert.equal(
    log.records.offsetAtTime({ ...query, followsCandidate: true }),
    0,
  );
});

/** Tests how unfinished jobs affect the retention of a log. */
import assert from "node:assert/strict";
import { OffsetRuns } from "../../../../core/cluster/queues/offset_runs.ts";
import { computeStartOffset } from "../../../../core/cluster/retention/retention.ts";

const MIB = 1024 * 1024;
const DAY_MS = 24 * 60 * 60 * 1000;

/**
 * Returns the new start of a log with 10,000 records of 1 MiB from offset 100.
 * The records below 5,000 have expired.
 */
function startWith(
  finished,
  { bytesMax = Infinity, workers = [], idleMs = Infinity } = {},
) {
  const nowMs = 100 * DAY_MS;
  const committedMs = Math.max(0, nowMs - idleMs);
  return computeStartOffset({
    startOffset: 100,
    nextOffset: 10_100,
    sizeBytes: 10_000 * MIB,
  }, {
    limits: { bytesMax, ageMaxMs: 1 },
    nowMs,
    cursors: [{ name: "q", offset: 100, holdBytesMax: 0, committedMs }],
    queues: finished.map((runs) => ({
      name: "q",
      finished: runs,
      workers: new Map(workers),
    })),
    records: {
      offsetAtTime: () => 5_000,
      newest: (bytes) => Promise.resolve({ offset: 10_100 - bytes / MIB }),
    },
  });
}

Deno.test("computeStartOffset() spares up to 1 GiB of the jobs of an abandoned queue from the age limit, but none from the size limit", async () => {
  const finishedPastStart = new OffsetRuns(0);
  finishedPastStart.add({ start: 50, end: 4_900 });
  assert.deepEqual(
    [
      await startWith([]),
      await startWith([new OffsetRuns(7_000), new OffsetRuns(4_500)]),
      await startWith([finishedPastStart]),
      await startWith([new OffsetRuns(200)]),
      await startWith([new OffsetRuns(4_500)], { bytesMax: 5_400 * MIB }),
    ],
    [5_000, 4_500, 4_900, 5_000 - 1_024, 4_700],
  );
});

Deno.test("computeStartOffset() spares all unfinished jobs of a queue in use from the age limit", async () => {
  const finished = [new OffsetRuns(200)];
  assert.deepEqual(
    [
      await startWith(finished, { workers: [["w", 30_000]] }),
      await startWith(finished, { idleMs: 6 * DAY_MS }),
      await startWith(finished, { idleMs: 8 * DAY_MS }),
      await startWith(finished, { idleMs: 0, bytesMax: 5_400 * MIB }),
    ],
    [200, 200, 5_000 - 1_024, 4_700],
  );
});

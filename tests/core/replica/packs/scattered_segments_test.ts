/** Tests that segments of many short runs are packed early, where that pays. */
import assert from "node:assert/strict";
import type { LogChange } from "../../../../core/cluster/logs/log_commands.ts";
import { logIndex } from "../../../../core/ids.ts";
import { NO_PAUSE } from "../../../../core/pack/run.ts";
import { findScatteredEnd } from "../../../../core/replica/packs/scattered_segments.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { createLog, encodeValues } from "../support/replica_world.ts";

const ENTRY_COUNT = 1_000;
const SCATTERED = { sizeBytes: 200_000, logCount: 10, runCount: ENTRY_COUNT };
const BULK = { sizeBytes: 300_000, logCount: 10, runCount: 20 };

/** The segments of each case, and the number that are packed early. */
const SEGMENT_CASES: Record<string, [typeof SCATTERED[], number]> = {
  "scattered segments": [[SCATTERED, SCATTERED], 2],
  "few runs": [[{ ...SCATTERED, runCount: 400 }], 0],
  "long runs": [[{ ...SCATTERED, sizeBytes: 5_000_000 }], 0],
  "few logs": [[{ ...SCATTERED, logCount: 2 }], 0],
  "few runs of each log": [[{ ...SCATTERED, logCount: 500 }], 0],
  "other segments after a scattered one": [[SCATTERED, BULK, BULK], 1],
  "larger segments before a scattered one": [[BULK, SCATTERED], 0],
  "smaller segments before scattered ones": [[BULK, SCATTERED, SCATTERED], 3],
};

for (const [name, [rows, expected]] of Object.entries(SEGMENT_CASES)) {
  Deno.test(`findScatteredEnd() handles ${name}`, async () => {
    const segments = rows.map(({ sizeBytes }, n) => ({
      firstIndex: logIndex(n * ENTRY_COUNT + 1),
      lastIndex: logIndex((n + 1) * ENTRY_COUNT),
      sizeBytes,
      timeMaxMs: 0,
    }));
    const endIndex = await findScatteredEnd(segments, {
      log: {
        countRuns: (index) => rows[Math.floor((index - 1) / ENTRY_COUNT)],
        withoutBlocking: (read) => read(),
      },
      limits: { scatteredRunCount: 500 },
      pause: NO_PAUSE,
    });
    assert.equal(endIndex, expected * ENTRY_COUNT);
  });
}

const LOG_COUNT = 8;
const SEGMENT_BYTES = 20_000;

interface Setup {
  readonly change?: LogChange;
  readonly localBytes?: number;
  readonly hasArchive?: boolean;
  /** The number of consecutive entries of each log. */
  readonly runLength?: number;
}

/** Starts a cluster, and fills two segments with entries of one record. */
async function write(ids: string[], setup: Setup = {}) {
  const { change, localBytes, hasArchive, runLength = 1 } = setup;
  const cluster = new ArchiveWorld({ segmentBytesMax: SEGMENT_BYTES });
  cluster.limits = {
    ...cluster.limits,
    localBytesDefault: 100 * SEGMENT_BYTES,
    shortLifetimeMs: 60_000,
    scatteredRunCount: 150,
  };
  cluster.getPackOptions = () => ({ localBytes });
  await cluster.start(ids);
  if (hasArchive) await cluster.enable();
  const { time } = cluster;
  const { replica } = await cluster.leader();
  const logs = [];
  for (let n = 0; n < LOG_COUNT; n++) {
    const id = await time.settled(createLog(replica, `log-${n}`, change));
    logs.push(replica.log(id));
  }
  for (let n = 0; n < 640; n++) {
    const log = logs[Math.floor(n / runLength) % LOG_COUNT]!;
    await time.settled(log.propose({ records: encodeValues(["x"]), count: 1 }));
  }
  await time.run(10_000);
  return {
    cluster,
    replica,
    logs,
    [Symbol.asyncDispose]: () => cluster.world.stopAll(),
  };
}

Deno.test("every node packs scattered segments far below its limit", async () => {
  await using node = await write(["a", "b", "c"]);
  for (const { replica } of node.cluster.world.nodes.values()) {
    assert.ok(replica.packStatus.segmentBytes <= SEGMENT_BYTES);
    assert.equal(replica.packStatus.backlogBytes, 0);
  }
  for (const log of node.logs) assert.ok(log.packedOffset >= 40);
});

const EXCEPTIONS: Record<string, Setup> = {
  "the runs are long": { runLength: 80 },
  "the limit is explicit": { localBytes: 100 * SEGMENT_BYTES },
  "there is an archive": { hasArchive: true },
  "the records are short-lived": { change: { retentionMs: 50_000 } },
};

for (const [name, setup] of Object.entries(EXCEPTIONS)) {
  Deno.test(`no segment is packed early if ${name}`, async () => {
    await using node = await write(["a"], setup);
    const { segmentBytes, counters } = node.replica.packStatus;
    assert.ok(segmentBytes > 2 * SEGMENT_BYTES);
    assert.equal(counters.writtenBytes, 0);
  });
}

/** Tests the bytes that are read from real files per byte of a backlog that is served. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../core/cold_read.ts";
import { Log } from "../../../core/log/log.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { NoWaitReader } from "../../../net/os/page_cache.ts";
import { ResidencyProbe } from "../../../net/os/page_residency.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const LOG_COUNT = 12;
/** The number of records of 1 KiB in each entry of a log. */
const RECORD_COUNTS = [950, 300, 800];

/** Returns the real disk, and a count of the bytes read from it. */
function createCountingDisk() {
  const real = createDisk();
  const counter = { bytes: 0 };
  const count = (bytes: number) => {
    counter.bytes += bytes;
    return bytes;
  };
  const open = (path, mode) => {
    const writer = real.open(path, mode);
    // This handle has seen no writes, as if they were old.
    const reader = real.open(path, "existing");
    return {
      readAt: (into, at) => count(reader.readAt(into, at)),
      readCachedAt: (into, at) => count(reader.readCachedAt!(into, at)),
      readAtAsync: (into, at) => reader.readAtAsync!(into, at).then(count),
      writeAt: (bytes, at) => writer.writeAt(bytes, at),
      truncate: (size) => writer.truncate(size),
      size: () => writer.size(),
      sync: () => Promise.resolve(),
      close: () => [reader, writer].forEach((file) => file.close()),
    };
  };
  return { disk: { ...real, open }, counter };
}

/** Appends interleaved entries, and returns the number of records per log. */
function writeBacklog(log: Log): number {
  let [index, baseOffset] = [0, 0];
  for (const recordCount of RECORD_COUNTS) {
    const record = { value: new Uint8Array(1024) };
    const records = encodeRecords(Array(recordCount).fill(record));
    const entry = {
      kind: "data",
      term: 1,
      appendTimeMs: 1,
      recordCount,
      records,
    };
    for (let logId = 1; logId <= LOG_COUNT; logId++) {
      log.append({ ...entry, index: ++index, logId, baseOffset });
    }
    baseOffset += recordCount;
  }
  return baseOffset;
}

/** Reads all logs concurrently, and returns the bytes read per byte served. */
async function measureAmplification(directory: string): Promise<number> {
  const { disk, counter } = createCountingDisk();
  const random = new SeededRandom(1);
  const { log } = await Log.open({ disk, directory, random });
  const endOffset = writeBacklog(log);
  let servedBytes = 0;
  await Promise.all(Array.from({ length: LOG_COUNT }, async (_, n) => {
    const request = { logId: n + 1, bytesMax: 1 << 20, oversized: "split" };
    for (let offset = 0; offset < endOffset;) {
      const result = await whenWarm(() =>
        log.withoutBlocking(() => log.records.read({ ...request, offset }))
      );
      assert.ok(result.ok);
      servedBytes += result.records.length;
      offset += result.count;
    }
  }));
  await log.close();
  return counter.bytes / servedBytes;
}

for (
  const { name, hasNoWait, hasMincore, ratioMax } of [
    {
      name: "with RWF_NOWAIT",
      hasNoWait: true,
      hasMincore: true,
      ratioMax: 1.05,
    },
    {
      name: "with only mincore",
      hasNoWait: false,
      hasMincore: true,
      ratioMax: 1.05,
    },
    {
      name: "with neither system call",
      hasNoWait: false,
      hasMincore: false,
      ratioMax: 2,
    },
  ]
) {
  Deno.test(`read() of interleaved logs reads at most ${ratioMax} times the data ${name}`, async () => {
    const directory = await Deno.makeTempDir({ prefix: "proglog-reads-" });
    const { read } = NoWaitReader.prototype;
    const { countResident } = ResidencyProbe.prototype;
    if (!hasNoWait) NoWaitReader.prototype.read = () => -1;
    if (!hasMincore) ResidencyProbe.prototype.countResident = () => 0;
    try {
      const ratio = await measureAmplification(directory);
      assert.ok(ratio >= 1 && ratio <= ratioMax, `${ratio}`);
    } finally {
      NoWaitReader.prototype.read = read;
      ResidencyProbe.prototype.countResident = countResident;
      await Deno.remove(directory, { recursive: true });
    }
  });
}

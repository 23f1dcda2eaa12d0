// deno-lint-ignore-file no-console
/**
 * Measures how a busy log affects quiet logs in the same Raft group. It
 * compares the p99 latency of logs written at 10 records/s with and without one
 * log written at full speed.
 */
import { encodeRecords } from "../../core/log/record/record.ts";
import type { LogId } from "../../core/ids.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { readTotals, verifyGrowth } from "./verify.ts";

const MIB = 1024 ** 2;
const VALUE = new Uint8Array(128).fill(0x61);
const ROUNDS = 5;
/** Matches a client's producer: 8 MiB in flight, in requests of 128 KiB. */
const BUSY_IN_FLIGHT = 64;
const BUSY_RECORDS = 1_000;

/**
 * Alternates rounds with and without the busy log, and prints the latencies.
 */
export async function benchFairness(
  replica: Replica,
  { busy, quiet, seconds }: {
    readonly busy: LogId;
    readonly quiet: readonly LogId[];
    readonly seconds: number;
  },
): Promise<void> {
  const alone: number[] = [];
  const contended: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    alone.push(await quietP99(replica, quiet, seconds));
    const stop = new AbortController();
    const flood = floodLog(replica, busy, stop.signal);
    contended.push(await quietP99(replica, quiet, seconds));
    stop.abort();
    const rate = await flood / MIB / seconds;
    console.log(
      `${quiet.length} logs at 10/s, p99: ${alone.at(-1)?.toFixed(1)} ms ` +
        `alone, ${contended.at(-1)?.toFixed(1)} ms with a busy log at ${
          rate.toFixed(0)
        } MiB/s`,
    );
  }
  const ratio = median(contended) / median(alone);
  console.log(
    `median p99 with the busy log: ${ratio.toFixed(1)} times the baseline`,
  );
}

function median(all: readonly number[]): number {
  return all.toSorted((a, b) => a - b)[all.length >> 1] ?? 0;
}

/**
 * Writes to a log at full speed until `signal` aborts, and returns the number
 * of bytes written.
 */
async function floodLog(
  replica: Replica,
  id: LogId,
  signal: AbortSignal,
): Promise<number> {
  const count = BUSY_RECORDS;
  const records = encodeRecords(
    Array.from({ length: count }, () => ({ value: VALUE })),
  );
  const before = readTotals(replica, [id]);
  const appended = { records: 0, bytes: 0 };
  const produce = async () => {
    while (!signal.aborted) {
      await replica.propose({ records, count }, id);
      appended.records += count;
      appended.bytes += records.length;
    }
  };
  await Promise.all(Array.from({ length: BUSY_IN_FLIGHT }, produce));
  verifyGrowth({ before, after: readTotals(replica, [id]), appended });
  return appended.bytes;
}

async function quietP99(
  replica: Replica,
  ids: readonly LogId[],
  seconds: number,
): Promise<number> {
  const records = encodeRecords([{ value: VALUE }]);
  const before = readTotals(replica, ids);
  const tookMs: number[] = [];
  const endMs = performance.now() + seconds * 1_000;
  const produce = async (id: LogId, n: number) => {
    await pause(n);
    while (performance.now() < endMs) {
      const startMs = performance.now();
      await replica.propose({ records, count: 1 }, id);
      tookMs.push(performance.now() - startMs);
      await pause(100);
    }
  };
  await Promise.all(ids.map(produce));
  const appended = {
    records: tookMs.length,
    bytes: tookMs.length * records.length,
  };
  verifyGrowth({ before, after: readTotals(replica, ids), appended });
  return tookMs.sort((a, b) => a - b)[Math.floor(tookMs.length * 0.99)] ?? 0;
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

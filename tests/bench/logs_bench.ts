// deno-lint-ignore-file no-console
/**
 * Benchmarks many logs in one Raft group, with synced writes on a real disk:
 * throughput over 1 to 1,000 logs, fairness, cursor commits, idle logs,
 * interleaved reads, opening, and disk use. Only the "agents" case uses TLS and
 * gRPC.
 *
 * Usage: `deno task bench:logs [--dir DIR] [--seconds N] [--gib N] [--only
 * CASE]`. The cases are agents, produce, fair, cursors, rest, scan and disk.
 * `--gib` sets the amount of data for scan and disk, and defaults to 1.
 *
 * Compare rates only within one run. On a shared machine, use the rates per CPU
 * second.
 */
import assert from "node:assert/strict";
import * as os from "node:os";
import process from "node:process";
import { ByteReader } from "../../core/bytes/byte_codec.ts";
import { encodeLogCommand } from "../../core/cluster/logs/log_commands.ts";
import {
  DEFAULT_LOG_ID,
  type LogId,
  logIndex,
  offset,
  term,
} from "../../core/ids.ts";
import { Log } from "../../core/log/log.ts";
import { encodeRecords } from "../../core/log/record/record.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { createDisk } from "../../net/os/disk.ts";
import { createRandom } from "../../net/os/random.ts";
import { Replica } from "../../core/replica/replica.ts";
import { benchAgents } from "./agent_logs.ts";
import { benchFairness } from "./fairness.ts";
import { readTotals, verifyGrowth } from "./verify.ts";
import { encodeCursorCommand } from "../../core/cluster/cursors/cursor_commands.ts";
import { toGroupReplica } from "../../net/agent/group_part.ts";
import { CommitQueue } from "../../net/service/cursors/commit_queue.ts";
import { CURSORS, LOGS } from "../../core/cluster/section_tags.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";

const CURSOR_COUNT = 1_000;
const COMMIT_RATES = [
  { perTick: 0, label: "baseline without commits" },
  { perTick: 10, label: "1,000 cursors at 10/s" },
  { perTick: 100, label: "1,000 cursors at 100/s" },
];

/**
 * Measures the leader's CPU use for the commits of 1,000 cursors at several
 * rates.
 */
async function benchCommits(
  replica: Replica,
  { seconds }: { readonly seconds: number },
): Promise<void> {
  const group = toGroupReplica(replica, {
    bytesMax: undefined,
    ageMaxMs: undefined,
  });
  const refs = Array.from(
    { length: CURSOR_COUNT },
    (_, n) => ({ logId: DEFAULT_LOG_ID, name: `reader-${n}` }),
  );
  await Promise.all(refs.map((ref) => {
    const put = { ...ref, offset: 0, holdBytesMax: undefined };
    const bytes = encodeCursorCommand({ kind: "put", ...put });
    return replica.execute({ section: CURSORS, bytes });
  }));
  const commits = new CommitQueue({
    replica: group,
    scheduler: createScheduler(),
  });
  let offset = 0;
  const expected = refs.map(() => 0);
  for (const { perTick, label } of COMMIT_RATES) {
    const before = process.cpuUsage();
    const startMs = performance.now();
    let count = 0;
    let lastCommit: Promise<number> | undefined;
    // One tick is a millisecond. After a late wake-up, send all commits that
    // are due.
    while (performance.now() - startMs < seconds * 1_000) {
      const due = (performance.now() - startMs) * perTick;
      for (; count < due; count++) {
        const n = count % refs.length;
        expected[n] = ++offset;
        lastCommit = commits.add({ ...refs[n]!, epoch: 0, offset });
      }
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    const { user, system } = process.cpuUsage(before);
    const share = (user + system) / 1_000 / (performance.now() - startMs);
    await lastCommit;
    const stored = refs.map((ref) => replica.sections.cursors.get(ref)?.offset);
    assert.deepEqual(stored, expected, "committed offsets");
    console.log(
      `${label}: ${Math.round(count / seconds)} commits/s, ` +
        `${(share * 100).toFixed(1)} % of a core`,
    );
  }
  commits.close();
}

const VALUE = new Uint8Array(128).fill(0x61);
const IN_FLIGHT = 256;
const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const seconds = Number(argument("--seconds") ?? "2");
const gib = Number(argument("--gib") ?? "1");
const root = `${argument("--dir") ?? "/tmp"}/proglog-logs-bench-${Deno.pid}`;
const environment = {
  disk: createDisk(),
  clock: createClock(),
  scheduler: createScheduler(),
  random: createRandom(),
};

printMachine();
Deno.mkdirSync(root);
try {
  const only = argument("--only");
  if (only === undefined || only === "agents") {
    for (const nodes of [1, 3]) await benchAgents(nodes, seconds);
  }
  if (only === undefined || only === "produce") await benchProduce();
  if (only === undefined || only === "fair") await benchFair();
  if (only === undefined || only === "cursors") await benchCursors();
  if (only === undefined || only === "rest") await benchIdleLogs(100_000);
  if (only === undefined || only === "scan") await benchScan(1_000);
  if (only === undefined || only === "disk") await benchDisk(1_000);
} finally {
  await Deno.remove(root, { recursive: true });
}

async function openReplica(
  name: string,
  segmentBytesMax = 256 * MIB,
): Promise<Replica> {
  const replica = await Replica.open({
    timeSlicer: new TimeSlicer(environment),
    ...environment,
    config: { segmentBytesMax, segmentAgeMaxMs: Infinity },
    retention: { bytesMax: undefined, ageMaxMs: undefined },
    fsync: { kind: "always" },
    // On a shared machine, a sync can take a long time.
    raft: { diskStallMaxMs: 60_000 },
    directory: `${root}/${name}`,
    group: "0",
    nodeId: "a",
    network: { send: () => {}, sendRepair: () => {} },
    watcher: { event: () => {}, failed: fail },
  });
  if (replica.status().lastIndex === 0) {
    await replica.bootstrap([{ id: "a", name: "a", address: "a" }]);
  }
  return replica;
}

/** Creates `count` logs and returns their IDs. */
async function createLogs(replica: Replica, count: number): Promise<LogId[]> {
  const ids: LogId[] = [];
  let next = replica.sections.logs.size;
  const end = next + count;
  const create = async (): Promise<void> => {
    while (next < end) {
      const name = `bench/${next++}`;
      const command = { kind: "create", name, createdBy: "", change: {} };
      const bytes = encodeLogCommand(command as never);
      const result = await replica.execute({ section: LOGS, bytes });
      if (!result.ok) throw new Error(result.message);
      ids.push(new ByteReader(result.response, "an id").varint() as LogId);
    }
  };
  await Promise.all(Array.from({ length: 8 * IN_FLIGHT }, create));
  return ids;
}

/**
 * Measures throughput by number of logs. The cases are interleaved, so that a
 * slowing disk affects them equally.
 */
async function benchProduce(): Promise<void> {
  const replica = await openReplica("produce");
  const ids = await createLogs(replica, 1_000);
  const counts = [1, 10, 100, 1_000];
  const rates = counts.map((): Rate[] => []);
  for (let round = 0; round < 3; round++) {
    for (const [n, count] of counts.entries()) {
      rates[n]?.push(await produceRate(replica, ids.slice(0, count)));
    }
  }
  const median = (n: number, by: keyof Rate) =>
    rates[n]?.map((rate) => rate[by]).sort((a, b) => a - b)[1] ?? 0;
  for (const [n, count] of counts.entries()) {
    const share = (by: keyof Rate) =>
      `${formatCount(median(n, by))} (${
        (median(n, by) / median(0, by)).toFixed(2)
      })`;
    console.log(
      `${IN_FLIGHT} in flight over ${count} log(s): ${share("perSecond")} ` +
        `per second, ${share("perCpuSecond")} per CPU second`,
    );
  }
  await replica.stop();
}

interface Rate {
  readonly perSecond: number;
  readonly perCpuSecond: number;
}

async function produceRate(
  replica: Replica,
  ids: readonly LogId[],
): Promise<Rate> {
  const records = encodeRecords([{ value: VALUE }]);
  const startMs = performance.now();
  const endMs = startMs + seconds * 1_000;
  const stored = readTotals(replica, ids);
  const before = process.cpuUsage();
  let count = 0;
  const produce = async (): Promise<void> => {
    while (performance.now() < endMs) {
      const id = ids[count++ % ids.length]!;
      await replica.propose({ records, count: 1 }, id);
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, produce));
  const { user, system } = process.cpuUsage(before);
  const appended = { records: count, bytes: count * records.length };
  verifyGrowth({ before: stored, after: readTotals(replica, ids), appended });
  return {
    perSecond: count / (performance.now() - startMs) * 1_000,
    perCpuSecond: count / (user + system) * 1e6,
  };
}

async function benchCursors(): Promise<void> {
  const replica = await openReplica("cursors");
  await benchCommits(replica, { seconds });
  await replica.stop();
}

async function benchFair(): Promise<void> {
  const replica = await openReplica("fair");
  const [busy, ...quiet] = await createLogs(replica, 101);
  await benchFairness(replica, { busy: busy!, quiet, seconds });
  await replica.stop();
}

async function benchIdleLogs(count: number): Promise<void> {
  const replica = await openReplica("rest");
  const emptyBytes = heapBytes();
  const emptyIdle = await idleCpuMs(replica);
  const startMs = performance.now();
  await createLogs(replica, count);
  const createMs = performance.now() - startMs;
  console.log(
    `create ${formatCount(count)} logs: ${(createMs / 1_000).toFixed(1)} s`,
  );
  const idle = await idleCpuMs(replica);
  await replica.stop();
  const openMs = performance.now();
  const again = await openReplica("rest");
  const tookMs = performance.now() - openMs;
  const usedBytes = heapBytes() - emptyBytes;
  // The default log always exists.
  assert.equal(again.sections.logs.size, count + 1, "logs after reopening");
  console.log(
    `${formatCount(count)} idle logs: ${(usedBytes / MIB).toFixed(0)} MiB, ` +
      `${idle.toFixed(0)} ms of CPU in 6 s (without logs: ${
        emptyIdle.toFixed(0)
      }); opened in ${tookMs.toFixed(0)} ms`,
  );
  await again.stop();
}

/**
 * Returns the CPU time used during six idle seconds, which is longer than the
 * retention interval.
 */
async function idleCpuMs(_: Replica): Promise<number> {
  const before = process.cpuUsage();
  await new Promise((resolve) => setTimeout(resolve, 6_000));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

async function benchScan(logCount: number): Promise<void> {
  const options = { ...environment, directory: `${root}/scan` };
  const { log } = await Log.open(options);
  const perEntry = 64;
  const records = encodeRecords(
    Array.from({ length: perEntry }, () => ({ value: VALUE })),
  );
  let rounds = 0;
  for (; log.sizeBytes < gib * GIB; rounds++) {
    for (let id = 1; id <= logCount; id++) {
      log.append({
        index: logIndex(log.lastIndex + 1),
        term: term(1),
        kind: "data",
        logId: id as LogId,
        baseOffset: offset(rounds * perEntry),
        recordCount: perEntry,
        appendTimeMs: Date.now(),
        records,
      });
    }
    await log.sync();
  }
  await log.close();
  const openMs = performance.now();
  const { log: reopened } = await Log.open(options);
  const tookMs = performance.now() - openMs;
  console.log(
    `open ${gib} GiB of ${logCount} interleaved logs: ${tookMs.toFixed(0)} ms`,
  );
  const written = { count: rounds * perEntry, bytes: rounds * records.length };
  const rates = [7, 500, 993]
    .map((id) => scanRate(reopened, id as LogId, written));
  console.log(
    `read one of ${logCount} interleaved logs, ${perEntry} records per entry: ` +
      rates.map(formatCount).join(", ") + " records/s",
  );
  await reopened.close();
}

/**
 * Measures space and write amplification. One long log is trimmed to its last
 * 64 MiB, while short logs without retention leave a few live records in every
 * segment.
 */
async function benchDisk(logCount: number): Promise<void> {
  const replica = await openReplica("disk", 8 * MIB);
  const ids = await createLogs(replica, logCount);
  const value = new Uint8Array(1_000).fill(0x61);
  const long = {
    records: encodeRecords([value, value].map(toRecord)),
    count: 2,
  };
  const short = { records: encodeRecords([{ value: VALUE }]), count: 1 };
  const before = replica.stats.measures.writtenBytes;
  let [produced, turn, worst] = [0, 0, 0];
  const isDone = () => produced > gib * GIB;
  const produce = async (): Promise<void> => {
    while (!isDone()) {
      const isShort = turn % 20 === 0;
      const id = ids[turn++ / 20 % ids.length]!;
      produced += isShort ? short.records.length : long.records.length;
      await (isShort ? replica.propose(short, id) : replica.propose(long));
    }
  };
  const trimAndSample = async (): Promise<void> => {
    while (!isDone()) {
      await new Promise((resolve) => setTimeout(resolve, 100));
      const kept = 64 * MIB / value.length;
      await replica.trim(offset(Math.max(0, replica.stableOffset - kept)));
      const share = replica.stats.sizeBytes / replica.sections.logs.sizeBytes;
      if (produced > gib * GIB / 4) worst = Math.max(worst, share);
    }
  };
  await Promise.all([
    trimAndSample(),
    ...Array.from({ length: IN_FLIGHT }, produce),
  ]);
  const shortCount = Math.ceil(turn / 20);
  const longRecords = (turn - shortCount) * long.count;
  assert.equal(replica.stableOffset, longRecords, "records in the long log");
  verifyGrowth({
    before: { records: 0, bytes: 0 },
    after: readTotals(replica, ids),
    appended: { records: shortCount, bytes: shortCount * short.records.length },
  });
  const { sizeBytes, measures } = replica.stats;
  assert.ok(measures.writtenBytes - before >= produced, "bytes written");
  console.log(
    `${logCount} short logs and a long one: ${
      formatCount(sizeBytes / MIB)
    } MiB on ` +
      `disk, at most ${worst.toFixed(2)} times the live data; ` +
      `write amplification ${
        ((measures.writtenBytes - before) / produced).toFixed(2)
      }`,
  );
  await replica.stop();
}

function toRecord(value: Uint8Array) {
  return { value };
}

function scanRate(
  log: Log,
  logId: LogId,
  written: { readonly count: number; readonly bytes: number },
): number {
  let bytes = 0;
  const startMs = performance.now();
  let next = offset(0);
  while (true) {
    const run = log.records.read({ logId, offset: next, bytesMax: MIB });
    if (!run.ok) break;
    next = offset(run.baseOffset + run.count);
    bytes += run.records.length;
  }
  assert.deepEqual({ count: next, bytes }, written);
  return next / (performance.now() - startMs) * 1_000;
}

function heapBytes(): number {
  (globalThis as { gc?: () => void }).gc?.();
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

function formatCount(count: number): string {
  return Math.round(count).toLocaleString("en");
}

function fail(cause: Error): void {
  console.error(cause);
  Deno.exit(1);
}

function printMachine(): void {
  const [cpu] = os.cpus();
  console.log(
    `${cpu?.model ?? "unknown CPU"}, ${os.cpus().length} cores, ` +
      `Deno ${Deno.version.deno}, load ${os.loadavg()[0]?.toFixed(1)}`,
  );
}

function argument(name: string): string | undefined {
  const at = Deno.args.indexOf(name);
  return at < 0 ? undefined : Deno.args[at + 1];
}

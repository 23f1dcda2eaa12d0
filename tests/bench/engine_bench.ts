// deno-lint-ignore-file no-console
/**
 * Benchmarks the log engine on a real disk: appends with syncs, reads, record
 * validation, and opening after a crash.
 *
 * Usage: `deno task bench engine [--dir DIR] [--open-gib N]`.
 * `--open-gib` sets the size of the log to open, and defaults to 1.
 */

import assert from "node:assert/strict";
import * as os from "node:os";
import process from "node:process";
import { DEFAULT_LOG_ID, logIndex, offset, term } from "../../core/ids.ts";
import { Log } from "../../core/log/log.ts";
import { encodeRecords } from "../../core/log/record/record.ts";
import { checkRecords } from "../../core/log/record/record_walk.ts";
import { createDisk } from "../../net/os/disk.ts";
import { createRandom } from "../../net/os/random.ts";

const RECORD_VALUE_BYTES = 128;
const RECORDS_PER_ENTRY = 1_000;
const ENTRIES_IN_FLIGHT = 32;
const APPEND_ENTRIES = 6_000;
const GIB = 1024 ** 3;

const options = {
  directory: argument("--dir") ?? "/tmp",
  random: createRandom(),
};
const root = `${options.directory}/proglog-bench-${Deno.pid}`;
const batch = makeBatch();

printMachine();
try {
  await benchAppend();
  await benchAppendEach();
  benchWalk();
  await benchOpen(Number(argument("--open-gib") ?? "1"));
} finally {
  await Deno.remove(root, { recursive: true });
}

function makeBatch(): Uint8Array {
  const value = new Uint8Array(RECORD_VALUE_BYTES).fill(0x61);
  return encodeRecords(
    Array.from({ length: RECORDS_PER_ENTRY }, () => ({ value })),
  );
}

function openLog(name: string) {
  const directory = `${root}/${name}`;
  const { random } = options;
  return Log.open({ disk: createDisk(), directory, random });
}

function appendBatch(log: Log): void {
  log.append({
    index: logIndex(log.lastIndex + 1),
    term: term(1),
    kind: "data",
    logId: DEFAULT_LOG_ID,
    baseOffset: offset(log.lastIndex * RECORDS_PER_ENTRY),
    recordCount: RECORDS_PER_ENTRY,
    appendTimeMs: Date.now(),
    records: batch,
  });
}

/**
 * Measures pipelined appends, which continue while the previous sync runs, and
 * then reads.
 */
async function benchAppend(): Promise<void> {
  const { log } = await openLog("append");
  const start = performance.now();
  const cpuBefore = process.cpuUsage();
  let syncing = Promise.resolve();
  for (let i = 0; i < APPEND_ENTRIES; i++) {
    appendBatch(log);
    if ((i + 1) % ENTRIES_IN_FLIGHT === 0) {
      await syncing;
      syncing = log.sync();
    }
  }
  await log.sync();
  const seconds = (performance.now() - start) / 1_000;
  report(`append+sync, ${ENTRIES_IN_FLIGHT} entries per sync`, {
    records: APPEND_ENTRIES * RECORDS_PER_ENTRY,
    bytes: log.sizeBytes,
    seconds,
  });
  const { user, system } = process.cpuUsage(cpuBefore);
  const cpuSeconds = ((user + system) / 1e6).toFixed(2);
  console.log(
    `  (${seconds.toFixed(2)} s elapsed, ${cpuSeconds} s of CPU)`,
  );
  benchRead(log, { name: "read, cold cursor", bytesMax: 1024 * 1024 });
  benchRead(log, { name: "read, 1 MiB", bytesMax: 1024 * 1024 });
  benchRead(log, { name: "read, 256 KiB", bytesMax: 256 * 1024 });
  await log.close();
}

async function benchAppendEach(): Promise<void> {
  const { log } = await openLog("each");
  const entries = 1_000;
  const start = performance.now();
  for (let i = 0; i < entries; i++) {
    appendBatch(log);
    await log.sync();
  }
  const seconds = (performance.now() - start) / 1_000;
  assert.equal(log.lastIndex, entries, "entries appended");
  assert.ok(log.sizeBytes >= entries * batch.length, "bytes appended");
  report("append+sync, 1 entry per sync", {
    records: entries * RECORDS_PER_ENTRY,
    bytes: log.sizeBytes,
    seconds,
  });
  await log.close();
}

function benchRead(
  log: Log,
  { name, bytesMax }: { readonly name: string; readonly bytesMax: number },
): void {
  const start = performance.now();
  let next = offset(0);
  let bytes = 0;
  while (true) {
    const run = log.records.read({
      logId: DEFAULT_LOG_ID,
      offset: next,
      bytesMax,
      headroomBytes: 64,
    });
    if (!run.ok) break;
    bytes += run.records.length;
    next = offset(next + run.count);
  }
  const seconds = (performance.now() - start) / 1_000;
  assert.equal(next, APPEND_ENTRIES * RECORDS_PER_ENTRY, "records read");
  assert.equal(bytes, APPEND_ENTRIES * batch.length, "bytes read");
  report(name, { records: next, bytes, seconds });
}

function benchWalk(): void {
  const rounds = 5_000;
  const start = performance.now();
  let records = 0;
  for (let i = 0; i < rounds; i++) {
    const check = checkRecords(batch);
    if (check.ok) records += check.count;
  }
  const seconds = (performance.now() - start) / 1_000;
  assert.equal(records, rounds * RECORDS_PER_ENTRY, "records checked");
  report("check records", { records, bytes: rounds * batch.length, seconds });
}

/**
 * Measures opening a log after a crash, simulated by deleting the
 * clean-shutdown marker.
 */
async function benchOpen(gib: number): Promise<void> {
  if (!(gib > 0)) return;
  const { log } = await openLog("open");
  let entries = 0;
  for (; entries * batch.length < gib * GIB; entries += 100) {
    for (let i = 0; i < 100; i++) appendBatch(log);
    await log.sync();
  }
  await log.close();
  const directory = `${root}/open`;
  await Deno.remove(`${directory}/closed`);
  const start = performance.now();
  const { log: reopened, recovery } = await openLog("open");
  const milliseconds = performance.now() - start;
  assert.equal(reopened.lastIndex, entries, "entries recovered");
  assert.ok(reopened.sizeBytes >= entries * batch.length, "bytes recovered");
  console.log(
    `open ${gib} GiB: ${milliseconds.toFixed(0)} ms, ` +
      `${reopened.segmentStats().length} segments, ` +
      `${recovery.entriesScanned} entries scanned, ` +
      `${recovery.rewrittenBytes} bytes rewritten`,
  );
  await reopened.close();
}

function report(
  name: string,
  { records, bytes, seconds }: {
    readonly records: number;
    readonly bytes: number;
    readonly seconds: number;
  },
): void {
  const rate = Math.round(records / seconds).toLocaleString("en");
  const gigabytes = (bytes / seconds / 1e9).toFixed(2);
  console.log(`${name}: ${rate} records/s, ${gigabytes} GB/s`);
}

function printMachine(): void {
  const [cpu] = os.cpus();
  console.log(
    `${cpu?.model ?? "unknown CPU"}, ${os.cpus().length} cores, ` +
      `${Math.round(os.totalmem() / GIB)} GiB, ${Deno.build.target}, ` +
      `Deno ${Deno.version.deno}, load ${os.loadavg()[0]?.toFixed(1)}`,
  );
}

function argument(name: string): string | undefined {
  const at = Deno.args.indexOf(name);
  return at < 0 ? undefined : Deno.args[at + 1];
}

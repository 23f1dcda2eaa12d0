/** Measures server processes through /proc. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { MB, readCpuMicroseconds, readProcField } from "../storage/row.ts";
import type { Report } from "./systems.ts";

/** Servers are idle if each uses at most `cpuMs` of CPU time in `intervalMs`. */
const IDLE = { intervalMs: 150, cpuMs: 20, waitMaxMs: 30_000 };

/**
 * Runs a burst, which reports its number of `records`, and may report the `bytes` of
 * their values. It adds the CPU time and the peak memory of the servers, and how busy the
 * cores and the compiler threads of a JVM were.
 */
export async function meter(
  pids: readonly number[],
  burst: () => Promise<Report>,
): Promise<Report> {
  if (pids.length === 0) return await burst();
  // Reset the peak resident set size; see proc(5).
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const compilers = pids.flatMap(listCompilerThreads);
  const [cpuMs, compilerMs] = [readCpuMs(pids), readBusyMs(compilers)];
  const ticksBefore = readMachineTicks();
  const startMs = performance.now();
  const report = await burst();
  const elapsedMs = performance.now() - startMs;
  const { busy, total } = readMachineTicks();
  const peaksKib = pids.map((pid) => readProcField(pid, "status", "VmHWM"));
  const usedMs = readCpuMs(pids) - cpuMs;
  const { records, bytes } = report;
  return {
    ...report,
    cpu_us_per_record: usedMs * 1_000 / records!,
    ...bytes !== undefined && { cpu_s_per_gb: usedMs / 1_000 / (bytes / 1e9) },
    peak_memory_in_mb: Math.max(...peaksKib) * 1_024 / MB,
    cores_busy_percent: (busy - ticksBefore.busy) /
      Math.max(1, total - ticksBefore.total) * 100,
    ...compilers.length > 0 && {
      compiler_percent: (readBusyMs(compilers) - compilerMs) / elapsedMs *
        100,
    },
  };
}

/** Waits until servers have finished their background work, for a bounded time. */
export async function waitUntilIdle(pids: readonly number[]): Promise<void> {
  for (let ms = 0; ms < IDLE.waitMaxMs; ms += IDLE.intervalMs) {
    const before = readCpuMs(pids);
    await sleep(IDLE.intervalMs);
    if (readCpuMs(pids) - before <= IDLE.cpuMs * pids.length) return;
  }
}

/** Returns how long a thread has run, and waited for a core. A main thread has the ID of its process. */
export function readThreadTimes(id: number): { cpuMs: number; waitMs: number } {
  const [cpuNs, waitNs] = readFileSync(`/proc/${id}/schedstat`, "utf8").split(
    " ",
  );
  return { cpuMs: Number(cpuNs) / 1e6, waitMs: Number(waitNs) / 1e6 };
}

/** Returns the bytes that processes have read from files, including the page cache. */
export function countReadBytes(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + readProcField(pid, "io", "rchar"), 0);
}

/** Returns the bytes that processes have caused a device to read. */
export function countDeviceBytes(pids: readonly number[]): number {
  return pids.reduce(
    (sum, pid) => sum + readProcField(pid, "io", "read_bytes"),
    0,
  );
}

/** Returns the time for which all cores have been busy, and their total time. */
function readMachineTicks(): { busy: number; total: number } {
  const [user, nice, system, idle, ioWait, irq, softIrq] = readFileSync(
    "/proc/stat",
    "utf8",
  ).match(/\d+/g)!.map(Number);
  const busy = user! + nice! + system! + irq! + softIrq!;
  return { busy, total: busy + idle! + ioWait! };
}

/** Returns how long threads were runnable. CPU time would hide their work on a busy machine. */
function readBusyMs(threadIds: readonly number[]): number {
  return threadIds.map(readThreadTimes).reduce(
    (sum, { cpuMs, waitMs }) => sum + cpuMs + waitMs,
    0,
  );
}

function readCpuMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + readCpuMicroseconds(pid) / 1_000, 0);
}

function listCompilerThreads(pid: number): number[] {
  return readdirSync(`/proc/${pid}/task`).map(Number).filter((id) => {
    try {
      return /^C[12] Compiler/.test(readFileSync(`/proc/${id}/comm`, "utf8"));
    } catch (_) {
      return false; // The thread has exited.
    }
  });
}

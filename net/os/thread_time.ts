/** Measures the time for which a thread has had work. */
import process from "node:process";
import { type ReadFile, readOptionalFile } from "./memory_limit.ts";

/** Linux's counters of a thread. The first two are its nanoseconds on a CPU and in the run queue. */
const SCHEDSTAT_PATH = "/proc/thread-self/schedstat";

/**
 * Returns the milliseconds for which the calling thread has run or has waited for a CPU.
 * Where the system does not report the wait, it returns only the CPU time.
 */
export function getThreadBusyMs(read: ReadFile = readOptionalFile): number {
  const [runNs = 0, waitNs = 0] = read(SCHEDSTAT_PATH).split(" ").map(Number);
  if (runNs > 0) return (runNs + waitNs) / 1e6;
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

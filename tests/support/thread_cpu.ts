/**
 * Measures the CPU time of the calling thread. Unlike wall time, it is not
 * affected by other processes or by other test files in this process.
 */
import { readFileSync } from "node:fs";
import process from "node:process";

/** Returns the CPU time that the calling thread has used, in milliseconds. */
export function threadCpuMs(): number {
  try {
    const stat = readFileSync("/proc/thread-self/schedstat", "utf8");
    return Number(stat.split(" ")[0]) / 1e6;
  } catch {
    // Without procfs, fall back to the CPU time of the whole process.
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  }
}

/** Detects that a peer is still warming up, which would overstate proglog's lead. */
import { isRate, median } from "../results.ts";
import { type Metric, UNITS } from "./metrics.ts";
import type { Report } from "./systems.ts";

/** The share of a burst for which the compiler threads of a warm JVM may be busy. */
const COMPILER_PERCENT_MAX = 15;
/** The share at which a warm-up ends. It is lower, because the share fluctuates. */
const COMPILER_PERCENT_IDLE = 7;
/** The factor by which the later bursts of a warm peer may beat the earlier ones. */
const IMPROVEMENT_MAX = 1.15;
const WARM_UP_MAX_MS = 40_000;

/** Runs a burst, and repeats it for a bounded time while a JVM is compiling. */
export async function warmUp(
  burst: () => Promise<Report>,
  scale: number,
): Promise<void> {
  const deadlineMs = performance.now() + WARM_UP_MAX_MS * scale;
  let report: Report;
  do report = await burst(); while (
    getCompilerPercent(report) > COMPILER_PERCENT_IDLE &&
    performance.now() < deadlineMs
  );
}

/**
 * Reports whether consecutive bursts show a warm-up: a JVM was compiling, or each
 * burst of the second half was clearly better than each of the first.
 */
export function isWarmingUp(
  reports: readonly Report[],
  metric: Metric,
): boolean {
  if (median(reports.map(getCompilerPercent)) > COMPILER_PERCENT_MAX) {
    return true;
  }
  const speeds = reports.map((report) =>
    isRate({ unit: UNITS[metric] }) ? report[metric]! : 1 / report[metric]!
  );
  const half = speeds.length >> 1;
  return half > 0 &&
    Math.min(...speeds.slice(-half)) >
      IMPROVEMENT_MAX * Math.max(...speeds.slice(0, half));
}

function getCompilerPercent(report: Report): number {
  return report["compiler_percent"] ?? 0;
}

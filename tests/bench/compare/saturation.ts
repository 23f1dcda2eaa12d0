/** Detects rows in which the machine, and not the servers, limits the result. */
import { median } from "../results.ts";
import type { Report } from "./systems.ts";

/** The share of a burst for which the cores may be busy, if processes must share them. */
const CORES_BUSY_PERCENT_MAX = 85;

/**
 * Reports whether the nodes and the client competed for cores: they outnumber the
 * cores, and left almost none idle. A ratio then compares CPU costs, and says nothing
 * about nodes on separate machines.
 */
export function isSaturated(
  reports: readonly Report[],
  { nodes, cores }: { readonly nodes: number; readonly cores: number },
): boolean {
  const percents = reports.flatMap((report) =>
    report["cores_busy_percent"] ?? []
  );
  return nodes + 1 > cores && median(percents) > CORES_BUSY_PERCENT_MAX;
}

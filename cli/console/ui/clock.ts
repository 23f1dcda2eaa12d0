/**
 * The time of the cluster. The nodes date records, jobs and credentials, so the page
 * compares those times with their clock, and not with that of the browser.
 */
import { getReferenceTimeMs } from "../../shared/wrong_clocks.ts";

/** The largest change of the skew that is ignored, because response times cause it. */
const JITTER_MAX_MS = 5_000;

let skewMs = 0;

/** Returns the current time of the cluster, or the local time until that is known. */
export function getNowMs(): number {
  return Date.now() + skewMs;
}

/** Returns how far the cluster's clock is ahead of the local clock, or 0 if they agree. */
export function getSkewMs(): number {
  return skewMs;
}

/** Measures the skew from the statuses that the nodes have just reported. */
export function updateSkew(
  nodes: Parameters<typeof getReferenceTimeMs>[0],
): void {
  const nowMs = Date.now();
  const measuredMs = getReferenceTimeMs(nodes, nowMs) - nowMs;
  if (Math.abs(measuredMs - skewMs) > JITTER_MAX_MS) skewMs = measuredMs;
}

/** Estimates what retention would delete from a restored data directory. It reads no pack. */
import type { LogState } from "../cluster/logs/logs.ts";
import {
  forecastRetention,
  type RetentionRisk,
} from "../cluster/retention/retention_forecast.ts";
import type { Sections } from "../cluster/sections.ts";
import type { Log } from "../log/log.ts";
import type { Manifest } from "../pack/manifest.ts";
import { listUnpackedSpans } from "../replica/reads/reader.ts";

/** The contents of a restored node. */
interface RestoredNode {
  readonly log: Log;
  readonly sections: Sections;
  readonly manifest: Manifest;
}

/** Applies the settings of the logs. The limits of the future agents are not known yet. */
export function forecastRestoredNode(
  { log, sections, manifest }: RestoredNode,
  nowMs: number,
): Promise<RetentionRisk[]> {
  const { logs } = sections;
  return forecastRetention(logs.ids().map((id) => logs.get(id)!), {
    sections,
    defaults: { bytesMax: Infinity, ageMaxMs: Infinity },
    nowMs,
    offsetAtTime: (state, fromMs) => {
      const { id: logId, nextOffset } = state;
      const places = listUnpackedSpans(logs, manifest, logId);
      return estimatePackedOffset(manifest, state, fromMs) ??
        log.records.offsetAtTime({ logId, fromMs, nowMs, places }) ??
        nextOffset;
    },
  });
}

/** Returns the packed offset at a time, assuming a constant rate within each extent. */
function estimatePackedOffset(
  manifest: Manifest,
  { id }: LogState,
  timeMs: number,
): number | undefined {
  for (const extent of manifest.logs.get(id)?.extents ?? []) {
    const { fromOffset, endOffset, timeMinMs, timeMaxMs } = extent;
    if (timeMaxMs < timeMs) continue;
    if (timeMinMs >= timeMs) return fromOffset;
    const fraction = (timeMs - timeMinMs) / (timeMaxMs - timeMinMs);
    return fromOffset + Math.ceil(fraction * (endOffset - fromOffset));
  }
  return undefined;
}

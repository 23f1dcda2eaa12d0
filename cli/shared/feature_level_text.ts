/**
 * Formats the feature level of a cluster, which determines the oldest version
 * that can run it. A pin is a maximum level set by an operator.
 */
import { formatPinSource } from "../../core/cluster/features/pin.ts";
import type { FeatureLevel } from "../../net/client/mod.ts";

/** Returns text such as "N (needs VERSION or later), pinned at N". */
export function formatFeatureLevel(featureLevel: FeatureLevel): string {
  const { level, minVersion, pinnedLevel } = featureLevel;
  const pin = pinnedLevel === 0
    ? "not pinned"
    : `pinned at ${pinnedLevel}${formatPinSource(featureLevel)}`;
  return `${level} (needs ${minVersion} or later), ${pin}`;
}

/** Returns the fields for `--json`. */
export function featureLevelToJson(
  { level, minVersion, pinnedLevel, pinnedBy }: FeatureLevel,
): {
  level: number;
  min_version: string;
  pinned_level: number | null;
  pinned_by: string[];
} {
  return {
    level,
    min_version: minVersion,
    pinned_level: pinnedLevel || null,
    pinned_by: pinnedBy,
  };
}

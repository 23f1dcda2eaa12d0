/** Describes the age of a cursor's lag. */
import { formatDuration } from "../../core/text/units.ts";
import { type Age, formatBoundedAge } from "../../core/timing/age.ts";
import type { CursorInfo } from "../../net/client/cursors.ts";

type CursorLag = Pick<CursorInfo, "lagRecords" | "lagMs" | "lagMinMs">;

/** Returns the age of the oldest record that a cursor has not processed. */
export function getLagAge({ lagMs, lagMinMs }: CursorLag): Age {
  return { ageMs: lagMs, ageMinMs: lagMinMs };
}

/** Formats the age of a cursor's lag for a table. */
export function formatLagAge(cursor: CursorLag): string {
  if (cursor.lagRecords === 0) return "-";
  return formatBoundedAge(getLagAge(cursor), formatDuration) ?? "unknown";
}

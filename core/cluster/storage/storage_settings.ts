/** Validates changes to the storage settings of a cluster. */
import { ProglogError } from "../../errors.ts";
import { DAY_MS, SECOND_MS } from "../../timing/time.ts";
import type { StorageSettings } from "./storage_state.ts";

/** The permitted values of each setting, and their description in errors. */
const SETTING_RANGES = [
  ["backupIntervalMs", "backup interval", 100, DAY_MS, "100ms to 1d"],
  ["archiveKeepMs", "archive history", 0, 3650 * DAY_MS, "0 to 3650d"],
  ["eraseWithinMs", "erasure period", SECOND_MS, 3650 * DAY_MS, "1s to 3650d"],
] as const;

/** Returns the settings that a request changes. Throws `invalid_argument`. */
export function parseStorageSettings(
  settings: { readonly [Name in keyof StorageSettings]?: number | undefined },
): Partial<StorageSettings> {
  const change: Partial<Record<keyof StorageSettings, number>> = {};
  for (const [name, description, minMs, maxMs, range] of SETTING_RANGES) {
    const valueMs = settings[name];
    if (valueMs === undefined) continue;
    if (valueMs < minMs || valueMs > maxMs) {
      throw new ProglogError(
        "invalid_argument",
        `Invalid ${description} of ${valueMs} ms: expected ${range}`,
      );
    }
    change[name] = valueMs;
  }
  if (Object.keys(change).length > 0) return change;
  throw new ProglogError(
    "invalid_argument",
    "Cannot change the storage settings: the request contains none",
  );
}

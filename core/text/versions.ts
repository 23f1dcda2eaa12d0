/** The order of proglog's versions. */

/** Compares two versions by their numbers, so that "1.9.0" precedes "1.10.0". */
export function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

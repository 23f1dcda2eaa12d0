/** Builds the listings of an archive, for tests of the planners that need no store. */
import {
  type RestorePoint,
  restorePointKey,
  type Tail,
  tailKey,
} from "../../../core/archive/objects.ts";

/** The prefix of the objects. */
export const PREFIX = "first";

/** Returns a tail object with the entries from `firstIndex` to `lastIndex`. */
export function tail(firstIndex: number, lastIndex: number, timeMs = 1): Tail {
  const fields = { firstIndex, lastIndex, timeMs };
  return { ...fields, key: tailKey(PREFIX, fields), sizeBytes: 10_000 };
}

/** Returns a restore point with a snapshot as of `baseIndex`, and no entries. */
export function point(
  baseIndex: number,
  overrides: Partial<RestorePoint> = {},
): RestorePoint {
  const fields = {
    baseIndex,
    endIndex: baseIndex,
    validIndex: baseIndex,
    timeMs: 1,
    manifestName: "",
    ...overrides,
  };
  return { ...fields, key: restorePointKey(PREFIX, fields), sizeBytes: 100 };
}

/** Returns the name of the pack or manifest that a term's leader created `count`-th. */
export function packName(term: number, count: number): string {
  const toHex = (value: number, digits: number) =>
    value.toString(16).padStart(digits, "0");
  return `${toHex(term, 12)}-${toHex(count, 8)}-00000000`;
}

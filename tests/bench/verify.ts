/** Checks that a log holds the records that a benchmark appended to it. */
import assert from "node:assert/strict";
import type { LogId } from "../../core/ids.ts";
import type { Replica } from "../../core/replica/replica.ts";

/** A number of records and their total size. */
export interface Totals {
  readonly records: number;
  readonly bytes: number;
}

/** Returns the records ever appended to the logs, and the bytes they retain. */
export function readTotals(replica: Replica, ids: readonly LogId[]): Totals {
  let [records, bytes] = [0, 0];
  for (const id of ids) {
    const log = replica.sections.logs.get(id);
    assert.ok(log !== undefined, `log ${id} does not exist`);
    records += log.nextOffset;
    bytes += log.sizeBytes;
  }
  return { records, bytes };
}

/**
 * Throws unless logs grew by exactly the appended records, and by at least their
 * bytes. The stored size also includes entry headers.
 */
export function verifyGrowth(
  { before, after, appended }: Record<"before" | "after" | "appended", Totals>,
): void {
  const records = after.records - before.records;
  assert.equal(records, appended.records, "records stored");
  assert.ok(after.bytes - before.bytes >= appended.bytes, "bytes stored");
}

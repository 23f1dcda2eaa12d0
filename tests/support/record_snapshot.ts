/**
 * Reads everything that a client can observe about the records of a log, so
 * that tests can compare two logs.
 */
import { recordEnd } from "../../core/log/record/record_walk.ts";
import type { ConsumeRange, ProglogClient } from "../../net/client/mod.ts";

/** The offset, append time and hex-encoded bytes of a record. */
export type RecordSnapshot = readonly [offset: number, ms: number, hex: string];

/** Returns all records of `log`, starting at the earliest. */
export async function snapshotRecords(
  client: ProglogClient,
  log: string,
  consistency: ConsumeRange["consistency"] = "linearizable",
): Promise<RecordSnapshot[]> {
  const found: RecordSnapshot[] = [];
  const range = { start: "earliest", consistency, appendTimes: "all" } as const;
  for await (const batch of client.consume({ ...range, log })) {
    const { baseOffset, count, appendTimeMs, records } = batch;
    let at = 0;
    for (let n = 0; n < count; n++) {
      const end = recordEnd(records, at);
      const hex = records.subarray(at, end).toHex();
      found.push([baseOffset + n, appendTimeMs, hex]);
      at = end;
    }
  }
  return found;
}

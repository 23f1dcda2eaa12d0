/** Reads whole logs whose records are in memory. */
import { decodeRecords } from "../../core/log/record/record_walk.ts";
import { assertWarm } from "./cold_reads.ts";

/** Returns the records of a log without gaps, or none if the log is undefined. */
export function readAllRecords(log) {
  const records = [];
  for (let offset = log?.lowestOffset; offset < log?.stableOffset;) {
    const batch = assertWarm(log.read({
      ...{ offset, endOffset: log.stableOffset },
      ...{ bytesMax: 1_000_000, headroomBytes: 0 },
    }));
    records.push(...decodeRecords(batch.buffer.subarray(batch.recordsStart)));
    offset = batch.baseOffset + batch.count;
  }
  return records;
}

/** Returns the keys of a log whose newest record is not a tombstone. */
export function listLiveKeys(log) {
  const keys = new Set();
  for (const record of readAllRecords(log)) {
    const key = new TextDecoder().decode(record.key);
    if (record.tombstone) keys.delete(key);
    else keys.add(key);
  }
  return [...keys];
}

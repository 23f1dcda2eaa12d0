/** The rules for records that are appended to a compacted log. */
import { isCompacted } from "../../../core/cluster/logs/compaction_settings.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isCompactable } from "../../../core/log/record/key_rules.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import type { GroupReplica } from "../replica.ts";

/**
 * Returns an error if a log is compacted and one of the valid, encoded records
 * has no key or is a tombstone with a value. Otherwise returns undefined. It lets a
 * request fail before it is combined with others or split; `admitAppend` decides.
 */
export function checkCompactedRecords(
  { replica }: { readonly replica: Pick<GroupReplica, "logs" | "topics"> },
  log: string,
  records: Uint8Array,
): ProglogError | undefined {
  const { logs } = replica;
  const id = logs.findId(log);
  const settings = id === undefined ? undefined : logs.settings(id);
  if (settings === undefined || !isCompacted(settings)) return undefined;
  return checkRecordKeys(replica, log, records);
}

/** Like `checkCompactedRecords`, for a log that is known to be compacted. */
export function checkRecordKeys(
  catalog: TopicCatalog,
  log: string,
  records: Uint8Array,
): ProglogError | undefined {
  const cursor = new RecordCursor(records);
  for (let number = 1; cursor.next(); number++) {
    if (isCompactable(cursor)) continue;
    const { hasKey } = cursor;
    const problem = hasKey ? "is a tombstone with a value" : "has no key";
    const kind = hasKey ? "tombstone_value" : "missing_key";
    return new ProglogError(
      "invalid_argument",
      `Cannot append to ${
        describeLog(catalog, log)
      }, which is compacted: record ${number} of the request ${problem}`,
      { details: { kind, log }, outcome: "not_done" },
    );
  }
  return undefined;
}

/**
 * Returns the indexes of the valid, encoded records that have no key, or an empty
 * list if there are more than `countMax`.
 */
export function findKeylessRecords(
  records: Uint8Array,
  countMax: number,
): number[] {
  const indexes: number[] = [];
  const cursor = new RecordCursor(records);
  for (let index = 0; cursor.next(); index++) {
    if (!cursor.hasKey && indexes.push(index) > countMax) return [];
  }
  return indexes;
}

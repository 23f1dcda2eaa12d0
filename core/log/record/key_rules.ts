/** The rules for the keys of records in a compacted log. */
import type { RecordCursor } from "./record_walk.ts";

/** Reports whether the current record has a key, and is not a tombstone with a value. */
export function isCompactable(cursor: RecordCursor): boolean {
  const hasValue = cursor.valueEnd > cursor.valueStart;
  return cursor.hasKey && !(cursor.isTombstone && hasValue);
}

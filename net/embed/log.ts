/**
 * The log storage engine as an embeddable library, without an agent, a network
 * or Raft. A lock keeps other processes out of the log's directory. See
 * examples/embedded_log.ts for a complete program.
 * @module
 */
import { encodeRecords as encodeNewRecords } from "../../core/log/record/record.ts";
import {
  type RecordInput,
  toNewRecords,
} from "../../core/log/record/record_input.ts";
import { createDisk as createOsDisk, type OsDisk } from "../os/disk.ts";

export { DEFAULT_LOG_ID, logIndex, offset, term } from "../../core/ids.ts";
export { Log } from "../../core/log/log.ts";
export { decodeRecords } from "../../core/log/record/record_walk.ts";
export type {
  HeaderFields,
  HeaderMap,
  RecordFields,
  RecordInput,
  RecordWithHeaderMap,
} from "../../core/log/record/record_input.ts";
export { isProglogError, ProglogError } from "../../core/errors.ts";
export { createRandom } from "../os/random.ts";

/** Returns a `Disk` backed by the local file system, for `Log.open`. */
export function createDisk(): OsDisk {
  return createOsDisk();
}

/**
 * Encodes records for `Log.append`. Throws `invalid_argument` if a record is
 * invalid.
 */
export function encodeRecords(
  records: readonly RecordInput[],
): Uint8Array<ArrayBuffer> {
  return encodeNewRecords(toNewRecords(records));
}

/**
 * The log engine alone, inside of a program: no agent, no network, no Raft. One
 * lock keeps other processes out of its directory. A whole program:
 * examples/embedded_log.ts.
 * @module
 */
import { encodeRecords as encode } from "../../core/log/record.ts";
import { type RecordInput, toNewRecords } from "../../core/log/record_input.ts";
import { createDisk as createOsDisk, type OsDisk } from "../os/disk.ts";

export { DEFAULT_LOG_ID, logIndex, offset, term } from "../../core/ids.ts";
export { Log } from "../../core/log/log.ts";
export { decodeRecords } from "../../core/log/record_walk.ts";
export type {
  HeaderFields,
  HeaderMap,
  RecordFields,
  RecordInput,
  RecordWithHeaderMap,
} from "../../core/log/record_input.ts";
export { isProglogError, ProglogError } from "../../core/errors.ts";
export { createRandom } from "../os/random.ts";

/** Returns the disk of this machine, for `Log.open`. */
export function createDisk(): OsDisk {
  return createOsDisk();
}

/** The bytes of records, for `Log.append`. Throws `invalid_argument`. */
export function encodeRecords(
  records: readonly RecordInput[],
): Uint8Array<ArrayBuffer> {
  return encode(toNewRecords(records));
}

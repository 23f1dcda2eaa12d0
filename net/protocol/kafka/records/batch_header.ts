/** Changes the header of a record batch without reading its records. */
import { type ByteWindow, byteWindow } from "../../../../core/bytes/bytes.ts";
import {
  ATTRIBUTES_AT,
  BATCH_HEADER_BYTES,
  CRC_AT,
} from "../../../../core/log/kafka/batch_format.ts";
import { crc32c, extendCrcDifference } from "./crc32c.ts";

/**
 * Calls `change`, which may write any field of the header but the CRC, and updates the
 * CRC. The new one derives from the old one, so it still detects records that have been
 * damaged since their producer sent them.
 */
export function changeHeader(
  batch: Uint8Array,
  change: (header: ByteWindow) => void,
): void {
  const header = byteWindow(batch.subarray(0, BATCH_HEADER_BYTES));
  const covered = batch.subarray(ATTRIBUTES_AT, BATCH_HEADER_BYTES);
  const before = crc32c(covered);
  change(header);
  const recordBytes = batch.length - BATCH_HEADER_BYTES;
  const difference = extendCrcDifference(before ^ crc32c(covered), recordBytes);
  header.view.setInt32(CRC_AT, header.view.getInt32(CRC_AT) ^ difference);
}

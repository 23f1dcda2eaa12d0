/**
 * The faulty recovery step that the mutant "trust_torn_tail" inserts into the
 * log engine.
 */
import { byteWindow } from "../../../core/bytes/bytes.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import {
  ENTRY_HEADER_BYTES,
  peekEntryLength,
  stampLocation,
} from "../../../core/log/entry.ts";
import type { ScanStep } from "../../../core/log/segment/entry_scanner.ts";
import type { ActiveSegment } from "../../../core/log/segment/segment.ts";

/**
 * Rewrites a torn entry so that it looks intact, with zeros for the lost bytes
 * and a matching checksum. Returns false if the entry has no valid header.
 */
export function believeTornEntry(
  { file, info }: ActiveSegment,
  { position, reason }: Extract<ScanStep, { kind: "damaged" }>,
): boolean {
  if (reason !== "short" && reason !== "checksum") return false;
  const header = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  const count = file.readAt(header.bytes, position);
  const length = peekEntryLength(header, 0, count);
  if (typeof length === "string") return false;
  const entry = byteWindow(new Uint8Array(length));
  file.readAt(entry.bytes, position);
  entry.view.setUint32(4, crc32(entry.bytes.subarray(16)));
  const unsyncedEntries = entry.view.getUint32(8);
  stampLocation(entry, 0, {
    salt: info.header.salt,
    position,
    unsyncedEntries,
  });
  file.writeAt(entry.bytes, position);
  return true;
}

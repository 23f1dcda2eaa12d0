/**
 * Encodes the gap marker: the metadata of an entry whose records do not follow
 * the previous records of their log. Such entries arise when a compacted log is
 * copied or restored. The layout is permanent:
 *
 *    0  1  zero; producer marks never start with it
 *    1     number of offsets skipped before the base offset, as a varint
 *
 * The marker is what distinguishes a gap from missing records. The absence of
 * an entry proves nothing, because a segment index that was rebuilt after
 * damage omits the damaged entries.
 */
import { varintLength, writeVarint } from "../../bytes/bytes.ts";
import { decodeImportMarker } from "./import_marker.ts";

/** Maximum size of a marker. A safe integer takes up to 8 bytes as a varint. */
const MARKER_BYTES_MAX = 9;

/** Returns the marker of an entry that skips `skipCount` offsets. */
export function encodeGapMarker(skipCount: number): Uint8Array {
  const marker = new Uint8Array(1 + varintLength(skipCount));
  writeVarint(marker, 1, skipCount);
  return marker;
}

/**
 * Returns the number of offsets that a data entry skips, or 0 if its metadata
 * is neither a gap marker nor an import marker.
 */
export function decodeGapMarker(meta: Uint8Array): number {
  if (meta[0] !== 0) return 0;
  if (meta.length > MARKER_BYTES_MAX) {
    return decodeImportMarker(meta, 0, meta.length)?.skipCount ?? 0;
  }
  let skipCount = 0;
  for (let position = meta.length - 1; position > 0; position--) {
    skipCount = skipCount * 128 + (meta[position]! & 0x7f);
  }
  return skipCount;
}

/**
 * Encodes the import marker: the metadata of an entry whose records were imported
 * from another system. The layout is permanent:
 *
 *    0  4  magic: zero, "pli"
 *    4  1  1 if the entry is a placeholder, else 0
 *    5  8  number of offsets skipped before the base offset
 *   13  8  original time, or 0
 *
 * Invariants:
 *
 * 1. The entry's header has the leader's clock. Everything that relates entries to
 *    each other, such as time indexes, restore points and expiry, uses only the header.
 * 2. An original time can expire only the records of its own entry, and only after
 *    all earlier records of its log have expired by their own times.
 */
import { allocateWindow, readU64, writeU64 } from "../../bytes/bytes.ts";

const MARKER_MAGIC = 0x00706c69;
const MARKER_BYTES = 21;

/** The properties of an imported entry. */
export interface ImportMarker {
  /** The number of offsets without a record before the entry's base offset. */
  readonly skipCount: number;
  /** The append time that readers and packs see, or 0 if that is the header's. */
  readonly originalTimeMs: number;
  /** Whether the entry only ends a gap. Its one record counts as aborted. */
  readonly isPlaceholder: boolean;
}

/** Returns the metadata of an imported entry. */
export function encodeImportMarker(marker: ImportMarker): Uint8Array {
  const { bytes, view } = allocateWindow(MARKER_BYTES);
  view.setUint32(0, MARKER_MAGIC);
  view.setUint8(4, marker.isPlaceholder ? 1 : 0);
  writeU64(view, 5, marker.skipCount);
  writeU64(view, 13, marker.originalTimeMs);
  return bytes;
}

/** Decodes the metadata at `at`. Returns undefined if it is no import marker. */
export function decodeImportMarker(
  bytes: Uint8Array | DataView,
  at: number,
  length: number,
): ImportMarker | undefined {
  if (length !== MARKER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset + at, length);
  if (view.getUint32(0) !== MARKER_MAGIC) return undefined;
  return {
    isPlaceholder: view.getUint8(4) === 1,
    skipCount: readU64(view, 5),
    originalTimeMs: readU64(view, 13),
  };
}

/** Returns the append time that readers see for the records of an entry. */
export function getVisibleTimeMs(
  header: { readonly appendTimeMs: number; readonly imported?: ImportMarker },
): number {
  return header.imported?.originalTimeMs || header.appendTimeMs;
}

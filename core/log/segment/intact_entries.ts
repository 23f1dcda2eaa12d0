/**
 * Searches part of a segment file for intact entries by looking for their magic
 * number. It is used only after damage, when the preceding entry's length
 * cannot be trusted.
 */
import { type ByteWindow, byteWindow } from "../../bytes/bytes.ts";
import type { DiskFile } from "../../env.ts";
import { readTolerant } from "../tolerant_read.ts";
import {
  checkEntry,
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  type EntryHeader,
  matchesLocation,
  peekEntryLength,
} from "../entry.ts";

const CHUNK_BYTES = 1024 * 1024;

/** An intact entry found by the search. */
export interface IntactEntry {
  readonly position: number;
  readonly header: EntryHeader;
  /** The bytes of the entry. */
  readonly window: ByteWindow;
}

interface SearchLocation {
  readonly salt: number | undefined;
  readonly position: number;
}

const MAGIC_FIRST_BYTE = ENTRY_MAGIC >>> 24;

/**
 * Yields the intact entries in a range, in file order. An entry must have been
 * written for its position in this file, which is checked with the segment's
 * random `salt`. That check is skipped if the salt is unknown because the
 * segment header is damaged.
 */
export function* findIntactEntries(
  file: DiskFile,
  range: {
    readonly salt: number | undefined;
    readonly from: number;
    readonly end: number;
  },
): Generator<IntactEntry, void> {
  const remaining = Math.max(0, range.end - range.from);
  const chunk = new Uint8Array(
    Math.min(CHUNK_BYTES + ENTRY_HEADER_BYTES, remaining),
  );
  let position = range.from;
  while (position < range.end) {
    const { count } = readTolerant(
      file,
      chunk.subarray(0, Math.min(chunk.length, range.end - position)),
      position,
    );
    if (count < ENTRY_HEADER_BYTES) break;
    const candidates = findHeaderCandidates(chunk.subarray(0, count), {
      salt: range.salt,
      position,
    });
    for (const at of candidates) {
      const entry = readIntactEntry(file, position + at, range.end);
      if (entry !== undefined) yield entry;
    }
    position += CHUNK_BYTES;
  }
}

/** Yields the positions in `chunk` at which a valid entry header may start. */
function* findHeaderCandidates(
  chunk: Uint8Array,
  location: SearchLocation,
): Generator<number> {
  const window = byteWindow(chunk);
  const lastCandidateAt = Math.min(
    chunk.length - ENTRY_HEADER_BYTES,
    CHUNK_BYTES - 1,
  );
  let at = chunk.indexOf(MAGIC_FIRST_BYTE);
  while (at >= 0 && at <= lastCandidateAt) {
    if (
      window.view.getUint32(at) === ENTRY_MAGIC &&
      (location.salt === undefined || matchesLocation(window, at, {
        salt: location.salt,
        position: location.position + at,
      }))
    ) yield at;
    at = chunk.indexOf(MAGIC_FIRST_BYTE, at + 1);
  }
}

function readIntactEntry(
  file: DiskFile,
  position: number,
  end: number,
): IntactEntry | undefined {
  const headerWindow = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  readTolerant(file, headerWindow.bytes, position);
  const length = peekEntryLength(headerWindow, 0, ENTRY_HEADER_BYTES);
  if (typeof length === "string" || length > end - position) return undefined;
  const window = byteWindow(new Uint8Array(length));
  readTolerant(file, window.bytes, position);
  const check = checkEntry(window, 0, length);
  return check.ok ? { position, header: check.header, window } : undefined;
}

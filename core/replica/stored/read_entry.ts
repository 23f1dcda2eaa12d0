/** Reads single entries of the Raft log for callers that can do without them. */
import { type Cold, isCold } from "../../cold_read.ts";
import { isProglogError } from "../../errors.ts";
import type { LogIndex } from "../../ids.ts";
import { decodeEntries, type Entry } from "../../log/entry.ts";
import type { Log } from "../../log/log.ts";

/**
 * Returns the entry at `index` without blocking on disk I/O. Returns undefined
 * if the entry is deleted or unreadable, and `Cold` if it is not in memory yet.
 */
export function tryReadEntry(
  log: Log,
  index: LogIndex,
): Entry | undefined | Cold {
  try {
    const request = { from: index, bytesMax: 1, countMax: 1 };
    const range = log.withoutBlocking(() => log.entriesFrom(request));
    if (range === undefined || isCold(range)) return range;
    const decoded = decodeEntries(range.bytes);
    return decoded.ok ? decoded.entries[0] : undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

/**
 * Reads committed entries from the local log for the backup. The backup does not
 * pin segments, so any read may find that its entries have been dropped.
 */
import { describeLastEntry, type IndexRange } from "../../archive/objects.ts";
import { RELEASABLE_BUFFERS } from "../../bytes/buffer_pool.ts";
import { concatBytes } from "../../bytes/bytes.ts";
import { releaseBytes } from "../../bytes/releasable_bytes.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isCold } from "../../cold_read.ts";
import { logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { damagedRangeError } from "../../log/log_errors.ts";
import type { Pause } from "../../pack/run.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { Replay } from "../stored/replay.ts";

/** Maximum size of one read from the log. */
const READ_BYTES_MAX = 512 * 1024;
/** The number of entries that are replayed between two pauses. */
const ENTRIES_PER_PAUSE = 256;

/** The dependencies of the functions in this file. */
export interface EntrySource {
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly sections: Sections;
  /** Throws once this node is no longer the leader. */
  readonly checkLeadership: () => void;
  readonly pause: Pause;
}

/** Consecutive encoded entries. */
export interface EncodedEntries extends IndexRange {
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The append time of the last entry, or 0 if there is none. */
  readonly timeMs: number;
}

/**
 * Reads a range of entries, and stops early once it has `bytesMax` bytes.
 * Resolves to undefined if an entry has been dropped.
 */
export async function readCommitted(
  { log, checkLeadership, pause }: Omit<EntrySource, "sections" | "slicer">,
  range: IndexRange & { readonly bytesMax: number },
): Promise<EncodedEntries | undefined> {
  const { firstIndex, bytesMax } = range;
  const chunks: Uint8Array[] = [];
  let [lastIndex, sizeBytes] = [firstIndex - 1, 0];
  while (lastIndex < range.lastIndex && sizeBytes < bytesMax) {
    await pause();
    checkLeadership();
    const read = log.withoutBlocking(() =>
      log.entriesFrom({
        from: logIndex(lastIndex + 1),
        countMax: range.lastIndex - lastIndex,
        bytesMax: Math.min(READ_BYTES_MAX, bytesMax - sizeBytes),
        buffers: RELEASABLE_BUFFERS,
      })
    );
    if (read === undefined) return undefined;
    if (isCold(read)) {
      await read.cold;
      continue;
    }
    chunks.push(read.bytes);
    sizeBytes += read.bytes.length;
    lastIndex = read.lastIndex;
  }
  const timeMs = chunks.length === 0
    ? 0
    : describeLastEntry(chunks.at(-1)!).timeMs;
  const bytes = concatBytes(chunks);
  chunks.forEach(releaseBytes);
  return { firstIndex, lastIndex, timeMs, bytes };
}

/**
 * Advances a base snapshot to a later entry. Resolves to undefined if an entry
 * has been dropped, and rejects with `corrupt` if one is damaged.
 */
export async function advanceSnapshot(
  { log, sections, slicer, checkLeadership, pause }: EntrySource,
  base: AppliedState,
  index: number,
): Promise<AppliedState | undefined> {
  if (base.lastIncluded.index >= index) return base;
  const signal = { throwIfAborted: checkLeadership };
  const replay = await slicer.run(Replay.start(base, sections), signal);
  while (replay.lastReplayed.index < index) {
    await pause();
    checkLeadership();
    const replayedIndex = replay.lastReplayed.index;
    if (replayedIndex + 1 < log.firstIndex) return undefined;
    const to = logIndex(Math.min(index, replayedIndex + ENTRIES_PER_PAUSE));
    const read = await slicer.run(replay.advanceOneBatch(log, to), signal);
    await read?.cold;
    const [damaged] = replay.damagedRanges;
    if (damaged !== undefined) throw damagedRangeError(damaged);
  }
  return {
    reason: "trimmed",
    lastIncluded: replay.lastReplayed,
    configurations: replay.configurations.slice(-1),
    sections: await slicer.run(replay.sections.encodeInSteps(), signal),
  };
}

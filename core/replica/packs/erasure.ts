/**
 * Schedules the erasure of deleted records. When half of the permitted time has
 * passed, the leader commits an "erase" command. Every node then seals the
 * segment that holds the command and asks for it to be packed, and the leader
 * rewrites the older packs that hold deleted records.
 *
 * The time is counted from the previous erasure. Before the first one, each node
 * notes in its file "first_deletion" when it first saw a deletion.
 */
import {
  allocateWindow,
  byteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { ErasureRequest } from "../../cluster/storage/storage_state.ts";
import { replaceFileDurably } from "../../disk/directories.ts";
import { isProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import { readFileTolerant } from "../../log/tolerant_read.ts";
import type { ReplicaOptions } from "../types.ts";

const FILE_NAME = "first_deletion";
/** The size of the file, which holds milliseconds since the epoch, big-endian. */
const FILE_BYTES = 8;

/** The dependencies of `ErasureSchedule`. */
export interface ErasureScheduleParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly sections: Sections;
}

/** Tracks when deleted records must be erased. */
export class ErasureSchedule {
  readonly #parts: ErasureScheduleParts;
  /** A lower bound on the time of the deletions that no erasure covers, if any. */
  #deletedSinceMs: number | undefined;
  #firstDeletionMs: number | undefined;

  constructor(parts: ErasureScheduleParts) {
    this.#parts = parts;
  }

  /** Looks for deletions since the last erasure. */
  async refresh(): Promise<void> {
    const { erasure } = this.#parts.sections.storage;
    if (!this.#hasDeletions) this.#deletedSinceMs = undefined;
    else if (erasure.index > 0) this.#deletedSinceMs = erasure.timeMs;
    else {
      this.#deletedSinceMs = this.#firstDeletionMs ??= await this
        .#loadOrSaveFirstDeletion();
    }
  }

  /** Whether records have been deleted since the last request. */
  get #hasDeletions(): boolean {
    const { logs, storage: { erasure: { mark } } } = this.#parts.sections;
    const { logCount, offsetSum } = logs.deletionMark;
    return logCount !== mark.logCount || offsetSum !== mark.offsetSum;
  }

  async #loadOrSaveFirstDeletion(): Promise<number> {
    const { disk, directory, clock } = this.#parts.options;
    const path = `${directory}/${FILE_NAME}`;
    const stored = readFileTolerant(disk, path);
    // An unreadable sector reads as zeros.
    if (stored?.length === FILE_BYTES && stored.some((byte) => byte !== 0)) {
      return readU64(byteWindow(stored).view, 0);
    }
    const nowMs = Math.floor(clock.wallMs());
    const { bytes, view } = allocateWindow(FILE_BYTES);
    writeU64(view, 0, nowMs);
    await replaceFileDurably(disk, path, bytes).catch((error) => {
      if (!isProglogError(error, "disk_full")) throw error;
    });
    return nowMs;
  }

  /** Whether the leader should request an erasure now. */
  get isDue(): boolean {
    const { options: { clock }, sections: { storage } } = this.#parts;
    if (this.#deletedSinceMs === undefined) return false;
    // A time far in the future is from a wrong clock, and must not delay it.
    const elapsedMs = Math.abs(clock.wallMs() - this.#deletedSinceMs);
    return elapsedMs >= storage.settings.eraseWithinMs / 2;
  }

  /**
   * Returns the time by which deleted records must be gone, or undefined if none
   * remain. `unfinished` is the oldest request that is not complete.
   */
  getDeadlineMs(unfinished: ErasureRequest | undefined): number | undefined {
    const { sections: { storage }, options: { clock } } = this.#parts;
    const { eraseWithinMs } = storage.settings;
    if (unfinished !== undefined) return unfinished.timeMs + eraseWithinMs / 2;
    if (this.#deletedSinceMs !== undefined) {
      return this.#deletedSinceMs + eraseWithinMs;
    }
    // Records may have been deleted since the last `refresh`.
    return this.#hasDeletions ? clock.wallMs() + eraseWithinMs : undefined;
  }

  /**
   * The last entry that must be packed before this node can drop all entries
   * that the last erasure covers, or 0 if it has dropped them.
   */
  get wantedIndex(): number {
    const { log, sections: { storage: { erasure } } } = this.#parts;
    return findIndexToPack(log, erasure.index);
  }
}

/** Reports whether the active segment holds an entry up to `index`. */
export function needsSeal(
  log: Pick<Log, "activeIndex">,
  index: number,
): boolean {
  return log.activeIndex <= index;
}

/**
 * Returns the last entry that must be packed before a node can drop the segment
 * that holds the entry `index`, or 0 if it has dropped that segment.
 */
export function findIndexToPack(log: Log, index: number): number {
  if (log.firstIndex > index) return 0;
  if (needsSeal(log, index)) return index;
  return log.segmentStats().find(({ lastIndex }) => lastIndex >= index)!
    .lastIndex;
}

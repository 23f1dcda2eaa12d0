/**
 * Padding is filler that is written ahead of the active segment's last entry.
 * Syncing a file that has grown takes three device writes in sequence on ext4,
 * because the new size goes through the journal. Syncing an entry that
 * overwrites padding takes one.
 *
 * Padding has no effect on which entries recovery keeps: it is an invalid
 * entry, like any torn tail, and is truncated under the same rules. Earlier
 * releases therefore open a padded log too.
 */
import type { Disk, DiskFile } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { ActiveSegment } from "./segment.ts";
import { readTolerant } from "../tolerant_read.ts";

/**
 * The value of every padding byte. It is permanent. It is not zero or 0xff,
 * which devices and file systems return for lost data, so such a loss is still
 * reported. It is not a valid format version either, so an entry that is torn
 * inside its magic number is not mistaken for one of a later release.
 */
const PADDING_VALUE = 0xa5;
/** The amount of padding that is written at a time. */
const PADDING_BYTES = 256 * 1024;
/**
 * Maximum size of a small sync. Padding doubles the bytes written, so for
 * larger syncs it costs more than the journal writes that it saves. The limit
 * covers the five requests of 16 KiB that a default Kafka producer has in flight.
 */
const SMALL_SYNC_BYTES_MAX = 96 * 1024;
/** The number of consecutive small syncs after which padding is written. */
const SMALL_SYNCS_MIN = 16;
/** The free space below which no padding is written. */
const FREE_BYTES_MIN = 64 * 1024 * 1024;
/** The read size of `findPaddingStart`. */
const CHUNK_BYTES = 16 * 1024;

/** The bytes that all logs write as padding. They are allocated on first use. */
let padding: Uint8Array | undefined;

/** Writes and removes the padding of a log's active segment. */
export class SegmentPadder {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #segmentBytesMax: number;
  /** An upper bound on the position at which the padding ends, or 0. */
  #paddingEnd = 0;
  #smallSyncCount = 0;

  constructor({ disk, directory, segmentBytesMax }: {
    readonly disk: Disk;
    readonly directory: string;
    readonly segmentBytesMax: number;
  }) {
    this.#disk = disk;
    this.#directory = directory;
    this.#segmentBytesMax = segmentBytesMax;
  }

  /**
   * Prepares for a sync of `syncBytes` of new entries. If recent syncs were
   * small and the padding is used up, it writes more. The sync has to record a
   * new file size anyway, so the padding adds only the time to write it. Disk
   * errors are ignored, because the entries do not depend on the padding.
   */
  prepareSync(active: ActiveSegment, syncBytes: number): void {
    if (syncBytes > SMALL_SYNC_BYTES_MAX) this.#smallSyncCount = 0;
    else this.#smallSyncCount += 1;
    if (this.#smallSyncCount < SMALL_SYNCS_MIN) return;
    if (active.endPosition < this.#paddingEnd) return;
    try {
      if (this.#isWorthwhile()) return this.#extend(active);
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
    // Try again after another series of small syncs.
    this.#smallSyncCount = 0;
  }

  #isWorthwhile(): boolean {
    return this.#disk.overwritesInPlace?.(this.#directory) === true &&
      this.#disk.freeBytes(this.#directory) >= FREE_BYTES_MIN;
  }

  #extend({ file, endPosition }: ActiveSegment): void {
    const length = Math.min(PADDING_BYTES, this.#segmentBytesMax - endPosition);
    if (length <= 0) return;
    // Record the end first, because a failed write may leave a prefix.
    this.#paddingEnd = endPosition + length;
    padding ??= new Uint8Array(PADDING_BYTES).fill(PADDING_VALUE);
    file.uncached.writeAt(padding.subarray(0, length), endPosition);
  }

  /**
   * Truncates any padding without syncing, and reports whether there was some.
   * Throws `disk_full` or `disk_failed`.
   */
  remove({ file, endPosition }: ActiveSegment): boolean {
    const isPadded = endPosition < this.#paddingEnd;
    if (isPadded) file.truncate(endPosition);
    this.reset();
    return isPadded;
  }

  /** Records that the active segment was truncated or replaced. */
  reset(): void {
    this.#paddingEnd = 0;
  }
}

/**
 * Returns the position in `from..end` after which a file holds only padding.
 * The last entry may extend past it, if it ends with bytes of the same value.
 */
export function findPaddingStart(
  file: DiskFile,
  { from, end }: { readonly from: number; readonly end: number },
): number {
  const buffer = new Uint8Array(Math.min(CHUNK_BYTES, Math.max(0, end - from)));
  for (let chunkEnd = end; chunkEnd > from; chunkEnd -= buffer.length) {
    const position = Math.max(from, chunkEnd - buffer.length);
    const chunk = buffer.subarray(0, chunkEnd - position);
    const { count } = readTolerant(file, chunk, position);
    const last = chunk.subarray(0, count).findLastIndex((byte) =>
      byte !== PADDING_VALUE
    );
    if (last >= 0) return position + last + 1;
  }
  return from;
}

/**
 * Reports whether `from..end` may be padding that reappeared because a power
 * loss undid its truncation. Parts of it that were never synced may read as
 * zeros.
 */
export function isLeftoverPadding(
  file: DiskFile,
  { from, end }: { readonly from: number; readonly end: number },
): boolean {
  if (end - from > PADDING_BYTES) return false;
  const bytes = new Uint8Array(end - from);
  readTolerant(file, bytes, from);
  return bytes.every((byte) => byte === PADDING_VALUE || byte === 0);
}

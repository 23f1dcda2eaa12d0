/**
 * Reads the log and the cluster ID of a data directory in format 1, the format before
 * version 0.1.0. core/node/upgrade.ts writes them in the current format.
 */
import { crc32 } from "../bytes/crc32.ts";
import { detectOtherVersion } from "../bytes/format_version.ts";
import { readWholeFile, withFile } from "../disk/directories.ts";
import type { Disk } from "../env.ts";
import { ProglogError } from "../errors.ts";
import type { LogPoint } from "../ids.ts";
import type { NewEntry } from "../log/entry.ts";
import { listLogFiles, logFilePath } from "../log/file_names.ts";
import { readShutdownMarker } from "../log/recovery/shutdown_marker.ts";
import {
  decodeFormat1Segment,
  FORMAT_1_SEGMENT_MAGIC,
  hasEntryAfter,
} from "./format_1_segment.ts";

/**
 * A read-only view of a format 1 log. It applies the crash recovery rules of
 * that format.
 */
export class Format1Log {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #paths: readonly string[];
  /** The total size of the segment files. */
  readonly sizeBytes: number;
  /**
   * The highest index known to be durable. A log that ends before it is
   * corrupt.
   */
  #durableIndex: number;

  constructor(disk: Disk, directory: string, commitHint: number) {
    this.#disk = disk;
    this.#directory = directory;
    this.#paths = listLogFiles(disk, directory).segments
      .map((firstIndex) => logFilePath(directory, "segment", firstIndex));
    this.sizeBytes = this.#paths
      .reduce((sum, path) => sum + fileSize(disk, path), 0);
    this.#durableIndex = Math.max(
      commitHint,
      readShutdownMarker(disk, directory),
    );
  }

  /**
   * Yields the entries after `start`, ignoring an incomplete last write.
   * `isReset` means that the log was being replaced by an empty one that begins
   * after `start`. If a crash interrupted that, the old entries are skipped.
   */
  *entriesAfter(
    start: LogPoint,
    { isReset }: { readonly isReset: boolean },
  ): Generator<NewEntry> {
    let lastEntry: LogPoint | undefined;
    for (const [n, path] of this.#paths.entries()) {
      const bytes = readWholeFile(this.#disk, path)!;
      const isLast = n === this.#paths.length - 1;
      const segment = decodeFormat1Segment(bytes);
      if (segment === undefined) {
        throwIfOtherVersion(bytes, path);
        if (isLast && !hasEntryAfter(bytes, 0)) break;
        throw corruptUpgradeError(path, 0, "its header is damaged");
      }
      const { index } = segment.start;
      if (isReset && n === 0 && index < start.index) return;
      if (index !== (lastEntry?.index ?? Math.min(index, start.index))) {
        throw corruptUpgradeError(
          path,
          0,
          `the entries up to index ${index} are missing`,
        );
      }
      this.#durableIndex = Math.max(this.#durableIndex, segment.durableIndex);
      lastEntry = segment.start;
      let step = segment.entries.next();
      for (; !step.done; step = segment.entries.next()) {
        lastEntry = step.value;
        if (lastEntry.index > start.index) yield step.value;
      }
      const position = step.value;
      if (position === undefined) continue;
      if (isLast && !hasEntryAfter(bytes, position)) break;
      throw corruptUpgradeError(path, position, "an entry is damaged");
    }
    const lastIndex = lastEntry?.index ?? 0;
    if (lastIndex >= Math.max(start.index, this.#durableIndex)) return;
    throw corruptUpgradeError(
      this.#directory,
      0,
      `the log ends at index ${lastIndex}, but index ${this.#durableIndex} had been durable`,
    );
  }
}

/** Throws `invalid_argument` if a segment has a format version other than 1. */
function throwIfOtherVersion(bytes: Uint8Array, path: string): void {
  const version = detectOtherVersion(bytes, FORMAT_1_SEGMENT_MAGIC);
  if (version === undefined) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot upgrade ${path}: it has the unreleased format ${version}; only format 1 can be upgraded`,
    { details: { kind: "upgrade" } },
  );
}

function fileSize(disk: Disk, path: string): number {
  return withFile(disk, path, (file) => file.size());
}

/**
 * Decodes the file `cluster_id`, which holds "proglog-cluster-id 2 ID CRC" or just the
 * ID. Returns undefined if the checksum does not match.
 */
export function decodeFormat1ClusterId(file: Uint8Array): string | undefined {
  const text = new TextDecoder().decode(file);
  const [, checksummedText = "", id = text.trim(), checksum] =
    /^(proglog-cluster-id 2 (\S+) )([0-9a-f]{8})\n$/.exec(text) ?? [];
  const isIntact = checksum === undefined ||
    crc32(new TextEncoder().encode(checksummedText)) === parseInt(checksum, 16);
  return isIntact ? id : undefined;
}

/** Returns the error for damage that keeps a file from being upgraded. */
export function corruptUpgradeError(
  path: string,
  position: number,
  reason: string,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot upgrade ${path} at byte ${position}: ${reason}`,
    { details: { file: path, position, kind: "log_files" } },
  );
}

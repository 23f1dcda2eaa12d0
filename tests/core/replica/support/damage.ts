/**
 * Helpers that corrupt a replica's entries on an in-memory disk and check which
 * records remain readable.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import { ENTRY_HEADER_BYTES } from "../../../../core/log/entry.ts";
import { SEGMENT_HEADER_BYTES } from "../../../../core/log/segment/segment_header.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { damageSummaries } from "../../../support/index_summaries.ts";
import type { MemoryDisk } from "../../../support/memory_disk.ts";

/** The log directory of a test replica. */
export const LOG_DIRECTORY = "/data/default/log";

/** The position of the last byte of the log ID in an entry header. */
const LOG_ID_POSITION = 43;

/** The location of an entry on disk. */
export interface EntryLocation {
  readonly path: string;
  readonly position: number;
  readonly lengthBytes: number;
  readonly index: number;
}

/** Returns the location of every entry. The entry lengths must be undamaged. */
export function locateEntries(disk: MemoryDisk): EntryLocation[] {
  const locations: EntryLocation[] = [];
  for (const path of disk.paths()) {
    if (!path.endsWith(".segment")) continue;
    const view = new DataView(disk.contentOf(path).buffer);
    for (
      let position = SEGMENT_HEADER_BYTES;
      position + ENTRY_HEADER_BYTES <= view.byteLength;
    ) {
      const lengthBytes = view.getUint32(position + 16);
      const index = Number(view.getBigUint64(position + 24));
      locations.push({ path, position: position, lengthBytes, index });
      position += lengthBytes;
    }
  }
  return locations;
}

/**
 * Flips one bit in the last byte or in the header of an entry. If its segment is
 * sealed, it also damages the entry's summary, unless `summary` is "kept".
 */
export function flipEntry(
  disk: MemoryDisk,
  index: number,
  part: "records" | "header" = "records",
  summary: "damaged" | "kept" = "damaged",
): void {
  const location = locateEntries(disk).find((candidate) =>
    candidate.index === index
  );
  if (location === undefined) throw new Error(`Entry ${index} was not found`);
  const content = disk.contentOf(location.path);
  const positionInEntry = part === "header"
    ? LOG_ID_POSITION
    : location.lengthBytes - 1;
  const position = location.position + positionInEntry;
  content[position] = (content[position] ?? 0) ^ 1;
  disk.put(location.path, content);
  if (summary === "damaged") damageSummaries(disk, location.path);
}

/**
 * Reads each committed offset, and returns those that are readable and those
 * that are corrupt.
 */
export function readableOffsets(
  replica: Replica,
): { read: number[]; lost: number[] } {
  const read: number[] = [];
  const lost: number[] = [];
  for (
    let position = replica.lowestOffset;
    position < replica.stableOffset;
    position++
  ) {
    try {
      replica.read({
        offset: offset(position),
        bytesMax: 1,
        endOffset: offset(position + 1),
        headroomBytes: 0,
      });
      read.push(position);
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      lost.push(position);
    }
  }
  return { read, lost };
}

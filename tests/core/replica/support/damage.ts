/**
 * Helpers that corrupt a replica's entries on an in-memory disk and check which
 * records remain readable.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { offset } from "../../../../core/ids.ts";
import { ENTRY_HEADER_BYTES } from "../../../../core/log/entry.ts";
import { SEGMENT_HEADER_BYTES } from "../../../../core/log/segment_header.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import type { MemoryDisk } from "../../../support/memory_disk.ts";

/** The log directory of a test replica. */
export const LOG = "/data/default/log";

/** The position of the last byte of the log ID in an entry header. */
const LOG_ID_AT = 43;

/** The location of an entry on disk. */
export interface EntryPlace {
  readonly path: string;
  readonly position: number;
  readonly lengthBytes: number;
  readonly index: number;
}

/** Returns the location of every entry. The entry lengths must be undamaged. */
export function entryPlaces(disk: MemoryDisk): EntryPlace[] {
  const places: EntryPlace[] = [];
  for (const path of disk.paths()) {
    if (!path.endsWith(".segment")) continue;
    const view = new DataView(disk.contentOf(path).buffer);
    for (
      let at = SEGMENT_HEADER_BYTES;
      at + ENTRY_HEADER_BYTES <= view.byteLength;
    ) {
      const lengthBytes = view.getUint32(at + 16);
      const index = Number(view.getBigUint64(at + 24));
      places.push({ path, position: at, lengthBytes, index });
      at += lengthBytes;
    }
  }
  return places;
}

/** Flips one bit in the last byte or in the header of an entry. */
export function flipEntry(
  disk: MemoryDisk,
  index: number,
  part: "records" | "header" = "records",
): void {
  const place = entryPlaces(disk).find((it) => it.index === index);
  if (place === undefined) throw new Error(`Entry ${index} was not found`);
  const content = disk.contentOf(place.path);
  const inEntry = part === "header" ? LOG_ID_AT : place.lengthBytes - 1;
  const at = place.position + inEntry;
  content[at] = (content[at] ?? 0) ^ 1;
  disk.put(place.path, content);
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
  for (let at = replica.lowestOffset; at < replica.nextOffset; at++) {
    try {
      replica.read({
        offset: offset(at),
        bytesMax: 1,
        offsetEnd: offset(at + 1),
        headroomBytes: 0,
      });
      read.push(at);
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      lost.push(at);
    }
  }
  return { read, lost };
}

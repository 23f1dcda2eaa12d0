/**
 * The files in which a replica saves entries that it must discard although they
 * may have been acknowledged. They are in its subdirectory "discarded", and are
 * named FIRST-LAST-TERM-RECORDS.entries after the first and last index, the last
 * term and the number of records. The layout is permanent.
 *
 *    0  4  magic "pld", version 1
 *    4  4  crc: CRC-32 of the names
 *    8  8  position of the names
 *   16     entries, as in a segment but without damaged ones
 *          names: a JSON object of log names by log ID, up to the end of the file
 *
 * That object also has the key "withheld" if the outcomes of the
 * transactions are known: a list of `WithheldBatch`.
 */
import {
  allocateWindow,
  byteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { readWholeFile } from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import { ProglogError } from "../../errors.ts";
import { checkVersion } from "../../bytes/format_version.ts";
import type { LogPoint } from "../../ids.ts";
import { checkEntry, type Entry, toEntry } from "../../log/entry.ts";
import type { WithheldBatch } from "./discarded_outcomes.ts";

/** The size of the header of a file. */
export const DISCARDED_HEADER_BYTES = 16;
const MAGIC = 0x706c6401;
const NAME_PATTERN = /^(\d+)-(\d+)-\d+-(\d+)\.entries$/;

/** A file of discarded entries. */
export interface DiscardedFile {
  readonly path: string;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly recordCount: number;
}

/** The names of logs by log ID, and the withheld records if those are known. */
export interface Trailer {
  readonly [logId: number]: string;
  readonly withheld?: readonly WithheldBatch[];
}

/** An entry of a file. */
export interface DiscardedEntry {
  readonly entry: Entry;
  /** The name of its log, if it has records and the name is known. */
  readonly log: string | undefined;
  /** Its withheld records, or undefined if the file has no outcomes. */
  readonly withheld: readonly WithheldBatch[] | undefined;
}

/** Returns the directory of the discarded entries of the replica in `directory`. */
export function discardedDirectory(directory: string): string {
  return `${directory}/discarded`;
}

/** Returns the path of a file of the replica in `directory`. */
export function discardedFilePath(
  directory: string,
  { firstIndex, last, recordCount }: {
    readonly firstIndex: number;
    readonly last: LogPoint;
    readonly recordCount: number;
  },
): string {
  const name = [firstIndex, last.index, last.term, recordCount].join("-");
  return `${discardedDirectory(directory)}/${name}.entries`;
}

/**
 * Returns the files of the replica in `directory`, by their first index. Of two
 * that start together, the longer is first, because it has more outcomes.
 */
export function listDiscardedFiles(
  disk: Disk,
  directory: string,
): DiscardedFile[] {
  const parent = discardedDirectory(directory);
  if (!disk.exists(parent)) return [];
  return disk.list(parent).flatMap(({ name }) => {
    const match = NAME_PATTERN.exec(name);
    return match === null ? [] : {
      path: `${parent}/${name}`,
      firstIndex: Number(match[1]),
      lastIndex: Number(match[2]),
      recordCount: Number(match[3]),
    };
  }).sort((a, b) => a.firstIndex - b.firstIndex || b.lastIndex - a.lastIndex);
}

/** Encodes the header and the names of a file whose entries end at `position`. */
export function encodeHeaderAndNames(
  trailer: Trailer,
  position: number,
): { readonly header: Uint8Array; readonly names: Uint8Array } {
  const names = new TextEncoder().encode(JSON.stringify(trailer));
  const { bytes, view } = allocateWindow(DISCARDED_HEADER_BYTES);
  view.setUint32(0, MAGIC);
  view.setUint32(4, crc32(names));
  writeU64(view, 8, position);
  return { header: bytes, names };
}

/** Yields the entries of a file. Throws `corrupt` at the first damage. */
export function* readDiscardedFile(
  disk: Disk,
  path: string,
): Generator<DiscardedEntry> {
  const window = byteWindow(readWholeFile(disk, path) ?? new Uint8Array(0));
  const { bytes, view } = window;
  checkVersion(bytes, MAGIC, path);
  if (bytes.length < DISCARDED_HEADER_BYTES || view.getUint32(0) !== MAGIC) {
    throw damagedFileError(path, 0);
  }
  const end = Math.min(readU64(view, 8), bytes.length);
  const names = bytes.subarray(end);
  // The records are worth more than the names, so damage here is reported last.
  const areNamesIntact = names.length > 0 && crc32(names) === view.getUint32(4);
  const trailer: Trailer = areNamesIntact
    ? JSON.parse(new TextDecoder().decode(names))
    : {};
  const batches = trailer.withheld &&
    Map.groupBy(trailer.withheld, ([index]) => index);
  for (let at = DISCARDED_HEADER_BYTES; at < end;) {
    const check = checkEntry(window, at, end);
    if (!check.ok) throw damagedFileError(path, at);
    const entry = toEntry(window, at, check.header);
    const withheld = batches && (batches.get(entry.index) ?? []);
    yield { entry, log: trailer[entry.logId], withheld };
    at += entry.lengthBytes;
  }
  if (!areNamesIntact) throw damagedFileError(path, end);
}

function damagedFileError(path: string, position: number): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read ${path}: it is damaged at position ${position}`,
    { details: { file: path, position, kind: "discarded_file" } },
  );
}

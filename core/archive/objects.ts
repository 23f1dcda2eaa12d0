/**
 * Defines the objects of the continuous backup. The formats are permanent.
 *
 *   PREFIX/tail/FIRST-LAST-TIME                committed entries, as in a segment
 *   PREFIX/bases/VALID-BASE-END-TIME-MANIFEST  a restore point
 *   PREFIX/receipts/NAME-SIZE                  the receipt of one of those; empty
 *
 *   restore point   magic "plr", version 1 | snapshot size u32 | snapshot |
 *                   entries BASE + 1 to END
 *
 * The numbers in a key have 14 hexadecimal digits, so keys sort by index.
 * MANIFEST is a name or "none". The snapshot and each entry have a checksum.
 *
 * A receipt is written after its object, and deleted before it. A listing
 * therefore shows whether an object is missing or short. The objects of version
 * 0.5.0 have no receipts.
 */
import { assert } from "../assert.ts";
import { concatInSteps, sumLengths } from "../bytes/byte_steps.ts";
import { allocateWindow, byteWindow } from "../bytes/bytes.ts";
import {
  type AppliedState,
  decodeState,
  encodeStateParts,
} from "../cluster/applied_state.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import { checkVersion } from "../bytes/format_version.ts";
import {
  checkEntry,
  decodeEntries,
  type Entry,
  peekEntryLength,
} from "../log/entry.ts";
import { isPackName } from "../pack/names.ts";
import type { Steps } from "../timing/steps.ts";

const MAGIC = 0x706c7201;
const HEADER_BYTES = 8;
/** The position of the checksum in an entry (core/log/entry.ts). */
const ENTRY_CHECKSUM_AT = 4;
const NUMBER_DIGITS = 14;
const NO_MANIFEST = "none";
const TAIL_NAME = /^([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})$/;
const POINT_NAME =
  /^([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})-(.+)$/;
const RECEIPT_NAME = /^(.+)-([0-9a-f]{14})$/;

/** An object in a listing. */
export interface ListedObject {
  readonly key: string;
  readonly sizeBytes: number;
}

/** An inclusive range of entries. */
export interface IndexRange {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/**
 * The identity of an entry. Two copies of a cluster reuse indexes and terms, so
 * only the checksum tells their entries apart.
 */
export interface EntryIdentity {
  readonly index: number;
  readonly term: number;
  /** The checksum of the entry, or 0 if only a snapshot of it remains. */
  readonly checksum: number;
}

/** A tail object, which holds consecutive committed entries. */
export interface Tail extends ListedObject, IndexRange {
  /** The append time of the last entry. */
  readonly timeMs: number;
}

/**
 * A restore point: a base snapshot and the name of a manifest. With the entries
 * after the snapshot, they hold the cluster as of any entry from `validIndex` on.
 */
export interface RestorePoint extends ListedObject {
  /**
   * The first entry at which a restore may stop. The manifest and the entries
   * may lack records that were deleted up to it.
   */
  readonly validIndex: number;
  /** The last entry that the snapshot includes. */
  readonly baseIndex: number;
  /**
   * The last entry that the object itself holds, or `baseIndex`. It repeats the
   * end of a tail object that spans `baseIndex`, so that this one can expire.
   */
  readonly endIndex: number;
  /** The time at which `validIndex` was the last applied entry. */
  readonly timeMs: number;
  /** The manifest under the same cluster's prefix, or "" if there is none. */
  readonly manifestName: string;
}

/** The contents of a restore point. */
export interface RestorePointContents {
  readonly state: AppliedState;
  /** The encoded entries after the snapshot. */
  readonly entries: Uint8Array;
}

/** Returns the key of a tail object. */
export function tailKey(
  clusterId: string,
  { firstIndex, lastIndex, timeMs }: Omit<Tail, keyof ListedObject>,
): string {
  return `${clusterId}/tail/${joinNumbers([firstIndex, lastIndex, timeMs])}`;
}

/** Returns the key of a restore point. */
export function restorePointKey(
  clusterId: string,
  point: Omit<RestorePoint, keyof ListedObject>,
): string {
  const { validIndex, baseIndex, endIndex, timeMs, manifestName } = point;
  const numbers = joinNumbers([validIndex, baseIndex, endIndex, timeMs]);
  return `${clusterId}/bases/${numbers}-${manifestName || NO_MANIFEST}`;
}

/** Returns the key of the receipt of a tail object or a restore point. */
export function receiptKey({ key, sizeBytes }: ListedObject): string {
  const name = `${getObjectName(key)}-${joinNumbers([sizeBytes])}`;
  return `${getPrefix(key)}/receipts/${name}`;
}

/**
 * Parses the key of a receipt, and returns the object as it was written. Returns
 * undefined for a foreign object.
 */
export function parseReceipt(
  { key }: ListedObject,
): Tail | RestorePoint | undefined {
  const [, name, size = ""] = RECEIPT_NAME.exec(getObjectName(key)) ?? [];
  const inFolder = (folder: string): ListedObject => ({
    key: `${getPrefix(key)}/${folder}/${name}`,
    sizeBytes: parseNumber(size),
  });
  return parseTail(inFolder("tail")) ?? parseRestorePoint(inFolder("bases"));
}

/** Returns the prefix of the cluster that wrote an object. */
export function getPrefix(key: string): string {
  return key.slice(0, key.indexOf("/"));
}

/** Returns the part of a key after the prefix and the folder. */
export function getObjectName(key: string): string {
  return key.split("/").slice(2).join("/");
}

/** Parses the key of a tail object. Returns undefined for a foreign object. */
export function parseTail(object: ListedObject): Tail | undefined {
  const match = TAIL_NAME.exec(getObjectName(object.key));
  if (match === null) return undefined;
  const [firstIndex = 0, lastIndex = 0, timeMs = 0] = match.slice(1)
    .map(parseNumber);
  return { ...object, firstIndex, lastIndex, timeMs };
}

/** Parses the key of a restore point. Returns undefined for a foreign object. */
export function parseRestorePoint(
  object: ListedObject,
): RestorePoint | undefined {
  const match = POINT_NAME.exec(getObjectName(object.key));
  const name = match?.[5] ?? "";
  if (match === null || (name !== NO_MANIFEST && !isPackName(name))) {
    return undefined;
  }
  const [validIndex = 0, baseIndex = 0, endIndex = 0, timeMs = 0] = match
    .slice(1, 5).map(parseNumber);
  const manifestName = name === NO_MANIFEST ? "" : name;
  return { ...object, validIndex, baseIndex, endIndex, timeMs, manifestName };
}

/** Encodes a restore point. */
export function* encodeRestorePoint(
  { state, entries }: RestorePointContents,
): Steps<Uint8Array> {
  const snapshot = yield* encodeStateParts(state);
  const header = allocateWindow(HEADER_BYTES);
  header.view.setUint32(0, MAGIC);
  header.view.setUint32(4, sumLengths(snapshot));
  return yield* concatInSteps([header.bytes, ...snapshot, entries]);
}

/** Decodes a restore point. Throws `corrupt` unless it is intact and matches its key. */
export function decodeRestorePoint(
  { key, baseIndex, endIndex }: RestorePoint,
  bytes: Uint8Array,
): RestorePointContents {
  const { view } = byteWindow(bytes);
  checkVersion(bytes, MAGIC, key);
  if (bytes.length < HEADER_BYTES || view.getUint32(0) !== MAGIC) {
    throw damagedObjectError(key, "it is not a restore point");
  }
  const snapshotEnd = HEADER_BYTES + view.getUint32(4);
  const state = decodeState(bytes.subarray(HEADER_BYTES, snapshotEnd), key);
  if (state.lastIncluded.index !== baseIndex) {
    throw damagedObjectError(key, "its snapshot does not match its name");
  }
  const entries = bytes.subarray(snapshotEnd);
  decodeTail({ key, firstIndex: baseIndex + 1, lastIndex: endIndex }, entries);
  return { state, entries };
}

/** Decodes the entries of a tail object. Throws `corrupt` unless all are intact. */
export function decodeTail(
  { key, firstIndex, lastIndex }: IndexRange & { readonly key: string },
  bytes: Uint8Array,
): Entry[] {
  const decoded = decodeEntries(bytes);
  if (!decoded.ok) {
    const { position, reason } = decoded;
    throw damagedObjectError(key, `byte ${position} is damaged (${reason})`);
  }
  const { entries } = decoded;
  const isComplete = entries.length === lastIndex - firstIndex + 1 &&
    entries.every(({ index }, n) => index === firstIndex + n);
  if (isComplete) return entries;
  throw damagedObjectError(
    key,
    `it does not hold the entries ${firstIndex} to ${lastIndex}`,
  );
}

/** Returns the identity and the append time of the last of some intact entries. */
export function describeLastEntry(
  entries: Uint8Array,
): EntryIdentity & { readonly timeMs: number } {
  const window = byteWindow(entries);
  for (let position = 0;;) {
    const length = peekEntryLength(window, position, entries.length);
    assert(typeof length === "number", "An entry has an invalid length");
    if (position + length < entries.length) {
      position += length;
      continue;
    }
    const check = checkEntry(window, position, entries.length);
    assert(check.ok, "An entry is damaged");
    const { index, term, appendTimeMs: timeMs } = check.header;
    const checksum = window.view.getUint32(position + ENTRY_CHECKSUM_AT);
    return { index, term, checksum, timeMs };
  }
}

/** Reports whether an error means that an object is missing or damaged. */
export function isObjectError(error: unknown): error is ProglogError {
  return isProglogError(error, "not_found") || isProglogError(error, "corrupt");
}

function damagedObjectError(key: string, problem: string): ProglogError {
  return new ProglogError("corrupt", `Cannot read ${key}: ${problem}`, {
    details: { key },
  });
}

/** Formats the numbers of a key. */
export function joinNumbers(numbers: readonly number[]): string {
  return numbers.map((value) =>
    Math.max(0, Math.floor(value)).toString(16).padStart(NUMBER_DIGITS, "0")
  ).join("-");
}

/** Parses a number of a key. */
export function parseNumber(digits: string): number {
  return Number.parseInt(digits, 16);
}

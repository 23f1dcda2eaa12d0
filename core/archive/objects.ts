/**
 * Defines the objects of the continuous backup. The formats are permanent.
 *
 *   CLUSTER_ID/tail/FIRST-LAST-TIME                committed entries, as in a segment
 *   CLUSTER_ID/bases/VALID-BASE-END-TIME-MANIFEST  a restore point
 *
 *   restore point   magic "plr", version 1 | snapshot size u32 | snapshot |
 *                   entries BASE + 1 to END
 *
 * The numbers in a key have 14 hexadecimal digits, so keys sort by index.
 * MANIFEST is a name or "none". The snapshot and each entry have a checksum.
 */
import { allocateWindow, byteWindow, concatBytes } from "../bytes.ts";
import {
  type AppliedState,
  decodeState,
  encodeState,
} from "../cluster/applied_state.ts";
import { ProglogError } from "../errors.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";
import { decodeEntries, type Entry } from "../log/entry.ts";
import { isPackName } from "../pack/names.ts";

const MAGIC = 0x706c7201;
const HEADER_BYTES = 8;
const NUMBER_DIGITS = 14;
const NO_MANIFEST = "none";
const TAIL_NAME = /^([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})$/;
const POINT_NAME =
  /^([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})-([0-9a-f]{14})-(.+)$/;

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

/** Returns the part of a key after the cluster ID and the folder. */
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
export function encodeRestorePoint(
  { state, entries }: RestorePointContents,
): Uint8Array {
  const snapshot = encodeState(state);
  const header = allocateWindow(HEADER_BYTES);
  header.view.setUint32(0, MAGIC);
  header.view.setUint32(4, snapshot.length);
  return concatBytes([header.bytes, snapshot, entries]);
}

/** Decodes a restore point. Throws `corrupt` unless it is intact and matches its key. */
export function decodeRestorePoint(
  { key, baseIndex, endIndex }: RestorePoint,
  bytes: Uint8Array,
): RestorePointContents {
  const { view } = byteWindow(bytes);
  const version = detectOtherVersion(bytes, MAGIC);
  if (version !== undefined) {
    throw unsupportedVersionError(key, { version, magic: MAGIC });
  }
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

function damagedObjectError(key: string, problem: string): ProglogError {
  return new ProglogError("corrupt", `Cannot read ${key}: ${problem}`, {
    details: { key },
  });
}

function joinNumbers(numbers: readonly number[]): string {
  return numbers.map((value) =>
    Math.max(0, Math.floor(value)).toString(16).padStart(NUMBER_DIGITS, "0")
  ).join("-");
}

function parseNumber(digits: string): number {
  return Number.parseInt(digits, 16);
}

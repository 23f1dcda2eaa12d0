/**
 * The JSON format of the position file of `produce --follow`.
 *
 * Version 1, which has no `version` field, holds `producerId`, `epoch`, `pending`, and
 * the position in one file as `place`. Version 2 adds fields and keeps those four, so
 * 0.2.0 can read it. When 0.2.0 appends a batch, it writes version 1 again.
 */
import { Buffer } from "node:buffer";
import { ProglogError } from "../../../core/errors.ts";
import { checkRecords } from "../../../core/log/record_walk.ts";
import { readText } from "../../../net/os/files.ts";
import {
  INITIAL_ROTATION_STATE,
  type RotationState,
} from "../../../net/os/rotating_file.ts";

const VERSION = 2;

/** A followed file and its destination. Each target has its own position file. */
export interface FollowTarget {
  readonly file: string;
  readonly log: string;
  readonly clusterId: string;
}

/** Encoded records in base64. */
export interface StoredBatch {
  readonly records: string;
  readonly count: number;
}

/** A range of bytes in the tracked file with this key. */
export interface FileSpan {
  readonly key: number;
  readonly start: number;
  readonly end: number;
}

/** A span that consecutive batches carried. The last of them had this epoch. */
export interface AppendedSpan extends FileSpan {
  readonly epoch: number;
}

/** The content of a position file. */
export interface FollowState {
  /** The followed file and its destination; undefined in version 1. */
  readonly target?: FollowTarget | undefined;
  /** The producer ID in decimal: JSON has no 64-bit numbers. */
  readonly producerId: string;
  /**
   * The epoch of the last batch. A batch raises it by the number of bytes that it took
   * from the file, so the epoch that a log remembers identifies a position.
   */
  readonly epoch: number;
  /** The epoch of the batch before the last one. */
  readonly previousEpoch: number;
  /** The positions after the last batch. */
  readonly rotation: RotationState;
  /** The last batch, until it is acknowledged. */
  readonly pending?: StoredBatch | undefined;
  /** The remaining parts of a batch that was too large for one request. */
  readonly deferred: readonly StoredBatch[];
  /** The most recent spans, the oldest first. */
  readonly history: readonly AppendedSpan[];
  /** The offset and the hash of the last acknowledged record. */
  readonly lastRecord?:
    | { readonly offset: number; readonly digest: string }
    | undefined;
}

/** The position of version 1. `file` is the device and inode, or empty. */
interface LegacyPosition {
  readonly file: string;
  readonly position: number;
  readonly before: string;
  readonly modifiedMs: number;
}

/** Serializes a state as version 2, including the version 1 fields. */
export function encodeState(state: FollowState): string {
  const place = toLegacyPosition(state.rotation);
  return JSON.stringify({ version: VERSION, ...state, place });
}

/**
 * Returns the position from which 0.2.0 continues. It reads every later file from its
 * start, so this is in the newest file that was begun, or in the next one.
 */
function toLegacyPosition({ files }: RotationState): LegacyPosition {
  const begun = files.findLastIndex(({ position }) => position > 0);
  const file = files.slice(Math.max(0, begun))
    .find(({ position, size }) => position < size) ?? files.at(-1);
  const { id = "", position = 0, before = "", modifiedMs = 0 } = file ?? {};
  return { file: id, position, before, modifiedMs };
}

/**
 * Reads a position file of the followed `file`. Throws `corrupt` if it is damaged, and
 * `invalid_argument` if a newer version wrote it.
 */
export function readState(
  path: string,
  { file }: Pick<FollowTarget, "file">,
): FollowState {
  const text = readText(path, { noun: "position file", kind: "position" });
  const json = parseObject(text);
  const { version = 1, place, ...fields } = json ?? {};
  if (typeof version === "number" && version > VERSION) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot read the position file ${path}: it has version ${version}, and this program reads up to version ${VERSION}`,
      { details: { path, kind: "newer_format" } },
    );
  }
  if (version === VERSION && isVersion2(json)) {
    return fields as unknown as FollowState;
  }
  if (version === 1 && isVersion1(json)) {
    const { producerId, epoch, pending } = fields as unknown as FollowState;
    const rotation = toRotationState(place as LegacyPosition, file);
    const added = {
      previousEpoch: Math.max(0, epoch - 1),
      deferred: [],
      history: [],
    };
    return { producerId, epoch, pending, rotation, ...added };
  }
  const problem = text.trim() === "" ? "it is empty" : "it is damaged";
  throw new ProglogError(
    "corrupt",
    `Cannot read the position file ${path}: ${problem}`,
    { details: { path, kind: "position" } },
  );
}

function toRotationState(place: LegacyPosition, path: string): RotationState {
  const { file: id, position, before, modifiedMs } = place;
  if (id === "") return INITIAL_ROTATION_STATE;
  const known = { id, path, position, before, modifiedMs, size: position };
  return {
    files: [{ key: 1, head: "", status: "current", ...known }],
    ignored: [],
    nextKey: 2,
    watermarkMs: modifiedMs,
  };
}

function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    return { ...JSON.parse(text) };
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === "string";
const isCount: Check = (value) =>
  Number.isSafeInteger(value) && Number(value) >= 0;
const isTime: Check = Number.isFinite;

function matching(pattern: RegExp): Check {
  return (value) => typeof value === "string" && pattern.test(value);
}

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function arrayOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function objectOf(checks: Readonly<Record<string, Check>>): Check {
  return (value) =>
    typeof value === "object" && value !== null &&
    Object.entries(checks).every(([name, check]) =>
      check(Reflect.get(value, name))
    );
}

/** Checks an object with a position, the bytes before it, and other fields. */
function positionWith(checks: Readonly<Record<string, Check>>): Check {
  const common = { position: isCount, before: isText, modifiedMs: isTime };
  return (value) =>
    objectOf({ ...common, ...checks })(value) &&
    (value as LegacyPosition).before.length <=
      (value as LegacyPosition).position;
}

function isBatch(value: unknown): boolean {
  if (!objectOf({ records: isText, count: isCount })(value)) return false;
  const { records, count } = value as StoredBatch;
  const check = checkRecords(Buffer.from(records, "base64"));
  return check.ok && check.count === count && count > 0;
}

const COMMON = {
  producerId: (value: unknown) =>
    matching(/^[1-9]\d*$/)(value) && BigInt(`${value}`) < 2n ** 64n,
  epoch: isCount,
  pending: optional(isBatch),
};

const isVersion1 = objectOf({
  ...COMMON,
  place: positionWith({ file: isText }),
});

const isVersion2 = objectOf({
  ...COMMON,
  target: objectOf({ file: isText, log: isText, clusterId: isText }),
  previousEpoch: isCount,
  deferred: arrayOf(isBatch),
  history: arrayOf(
    objectOf({ key: isCount, start: isCount, end: isCount, epoch: isCount }),
  ),
  lastRecord: optional(objectOf({ offset: isCount, digest: isText })),
  rotation: objectOf({
    nextKey: isCount,
    watermarkMs: optional(isTime),
    scheme: optional(isText),
    ignored: arrayOf(objectOf({ id: isText, size: isCount, digest: isText })),
    files: arrayOf(positionWith({
      key: isCount,
      id: isText,
      path: isText,
      head: isText,
      size: isCount,
      status: matching(/^(current|rotated|closed)$/),
      partialLine: optional(matching(/^(skipped|appended)$/)),
      rewindTo: optional(isCount),
    })),
  }),
});

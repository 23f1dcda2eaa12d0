/**
 * The JSON format of the position file of `produce --follow`.
 *
 * Format version 1, which has no `version` field, holds `producerId`, `epoch`,
 * `pending`, and the position in one file as `place`. Format version 2 holds a
 * `FollowState`; a `place` in it is ignored. Both are read, and version 2 is written.
 */
import { Buffer } from "node:buffer";
import { ProglogError } from "../../../../core/errors.ts";
import { checkRecords } from "../../../../core/log/record/record_walk.ts";
import { readText } from "../../../../net/os/files.ts";
import { INITIAL_ROTATION_STATE, type RotationState } from "./rotating_file.ts";

const VERSION = 2;

/** A followed file and its destination. Each target has its own position file. */
export interface FollowTarget {
  readonly file: string;
  readonly log: string;
  readonly clusterId: string;
}

/** A batch as stored in the position file, with its records in base64. */
export interface StoredBatch {
  readonly records: string;
  readonly count: number;
}

/**
 * A byte range of a followed file. `key` identifies the file across renames.
 */
export interface FileSpan {
  readonly key: number;
  readonly start: number;
  readonly end: number;
}

/**
 * A byte range that was sent in consecutive batches. `epoch` is the producer
 * epoch of the last batch.
 */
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
   * The producer epoch of the last batch. Each batch raises it by the number of
   * bytes read from the file, so the last epoch stored in a log identifies a
   * position in the file.
   */
  readonly epoch: number;
  /** The epoch of the batch before the last one. */
  readonly previousEpoch: number;
  /**
   * The read positions in the current and rotated files after the last batch.
   */
  readonly rotation: RotationState;
  /** The last batch, until it is acknowledged. */
  readonly pending?: StoredBatch | undefined;
  /**
   * The batches to send after `pending`. They result from splitting a batch
   * that was too large for one request.
   */
  readonly deferred: readonly StoredBatch[];
  /**
   * The most recently sent byte ranges, oldest first. They map an epoch back to
   * a position in a file.
   */
  readonly history: readonly AppendedSpan[];
  /** The offset and the hash of the last acknowledged record. */
  readonly lastRecord?:
    | { readonly offset: number; readonly digest: string }
    | undefined;
}

/**
 * The position in format version 1. The field names are part of the stored
 * format.
 */
interface Place {
  /** The device and inode of the file; empty if no file was read. */
  readonly file: string;
  readonly position: number;
  /** The bytes that precede `position`, used to recognize the file. */
  readonly before: string;
  readonly modifiedMs: number;
}

/** Serializes a state in the current format. */
export function encodeState(state: FollowState): string {
  return JSON.stringify({ version: VERSION, ...state });
}

/**
 * Reads the position file at `path`, which tracks the followed `file`. Throws
 * `corrupt` if it is damaged, and `invalid_argument` if it has a newer format
 * version.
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
    const rotation = toRotationState(place as Place, file);
    const version2Fields = {
      previousEpoch: Math.max(0, epoch - 1),
      deferred: [],
      history: [],
    };
    return { producerId, epoch, pending, rotation, ...version2Fields };
  }
  const problem = text.trim() === "" ? "it is empty" : "it is damaged";
  throw new ProglogError(
    "corrupt",
    `Cannot read the position file ${path}: ${problem}`,
    { details: { path, kind: "position" } },
  );
}

function toRotationState(
  place: Place,
  path: string,
): RotationState {
  const { file: id, position, before, modifiedMs } = place;
  if (id === "") return INITIAL_ROTATION_STATE;
  const fileState = { id, path, position, before, modifiedMs, size: position };
  return {
    files: [{ key: 1, head: "", status: "current", ...fileState }],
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

/** A predicate that validates a JSON value. */
type Validator = (value: unknown) => boolean;

const isString: Validator = (value) => typeof value === "string";
const isNonNegativeInteger: Validator = (value) =>
  Number.isSafeInteger(value) && Number(value) >= 0;
const isTimestamp: Validator = Number.isFinite;

function stringMatching(pattern: RegExp): Validator {
  return (value) => typeof value === "string" && pattern.test(value);
}

function optional(check: Validator): Validator {
  return (value) => value === undefined || check(value);
}

function arrayOf(check: Validator): Validator {
  return (value) => Array.isArray(value) && value.every(check);
}

function objectWith(checks: Readonly<Record<string, Validator>>): Validator {
  return (value) =>
    typeof value === "object" && value !== null &&
    Object.entries(checks).every(([name, check]) =>
      check(Reflect.get(value, name))
    );
}

/**
 * Returns a validator for an object that has the position fields and the given
 * additional fields.
 */
function positionWith(checks: Readonly<Record<string, Validator>>): Validator {
  const common = {
    position: isNonNegativeInteger,
    before: isString,
    modifiedMs: isTimestamp,
  };
  return (value) =>
    objectWith({ ...common, ...checks })(value) &&
    (value as Place).before.length <=
      (value as Place).position;
}

function isBatch(value: unknown): boolean {
  if (!objectWith({ records: isString, count: isNonNegativeInteger })(value)) {
    return false;
  }
  const { records, count } = value as StoredBatch;
  const validation = checkRecords(Buffer.from(records, "base64"));
  return validation.ok && validation.count === count && count > 0;
}

const COMMON_FIELDS = {
  producerId: (value: unknown) =>
    stringMatching(/^[1-9]\d*$/)(value) && BigInt(`${value}`) < 2n ** 64n,
  epoch: isNonNegativeInteger,
  pending: optional(isBatch),
};

const isVersion1 = objectWith({
  ...COMMON_FIELDS,
  place: positionWith({ file: isString }),
});

const isVersion2 = objectWith({
  ...COMMON_FIELDS,
  target: objectWith({ file: isString, log: isString, clusterId: isString }),
  previousEpoch: isNonNegativeInteger,
  deferred: arrayOf(isBatch),
  history: arrayOf(
    objectWith({
      key: isNonNegativeInteger,
      start: isNonNegativeInteger,
      end: isNonNegativeInteger,
      epoch: isNonNegativeInteger,
    }),
  ),
  lastRecord: optional(
    objectWith({ offset: isNonNegativeInteger, digest: isString }),
  ),
  rotation: objectWith({
    nextKey: isNonNegativeInteger,
    watermarkMs: optional(isTimestamp),
    scheme: optional(isString),
    ignored: arrayOf(
      objectWith({
        id: isString,
        size: isNonNegativeInteger,
        digest: isString,
      }),
    ),
    files: arrayOf(positionWith({
      key: isNonNegativeInteger,
      id: isString,
      path: isString,
      head: isString,
      size: isNonNegativeInteger,
      status: stringMatching(/^(current|rotated|closed)$/),
      partialLine: optional(stringMatching(/^(skipped|appended)$/)),
      rewindTo: optional(isNonNegativeInteger),
    })),
  }),
});

/**
 * The position file of `produce --follow`, which records how much of the
 * followed file has been appended to a log. It is written before each batch is
 * sent, and contains that batch. After a crash, the next process resends the
 * batch with the same producer ID and epoch, so the log appends it only once.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { statSync } from "node:fs";
import { basename, join } from "node:path";
import { ProglogError, tryCall } from "../../../../core/errors.ts";
import {
  type Accepted,
  decodeRecords,
  type EncodedRecords,
  RecordBuilder,
} from "../../../../net/client/mod.ts";
import { type FileLock, tryLock } from "../../../../net/os/file_lock.ts";
import {
  listNames,
  makePrivateDirectory,
  pathExists,
  writeAtomically,
} from "../../../../net/os/files.ts";
import { withWriteErrors } from "../../../../net/os/replacement.ts";
import { INITIAL_ROTATION_STATE, type RotationState } from "./rotating_file.ts";
import {
  encodeState,
  type FileSpan,
  type FollowState,
  type FollowTarget,
  readState,
  type StoredBatch,
} from "./follow_position_format.ts";

const FILE_MODE = 0o600;
/**
 * Maximum length of the prefix of a position file's name. It leaves room for
 * the hash and a temporary suffix within the limit of 255 bytes.
 */
const NAME_PREFIX_BYTES_MAX = 221;
/** Maximum number of spans in `FollowState.history`. */
const HISTORY_MAX = 64;

/**
 * The position file of one `FollowTarget`, locked while it is open. Changes are
 * durable only after `save`.
 */
export class PositionFile {
  readonly #directory: string;
  readonly #path: string;
  readonly #target: FollowTarget;
  readonly #lock: FileLock;
  #state: FollowState;
  /** The contents of the file as of the last `save`. */
  #savedText: string | undefined;

  /**
   * Locks and reads the position file. Throws `locked` if another process is
   * appending the same file to the same log.
   */
  constructor(target: FollowTarget, stateDirectory: string) {
    this.#directory = join(stateDirectory, "proglog-follow");
    this.#path = join(this.#directory, positionFileName(target));
    this.#target = target;
    const lock = withWriteErrors(this.#path, () => {
      makePrivateDirectory(this.#directory);
      return tryLock(`${this.#path}.lock`, FILE_MODE);
    });
    if (lock === undefined) throw lockedError(target);
    this.#lock = lock;
    try {
      this.#state = pathExists(this.#path)
        ? readState(this.#path, target)
        : initialState();
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  /** The current state, including unsaved changes. */
  get state(): FollowState {
    return this.#state;
  }

  /** The producer ID and epoch with which to send the pending batch. */
  get identity(): { readonly id: bigint; readonly epoch: number } {
    const { producerId, epoch } = this.#state;
    return { id: BigInt(producerId), epoch };
  }

  /** The time since the file was last written; 0 if it does not exist. */
  get ageMs(): number {
    const stats = statSync(this.#path, { throwIfNoEntry: false });
    return stats === undefined ? 0 : Date.now() - stats.mtimeMs;
  }

  /** The batch to send next. */
  get pending(): EncodedRecords | undefined {
    const { pending } = this.#state;
    return pending && decodeBatch(pending);
  }

  /**
   * Returns the states that were saved for the same followed file with another
   * log or cluster, and more recently than this state, newest first. Format
   * version 1 does not store the path, so a version 1 state may belong to
   * another file with the same name.
   */
  findNewerStates(): FollowState[] {
    const { file } = this.#target;
    const getModifiedMs = (path: string) =>
      statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    const thisModifiedMs = this.#state.epoch === 0
      ? 0
      : getModifiedMs(this.#path);
    return (listNames(this.#directory) ?? [])
      .filter((name) =>
        name.startsWith(fileNamePrefix(file)) && /\.json$/.test(name)
      )
      .map((name) => join(this.#directory, name))
      .filter((path) =>
        path !== this.#path && getModifiedMs(path) > thisModifiedMs
      )
      .sort((a, b) => getModifiedMs(b) - getModifiedMs(a))
      .flatMap((path) => readIfValid(path, this.#target) ?? [])
      .filter(({ target, epoch }) =>
        epoch > 0 && (target?.file ?? file) === file
      );
  }

  /**
   * Adopts `state` with a new producer ID, so that its pending batch is not
   * treated as a duplicate.
   */
  restartFrom(state: FollowState): void {
    this.#state = { ...state, producerId: newProducerId(), history: [] };
  }

  /**
   * Makes `batch` the pending batch. `span` is the byte range that it was read
   * from.
   */
  setPending(batch: EncodedRecords, span: FileSpan): void {
    const epoch = this.#state.epoch + span.end - span.start;
    const history = [...this.#state.history];
    const lastSpan = history.at(-1);
    const isAdjacent = lastSpan?.key === span.key &&
      lastSpan.end === span.start;
    if (isAdjacent) history.pop();
    history.push({
      ...span,
      start: isAdjacent ? lastSpan.start : span.start,
      epoch,
    });
    this.#state = {
      ...this.#state,
      epoch,
      previousEpoch: this.#state.epoch,
      history: history.slice(-HISTORY_MAX),
      pending: encodeBatch(batch),
    };
  }

  /** Marks `batch`, which must be the pending batch, as appended to the log. */
  acknowledge(batch: EncodedRecords, { offset, count }: Accepted): void {
    const value = decodeRecords(batch.records).at(-1)?.value;
    const lastRecord = value &&
      { offset: offset + count - 1, digest: hashValue(value) };
    this.#state = { ...this.#state, lastRecord };
    this.dropPending();
  }

  /**
   * Drops the pending batch. If `splitPending` has deferred any batches, the
   * first of them becomes pending.
   */
  dropPending(): void {
    const { epoch, deferred: [pending, ...deferred] } = this.#state;
    const epochs = pending && { epoch: epoch + 1, previousEpoch: epoch };
    this.#state = { ...this.#state, ...epochs, pending, deferred };
  }

  /**
   * Splits `batch`, which must be the pending batch, in two. The first half
   * stays pending, and the second half is deferred.
   */
  splitPending(batch: EncodedRecords): void {
    const records = decodeRecords(batch.records);
    const middle = Math.ceil(records.length / 2);
    const [pending, secondHalf] = [
      records.slice(0, middle),
      records.slice(middle),
    ]
      .map((half) => {
        const builder = new RecordBuilder();
        for (const record of half) builder.add(record);
        return encodeBatch(builder.take());
      }) as [StoredBatch, StoredBatch];
    const deferred = [secondHalf, ...this.#state.deferred];
    // A deferred batch raises the epoch by one instead of by its size in bytes,
    // so the history can no longer map epochs to positions.
    this.#state = { ...this.#state, pending, deferred, history: [] };
  }

  /** Writes the state with the positions in `rotation`, unless nothing has changed. */
  save(rotation: RotationState): void {
    this.#state = { ...this.#state, target: this.#target, rotation };
    const text = encodeState(this.#state);
    if (text === this.#savedText) return;
    writeAtomically({ path: this.#path, text, mode: FILE_MODE });
    this.#savedText = text;
  }

  /** Releases the lock without saving. */
  close(): void {
    this.#lock.release();
  }
}

/**
 * Returns the hash of a record's value, as stored in `FollowState.lastRecord`.
 */
export function hashValue(value: Uint8Array): string {
  return createHash("sha256").update(value).digest("base64url").slice(0, 22);
}

function initialState(): FollowState {
  return {
    producerId: newProducerId(),
    epoch: 0,
    previousEpoch: 0,
    rotation: INITIAL_ROTATION_STATE,
    deferred: [],
    history: [],
  };
}

function newProducerId(): string {
  const [id = 0n] = crypto.getRandomValues(new BigUint64Array(1));
  return `${id | 1n}`;
}

/**
 * Reads the position file of another target. Returns undefined if it is
 * invalid; the process that uses that file reports the error.
 */
function readIfValid(
  path: string,
  target: FollowTarget,
): FollowState | undefined {
  return tryCall(() => readState(path, target));
}

function encodeBatch({ records, count }: EncodedRecords): StoredBatch {
  return { records: records.toBase64(), count };
}

function decodeBatch({ records, count }: StoredBatch): EncodedRecords {
  return { records: Buffer.from(records, "base64"), count };
}

/** Returns the name of the position file. It must never change, or a stored position is lost. */
function positionFileName({ file, log, clusterId }: FollowTarget): string {
  const target = JSON.stringify([file, log, clusterId]);
  const hash = createHash("sha256").update(target).digest("hex");
  return `${fileNamePrefix(file)}-${hash.slice(0, 16)}.json`;
}

function fileNamePrefix(file: string): string {
  const name = basename(file);
  const buffer = new Uint8Array(NAME_PREFIX_BYTES_MAX);
  return name.slice(0, new TextEncoder().encodeInto(name, buffer).read);
}

function lockedError({ file, log }: FollowTarget): ProglogError {
  return new ProglogError(
    "locked",
    `Cannot follow ${file}: another process appends it to topic "${log}"`,
    { details: { path: file, kind: "follow" } },
  );
}

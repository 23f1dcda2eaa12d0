/**
 * Follows a log file that another program writes and rotates. The reader keeps
 * a position in each recent file. Its saved state lets a later process resume,
 * even if the file was rotated in between.
 *
 * The live file is the one at the followed path; its status is "current". A
 * rotation is a former live file that was renamed, copied or compressed. A scan
 * lists the directories and matches the files in them, called candidates,
 * against the tracked ones.
 */
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import type { Clock } from "../../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import {
  decodeLatin1,
  type FileContent,
  HEAD_BYTES,
  openContent,
  PRECEDING_BYTES,
  readBytesBefore,
  readHead,
  toFileInfo,
} from "./file_content.ts";
import { readError } from "../../../../net/os/files.ts";
import {
  Candidate,
  type CandidateSearch,
  ignoreSystemErrors,
  listCandidates,
  listSubdirectories,
} from "./rotation_candidates.ts";
import {
  type FileState,
  type IgnoredFile,
  isEmptyFingerprint,
  isUnchanged,
  RotationMatch,
} from "./rotation_match.ts";
import { getSystemCode } from "../../../../net/os/system_error.ts";

/** Interval between directory scans while no rotation is detected. */
const SCAN_INTERVAL_MS = 5_000;
/** Idle time after which a rotated file is closed. */
const IDLE_CLOSE_DELAY_MS = 60_000;
/** How long to wait for a newline after the last line of a rotated file. */
const LAST_LINE_WAIT_MS = 2_000;
/** Maximum number of open files. Beyond it, the oldest are skipped. */
const OPEN_FILES_MAX = 256;
/** Maximum number of fully read files that remain tracked. */
const CLOSED_FILES_MAX = 16;
/** Maximum total size of the decompressed files in memory. */
const DECOMPRESSED_BYTES_MAX = 256 * 1024 * 1024;
const INPUT_DESCRIPTION = { noun: "file", kind: "input" } as const;

/**
 * The state of a reader. It is saved as JSON, so its field names must not
 * change.
 */
export interface RotationState {
  /** The tracked files, in the order in which they are read. */
  readonly files: readonly FileState[];
  /** The files that are named like rotations but must not be read. */
  readonly ignored: readonly IgnoredFile[];
  /** The `FileState.key` to assign to the next tracked file. */
  readonly nextKey: number;
  /**
   * A lower bound on the modification time of rotations that have not been
   * seen. It is undefined before the first scan.
   */
  readonly watermarkMs?: number | undefined;
  /** The file name pattern of the last rotation, such as "/logs/app.log.#". */
  readonly scheme?: string | undefined;
}

/** The state of a reader that has not read anything. */
export const INITIAL_ROTATION_STATE: RotationState = {
  files: [],
  ignored: [],
  nextKey: 1,
};

/** A file with unread bytes. It is valid until the next poll. */
export interface UnreadFile {
  readonly state: FileState;
  /**
   * Whether no more bytes are expected, so that an unterminated last line
   * counts as complete.
   */
  readonly isFinished: boolean;
  /**
   * Whether the file was just rotated and may still receive its last line, so
   * that the caller should not read newer files yet.
   */
  readonly isSettling: boolean;
  /**
   * Returns up to `length` bytes from `position`, but none that were written after the
   * last poll. Returns undefined if the file was truncated since.
   */
  read(position: number, length: number): Uint8Array | undefined;
  /**
   * Moves the read position past `bytes`, which must have been read from that
   * position.
   */
  advance(bytes: Uint8Array, partialLine?: FileState["partialLine"]): void;
}

/** The options of {@link RotatingFile}. */
export interface RotatingFileOptions {
  readonly state: RotationState;
  readonly clock: Clock;
  /** Receives a message whenever lines may be lost or repeated. */
  readonly warn: (message: string) => void;
}

/** The mutable, in-memory state of a tracked file. */
type TrackedFile = { -readonly [K in keyof FileState]: FileState[K] } & {
  content: FileContent | undefined;
  isDeleted: boolean;
  /** Monotonic time of the last change of the size or the status. */
  changedAtMs: number;
  /** Monotonic time of the rotation. */
  rotatedAtMs: number;
};

/** Throws unless `path` is a readable regular file or does not exist. */
export function checkFollowable(path: string): void {
  openLiveFile(path)?.close();
}

/**
 * A log file and its rotations. Call `poll`, then read the files that `listUnreadFiles`
 * returns, in order.
 */
export class RotatingFile {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #warn: (message: string) => void;
  #files: TrackedFile[];
  #scanState: Omit<RotationState, "files">;
  /** Monotonic time of the last scan. */
  #scannedAtMs: number | undefined;
  /** The most recently reported read error. */
  #lastError: string | undefined;

  constructor(path: string, { state, clock, warn }: RotatingFileOptions) {
    this.#path = path;
    this.#clock = clock;
    this.#warn = warn;
    const { files, ...scanState } = state;
    this.#files = files.map((file) => this.#createTrackedFile(file));
    this.#scanState = scanState;
  }

  /** The current state, from which a new reader can resume. */
  get state(): RotationState {
    const files = this.#files.map((file) => {
      const {
        content: _content,
        changedAtMs: _changedAtMs,
        rotatedAtMs: _rotatedAtMs,
        isDeleted,
        ...state
      } = file;
      // Save a finished, deleted file as closed: the next process cannot open
      // it, and must not report it as lost.
      const isFullyProcessed = isDeleted && file.status === "rotated" &&
        !hasUnreadBytes(file);
      return isFullyProcessed ? { ...state, status: "closed" as const } : state;
    });
    return { ...this.#scanState, files };
  }

  /**
   * Detects new bytes and rotations. A read error is reported once, and retried
   * at each poll.
   */
  poll(): void {
    try {
      if (this.#needsScan() && !this.#scan()) return;
      // Refresh the newest file first. If a line is then within a file's
      // recorded size, so are all earlier lines in the older files.
      for (const file of this.#files.toReversed()) this.#refreshMetadata(file);
      this.#lastError = undefined;
    } catch (error) {
      this.#reportReadError(error);
    }
  }

  /** Returns the files that had unread bytes at the last poll, the oldest first. */
  listUnreadFiles(): UnreadFile[] {
    const nowMs = this.#clock.monotonicMs();
    const newestNonEmptyIndex = this.#files.findLastIndex(({ size }) =>
      size > 0
    );
    return this.#files.flatMap((file, index) => {
      const { content, status } = file;
      if (content === undefined || file.position >= file.size) return [];
      const isRotated = status !== "current";
      const waitMs = index < newestNonEmptyIndex
        ? LAST_LINE_WAIT_MS
        : IDLE_CLOSE_DELAY_MS;
      return {
        state: file,
        isFinished: content.memoryBytes > 0 ||
          (isRotated && nowMs - file.changedAtMs >= waitMs),
        isSettling: isRotated && nowMs - file.rotatedAtMs < LAST_LINE_WAIT_MS,
        read: (position, length) => this.#read(file, { position, length }),
        advance: (bytes, partialLine) => {
          const trailingBytes = decodeLatin1(bytes.subarray(-PRECEDING_BYTES));
          file.before = (file.before + trailingBytes).slice(-PRECEDING_BYTES);
          file.position += bytes.length;
          file.partialLine = partialLine;
        },
      };
    });
  }

  /** Closes all open files. */
  close(): void {
    for (const file of this.#files) closeContent(file);
  }

  #createTrackedFile(state: FileState): TrackedFile {
    const nowMs = this.#clock.monotonicMs();
    const times = { changedAtMs: nowMs, rotatedAtMs: nowMs };
    return { ...state, ...times, content: undefined, isDeleted: false };
  }

  #read(
    file: TrackedFile,
    range: { readonly position: number; readonly length: number },
  ): Uint8Array | undefined {
    const { position } = range;
    const length = Math.min(range.length, file.size - position);
    try {
      const bytes = file.content?.read({ position, length });
      // Check after the read, to rule out bytes that were written after a
      // truncation.
      return isUnchanged(file) ? bytes : undefined;
    } catch (error) {
      this.#reportReadError(error);
      return undefined;
    }
  }

  #reportReadError(error: unknown): void {
    const code = getSystemCode(error);
    if (code === "" && !isProglogError(error)) throw error;
    // After ESTALE a descriptor is useless. The next scan finds the files again.
    if (code === "ESTALE") this.close();
    const { message } = isProglogError(error)
      ? error
      : readError(this.#path, INPUT_DESCRIPTION, error);
    if (message !== this.#lastError) this.#warn(`${message}. Trying again`);
    this.#lastError = message;
  }

  #needsScan(): boolean {
    const elapsedMs = this.#clock.monotonicMs() -
      (this.#scannedAtMs ?? -Infinity);
    if (elapsedMs >= SCAN_INTERVAL_MS || this.#lastError !== undefined) {
      return true;
    }
    const stats = ignoreSystemErrors(() => fs.statSync(this.#path));
    const live = stats && toFileInfo(stats);
    const current = this.#files.find(({ status }) => status === "current");
    if (live?.id !== current?.id) return true;
    // A file that was empty at the last scan may since have been written to,
    // copied and truncated.
    const isRewritten = current !== undefined && isEmptyFingerprint(current) &&
      live?.modifiedMs !== current.modifiedMs;
    return isRewritten ||
      this.#files.some((file) => file.content && !isUnchanged(file));
  }

  /**
   * Matches the tracked files against the files on disk. Returns false if a
   * rotation happened during the scan.
   */
  #scan(): boolean {
    // A deleted file can be recognized only by its content, so update its
    // fingerprint first.
    for (const file of this.#files) {
      if (file.content?.info().isDeleted) this.#refreshMetadata(file);
    }
    const live = this.#openLiveCandidate();
    const openedCandidates = live === undefined ? [] : [live];
    const match = (search: CandidateSearch) => {
      const candidates = listCandidates(search);
      openedCandidates.push(...candidates);
      return {
        search,
        candidates,
        result: this.#matchCandidates(live, candidates),
      };
    };
    try {
      let scan = match(this.#createSearch(live));
      if (this.#needsWiderSearch(scan.result, live)) {
        const { directories } = scan.search;
        const subdirectories = listSubdirectories(dirname(scan.search.target));
        scan = match({
          ...scan.search,
          directories: [...directories, ...subdirectories],
        });
      }
      const { search, candidates, result } = scan;
      const evicted = this.#files.filter(({ status }) => status === "closed")
        .slice(0, -CLOSED_FILES_MAX);
      const retained = [...result.locations].filter(([file]) =>
        !evicted.includes(file)
      );
      const tracked = [
        ...retained.map(([, found]) => found),
        ...result.missedRotations,
      ];
      const ignored = result.listIgnoredFiles(new Set(tracked));
      const isStable = [...result.intactFiles].every(isUnchanged) &&
        computeSignature(listCandidates(search)) ===
          computeSignature(candidates);
      if (!isStable) return false;
      this.#files = this.#files.filter((file) => !evicted.includes(file));
      this.#applyMatch(result, live);
      const { scheme } = result;
      const watermarkMs = live?.info.modifiedMs ??
        this.#scanState.watermarkMs ??
        candidates.at(-1)?.info.modifiedMs ?? 0;
      this.#scanState = { ...this.#scanState, ignored, scheme, watermarkMs };
      this.#scannedAtMs = this.#clock.monotonicMs();
      return true;
    } finally {
      for (const candidate of openedCandidates) candidate.close();
    }
  }

  #openLiveCandidate(): Candidate | undefined {
    const file = openLiveFile(this.#path);
    if (file === undefined) return undefined;
    const path = resolveRealPath(this.#path);
    return new Candidate({
      path,
      info: file.info(),
      nameKind: "rotation",
      file,
    });
  }

  #createSearch(live: Candidate | undefined): CandidateSearch {
    const path = this.#resolveDirectoryLinks();
    const knownPaths = this.#files.map((file) => file.path);
    const target = live?.path ?? readLinkTarget(path);
    const { scheme = path } = this.#scanState;
    const directories = [path, target, scheme, ...knownPaths].map(dirname);
    return { path, target, knownPaths, directories };
  }

  /** Returns the followed path with the links in its directory part resolved. */
  #resolveDirectoryLinks(): string {
    const directory = dirname(this.#path);
    return join(resolveRealPath(directory), this.#path.slice(directory.length));
  }

  #matchCandidates(
    live: Candidate | undefined,
    candidates: readonly Candidate[],
  ): RotationMatch<TrackedFile> {
    const { ignored, watermarkMs, scheme } = this.#scanState;
    const usedBytes = this.#files
      .reduce((sum, { content }) => sum + (content?.memoryBytes ?? 0), 0);
    return new RotationMatch({
      path: this.#resolveDirectoryLinks(),
      files: this.#files,
      ignored,
      watermarkMs,
      scheme,
      live,
      candidates: candidates.filter(({ info }) => info.id !== live?.info.id),
      budget: { remainingBytes: DECOMPRESSED_BYTES_MAX - usedBytes },
      isRestart: this.#scannedAtMs === undefined,
    });
  }

  /**
   * Reports whether a rotation may have moved files to a directory that was not
   * searched.
   */
  #needsWiderSearch(
    match: RotationMatch<TrackedFile>,
    live: Candidate | undefined,
  ): boolean {
    const current = this.#files.find(({ status }) => status === "current");
    const isRestart = this.#scannedAtMs === undefined;
    if (current !== undefined && !match.locations.has(current)) return true;
    if (isRestart && match.hasMissingFiles) return true;
    const { watermarkMs } = this.#scanState;
    return match.scheme === undefined && match.mayHaveRotated &&
      live !== undefined && live.info.modifiedMs !== watermarkMs;
  }

  /** Updates the list of tracked files with the result of a scan. */
  #applyMatch(
    match: RotationMatch<TrackedFile>,
    live: Candidate | undefined,
  ): void {
    for (const warning of match.warnings) this.#warn(warning);
    const retained = this.#files.filter((file) =>
      this.#updateFile(file, match, live)
    );
    const rotatedFiles = retained.filter(({ status }) => status !== "current");
    const missed = match.missedRotations.map((candidate) =>
      this.#addFile(candidate, "rotated")
    );
    const current = retained.find(({ status }) => status === "current") ??
      (live && this.#addFile(live, "current"));
    this.#files = [...rotatedFiles, ...missed, ...current ? [current] : []];
    const openFiles = this.#files.filter(({ content }) =>
      content !== undefined
    );
    for (const file of openFiles.slice(0, -OPEN_FILES_MAX)) {
      if (hasUnreadBytes(file)) {
        this.#warn(
          `lines are missing: skipped ${file.path} from byte ${file.position}, because ${OPEN_FILES_MAX} newer files are waiting`,
        );
      }
      closeContent(file);
      this.#files.splice(this.#files.indexOf(file), 1);
    }
  }

  /**
   * Updates a tracked file with the result of a scan. Returns false if it is no
   * longer tracked.
   */
  #updateFile(
    file: TrackedFile,
    match: RotationMatch<TrackedFile>,
    live: Candidate | undefined,
  ): boolean {
    const found = match.locations.get(file);
    if (found === undefined && !match.intactFiles.has(file)) {
      this.#reportLoss(file, live);
      closeContent(file);
      return false;
    }
    if (found !== undefined && !match.intactFiles.has(file)) {
      const isIdle = file.status === "closed" && !hasUnreadBytes(file) &&
        found !== live && !found.isCompressed &&
        found.info.size === file.position;
      closeContent(file);
      file.id = found.info.id;
      if (!isIdle) attachContent(file, found.takeContent());
    }
    file.path = found?.path ?? file.path;
    if (file.content === undefined) return true;
    const status = found && found === live ? "current" : "rotated";
    if (status !== file.status) {
      file.changedAtMs = file.rotatedAtMs = this.#clock.monotonicMs();
    }
    file.status = status;
    return this.#closeIfDone(file, found);
  }

  /**
   * Closes a rotated file that is fully read and idle. Returns false if it no
   * longer needs to be tracked.
   */
  #closeIfDone(file: TrackedFile, found: Candidate | undefined): boolean {
    const { content } = file;
    if (content === undefined || file.status === "current") return true;
    if (content.info().size > file.position) return true;
    const idleMs = this.#clock.monotonicMs() - file.changedAtMs;
    if (content.memoryBytes === 0 && idleMs < IDLE_CLOSE_DELAY_MS) return true;
    closeContent(file);
    file.status = "closed";
    return found !== undefined && !found.isCompressed;
  }

  /**
   * Warns that a tracked file has disappeared, unless no lines can have been
   * lost.
   */
  #reportLoss(file: TrackedFile, live: Candidate | undefined): void {
    const wasOpenRotation = file.status === "rotated" &&
      file.content !== undefined;
    const isFullyProcessed = file.status === "closed" || wasOpenRotation ||
      isEmptyFingerprint(file);
    if (isFullyProcessed && !hasUnreadBytes(file)) return;
    const problem = live?.info.id === file.id
      ? `missing or repeated: ${file.path} was truncated or overwritten, and no copy was found`
      : `missing: ${file.path} is gone`;
    const position = file.rewindTo ?? file.position;
    this.#warn(
      `lines may be ${problem}; it was read up to byte ${position}`,
    );
  }

  #addFile(candidate: Candidate, status: FileState["status"]): TrackedFile {
    const { path, info: { id, modifiedMs } } = candidate;
    const key = this.#scanState.nextKey;
    this.#scanState = { ...this.#scanState, nextKey: key + 1 };
    const initialPosition = { head: "", position: 0, before: "", size: 0 };
    const file = this.#createTrackedFile({
      key,
      id,
      path,
      modifiedMs,
      status,
      ...initialPosition,
    });
    attachContent(file, candidate.takeContent());
    this.#refreshMetadata(file);
    return file;
  }

  /**
   * Updates the size and the metadata of an open file, unless it was truncated.
   */
  #refreshMetadata(file: TrackedFile): void {
    const { content } = file;
    if (content === undefined) return;
    const { size, modifiedMs, isDeleted } = content.info();
    const head = file.head.length < HEAD_BYTES ? readHead(content) : file.head;
    if (!isUnchanged(file)) return;
    if (size !== file.size) file.changedAtMs = this.#clock.monotonicMs();
    Object.assign(file, { size, modifiedMs, isDeleted, head });
  }
}

/**
 * Attaches content to a tracked file. It applies a pending rewind, and clamps
 * the position to the size.
 */
function attachContent(
  file: TrackedFile,
  content: FileContent | undefined,
): void {
  file.content = content;
  if (content === undefined) return;
  const { size } = content.info();
  const position = Math.min(file.rewindTo ?? file.position, size);
  if (position !== file.position) {
    file.position = position;
    file.before = readBytesBefore(content, position);
    file.head = readHead(content);
    file.partialLine = undefined;
  }
  file.rewindTo = undefined;
}

function closeContent(file: TrackedFile): void {
  const { content } = file;
  file.content = undefined;
  ignoreSystemErrors(() => content?.close());
}

function hasUnreadBytes({ position, size, rewindTo }: FileState): boolean {
  return (rewindTo ?? position) < size;
}

/** Opens the followed path. Returns undefined if it does not exist. */
function openLiveFile(path: string): FileContent | undefined {
  let stats: fs.Stats;
  try {
    stats = fs.statSync(path);
    if (stats.isFile()) return openContent(path);
  } catch (cause) {
    if (getSystemCode(cause) === "ENOENT") return undefined;
    throw readError(path, INPUT_DESCRIPTION, cause);
  }
  const isDirectory = stats.isDirectory();
  throw new ProglogError(
    "invalid_argument",
    `Cannot follow ${path}: it is ${
      isDirectory ? "a directory" : "a pipe, socket or device"
    }, not a regular file`,
    {
      details: { path, kind: isDirectory ? "follow_directory" : "follow_pipe" },
    },
  );
}

function resolveRealPath(path: string): string {
  return ignoreSystemErrors(() => fs.realpathSync(path)) ?? path;
}

/** Returns the target of a dangling link, or `path` if it is not a link. */
function readLinkTarget(path: string): string {
  const target = ignoreSystemErrors(() => fs.readlinkSync(path));
  if (target === undefined) return path;
  return target.startsWith("/") ? target : join(dirname(path), target);
}

/**
 * Returns a string that changes if a candidate is added, removed or renamed.
 */
function computeSignature(candidates: readonly Candidate[]): string {
  return candidates.map(({ path, info }) => `${info.id} ${path}`).sort().join();
}

/**
 * Matches the files that a log file reader tracks against the files on disk,
 * called candidates. Files are identified by content; names and inodes only
 * narrow the search. Matching does not modify the reader.
 *
 * The live file is the one at the followed path. A rotation is a former live
 * file that was renamed, copied or compressed. A fingerprint consists of a
 * file's first bytes and the bytes before the read position.
 */
import { dirname } from "node:path";
import {
  computeDigest,
  decodeLatin1,
  type FileContent,
  type Fingerprint,
  hasFingerprint,
  isPrefix,
  readHead,
} from "./file_content.ts";
import {
  type Candidate,
  type MemoryBudget,
  sortRotations,
  toScheme,
} from "./rotation_candidates.ts";

/** Maximum number of ignored files that a reader remembers. */
const IGNORED_MAX = 128;
/**
 * Tolerance for modification times, which some compressors round down to the
 * second.
 */
const MTIME_TOLERANCE_MS = 1_000;
/** How much of a replaced file is searched for the first line of its replacement. */
const OVERLAP_SEARCH_BYTES = 4 * 1024 * 1024;

/**
 * The state of a file that is or was the live file. It is saved as JSON, so its
 * field names must not change.
 */
export interface FileState extends Fingerprint {
  /** A serial number that stays the same when the file is renamed or copied. */
  readonly key: number;
  /** The device and inode, as "DEVICE:INODE". */
  readonly id: string;
  /** The last known path. */
  readonly path: string;
  /** The last known size. */
  readonly size: number;
  readonly modifiedMs: number;
  /**
   * The file's status. "current" is the live file as of the last scan. "closed"
   * is a rotated file that was read to its end and has been idle since.
   */
  readonly status: "current" | "rotated" | "closed";
  /**
   * The outcome for the start of the current line: it was skipped, or it was
   * appended to the destination log as a record. It is undefined if the
   * position is at the start of a line.
   */
  readonly partialLine?: "skipped" | "appended" | undefined;
  /** An earlier position to return to once the file is found. */
  readonly rewindTo?: number | undefined;
}

/** A tracked file and, while it is open, its content. */
export interface OpenFileState extends FileState {
  readonly content: FileContent | undefined;
}

/**
 * A file that is named like a rotation but must not be read, because it is old
 * or belongs to another log file.
 */
export interface IgnoredFile {
  readonly id: string;
  readonly size: number;
  /** The digest of the first `size` bytes. */
  readonly digest: string;
  /**
   * Whether the file was a copy of the live file, as made before a truncation.
   */
  readonly isCopy: boolean;
}

/** The reader's state and the files that a scan found. */
export interface MatchInput<T extends OpenFileState> {
  readonly path: string;
  readonly files: readonly T[];
  readonly ignored: readonly IgnoredFile[];
  /**
   * A lower bound on the modification time of rotations that have not been
   * seen. It is undefined before the first scan.
   */
  readonly watermarkMs: number | undefined;
  /** The file name pattern of the last rotation, such as "/logs/app.log.#". */
  readonly scheme: string | undefined;
  /** The file at the followed path. */
  readonly live: Candidate | undefined;
  /** All other files, the oldest first. */
  readonly candidates: readonly Candidate[];
  readonly budget: MemoryBudget;
  /** Whether this is the first scan since the reader started. */
  readonly isRestart: boolean;
}

/** The result of matching one scan against the tracked files. */
export class RotationMatch<T extends OpenFileState> {
  /** The current location of each tracked file that was found. */
  readonly locations = new Map<T, Candidate>();
  /** Tracked files that are open and unchanged, whether they were found or not. */
  readonly intactFiles = new Set<T>();
  /** Files that were written and rotated since the last scan, the oldest first. */
  readonly missedRotations: Candidate[] = [];
  /** Messages about lines that may be missing or repeated. */
  readonly warnings: string[] = [];
  /** The name pattern of the latest rotation, if it is known. */
  scheme: string | undefined;
  readonly #input: MatchInput<T>;
  readonly #currentFile: T | undefined;
  /** The candidates that have been matched to a tracked file. */
  readonly #claimed = new Set<Candidate>();
  readonly #ignored = new Map<Candidate, IgnoredFile>();
  /** Compressed forms of ignored files. */
  readonly #archives = new Set<Candidate>();

  constructor(input: MatchInput<T>) {
    this.#input = input;
    this.scheme = input.scheme;
    this.#currentFile = input.files.find(({ status }) => status === "current");
    // Match empty rotations last, because the result depends on whether the
    // live file was rotated.
    const emptyRotations = input.files.filter((file) =>
      isEmptyFingerprint(file) && file.content === undefined &&
      file !== this.#currentFile
    );
    for (const file of input.files.toReversed()) {
      if (!emptyRotations.includes(file)) this.#matchByInode(file);
    }
    this.#matchIgnoredByInode();
    this.#checkForHiddenTruncation();
    for (const file of input.files) {
      if (!this.locations.has(file)) this.#matchByContent(file);
    }
    this.#inferScheme();
    for (const file of emptyRotations) this.#matchByInode(file);
    if (this.mayHaveRotated) this.#findMissedRotations();
  }

  /** Whether a tracked file that is not closed was not found. */
  get hasMissingFiles(): boolean {
    return this.#input.files.some((file) =>
      file.status !== "closed" && !this.locations.has(file)
    );
  }

  /**
   * Returns the files to ignore from now on: all untracked candidates and all
   * compressed ones.
   */
  listIgnoredFiles(tracked: ReadonlySet<Candidate>): IgnoredFile[] {
    return this.#input.candidates
      .filter((entry) => entry.nameKind !== "unrelated" && entry.info.size > 0)
      .filter((entry) => entry.isCompressed || !tracked.has(entry))
      .slice(-IGNORED_MAX)
      .flatMap((entry) =>
        this.#ignored.get(entry) ?? this.#toIgnoredFile(entry) ?? []
      );
  }

  #toIgnoredFile(candidate: Candidate): IgnoredFile | undefined {
    const file = candidate.file();
    if (file === undefined) return undefined;
    const { id, size } = candidate.info;
    const isCopy = this.#isCopyOfLive(candidate);
    return { id, size, digest: computeDigest(file, size), isCopy };
  }

  #claim(file: T, candidate: Candidate): void {
    this.locations.set(file, candidate);
    this.#claimed.add(candidate);
  }

  #loadContent(candidate: Candidate): FileContent | undefined {
    return candidate.loadContent(this.#input.budget);
  }

  #matchesFingerprint(candidate: Candidate, file: T): boolean {
    const content = this.#loadContent(candidate);
    return content !== undefined && hasFingerprint(content, file);
  }

  /**
   * Looks for a tracked file by its inode, and verifies the match by content.
   */
  #matchByInode(file: T): void {
    const { live, candidates } = this.#input;
    const isIntact = file.content !== undefined && isUnchanged(file);
    if (isIntact) this.intactFiles.add(file);
    else if (file.content !== undefined) return;
    const sameInode = [live, ...candidates].find((entry) =>
      entry?.info.id === file.id
    );
    if (sameInode === undefined || this.#claimed.has(sameInode)) return;
    if (isIntact) return this.#claim(file, sameInode);
    // An empty file has no content from which to detect a reused inode, so
    // match it only if the match is unambiguous. Otherwise it is left to
    // `#findMissedRotations`.
    const isPlausible = !isEmptyFingerprint(file) ||
      (file === this.#currentFile
        ? sameInode === live
        : this.#isOwnRotation(sameInode) &&
          (sameInode.info.size === 0 || !this.mayHaveRotated));
    if (isPlausible && this.#matchesFingerprint(sameInode, file)) {
      this.#claim(file, sameInode);
    }
  }

  #matchIgnoredByInode(): void {
    const byId = new Map(this.#input.ignored.map((entry) => [entry.id, entry]));
    for (const candidate of this.#input.candidates) {
      const ignoredFile = byId.get(candidate.info.id);
      const file = ignoredFile && candidate.file();
      if (ignoredFile === undefined || file === undefined) continue;
      if (computeDigest(file, ignoredFile.size) === ignoredFile.digest) {
        this.#ignored.set(candidate, ignoredFile);
      }
    }
  }

  /**
   * Detects that the live file was copied and truncated although it still
   * matches its fingerprint. This happens if the program writes the same lines
   * again, and the new copy is then the only evidence.
   */
  #checkForHiddenTruncation(): void {
    const { live, path, isRestart } = this.#input;
    const current = this.#currentFile;
    if (current === undefined || current.position === 0) return;
    const full = live?.file();
    if (full === undefined || this.locations.get(current) !== live) return;
    const copy = this.#listNewFiles().find((entry) =>
      this.#isOwnRotation(entry) && this.#matchesFingerprint(entry, current)
    );
    const prefix = copy && this.#loadContent(copy);
    if (copy === undefined || prefix === undefined) return;
    if (isPrefix({ prefix, full })) {
      const mayBeTruncated = isRepetitive(current.head);
      if (!isRestart && !mayBeTruncated) return;
      const assumesTruncation = isRestart && mayBeTruncated;
      this.warnings.push(
        `lines may be ${
          assumesTruncation ? "repeated" : "missing"
        }: ${path} starts with the same bytes as its new copy ${copy.path}; assuming that it was ${
          assumesTruncation ? "" : "not "
        }truncated`,
      );
      if (!assumesTruncation) return;
    }
    this.intactFiles.delete(current);
    this.#claimed.delete(live as Candidate);
    this.#claim(current, copy);
  }

  /** Finds the copy, the compressed form or the replacement of a file. */
  #matchByContent(file: T): void {
    const isOpen = this.intactFiles.has(file);
    if (
      isEmptyFingerprint(file) || (isOpen && !file.content?.info().isDeleted)
    ) return;
    const isRecent = ({ info }: Candidate) =>
      info.modifiedMs >= file.modifiedMs - MTIME_TOLERANCE_MS;
    const eligible = this.#input.candidates.filter((entry) =>
      !this.#claimed.has(entry) && entry.nameKind !== "unrelated" &&
      (entry.isCompressed
        ? isRecent(entry)
        : this.#ignored.get(entry)?.isCopy ?? true)
    );
    // An open file can still be read directly, so skip compressed copies that
    // an earlier scan has recognized.
    const usable = eligible.filter((entry) =>
      !isOpen || !this.#ignored.has(entry)
    );
    const recent = usable.filter(isRecent);
    const copy = [...recent, ...usable.filter((entry) => !isRecent(entry))]
      .find((entry) => this.#matchesFingerprint(entry, file)) ??
      recent.find((entry) => isOpen && this.#loadContent(entry) === undefined);
    if (copy !== undefined) {
      if (isOpen && this.#supersedes(copy, file)) this.intactFiles.delete(file);
      return this.#claim(file, copy);
    }
    if (file !== this.#currentFile || this.#matchReplacement(file)) return;
    if (isOpen) return this.#checkForOverlap(file);
    const shortCopy = recent.find((entry) => this.#isShortCopy(entry, file));
    if (shortCopy === undefined) return;
    this.#claim(file, shortCopy);
    this.warnings.push(
      `lines may be missing: ${this.#input.path} was written between its copy to ${shortCopy.path} and its truncation`,
    );
  }

  /**
   * Reports whether `copy` should replace an open, deleted file, because it has
   * more lines or may still grow.
   */
  #supersedes(copy: Candidate, { content: prefix }: T): boolean {
    const full = this.#loadContent(copy);
    if (prefix === undefined || full === undefined) return false;
    return isPrefix({ prefix, full }) &&
      (!copy.isCompressed || full.info().size > prefix.info().size);
  }

  /**
   * Matches `file` to a live file that has replaced it and starts with the same
   * bytes. Reports whether it did.
   */
  #matchReplacement(file: T): boolean {
    const { live, path } = this.#input;
    const full = live?.file();
    if (live === undefined || full === undefined) return false;
    if (this.#claimed.has(live) || !hasFingerprint(full, file)) return false;
    const prefix = this.intactFiles.has(file) ? file.content : undefined;
    if (prefix !== undefined && !isPrefix({ prefix, full })) return false;
    this.intactFiles.delete(file);
    this.#claim(file, live);
    // Device numbers can change at a reboot.
    if (parseInode(live.info.id) !== parseInode(file.id)) {
      this.warnings.push(
        `${path} was replaced by a file that starts with the same bytes; continuing at byte ${file.position}`,
      );
    }
    return true;
  }

  /**
   * Warns if a deleted file was replaced by its own tail, as with `tail`
   * followed by `mv`.
   */
  #checkForOverlap({ content, position }: T): void {
    const { live, path } = this.#input;
    const replacement = live?.file();
    if (content === undefined || replacement === undefined) return;
    const line = getFirstLine(readHead(replacement));
    const length = Math.min(position, OVERLAP_SEARCH_BYTES);
    const tail = decodeLatin1(
      content.read({ position: position - length, length }),
    );
    if (line === "" || !tail.includes(`\n${line}`)) return;
    this.warnings.push(
      `lines may be repeated: ${path} was replaced by a file that starts with one of its lines; starting at the beginning`,
    );
  }

  /**
   * Reports whether `candidate` is a copy of `file` that ends before the read
   * position.
   */
  #isShortCopy(candidate: Candidate, file: T): boolean {
    const content = this.#loadContent(candidate);
    if (content === undefined) return false;
    const head = readHead(content);
    return head !== "" && file.head.startsWith(head) &&
      content.info().size < file.position;
  }

  /** Derives the naming scheme from the new name of the previous live file. */
  #inferScheme(): void {
    const rotated = this.#currentFile && this.locations.get(this.#currentFile);
    if (rotated === undefined || rotated === this.#input.live) return;
    this.scheme = toScheme(rotated.path);
  }

  /** Whether the log file may have been rotated since the last scan. */
  get mayHaveRotated(): boolean {
    const { watermarkMs, live } = this.#input;
    const current = this.#currentFile;
    if (watermarkMs === undefined) return false;
    if (current === undefined || isEmptyFingerprint(current)) return true;
    return live === undefined || this.locations.get(current) !== live;
  }

  /**
   * Collects the rotations that were created since the last scan and have never
   * been read.
   */
  #findMissedRotations(): void {
    const { path } = this.#input;
    for (const candidate of this.#listNewFiles()) {
      if (this.#isArchiveOfIgnored(candidate)) continue;
      if (this.#isCopyOfLive(candidate)) continue;
      if (!this.#isOwnRotation(candidate)) {
        const resemblesRotation = this.scheme === undefined
          ? candidate.nameKind === "rotation"
          : this.#hasRotationName(candidate);
        if (!resemblesRotation || candidate.info.size === 0) continue;
        this.warnings.push(
          `lines may be missing: skipped ${candidate.path}, because it cannot be identified as a rotation of ${path}`,
        );
      } else if (this.#loadContent(candidate) === undefined) {
        this.warnings.push(
          `lines may be missing: cannot read ${candidate.path}, a rotation of ${path}`,
        );
      } else this.missedRotations.push(candidate);
    }
    const olderRotations = this.#input.candidates.filter((entry) =>
      this.#isOwnRotation(entry) &&
      (this.#claimed.has(entry) || this.#ignored.has(entry))
    );
    sortRotations(this.missedRotations, olderRotations);
  }

  /**
   * Returns the files that have appeared since the last scan and are neither
   * claimed nor ignored.
   */
  #listNewFiles(): Candidate[] {
    const { candidates, watermarkMs = Infinity } = this.#input;
    return candidates.filter((entry) =>
      entry.nameKind !== "unrelated" && !this.#claimed.has(entry) &&
      !this.#ignored.has(entry) &&
      entry.info.modifiedMs >=
        watermarkMs - (entry.isCompressed ? MTIME_TOLERANCE_MS : 0)
    );
  }

  /**
   * Reports whether `candidate` is an archive of an ignored file: it has the
   * content of one that no longer exists.
   */
  #isArchiveOfIgnored(candidate: Candidate): boolean {
    const present = new Set(this.#ignored.values());
    const removed = this.#input.ignored.filter((entry) => !present.has(entry));
    if (this.#archives.size >= removed.length) return false;
    const content = this.#loadContent(candidate);
    const isKnown = content !== undefined &&
      removed.some(({ size, digest }) =>
        computeDigest(content, size) === digest
      );
    if (isKnown) this.#archives.add(candidate);
    return isKnown;
  }

  /**
   * Reports whether `candidate` is a copy of the live file, and the live file
   * has not been truncated since.
   */
  #isCopyOfLive(candidate: Candidate): boolean {
    const { live, watermarkMs } = this.#input;
    if (candidate.isCompressed || this.#claimed.has(candidate)) return false;
    const isFirstScan = watermarkMs === undefined;
    if (!isFirstScan && this.#currentFile?.id !== live?.info.id) return false;
    const [prefix, full] = [candidate.file(), live?.file()];
    return prefix !== undefined && full !== undefined &&
      isPrefix({ prefix, full });
  }

  /** Reports whether the name of `candidate` marks it as a rotation of the log file. */
  #isOwnRotation(candidate: Candidate): boolean {
    if (this.scheme === undefined) return this.#hasRotationName(candidate);
    return candidate.nameKind !== "unrelated" &&
      toScheme(candidate.path) === this.scheme;
  }

  #hasRotationName({ nameKind, path }: Candidate): boolean {
    const { live, path: followedPath } = this.#input;
    return nameKind === "rotation" &&
      [followedPath, live?.path ?? followedPath].map(dirname).includes(
        dirname(path),
      );
  }
}

/** Reports whether an open file still has its fingerprint. */
export function isUnchanged(file: OpenFileState): boolean {
  return file.content !== undefined && hasFingerprint(file.content, file);
}

/** Reports whether a fingerprint is empty, because the file had no content. */
export function isEmptyFingerprint({ head, position }: Fingerprint): boolean {
  return head === "" && position === 0;
}

/** Reports whether the first line of a file occurs again in its first bytes. */
function isRepetitive(head: string): boolean {
  const line = getFirstLine(head);
  return line !== "" && head.includes(`\n${line}`);
}

/** Returns the first line with its newline, or "" if it is blank or incomplete. */
function getFirstLine(head: string): string {
  const line = head.slice(0, head.indexOf("\n") + 1);
  return line.trim() === "" ? "" : line;
}

function parseInode(id: string): string {
  return id.slice(id.indexOf(":") + 1);
}

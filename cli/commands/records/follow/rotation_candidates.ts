/**
 * Finds candidates: files whose names suggest that they are rotations (renamed
 * or compressed older versions) of a log file.
 */
import * as fs from "node:fs";
import { basename, dirname, extname, join } from "node:path";
import {
  decompress,
  type FileContent,
  type FileInfo,
  openContent,
  toFileInfo,
} from "./file_content.ts";
import { getSystemCode } from "../../../../net/os/system_error.ts";

const COMPRESSED_EXTENSION = /\.(gz|bz2|xz|zst|lz4|zip|Z)$/;
/** Matches a numeric or timestamp suffix, such as ".1" or "-20260131". */
const NUMERIC_SUFFIX = /^[._-]\d[\d._:TZ+-]*$/;
/** Matches a suffix that starts with a date. */
const DATE_SUFFIX = /^[._-]\d{4}[._-]?\d\d[._-]?\d\d/;
/**
 * Matches a name with a date in year-month-day order, which sorts
 * chronologically.
 */
const YEAR_FIRST_DATE = /(^|\D)20\d\d[._-]?[01]\d[._-]?[0-3]\d/;
/** Matches a name that ends in a short counter, such as "app.log.2". */
const COUNTER_SUFFIX = /[^\d][._-]\d{1,3}(\.[a-z]+)?$/;
const SUBDIRECTORIES_MAX = 256;

/**
 * The classification of a file name, with `app.log` as the log file:
 *
 * - "rotation": `app.log.1`, `app.log-20260131`,
 *   `app-2026-01-31T08-30-00.000.log`.
 * - "ambiguous": `app-2.log`, which may also belong to another process.
 * - "unrelated": `app.log.bak`, `app-error.log`.
 */
export type NameKind = "rotation" | "ambiguous" | "unrelated";

/** A regular file that a scan found. It is opened on first use. */
export class Candidate {
  readonly path: string;
  readonly info: FileInfo;
  readonly nameKind: NameKind;
  readonly isCompressed: boolean;
  #file: { readonly value: FileContent | undefined } | undefined;
  #decompressed: { readonly value: FileContent | undefined } | undefined;
  #isTaken = false;

  constructor(
    { path, info, nameKind, file }:
      & Pick<Candidate, "path" | "info" | "nameKind">
      & {
        /**
         * The file, if it is already open. It is never treated as compressed.
         */
        readonly file?: FileContent;
      },
  ) {
    this.path = path;
    this.info = info;
    this.nameKind = nameKind;
    this.isCompressed = file === undefined && COMPRESSED_EXTENSION.test(path);
    this.#file = file && { value: file };
  }

  /** Returns the open file, or undefined if it cannot be opened. */
  file(): FileContent | undefined {
    this.#file ??= {
      value: ignoreSystemErrors(() => openContent(this.path)),
    };
    return this.#file.value;
  }

  /** Returns the uncompressed content, or undefined if it cannot be read. */
  loadContent(budget: MemoryBudget): FileContent | undefined {
    const file = this.file();
    if (file === undefined || !this.isCompressed) return file;
    if (!this.path.endsWith(".gz")) return undefined;
    if (this.#decompressed === undefined) {
      this.#decompressed = { value: decompress(file, budget.remainingBytes) };
      budget.remainingBytes -= this.#decompressed.value?.memoryBytes ?? 0;
    }
    return this.#decompressed.value;
  }

  /**
   * Returns the loaded content and transfers its ownership to the caller, who
   * must close it.
   */
  takeContent(): FileContent | undefined {
    this.#isTaken = !this.isCompressed;
    return this.isCompressed ? this.#decompressed?.value : this.file();
  }

  /** Closes the file, unless its ownership was transferred. */
  close(): void {
    if (!this.#isTaken) this.#file?.value?.close();
    this.#file = { value: undefined };
  }
}

/** The memory that remains available for decompressed files. */
export interface MemoryBudget {
  remainingBytes: number;
}

/** The paths and directories to search for the rotations of a log file. */
export interface CandidateSearch {
  /** The path of the log file. */
  readonly path: string;
  /** `path` with its symbolic links resolved. */
  readonly target: string;
  /** The last known paths of the tracked files. */
  readonly knownPaths: readonly string[];
  readonly directories: readonly string[];
}

/** Returns the candidates in the directories of `search`, the oldest first. */
export function listCandidates(search: CandidateSearch): Candidate[] {
  const names = [basename(search.path), basename(search.target)];
  const stems = names.map((name) => basename(name, extname(name)));
  const linkScheme = names[0] === names[1]
    ? undefined
    : toScheme(search.target);
  const candidates: Candidate[] = [];
  for (const directory of new Set(search.directories)) {
    const entryNames = new Set(
      ignoreSystemErrors(() => fs.readdirSync(directory)),
    );
    for (const name of entryNames) {
      const path = join(directory, name);
      const matchesLinkScheme = linkScheme !== undefined &&
        toScheme(path) === linkScheme;
      const isRelevant = matchesLinkScheme ||
        search.knownPaths.includes(path) ||
        stems.some((stem) => name.startsWith(stem));
      const uncompressedName = name.replace(COMPRESSED_EXTENSION, "");
      // A compressed file is incomplete until its original is removed.
      if (
        !isRelevant ||
        (uncompressedName !== name && entryNames.has(uncompressedName))
      ) continue;
      const stats = ignoreSystemErrors(() => fs.lstatSync(path));
      if (!stats?.isFile()) continue;
      const nameKinds = names.map((original) =>
        classifyName(uncompressedName, { original })
      );
      if (matchesLinkScheme) nameKinds.push("ambiguous");
      const nameKind = (["rotation", "ambiguous"] as const)
        .find((nameKind) => nameKinds.includes(nameKind)) ?? "unrelated";
      candidates.push(
        new Candidate({ path, info: toFileInfo(stats), nameKind }),
      );
    }
  }
  return candidates.sort(compareByAge);
}

/**
 * Lists the subdirectories of `directory`, into which the `olddir` option of
 * logrotate may move files.
 */
export function listSubdirectories(directory: string): string[] {
  const entries = ignoreSystemErrors(() =>
    fs.readdirSync(directory, { withFileTypes: true })
  );
  return (entries ?? []).filter((entry) => entry.isDirectory())
    .slice(0, SUBDIRECTORIES_MAX).map(({ name }) => join(directory, name));
}

/**
 * Returns the naming scheme of a rotation: its path with the numbers replaced
 * by placeholders, such as `/logs/app.log.#`.
 */
export function toScheme(path: string): string {
  const name = basename(path).replace(COMPRESSED_EXTENSION, "");
  const pattern = name.replace(
    /\d+/g,
    (digits) => digits.length < 4 ? "#" : "####",
  );
  return join(dirname(path), pattern);
}

/**
 * Sorts rotations of one naming scheme in place, oldest first. Names are more
 * reliable than modification times, which a late write changes. A counter may
 * increase or decrease with age; its direction is inferred from the older
 * rotations. If the names are inconclusive, the order is unchanged.
 */
export function sortRotations(
  rotations: Candidate[],
  olderRotations: readonly Candidate[],
): void {
  const getUncompressedName = ({ path }: Candidate) =>
    basename(path).replace(COMPRESSED_EXTENSION, "");
  const compareByName = (a: Candidate, b: Candidate) =>
    getUncompressedName(a).localeCompare(getUncompressedName(b), "en", {
      numeric: true,
    });
  if (
    rotations.every((rotation) =>
      YEAR_FIRST_DATE.test(getUncompressedName(rotation))
    )
  ) {
    rotations.sort(compareByName);
  } else if (
    rotations.every((rotation) =>
      COUNTER_SUFFIX.test(getUncompressedName(rotation))
    )
  ) {
    const directions = new Set(
      rotations.flatMap((rotation) =>
        olderRotations.map((olderRotation) =>
          compareByName(rotation, olderRotation)
        )
      ),
    );
    const [direction = 0] = directions;
    if (directions.size === 1) {
      rotations.sort((a, b) => direction * compareByName(a, b));
    }
  }
}

/** Returns the result of `call`, or undefined if a system call fails. */
export function ignoreSystemErrors<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (getSystemCode(error) === "") throw error;
    return undefined;
  }
}

function classifyName(
  name: string,
  { original }: { readonly original: string },
): NameKind {
  if (
    name.startsWith(original) &&
    NUMERIC_SUFFIX.test(name.slice(original.length))
  ) {
    return "rotation";
  }
  const extension = extname(original);
  const stem = basename(original, extension);
  if (!name.startsWith(stem) || !name.endsWith(extension)) return "unrelated";
  const infix = name.slice(stem.length, name.length - extension.length);
  if (!NUMERIC_SUFFIX.test(infix)) return "unrelated";
  return DATE_SUFFIX.test(infix) ? "rotation" : "ambiguous";
}

/** Orders by modification time, then by name: `app.log.2` is older than `app.log.1`. */
function compareByAge(a: Candidate, b: Candidate): number {
  const nameOrder = a.path.localeCompare(b.path, "en", { numeric: true });
  const isCounter = /\.\d{1,3}$/.test(a.path.replace(COMPRESSED_EXTENSION, ""));
  return a.info.modifiedMs - b.info.modifiedMs ||
    (isCounter ? -nameOrder : nameOrder);
}

/**
 * The names of the files in a log directory. System and editor files are
 * ignored. Any other unknown file is an error, because the directory may belong
 * to another program.
 */
import { ProglogError } from "../errors.ts";
import type { Disk } from "../env.ts";
import { isSystemName } from "../disk/system_files.ts";
import type { LogIndex } from "../ids.ts";

/** The name of the file that locks a directory. */
export const LOCK_FILE_NAME = "lock";
/** The name of the clean-shutdown marker. */
export const SHUTDOWN_MARKER_NAME = "closed";

const INDEX_DIGITS = 20;
const NAME_PATTERN = /^(\d{20})\.(segment|index|reset|repair)$/;

/**
 * The files in a log directory, each identified by its segment's first index.
 */
export interface LogFiles {
  /** The segments, in ascending order. */
  readonly segments: readonly LogIndex[];
  /** The segments that have an index file. */
  readonly indexes: ReadonlySet<LogIndex>;
  /** The segments prepared by an unfinished reset. */
  readonly resets: readonly LogIndex[];
  /** The segments that have a repaired copy that was not swapped in. */
  readonly repairs: readonly LogIndex[];
}

/**
 * Returns the path of a segment, its sparse index, a segment prepared by a
 * reset, or the repaired copy of a segment.
 */
export function logFilePath(
  directory: string,
  kind: "segment" | "index" | "reset" | "repair",
  firstIndex: LogIndex,
): string {
  const digits = String(firstIndex).padStart(INDEX_DIGITS, "0");
  return `${directory}/${digits}.${kind}`;
}

/**
 * Lists a log directory by file kind. Throws `invalid_argument` if it contains
 * an unknown file.
 */
export function listLogFiles(disk: Disk, directory: string): LogFiles {
  const segments: LogIndex[] = [];
  const indexes = new Set<LogIndex>();
  const resets: LogIndex[] = [];
  const repairs: LogIndex[] = [];
  for (const { name, kind } of disk.list(directory)) {
    if (name === LOCK_FILE_NAME || name === SHUTDOWN_MARKER_NAME) continue;
    if (isSystemName(name)) continue;
    const match = NAME_PATTERN.exec(name);
    const firstIndex = Number(match?.[1]) as LogIndex;
    if (kind !== "file" || !Number.isSafeInteger(firstIndex)) {
      throw unexpectedFileError(directory, name);
    }
    if (match?.[2] === "segment") segments.push(firstIndex);
    else if (match?.[2] === "index") indexes.add(firstIndex);
    else if (match?.[2] === "repair") repairs.push(firstIndex);
    else resets.push(firstIndex);
  }
  segments.sort((a, b) => a - b);
  return { segments, indexes, resets, repairs };
}

function unexpectedFileError(directory: string, name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot open the log in ${directory}: unexpected file ${name}`,
    {
      details: { file: `${directory}/${name}`, kind: "foreign_file" },
    },
  );
}

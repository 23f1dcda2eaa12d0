/**
 * The names in a log directory. Files that systems and editors leave behind are
 * passed over. Any other is refused: the directory may be that of another program.
 */
import { ProglogError } from "../errors.ts";
import type { Disk } from "../env.ts";
import { isSystemName } from "../system_files.ts";
import type { LogIndex } from "../ids.ts";

export const LOCK_FILE_NAME = "lock";
export const CLOSED_MARK_NAME = "closed";

const INDEX_DIGITS = 20;
const NAME_PATTERN = /^(\d{20})\.(segment|index|reset|repair)$/;

export interface LogFiles {
  /** First indexes of the segments, ascending. */
  readonly segments: readonly LogIndex[];
  /** Segments that have an index file. */
  readonly indexes: ReadonlySet<LogIndex>;
  /** First indexes of segments that a reset was about to start. */
  readonly resets: readonly LogIndex[];
  /** Segments of which a repair was written and not swapped in. */
  readonly repairs: readonly LogIndex[];
}

/**
 * `kind`: a segment, its sparse index, a segment that a reset prepares, or one
 * that is to take the place of a damaged one.
 */
export function logFilePath(
  directory: string,
  kind: "segment" | "index" | "reset" | "repair",
  firstIndex: LogIndex,
): string {
  const digits = String(firstIndex).padStart(INDEX_DIGITS, "0");
  return `${directory}/${digits}.${kind}`;
}

/** Sorts the names in a log directory; refuses foreign ones with `invalid_argument`. */
export function listLogFiles(disk: Disk, directory: string): LogFiles {
  const segments: LogIndex[] = [];
  const indexes = new Set<LogIndex>();
  const resets: LogIndex[] = [];
  const repairs: LogIndex[] = [];
  for (const { name, kind } of disk.list(directory)) {
    if (name === LOCK_FILE_NAME || name === CLOSED_MARK_NAME) continue;
    if (isSystemName(name)) continue;
    const match = NAME_PATTERN.exec(name);
    const firstIndex = Number(match?.[1]) as LogIndex;
    if (kind !== "file" || !Number.isSafeInteger(firstIndex)) {
      throw foreignFile(directory, name);
    }
    if (match?.[2] === "segment") segments.push(firstIndex);
    else if (match?.[2] === "index") indexes.add(firstIndex);
    else if (match?.[2] === "repair") repairs.push(firstIndex);
    else resets.push(firstIndex);
  }
  segments.sort((a, b) => a - b);
  return { segments, indexes, resets, repairs };
}

function foreignFile(directory: string, name: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot open the log in ${directory}: ${name} is not a part of it`,
    {
      details: { file: `${directory}/${name}`, kind: "foreign_file" },
    },
  );
}

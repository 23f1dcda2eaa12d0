/**
 * Helpers for replacing a file by renaming a new one over it. A plain rename
 * would replace a symbolic link instead of its target, and would lose the mode
 * and the owner.
 */
import * as fs from "node:fs";
import { basename, dirname, isAbsolute, join } from "node:path";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { getSystemCode } from "./system_error.ts";

/** The file that a write to some path replaces or creates. */
export interface WriteTarget {
  /** The absolute path, with symbolic links resolved. */
  readonly path: string;
  /** The file's current metadata; undefined if it does not exist. */
  readonly existing: fs.Stats | undefined;
}

/** Maximum number of symbolic links to follow, as in Linux. */
const SYMLINKS_MAX = 40;
const GROUP_BITS = 0o070;

/**
 * Resolves the symbolic links in `path`, even if the final target does not
 * exist yet. Throws `invalid_argument` if it is not a regular file.
 */
export function resolveTarget(path: string): WriteTarget {
  return withWriteErrors(path, () => {
    // Let the kernel follow the links first, so that its protections for shared
    // directories apply.
    const existing = ignoreMissing(() => fs.statSync(path));
    if (existing?.isFile() === false) {
      throw writeError(path, "it is not a regular file");
    }
    let current = path;
    for (let count = 0; count <= SYMLINKS_MAX; count++) {
      const directory = fs.realpathSync.native(dirname(current));
      current = join(directory, basename(current));
      if (!ignoreMissing(() => fs.lstatSync(current))?.isSymbolicLink()) {
        return { path: current, existing };
      }
      // Avoid `join`, which would collapse ".." before the preceding links are
      // resolved.
      const linkTarget = fs.readlinkSync(current);
      current = isAbsolute(linkTarget)
        ? linkTarget
        : `${directory}/${linkTarget}`;
    }
    throw writeError(path, "too many levels of symbolic links");
  });
}

function ignoreMissing(stat: () => fs.Stats): fs.Stats | undefined {
  try {
    return stat();
  } catch (error) {
    if (getSystemCode(error) === "ENOENT") return undefined;
    throw error;
  }
}

/**
 * Gives an open file the mode and the owner of the file that it will replace.
 * Only root can assign a file to another user. If the group cannot be
 * preserved, the group permissions are removed, so that they do not pass to a
 * different group.
 */
export function inheritPermissions(
  descriptor: number,
  oldStats: fs.Stats,
): void {
  const newStats = fs.fstatSync(descriptor);
  const isGroupPreserved =
    (newStats.uid === oldStats.uid && newStats.gid === oldStats.gid) ||
    tryChown(descriptor, oldStats) ||
    tryChown(descriptor, { uid: newStats.uid, gid: oldStats.gid });
  fs.fchmodSync(
    descriptor,
    oldStats.mode & 0o777 & ~(isGroupPreserved ? 0 : GROUP_BITS),
  );
}

function tryChown(
  descriptor: number,
  { uid, gid }: Pick<fs.Stats, "uid" | "gid">,
): boolean {
  try {
    fs.fchownSync(descriptor, uid, gid);
    return true;
  } catch (error) {
    // EINVAL: the ID is not mapped in this user namespace.
    if (/^(EPERM|EINVAL|ENOTSUP)$/.test(getSystemCode(error))) return false;
    throw error;
  }
}

/** Runs a step of writing `path`, and turns a system error into a ProglogError. */
export function withWriteErrors<T>(path: string, operation: () => T): T {
  try {
    return operation();
  } catch (cause) {
    const systemCode = getSystemCode(cause);
    if (isProglogError(cause) || systemCode === "") throw cause;
    const isFull = systemCode === "ENOSPC" || systemCode === "EDQUOT";
    throw new ProglogError(
      isFull ? "disk_full" : "disk_failed",
      `Cannot write ${path}: ${(cause as Error).message}`,
      {
        details: { path, systemCode, ...(isFull && { kind: "output" }) },
        cause,
      },
    );
  }
}

/** Returns the error for a path that cannot be replaced. */
export function writeError(path: string, reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot write ${path}: ${reason}`,
    {
      details: { path },
    },
  );
}

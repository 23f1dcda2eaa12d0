/**
 * Reads and writes small files in their entirety, such as configuration,
 * certificates and policies. It runs on both Deno and Node, because the client
 * library uses it.
 */
import * as fs from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import { concatBytes } from "../../core/bytes/bytes.ts";
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import type { ErrorKind } from "../../core/error_kinds.ts";
import { normalizeLines, readUtf8 } from "../../core/text/text_format.ts";
import {
  inheritPermissions,
  resolveTarget,
  withWriteErrors,
  writeError,
  type WriteTarget,
} from "./replacement.ts";
import { getSystemCode } from "./system_error.ts";

/**
 * Default size limit of `readBytes`. It keeps a wrong path from exhausting
 * memory.
 */
const FILE_BYTES_MAX = 256 * 1024 * 1024;
/**
 * Buffer space to allocate beyond a file's reported size, because pipes and
 * devices report a size of 0.
 */
const EXTRA_BUFFER_BYTES = 4096;

/** Describes a file in error messages. */
export interface FileDescription {
  /** A noun for the file, such as "certificate file". */
  readonly noun: string;
  /** The value of `details.kind` in errors. */
  readonly kind: ErrorKind;
  /** Text to append after the path, such as " that signs certificates". */
  readonly suffix?: string;
  /** The remedy for a file that is too large. By default, the path is in doubt. */
  readonly sizeRemedy?: string;
}

/**
 * Reads a text file that people may have edited. It removes a byte order mark
 * and trailing whitespace, and normalizes line endings to "\n". Throws the
 * errors of {@link readBytes}, and `invalid_argument` with a suggested fix if
 * the file is not UTF-8.
 */
export function readText(
  path: string,
  description: FileDescription,
  bytesMax: number = FILE_BYTES_MAX,
): string {
  const decoded = readUtf8(readBytes(path, description, bytesMax));
  if (decoded.ok) return normalizeLines(decoded.text);
  const { noun, kind } = description;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read the ${noun} ${path}: ${decoded.problem}`,
    { details: { path, kind, line: decoded.line } },
  );
}

/**
 * Reads a file. Throws the errors of {@link readError}, or `too_large` if it
 * has more than `bytesMax` bytes. Reading stops at the limit, even for a pipe
 * or a device.
 */
export function readBytes(
  path: string,
  description: FileDescription,
  bytesMax: number = FILE_BYTES_MAX,
): Uint8Array {
  let bytes: Uint8Array | undefined;
  try {
    bytes = readUpTo(path, bytesMax);
  } catch (cause) {
    throw readError(path, description, cause);
  }
  if (bytes !== undefined) return bytes;
  const { noun, sizeRemedy = "check that this is the right file" } =
    description;
  // Without a kind, no hint about other faults of such a file follows the remedy.
  throw new ProglogError(
    "too_large",
    `Cannot read the ${noun} ${path}: it is larger than ${bytesMax} bytes; ${sizeRemedy}`,
    { details: { path } },
  );
}

/** Returns the content of a file, or undefined if it is larger than `bytesMax`. */
function readUpTo(path: string, bytesMax: number): Uint8Array | undefined {
  const descriptor = fs.openSync(path, "r");
  try {
    const { size } = fs.fstatSync(descriptor);
    if (size > bytesMax) return undefined;
    let bytes = new Uint8Array(size + EXTRA_BUFFER_BYTES);
    for (let length = 0; length <= bytesMax;) {
      if (length === bytes.length) {
        bytes = concatBytes([bytes, new Uint8Array(length)]);
      }
      const freeBytes = bytes.length - length;
      const count = fs.readSync(descriptor, bytes, length, freeBytes, null);
      if (count === 0) return bytes.slice(0, length);
      length += count;
    }
    return undefined;
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Converts a system error from reading a file to `not_found`,
 * `permission_denied`, `invalid_argument` or `disk_failed`.
 */
export function readError(
  path: string,
  { noun, kind, suffix = "" }: FileDescription,
  cause: unknown,
): ProglogError {
  const [code, problem] = classifyError(getSystemCode(cause));
  return new ProglogError(
    code,
    `Cannot read the ${noun} ${path}${suffix}: ${problem}`,
    { details: { path, kind }, cause },
  );
}

function classifyError(systemCode: string): readonly [ErrorCode, string] {
  switch (systemCode) {
    case "ENOENT":
      return ["not_found", "it does not exist"];
    case "ENOTDIR":
      return ["not_found", "a part of its path is not a directory"];
    case "EISDIR":
      return ["invalid_argument", "it is a directory"];
    case "ENAMETOOLONG":
      return ["invalid_argument", "its name is too long"];
    case "ELOOP":
      return ["invalid_argument", "its symbolic links form a loop"];
    case "EACCES":
    case "EPERM":
      return ["permission_denied", "permission denied"];
    default:
      return ["disk_failed", `the system reports ${systemCode || "an error"}`];
  }
}

/**
 * Returns the sorted names of a directory's entries; undefined if it does not
 * exist or is not a directory.
 */
export function listNames(directory: string): string[] | undefined {
  return ignoreMissing(() => fs.readdirSync(directory).sort());
}

/**
 * Reports whether a path exists. A dangling symbolic link counts as existing.
 */
export function pathExists(path: string): boolean {
  return ignoreMissing(() => fs.lstatSync(path)) !== undefined;
}

/** Assigns a file or a directory to a group, and lets that group read it. */
export function grantGroupRead(path: string, groupId: number): void {
  withWriteErrors(path, () => {
    const stats = fs.statSync(path);
    fs.chownSync(path, stats.uid, groupId);
    fs.chmodSync(
      path,
      stats.mode & 0o7777 | (stats.isDirectory() ? 0o050 : 0o040),
    );
  });
}

/** Runs a file operation, and returns undefined if the path does not exist. */
function ignoreMissing<T>(operation: () => T): T | undefined {
  try {
    return operation();
  } catch (error) {
    const code = getSystemCode(error);
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    throw error;
  }
}

/** Creates a directory if necessary, and restricts it to its owner. */
export function makePrivateDirectory(directory: string): void {
  withWriteErrors(directory, () => {
    fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
    try {
      fs.chmodSync(directory, 0o700);
    } catch (error) {
      if (getSystemCode(error) !== "EPERM") throw error;
      throw writeError(
        directory,
        "it must be private, but belongs to another user. Run the command as that user, or choose another directory",
      );
    }
  });
}

/**
 * Creates a directory and its parents with default permissions, unless it
 * exists.
 */
export function makeDirectory(directory: string): void {
  fs.mkdirSync(directory, { recursive: true });
}

/** A file for {@link writeAtomically}. */
export interface TextFile {
  readonly path: string;
  readonly text: string;
  /** The permissions of a new file. An existing file keeps its own. */
  readonly mode: number;
}

/**
 * Replaces or creates files durably. A reader sees either the old file or the
 * complete new one, even after a power loss. It writes through symbolic links,
 * and keeps the mode and the owner of an existing file.
 */
export function writeAtomically(...files: readonly TextFile[]): void {
  const filesByTarget = new Map<
    string,
    TextFile & { readonly target: WriteTarget }
  >();
  for (const file of files) {
    const target = resolveTarget(file.path);
    const duplicate = filesByTarget.get(target.path);
    if (duplicate !== undefined && duplicate.text !== file.text) {
      throw writeError(file.path, `it is the same file as ${duplicate.path}`);
    }
    filesByTarget.set(target.path, { ...file, target });
  }
  try {
    for (const file of filesByTarget.values()) {
      withWriteErrors(file.path, () => writeTemporaryFile(file, file.target));
    }
    for (const path of filesByTarget.keys()) {
      withWriteErrors(path, () => fs.renameSync(temporaryPath(path), path));
    }
  } catch (error) {
    for (const path of [...filesByTarget.keys()].map(temporaryPath)) {
      if (fs.existsSync(path)) fs.rmSync(path);
    }
    throw error;
  }
  const directories = new Set(
    [...filesByTarget.keys()].map((path) => dirname(path)),
  );
  for (const directory of directories) syncDirectory(directory);
}

function temporaryPath(path: string): string {
  return `${path}.${process.pid}.new`;
}

function writeTemporaryFile(
  { text, mode }: TextFile,
  target: WriteTarget,
): void {
  const temporary = temporaryPath(target.path);
  fs.rmSync(temporary, { force: true });
  const descriptor = fs.openSync(temporary, "wx", 0o600);
  try {
    fs.writeFileSync(descriptor, text);
    if (target.existing === undefined) fs.fchmodSync(descriptor, mode);
    else inheritPermissions(descriptor, target.existing);
    fs.fsyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Gives the file at `path` the mode and the owner of the target that it will replace. */
export function copyPermissions({ existing }: WriteTarget, path: string): void {
  if (existing === undefined) return;
  withWriteErrors(path, () => {
    const descriptor = fs.openSync(
      path,
      fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW,
    );
    try {
      inheritPermissions(descriptor, existing);
    } finally {
      fs.closeSync(descriptor);
    }
  });
}

/** Removes a file durably. It does nothing if the file does not exist. */
export function removeFile(path: string): void {
  fs.rmSync(path, { force: true });
  syncDirectory(dirname(path));
}

/**
 * Syncs a directory. It does nothing on file systems that cannot sync
 * directories.
 */
function syncDirectory(directory: string): void {
  const descriptor = fs.openSync(directory, "r");
  try {
    fs.fsyncSync(descriptor);
  } catch (error) {
    const isUnsupported = /^(EINVAL|ENOSYS|ENOTSUP)$/.test(
      getSystemCode(error),
    );
    if (!isUnsupported) throw error;
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Returns a string that changes whenever the file is written, replaced, created
 * or removed, or its permissions change.
 */
export function getFileSignature(path: string): string {
  try {
    const { dev, ino, size, mtimeMs, ctimeMs } = fs.statSync(path);
    return `${dev}:${ino}:${size}:${mtimeMs}:${ctimeMs}`;
  } catch (error) {
    // Use the error as the signature, so that the file's recovery counts as a
    // change.
    return getSystemCode(error) || "unreadable";
  }
}

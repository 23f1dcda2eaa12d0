/**
 * The disk and the archive of commands that write an agent's files. An operator often
 * runs them as root, while the agent runs as another user. So each file or directory
 * that root creates gets the owner and the group of the directory that contains it.
 * That happens at its creation, so it also holds if the command fails later.
 */
import * as fs from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import process from "node:process";
import type { Disk } from "../../core/env.ts";
import { isProglogError } from "../../core/errors.ts";
import { type ObjectStore, STORE_FULL } from "../../core/object_store.ts";
import { createDisk } from "../../net/os/disk.ts";
import { getSystemCode } from "../../net/os/system_error.ts";
import { parseArchiveUrl } from "../../net/store/address.ts";
import { openObjectStore } from "../../net/store/open.ts";
import { printNotice } from "../terminal/output.ts";
import { quoteForShell } from "../text/command_line.ts";

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = fs.constants;
const ROOT_UID = 0;
/** The directory in which Linux names the open files of a process. */
const DESCRIPTORS = "/proc/self/fd";

/** The user and the group of a file. */
interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** Returns the machine's file system, on which new files inherit their owner. */
export function createOfflineDisk(): Disk {
  const disk = createDisk();
  if (!isRoot()) return disk;
  const inherit = createOwnerSetter();
  const create = <T>(path: string, operation: () => T): T => {
    const missing = listMissingPaths(resolve(path));
    try {
      return operation();
    } finally {
      inherit(missing);
    }
  };
  const overrides: Partial<typeof disk> = {
    open: (path, mode) => create(path, () => disk.open(path, mode)),
    allocate: (path, size, options) =>
      create(path, () => disk.allocate(path, size, options)),
    makeDirectory: (path) => create(path, () => disk.makeDirectory(path)),
    lock: (path) => create(path, () => disk.lock(path)),
  };
  return { ...disk, ...overrides };
}

/** Opens an archive. In a directory archive, new objects inherit their owner. */
export function openOfflineStore(
  ...[address, options]: Parameters<typeof openObjectStore>
): ObjectStore {
  const store = openObjectStore(address, options);
  if (!isRoot()) return store;
  const inherit = createOwnerSetter();
  const inheritAlong = (key: string): void => {
    const root = findArchiveDirectory(address.url);
    if (root === undefined) return;
    const names = key.split("/");
    inherit(names.map((_, n) => join(root, ...names.slice(0, n + 1))));
  };
  return {
    put: async (key, bytes, putOptions) => {
      try {
        await store.put(key, bytes, putOptions);
      } catch (error) {
        // A full archive may be left with new directories. After other errors,
        // the share may be hung, and would block this thread.
        if (isProglogError(error) && error.details.kind === STORE_FULL) {
          inheritAlong(key);
        }
        throw error;
      }
      inheritAlong(key);
    },
    get: (key, range) => store.get(key, range),
    list: (prefix, token) => store.list(prefix, token),
    delete: (key) => store.delete(key),
    close: () => store.close(),
  };
}

function isRoot(): boolean {
  return process.getuid?.() === ROOT_UID;
}

/** Returns the path of a directory archive, or undefined for a bucket. */
function findArchiveDirectory(url: string): string | undefined {
  const location = parseArchiveUrl(url);
  return location.kind === "directory" ? location.path : undefined;
}

/** Returns those of an absolute path and its parents that do not exist, parents first. */
function listMissingPaths(path: string): string[] {
  return fs.existsSync(path) ? [] : [...listMissingPaths(dirname(path)), path];
}

/**
 * Returns a function that applies {@link inheritOwner} to paths in order. It warns of
 * the first failure instead of throwing, because some file systems and containers do
 * not let root change owners.
 */
function createOwnerSetter(): (paths: readonly string[]) => void {
  let hasWarned = false;
  return (paths) => {
    for (const path of paths) {
      try {
        inheritOwner(path);
      } catch (error) {
        const code = getSystemCode(error);
        if (code === "") throw error;
        // The path was not created, or is a symbolic link.
        if (["ENOENT", "ENOTDIR", "ELOOP"].includes(code)) continue;
        if (hasWarned) continue;
        hasWarned = true;
        printNotice(
          `warning: cannot change the owner of ${path}: the system reports ${code}. Check that the agent's user owns the new files`,
        );
      }
    }
  };
}

/**
 * Gives a file or a directory of root the owner and the group of its parent, unless that
 * belongs to root too. Throws `ELOOP` for a symbolic link, and skips a file with several
 * hard links, because either could lead to a file elsewhere.
 */
function inheritOwner(path: string): void {
  withDescriptor(dirname(path), O_DIRECTORY, (parent) => {
    const { uid, gid } = fs.fstatSync(parent);
    if (uid === ROOT_UID) return;
    // Look the name up in the open directory, as openat(2) does, because the
    // parent's owner could replace the parent with a link in the meantime.
    const entry = fs.existsSync(DESCRIPTORS)
      ? `${DESCRIPTORS}/${parent}/${basename(path)}`
      : path;
    withDescriptor(entry, O_NOFOLLOW | O_NONBLOCK, (descriptor) => {
      const stats = fs.fstatSync(descriptor);
      const hasOneName = stats.isDirectory() || stats.nlink === 1;
      if (stats.uid === ROOT_UID && hasOneName) {
        fs.fchownSync(descriptor, uid, gid);
      }
    });
  });
}

/** Opens a path for reading with additional flags, calls `use`, and closes it. */
function withDescriptor(
  path: string,
  flags: number,
  use: (descriptor: number) => void,
): void {
  const descriptor = fs.openSync(path, O_RDONLY | flags);
  try {
    use(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Prints the warning of {@link findOwnerWarning}, if this process runs as root. */
export function warnOfOwner(
  directory: string,
  folders: readonly { readonly url: string; readonly prefix: string }[],
): void {
  if (!isRoot()) return;
  const prefixes = folders.flatMap(({ url, prefix }) => {
    const root = findArchiveDirectory(url);
    return root === undefined ? [] : [join(root, prefix)];
  });
  const warning = findOwnerWarning({ directory, prefixes });
  if (warning !== undefined) printNotice(warning);
}

/** The directories to which a restore or a recovery may have written. */
interface WrittenPaths {
  /** The data directory. */
  readonly directory: string;
  /** The folders of the old and the new cluster in a directory archive. */
  readonly prefixes: readonly string[];
}

/**
 * Returns a warning if some of the directories still belong to root, as in an archive
 * of root, while another one or the parent of the data directory belongs to another
 * user. That user probably runs the agent.
 */
export function findOwnerWarning(
  { directory, prefixes }: WrittenPaths,
  getOwner: (path: string) => Owner | undefined = readOwner,
): string | undefined {
  const paths = [directory, ...prefixes].filter((path) =>
    getOwner(path)?.uid === ROOT_UID
  );
  const owner = [directory, dirname(directory), ...prefixes].map((path) =>
    getOwner(path)
  )
    .find((owner) => owner !== undefined && owner.uid !== ROOT_UID);
  if (owner === undefined || paths.length === 0) return undefined;
  return `warning: some of the new files belong to root. If the agent runs as user ${owner.uid}, first run \`chown -R ${owner.uid}:${owner.gid} ${
    paths.map(quoteForShell).join(" ")
  }\``;
}

function readOwner(path: string): Owner | undefined {
  return fs.statSync(path, { throwIfNoEntry: false });
}

/**
 * An object store in a directory, usually on a network file system. Each object
 * is a file whose relative path is its key, so an archive can be copied between
 * a directory and a bucket. I/O runs on the thread pool, because a share can
 * hang.
 */
import { randomUUID } from "node:crypto";
import * as fs from "node:fs/promises";
import { dirname, join } from "node:path";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  type ByteRange,
  type ObjectPage,
  type PutOptions,
  STORE_FULL,
} from "../../core/object_store.ts";
import { appendInBackground } from "../os/background_write.ts";
import { getSystemCode } from "../os/system_error.ts";
import { isValidKey } from "./address.ts";
import { type Deadline, withDeadline } from "./deadline.ts";
import { PAGE_OBJECTS_MAX, READ_BYTES_MAX, SLICE_BYTES } from "./limits.ts";
import type { StoreBackend, StoreContext } from "./types.ts";

const TEMPORARY_PREFIX = ".proglog-tmp-";
/** A temporary file older than this was left by a crash, and is removed. */
const TEMPORARY_AGE_MAX_MS = 3_600_000;
/** Number of bytes written between syncs, so that no sync exceeds the deadline. */
const WRITE_BYTES = 4 * 1024 * 1024;
/**
 * Maximum number of requests that have timed out but still occupy a thread.
 * Beyond it, requests fail at once, so that a hung share cannot exhaust the
 * thread pool that the node's own disk needs.
 */
const HUNG_REQUESTS_MAX = 8;
/** Nodes may run as different users of one group. The umask still applies. */
const FILE_MODE = 0o660;
const DIRECTORY_MODE = 0o770;

const SYSTEM_ERROR_REASONS: Readonly<Record<string, string>> = {
  EACCES: "permission denied",
  EPERM: "permission denied",
  EROFS:
    "the file system is read-only; with systemd, add the directory to ReadWritePaths= in the unit",
  ENOSPC: "the file system is full",
  EDQUOT: "the disk quota is exceeded",
};

type ListedObject = ObjectPage["objects"][number];

/** The state of one page of a listing. */
interface Listing {
  readonly prefix: string;
  /** The last key of the previous page, or "". */
  readonly startAfter: string;
  readonly objects: ListedObject[];
  readonly deadline: Deadline;
}

/** Stores objects below a root directory, which it never creates. */
export class DirectoryStore implements StoreBackend {
  readonly #root: string;
  readonly #context: StoreContext;
  #hungRequestCount = 0;

  constructor(root: string, context: StoreContext) {
    this.#root = root;
    this.#context = context;
  }

  put(key: string, bytes: Uint8Array, options?: PutOptions): Promise<void> {
    return this.#run(async (deadline) => {
      const path = join(this.#root, key);
      const directories = await this.#makeParents(key);
      const temporary = join(dirname(path), TEMPORARY_PREFIX + randomUUID());
      try {
        await writeSynced(temporary, bytes, deadline);
        deadline.signal.throwIfAborted();
        await (options?.ifAbsent ? renameExclusively : fs.rename)(
          temporary,
          path,
        );
      } catch (error) {
        // If this fails too, a later listing removes the file.
        await fs.unlink(temporary).catch(() => undefined);
        throw error;
      }
      // Existing parents are synced too, because the writer that created them
      // may not have synced them yet.
      for (const directory of directories.reverse()) {
        deadline.extend();
        await syncDirectory(directory);
      }
    });
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array> {
    return this.#run(async (deadline) => {
      const file = await ignoreMissing(fs.open(join(this.#root, key), "r"));
      try {
        const stats = await file?.stat();
        if (file === undefined || !stats?.isFile()) {
          await this.#checkRoot();
          throw new ProglogError("not_found", "the object does not exist");
        }
        const wanted = range ?? { position: 0, length: stats.size };
        return await readRange(file, wanted, deadline);
      } finally {
        await file?.close();
      }
    });
  }

  list(prefix: string, token?: string): Promise<ObjectPage> {
    return this.#run(async (deadline) => {
      const objects: ListedObject[] = [];
      const directory = prefix.slice(0, prefix.lastIndexOf("/") + 1);
      const startAfter = token ?? "";
      await this.#walk(directory, { prefix, startAfter, objects, deadline });
      // A share that is not mounted must not look like an empty archive.
      await this.#checkRoot();
      const isFull = objects.length === PAGE_OBJECTS_MAX;
      return { objects, nextToken: isFull ? objects.at(-1)?.key : undefined };
    });
  }

  delete(key: string): Promise<void> {
    return this.#run(async () => {
      const path = join(this.#root, key);
      await ignoreMissing(fs.unlink(path));
      await ignoreMissing(syncDirectory(dirname(path)));
      await this.#checkRoot();
    });
  }

  async #run<T>(task: (deadline: Deadline) => Promise<T>): Promise<T> {
    if (this.#hungRequestCount >= HUNG_REQUESTS_MAX) {
      throw new ProglogError(
        "unavailable",
        "the file system has not responded to earlier requests",
      );
    }
    return await withDeadline(
      this.#context,
      "the file system",
      async (deadline) => {
        const { signal } = deadline;
        signal.addEventListener("abort", () => this.#hungRequestCount += 1);
        try {
          return await task(deadline);
        } catch (error) {
          if (isMissing(error)) await this.#checkRoot();
          throw toStoreError(error);
        } finally {
          if (signal.aborted) this.#hungRequestCount -= 1;
        }
      },
    );
  }

  /** Throws unless the root is an existing directory. */
  async #checkRoot(): Promise<void> {
    const stats = await ignoreMissing(fs.stat(this.#root)).catch((error) => {
      throw toStoreError(error);
    });
    if (stats === undefined) {
      throw new ProglogError(
        "unavailable",
        `the directory ${this.#root} does not exist; mount or create it`,
      );
    }
    if (!stats.isDirectory()) {
      throw new ProglogError(
        "invalid_argument",
        `${this.#root} is not a directory`,
      );
    }
  }

  /**
   * Creates the directories of a key below the root, and returns all of them,
   * starting with the root.
   */
  async #makeParents(key: string): Promise<string[]> {
    let path = this.#root;
    const paths = [path];
    for (const name of key.split("/").slice(0, -1)) {
      path = join(path, name);
      paths.push(path);
      await fs.mkdir(path, DIRECTORY_MODE).catch((error) => {
        if (getSystemCode(error) !== "EEXIST") throw error;
      });
    }
    return paths;
  }

  /**
   * Adds the objects below `directory` to a listing in key order, until the
   * page is full. `directory` is empty or ends with "/".
   */
  async #walk(directory: string, listing: Listing): Promise<void> {
    const { objects, deadline } = listing;
    for (const key of await this.#readKeys(directory, listing)) {
      if (objects.length === PAGE_OBJECTS_MAX) return;
      deadline.signal.throwIfAborted();
      if (key.endsWith("/")) {
        await this.#walk(key, listing);
      } else {
        const stats = await ignoreMissing(fs.stat(join(this.#root, key)));
        if (stats?.isFile()) objects.push({ key, sizeBytes: stats.size });
      }
      deadline.extend();
    }
  }

  /**
   * Returns the sorted entries of a directory that a listing must visit. The
   * key of a subdirectory ends with "/", so that it sorts as its objects do.
   */
  async #readKeys(
    directory: string,
    { prefix, startAfter }: Listing,
  ): Promise<string[]> {
    const path = join(this.#root, directory);
    const entries = await ignoreMissing(
      fs.readdir(path, { withFileTypes: true }),
    );
    const keys: string[] = [];
    for (const entry of entries ?? []) {
      if (entry.name.startsWith(TEMPORARY_PREFIX)) {
        // The reader may lack write access. The next listing tries again.
        await this.#removeIfAbandoned(join(path, entry.name))
          .catch(() => undefined);
      }
      const key = directory + entry.name + (entry.isDirectory() ? "/" : "");
      const isPending = key > startAfter ||
        (entry.isDirectory() && startAfter.startsWith(key));
      // Only root can read "lost+found" at the top of a volume.
      const isObject = isValidKey(entry.name) && key !== "lost+found/";
      if (isPending && isObject && key.startsWith(prefix)) keys.push(key);
    }
    return keys.sort();
  }

  async #removeIfAbandoned(path: string): Promise<void> {
    const { mtimeMs } = await fs.stat(path);
    if (this.#context.clock.wallMs() - mtimeMs > TEMPORARY_AGE_MAX_MS) {
      await fs.unlink(path);
    }
  }
}

/** Creates a file, writes `bytes` to it and syncs it. */
async function writeSynced(
  path: string,
  bytes: Uint8Array,
  deadline: Deadline,
): Promise<void> {
  const file = await fs.open(path, "wx", FILE_MODE);
  try {
    for (let position = 0; position < bytes.length; position += WRITE_BYTES) {
      if (position > 0) await file.datasync();
      deadline.signal.throwIfAborted();
      const slice = bytes.subarray(position, position + WRITE_BYTES);
      await appendInBackground(path, slice);
      deadline.extend();
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Renames a file, and rejects with `already_exists` if the new name is taken. */
async function renameExclusively(from: string, to: string): Promise<void> {
  await fs.link(from, to).catch((error) => {
    if (getSystemCode(error) !== "EEXIST") throw error;
    throw new ProglogError("already_exists", "the object exists");
  });
  await fs.unlink(from);
}

async function readRange(
  file: fs.FileHandle,
  { position, length }: ByteRange,
  deadline: Deadline,
): Promise<Uint8Array> {
  if (length > READ_BYTES_MAX) {
    throw new ProglogError(
      "unavailable",
      `the read has ${length} bytes, and the limit is ${READ_BYTES_MAX}`,
    );
  }
  const bytes = new Uint8Array(length);
  for (let done = 0; done < length;) {
    deadline.signal.throwIfAborted();
    const count = Math.min(SLICE_BYTES, length - done);
    const { bytesRead } = await file.read(bytes, done, count, position + done);
    if (bytesRead === 0) {
      throw new ProglogError(
        "corrupt",
        `the object has fewer than ${position + length} bytes`,
      );
    }
    done += bytesRead;
    deadline.addProgress(bytesRead);
  }
  return bytes;
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await fs.open(path, "r");
  try {
    await directory.sync();
  } catch (error) {
    // Some network file systems, such as SMB, cannot sync a directory.
    if (!["EINVAL", "ENOTSUP"].includes(getSystemCode(error))) throw error;
  } finally {
    await directory.close();
  }
}

/** Resolves to undefined if `operation` fails because its path is missing. */
async function ignoreMissing<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

function isMissing(error: unknown): boolean {
  return ["ENOENT", "ENOTDIR"].includes(getSystemCode(error));
}

function toStoreError(error: unknown): ProglogError {
  if (isProglogError(error)) return error;
  const code = getSystemCode(error);
  const isDenied = ["EACCES", "EPERM", "EROFS"].includes(code);
  const isFull = ["ENOSPC", "EDQUOT"].includes(code);
  return new ProglogError(
    isDenied ? "permission_denied" : "unavailable",
    SYSTEM_ERROR_REASONS[code] ?? `the system reports ${code || error}`,
    { details: isFull ? { kind: STORE_FULL } : {} },
  );
}

/**
 * Exclusive file locks for Deno and Node. The lock file is never removed,
 * because two processes could then lock different files with the same name.
 */
import { existsSync } from "node:fs";
import process from "node:process";
import { getSystemCode } from "./system_error.ts";

/** A lock that this process holds. */
export interface FileLock {
  release(): void;
}

/**
 * Takes an exclusive lock on a file, creating it if necessary. Returns
 * undefined if another process holds the lock.
 */
export function tryLock(path: string, mode: number): FileLock | undefined {
  return typeof Deno === "undefined"
    ? tryLockWithSqlite(path)
    : tryLockWithDeno(path, mode);
}

/** Takes a lock with Deno's file locking API. */
function tryLockWithDeno(path: string, mode: number): FileLock | undefined {
  const file = openLockFile(path, mode);
  if (file.tryLockSync(true)) return { release: () => unlockAndClose(file) };
  file.close();
  return undefined;
}

/**
 * Releases a lock. Closing the file is not enough: flock(2) keeps the lock until
 * every copy of the descriptor is closed, and a child process that another
 * thread is starting has a copy between fork and exec.
 */
function unlockAndClose(file: Deno.FsFile): void {
  try {
    file.unlockSync();
  } finally {
    file.close();
  }
}

/**
 * Opens the lock file. On a read-only mount it is opened for reading. The lock
 * is still needed there, because another process may have the same directory
 * mounted for writing.
 */
function openLockFile(path: string, mode: number): Deno.FsFile {
  try {
    return Deno.openSync(path, { create: true, write: true, mode });
  } catch (error) {
    if (getSystemCode(error) !== "EROFS" || !existsSync(path)) throw error;
    return Deno.openSync(path, { read: true });
  }
}

/** The SQLite result code for a database that another connection has locked. */
const SQLITE_BUSY = 5;

/**
 * Takes a lock on Node, which has no file locking API, by starting an exclusive
 * SQLite transaction. Nothing is written. This lock and Deno's do not exclude
 * each other.
 */
function tryLockWithSqlite(path: string): FileLock | undefined {
  // An import would load SQLite on Deno too.
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const database = new DatabaseSync(path);
  try {
    // Keep the journal in memory, so that no unexpected file appears in the
    // data directory.
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return { release: () => database.close() };
  } catch (error) {
    database.close();
    if (Reflect.get(error as Error, "errcode") === SQLITE_BUSY) {
      return undefined;
    }
    throw error;
  }
}

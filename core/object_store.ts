/**
 * The interface through which core accesses an archive: S3-compatible storage
 * or a shared directory. The agent passes the implementations in `net/store`,
 * and the simulators pass one that injects faults.
 */

import { isProglogError } from "./errors.ts";

/** The `details.kind` of the error of a write to a store that has no space left. */
export const STORE_FULL = "archive_full";

/** Maximum number of deletions in flight. */
const DELETES_IN_FLIGHT_MAX = 8;

/** The location of an archive. It is replicated, so it holds no credentials. */
export interface ArchiveAddress {
  /** `s3://BUCKET/PREFIX` or `file:///PATH`. */
  readonly url: string;
  /** The URL of an S3-compatible server, or "" for Amazon S3. */
  readonly endpoint: string;
  /** The region for request signatures, or "" for the default. */
  readonly region: string;
}

/** A range of bytes in an object. */
export interface ByteRange {
  readonly position: number;
  /** The number of bytes, at least 1. */
  readonly length: number;
}

/** The options of `ObjectStore.put`. */
export interface PutOptions {
  /**
   * Whether the write must fail with `already_exists` if the object exists. Some
   * stores ignore the condition, and some reject every write that has it.
   */
  readonly ifAbsent?: boolean;
}

/** One page of a listing, sorted by key. */
export interface ObjectPage {
  readonly objects: readonly {
    readonly key: string;
    readonly sizeBytes: number;
  }[];
  /** The token for the next page, or undefined if this page is the last. */
  readonly nextToken: string | undefined;
}

/**
 * A strongly consistent store of immutable objects. Keys are relative to the
 * archive's URL and use "/" as a separator.
 *
 * Every method has its own deadline, and rejects with a `ProglogError` that
 * names the archive, the key and the cause:
 *
 * - `not_found`: the store confirmed that the object does not exist.
 * - `permission_denied`: the credentials are missing, wrong or insufficient.
 * - `invalid_argument`: the address is wrong, such as an unknown bucket.
 * - `corrupt`: the object ends before the requested range.
 * - `unavailable`: any other failure. A write may still take effect later. If the
 *   store is full, `isStoreFull` accepts the error.
 */
export interface ObjectStore {
  /**
   * Writes an object atomically, and resolves when it is durable. Repeating a
   * write with the same key and bytes is safe.
   */
  put(key: string, bytes: Uint8Array, options?: PutOptions): Promise<void>;
  /** Reads an entire object, or exactly the bytes of `range`. The caller owns the result. */
  get(key: string, range?: ByteRange): Promise<Uint8Array>;
  /**
   * Returns one page of the objects whose keys start with `prefix`. A page may
   * be empty even if another one follows.
   */
  list(prefix: string, token?: string): Promise<ObjectPage>;
  /** Deletes an object. It is not an error if the object does not exist. */
  delete(key: string): Promise<void>;
  /** Rejects all current and future requests with `unavailable`. */
  close(): void;
}

/** Yields all objects whose keys start with `prefix`, sorted by key. */
export async function* listObjects(
  store: Pick<ObjectStore, "list">,
  prefix: string,
): AsyncGenerator<ObjectPage["objects"][number]> {
  let token: string | undefined;
  do {
    const page: ObjectPage = await store.list(prefix, token);
    yield* page.objects;
    token = page.nextToken;
  } while (token !== undefined);
}

/** Reports whether a write failed because the store has no space left. */
export function isStoreFull(error: unknown): boolean {
  return isProglogError(error) && error.details["kind"] === STORE_FULL;
}

/**
 * Deletes objects, a few at a time. It takes each key just before its deletion.
 * `beforeBatch` may throw to stop it.
 */
export async function deleteObjects(
  store: Pick<ObjectStore, "delete">,
  keys: Iterable<string>,
  { beforeBatch, onDeleted }: {
    readonly beforeBatch: () => Promise<void> | undefined;
    readonly onDeleted?: () => void;
  },
): Promise<void> {
  const remaining = keys[Symbol.iterator]();
  for (let isDone = false; !isDone;) {
    await beforeBatch();
    const batch: string[] = [];
    while (!isDone && batch.length < DELETES_IN_FLIGHT_MAX) {
      const next = remaining.next();
      if (next.done) isDone = true;
      else batch.push(next.value);
    }
    await Promise.all(batch.map((key) => store.delete(key).then(onDeleted)));
  }
}

/** Reports whether two addresses are equal. */
export function isSameAddress(a: ArchiveAddress, b: ArchiveAddress): boolean {
  return a.url === b.url && a.endpoint === b.endpoint && a.region === b.region;
}

/**
 * Opens the object store at an address. This file validates keys, counts
 * requests and adds context to errors. The implementation is loaded by the
 * first request, so an agent without an archive does not pay for it.
 */
import { assert } from "../../core/assert.ts";
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type {
  ArchiveAddress,
  ByteRange,
  ObjectPage,
  ObjectStore,
  PutOptions,
} from "../../core/object_store.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import { isValidKey, parseArchiveAddress, parseArchiveUrl } from "./address.ts";
import type {
  ObjectStoreStats,
  OperationStats,
  StoreBackend,
  StoreContext,
  StoreOperation,
  StoreSettings,
} from "./types.ts";

const STALL_TIMEOUT_DEFAULT_MS = 10_000;

const VERBS: Readonly<Record<StoreOperation, string>> = {
  put: "write",
  get: "read",
  list: "list",
  delete: "delete",
};

/** The options of `openObjectStore`. */
export interface ObjectStoreOptions extends StoreSettings {
  /** Returns an environment variable. Credentials come from `AWS_*`. */
  readonly getEnv: (name: string) => string | undefined;
  /** Called for a problem that fails no request, such as a versioned bucket. */
  readonly onWarning?: (message: string) => void;
  /** The counters to add to. Several stores may share them. */
  readonly stats?: ObjectStoreStats;
  readonly clock?: Clock;
  readonly scheduler?: Scheduler;
  readonly random?: Random;
  /** Replaces the choice of the implementation by address, for simulators. */
  readonly openBackend?: (context: StoreContext) => StoreBackend;
}

/** An object store that counts its requests. */
export interface MeteredObjectStore extends ObjectStore {
  readonly stats: ObjectStoreStats;
}

/**
 * Returns the store at `address`. It performs no I/O and does not throw: an
 * invalid address or missing credentials fail each request instead.
 */
export function openObjectStore(
  address: ArchiveAddress,
  options: ObjectStoreOptions,
): MeteredObjectStore {
  return new LazyObjectStore(address, options);
}

/** Returns counters that are all zero. */
export function createObjectStoreStats(): ObjectStoreStats {
  const zero = (): OperationStats => ({
    requests: 0,
    retries: 0,
    failures: 0,
    bytes: 0,
  });
  return { put: zero(), get: zero(), list: zero(), delete: zero() };
}

class LazyObjectStore implements MeteredObjectStore {
  readonly stats: ObjectStoreStats;
  readonly #address: ArchiveAddress;
  readonly #context: StoreContext;
  readonly #closeController = new AbortController();
  #backend: Promise<StoreBackend> | undefined;

  constructor(address: ArchiveAddress, options: ObjectStoreOptions) {
    this.stats = options.stats ?? createObjectStoreStats();
    this.#address = address;
    this.#context = {
      ...options,
      onWarning: options.onWarning ?? (() => undefined),
      clock: options.clock ?? createClock(),
      scheduler: options.scheduler ?? createScheduler(),
      random: options.random ?? createRandom(),
      stats: this.stats,
      stallTimeoutMs: options.stallTimeoutMs ?? STALL_TIMEOUT_DEFAULT_MS,
      signal: this.#closeController.signal,
    };
    const backend = options.openBackend?.(this.#context);
    this.#backend = backend && Promise.resolve(backend);
  }

  async put(
    key: string,
    bytes: Uint8Array,
    options?: PutOptions,
  ): Promise<void> {
    await this.#run("put", key, (backend) => backend.put(key, bytes, options));
    this.stats.put.bytes += bytes.length;
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    assert(
      range === undefined || (range.position >= 0 && range.length >= 1),
      "A range must have a non-negative position and at least one byte",
    );
    const bytes = await this.#run(
      "get",
      key,
      (backend) => backend.get(key, range),
    );
    this.stats.get.bytes += bytes.length;
    return bytes;
  }

  list(prefix: string, token?: string): Promise<ObjectPage> {
    return this.#run("list", prefix, (backend) => backend.list(prefix, token));
  }

  delete(key: string): Promise<void> {
    return this.#run("delete", key, (backend) => backend.delete(key));
  }

  close(): void {
    this.#closeController.abort(
      new ProglogError("unavailable", "the store is closed"),
    );
  }

  async #run<T>(
    operation: StoreOperation,
    key: string,
    request: (backend: StoreBackend) => Promise<T>,
  ): Promise<T> {
    const stats = this.stats[operation];
    stats.requests += 1;
    this.#backend ??= loadBackend(this.#address, this.#context);
    const backend = await this.#backend.catch((error: unknown) => {
      // The address may contain credentials, so the error does not repeat it.
      stats.failures += 1;
      throw error;
    });
    try {
      this.#context.signal.throwIfAborted();
      // A prefix is valid if a key can start with it.
      if (!isValidKey(operation === "list" ? `${key}x` : key)) {
        throw new ProglogError("invalid_argument", "the key is not valid");
      }
      return await request(backend);
    } catch (error) {
      const isExpected = isProglogError(error, "not_found") ||
        isProglogError(error, "already_exists");
      if (!isExpected) stats.failures += 1;
      if (!isProglogError(error)) throw error;
      const archive = this.#address.url;
      throw new ProglogError(
        error.code,
        `Cannot ${VERBS[operation]} ${
          JSON.stringify(key)
        } in the archive ${archive}: ${error.message}`,
        { details: { ...error.details, archive, key } },
      );
    }
  }
}

async function loadBackend(
  input: ArchiveAddress,
  context: StoreContext,
): Promise<StoreBackend> {
  const { url, endpoint, region } = parseArchiveAddress(input);
  const location = parseArchiveUrl(url);
  if (location.kind === "directory") {
    const { DirectoryStore } = await import("./directory_store.ts");
    return new DirectoryStore(location.path, context);
  }
  const { S3Store } = await import("./s3/s3_store.ts");
  return new S3Store({ ...location, endpoint, region }, context);
}

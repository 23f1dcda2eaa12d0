/**
 * A deterministic in-memory object store with injectable faults. A
 * `MemoryBucket` holds the objects, and each node opens its own `MemoryStore`.
 */
import type { Random, Scheduler } from "../../core/env.ts";
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import type {
  ByteRange,
  ObjectPage,
  ObjectStore,
} from "../../core/object_store.ts";

/** A request to a bucket. For "list", `key` is the prefix. */
export interface StoreRequest {
  readonly operation: "put" | "get" | "list" | "delete";
  readonly key: string;
  /** The name that was passed to `MemoryBucket.open`. */
  readonly client: string;
}

/** The fault of one request. */
export type StoreFault =
  /** The request fails without an effect, by default with `unavailable`. */
  | { readonly kind: "fail"; readonly code?: ErrorCode }
  /** The request fails, and takes effect `afterMs` later. */
  | { readonly kind: "late"; readonly afterMs: number }
  /** The request succeeds after an additional delay. */
  | { readonly kind: "delay"; readonly ms: number };

/** The random faults of a bucket. They may be changed at any time. */
export interface StoreFaults {
  /** Maximum delay before a request takes effect, and before its response. */
  delayMaxMs: number;
  /** The probability that a request fails without an effect. */
  failureRate: number;
  /** The probability that a put or delete fails and takes effect later. */
  lateWriteRate: number;
  /** Maximum time between the failure of such a write and its effect. */
  lateWriteMaxMs: number;
  /** Maximum number of objects in a page. */
  pageSize: number;
  /** The probability that a page is shorter than that, or empty. */
  shortPageRate: number;
  /** The time after which a request fails during an outage. */
  timeoutMs: number;
}

/** The faults of a bucket that always responds at once. */
export const NO_STORE_FAULTS: Readonly<StoreFaults> = {
  delayMaxMs: 0,
  failureRate: 0,
  lateWriteRate: 0,
  lateWriteMaxMs: 1_000,
  pageSize: 1_000,
  shortPageRate: 0,
  timeoutMs: 0,
};

/** The options of a `MemoryBucket`. */
export interface MemoryBucketOptions {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly faults?: Partial<StoreFaults>;
}

/** The objects of an archive, shared by all its clients. */
export class MemoryBucket {
  /** The objects by key. Tests may inspect, damage or remove them. */
  readonly objects = new Map<string, Uint8Array>();
  readonly faults: StoreFaults;
  /** The number of requests that were sent, by operation. */
  readonly requests = { put: 0, get: 0, list: 0, delete: 0 };
  /** The names of the clients that cannot reach the bucket. */
  readonly unreachableFrom = new Set<string>();
  /** Whether no client can reach the bucket. */
  isDown = false;
  /** Chooses the fault of a request. If it returns none, `faults` apply. */
  inject: (request: StoreRequest) => StoreFault | undefined = () => undefined;
  /** Called just before a request takes effect. `bytes` is set for a put. */
  onEffect: (request: StoreRequest, bytes?: Uint8Array) => void = () => {};
  readonly scheduler: Scheduler;
  readonly #random: Random;

  constructor({ scheduler, random, faults }: MemoryBucketOptions) {
    this.scheduler = scheduler;
    this.#random = random;
    this.faults = { ...NO_STORE_FAULTS, ...faults };
  }

  /** Returns a new client. Closing it does not affect other clients. */
  open(client = ""): MemoryStore {
    return new MemoryStore(this, client);
  }

  /** Returns the keys that start with `prefix`, sorted. */
  keys(prefix = ""): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix))
      .sort();
  }

  /** Returns the fault of a request, if it has one. */
  chooseFault(request: StoreRequest): StoreFault | undefined {
    const injected = this.inject(request);
    if (injected !== undefined) return injected;
    const { failureRate, lateWriteRate, lateWriteMaxMs } = this.faults;
    if (this.#chance(failureRate)) return { kind: "fail" };
    const isWrite = ["put", "delete"].includes(request.operation);
    return isWrite && this.#chance(lateWriteRate)
      ? { kind: "late", afterMs: this.#upTo(lateWriteMaxMs) }
      : undefined;
  }

  /** Returns the delay of a request or response. */
  chooseDelayMs(): number {
    return this.#upTo(this.faults.delayMaxMs);
  }

  /** Returns the number of objects in the next page. */
  choosePageSize(): number {
    const { pageSize, shortPageRate } = this.faults;
    return this.#chance(shortPageRate)
      ? this.#upTo(Math.min(pageSize, 3))
      : pageSize;
  }

  #chance(probability: number): boolean {
    return probability > 0 && this.#random.nextU32() / 2 ** 32 < probability;
  }

  #upTo(max: number): number {
    return max === 0 ? 0 : this.#random.nextU32() % (Math.floor(max) + 1);
  }
}

/**
 * A client of a `MemoryBucket`. A request that is in flight when the client is
 * closed fails, but still takes effect.
 */
export class MemoryStore implements ObjectStore {
  readonly #bucket: MemoryBucket;
  readonly #client: string;
  /** The functions that fail the requests in flight. */
  readonly #inFlight = new Set<() => void>();
  #isClosed = false;

  constructor(bucket: MemoryBucket, client: string) {
    this.#bucket = bucket;
    this.#client = client;
  }

  put(key: string, bytes: Uint8Array): Promise<void> {
    const copy = new Uint8Array(bytes);
    return this.#send({ operation: "put", key, bytes: copy }, () => {
      this.#bucket.objects.set(key, copy);
    });
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array> {
    return this.#send({ operation: "get", key }, () => {
      const bytes = this.#bucket.objects.get(key);
      if (bytes === undefined) {
        throw new ProglogError("not_found", `Cannot get ${key}: no such key`);
      }
      if (range === undefined) return bytes.slice();
      const end = range.position + range.length;
      if (end <= bytes.length) return bytes.slice(range.position, end);
      throw new ProglogError("corrupt", `Cannot get ${key}: it is too short`);
    });
  }

  list(prefix: string, token = ""): Promise<ObjectPage> {
    const bucket = this.#bucket;
    return this.#send({ operation: "list", key: prefix }, () => {
      const remaining = bucket.keys(prefix).filter((key) => key > token);
      const keys = remaining.slice(0, bucket.choosePageSize());
      return {
        objects: keys.map((key) => ({
          key,
          sizeBytes: bucket.objects.get(key)!.length,
        })),
        nextToken: keys.length < remaining.length
          ? keys.at(-1) ?? token
          : undefined,
      };
    });
  }

  delete(key: string): Promise<void> {
    return this.#send({ operation: "delete", key }, () => {
      this.#bucket.objects.delete(key);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const fail of this.#inFlight) fail();
  }

  #send<T>(
    { bytes, ...call }: Omit<StoreRequest, "client"> & { bytes?: Uint8Array },
    apply: () => T,
  ): Promise<T> {
    const bucket = this.#bucket;
    const request = { ...call, client: this.#client };
    const createError = (code: ErrorCode = "unavailable"): ProglogError =>
      new ProglogError(
        code,
        `Cannot ${call.operation} ${call.key}: the store is unavailable`,
      );
    if (this.#isClosed) return Promise.reject(createError());
    bucket.requests[call.operation] += 1;
    const takeEffect = (): T => {
      bucket.onEffect(request, bytes);
      return apply();
    };
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const abort = (): void => reject(createError());
    this.#inFlight.add(abort);
    this.#deliver(request, takeEffect, createError).then(resolve, reject);
    return promise.finally(() => this.#inFlight.delete(abort));
  }

  async #deliver<T>(
    request: StoreRequest,
    takeEffect: () => T,
    createError: (code?: ErrorCode) => ProglogError,
  ): Promise<T> {
    const bucket = this.#bucket;
    if (bucket.isDown || bucket.unreachableFrom.has(this.#client)) {
      await this.#sleep(bucket.faults.timeoutMs);
      throw createError();
    }
    const fault = bucket.chooseFault(request);
    const extraMs = fault?.kind === "delay" ? fault.ms : 0;
    await this.#sleep(bucket.chooseDelayMs() + extraMs);
    if (fault?.kind === "fail") throw createError(fault.code);
    if (fault?.kind === "late") {
      const isWrite = ["put", "delete"].includes(request.operation);
      if (isWrite) bucket.scheduler.after(fault.afterMs, takeEffect);
      throw createError();
    }
    const result = takeEffect();
    await this.#sleep(bucket.chooseDelayMs());
    return result;
  }

  #sleep(ms: number): Promise<void> {
    if (ms === 0) return Promise.resolve();
    return new Promise((resolve) => this.#bucket.scheduler.after(ms, resolve));
  }
}

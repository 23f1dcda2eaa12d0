/**
 * A deterministic in-memory object store with injectable faults. A
 * `MemoryBucket` holds the objects, and each node opens its own `MemoryStore`.
 */
import type { Random, Scheduler } from "../../core/env.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import {
  type ByteRange,
  type ObjectPage,
  type ObjectStore,
  type PutOptions,
  STORE_FULL,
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
  /** Whether a write with `ifAbsent` fails if the object exists. */
  honoursConditions = true;
  /** Maximum total size of the objects. */
  capacityBytes = Infinity;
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

  /** The total size of the objects. */
  get sizeBytes(): number {
    return this.objects.values().reduce((sum, { length }) => sum + length, 0);
  }

  /** Returns the error of a write that the bucket must refuse, if any. */
  checkPut(key: string, bytes: Uint8Array, options?: PutOptions) {
    if (options?.ifAbsent && this.honoursConditions && this.objects.has(key)) {
      return new ProglogError("already_exists", `Cannot put ${key}: it exists`);
    }
    if (this.capacityBytes === Infinity) return undefined;
    if (this.sizeBytes + bytes.length < this.capacityBytes) return undefined;
    return new ProglogError(
      "unavailable",
      `Cannot put ${key}: the store is full`,
      {
        details: { kind: STORE_FULL },
      },
    );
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

  put(key: string, bytes: Uint8Array, options?: PutOptions): Promise<void> {
    const copy = new Uint8Array(bytes);
    return this.#send({ operation: "put", key, bytes: copy, options }, () => {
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
    { bytes, options, ...call }: Omit<StoreRequest, "client"> & {
      bytes?: Uint8Array;
      options?: PutOptions | undefined;
    },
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
      const refusal = bytes && bucket.checkPut(call.key, bytes, options);
      if (refusal !== undefined) throw refusal;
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
      const takeEffectUnlessRefused = (): void => {
        try {
          takeEffect();
        } catch (error) {
          if (!isProglogError(error)) throw error;
        }
      };
      if (isWrite) {
        bucket.scheduler.after(fault.afterMs, takeEffectUnlessRefused);
      }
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

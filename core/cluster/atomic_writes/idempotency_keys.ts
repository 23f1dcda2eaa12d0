/**
 * The section of the replicated state that stores the idempotency keys of applied
 * atomic writes below feature level 14. From that level, new keys go to ledgers. A key
 * is never evicted before it expires, because its write could then be applied twice.
 * A full table rejects new keys instead.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeList } from "../../bytes/byte_steps.ts";
import { list, struct, type ValueOf, varint } from "../../bytes/layout.ts";
import { Heap, type HeapItem } from "../../collections/heap.ts";
import type { LogId } from "../../ids.ts";
import { IDEMPOTENCY_KEY_COUNT_MAX } from "../../limits.ts";
import type { Steps } from "../../timing/steps.ts";
import type { CommandResult, TableSection } from "../replicated_state.ts";
import { fitsTable } from "../tables.ts";
import {
  type AtomicResult,
  IDEMPOTENCY_FIELDS,
  type IdempotencyKey,
} from "./commands.ts";

/** The layout of a stored key. It is permanent. */
const STORED_KEY = struct({
  ...IDEMPOTENCY_FIELDS,
  /** The time of expiry on the clock of the producer table. */
  expiresAtMs: varint,
  offsets: list(varint),
});

type StoredKey = ValueOf<typeof STORED_KEY>;

/** The targets and the result of the write that has used a key. */
export interface KeyUse extends Pick<StoredKey, "targets" | "offsets"> {
  readonly partitions?: readonly number[] | undefined;
}

/** Returns the result of a request whose key was used before. */
export function toRepeatResult(use: KeyUse, key: IdempotencyKey): AtomicResult {
  return use.targets === key.targets
    ? { kind: "duplicate", offsets: use.offsets, partitions: use.partitions }
    : { kind: "key_reused" };
}

/** The unexpired idempotency keys of a Raft group. */
export class IdempotencyKeys implements TableSection {
  readonly #getClockMs: () => number;
  /** The keys by digest, in the order of their writes. */
  #keys = new Map<string, StoredKey & HeapItem>();
  #byExpiry = new Heap<StoredKey & HeapItem>((a, b) =>
    a.expiresAtMs < b.expiresAtMs
  );
  #usageByOwner = new Map<number, number>();
  #usage = 0;

  constructor(getClockMs: () => number) {
    this.#getClockMs = getClockMs;
  }

  /** The number of keys, each counted once per append of its write. */
  get usage(): number {
    return this.#usage;
  }

  /** Returns the first use of a key, unless it has expired at a time of the table's clock. */
  find(
    digest: string,
    clockMs: number = this.#getClockMs(),
  ): KeyUse | undefined {
    const stored = this.#keys.get(digest);
    return stored && stored.expiresAtMs >= clockMs ? stored : undefined;
  }

  /** Returns the result of a request with a known key, or undefined if the key is new. */
  findResult(key: IdempotencyKey): AtomicResult | undefined {
    const use = this.find(key.digest);
    return use && toRepeatResult(use, key);
  }

  /** Reports whether the key of a write with `appendCount` appends fits in the table. */
  hasCapacity({ owner }: IdempotencyKey, appendCount: number): boolean {
    return fitsTable({
      total: this.#usage + appendCount,
      held: (this.#usageByOwner.get(owner) ?? 0) + appendCount,
    }, IDEMPOTENCY_KEY_COUNT_MAX);
  }

  /** Stores a new key with the result of its write. */
  add({ ttlMs, ...key }: IdempotencyKey, offsets: readonly number[]): void {
    this.#insert({ ...key, expiresAtMs: this.#getClockMs() + ttlMs, offsets });
  }

  /** Removes the keys that have expired at the time of an entry. */
  apply(): void {
    for (;;) {
      const key = this.#byExpiry.first;
      if (key === undefined || key.expiresAtMs >= this.#getClockMs()) return;
      this.#remove(key);
    }
  }

  /** Rejects a command. Only atomic writes change the section. */
  execute(): CommandResult {
    const message = "The section of idempotency keys has no commands";
    return { ok: false, reason: "invalid_argument", message };
  }

  /** Keeps only the keys of the selected logs. */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    for (const key of this.#keys.values()) {
      if (!isKept(key.logId)) this.#remove(key);
    }
  }

  /** Encodes the section. It is empty if there are no keys. */
  *write(writer: ByteWriter): Steps {
    if (this.#keys.size > 0) yield* writeList(writer, STORED_KEY, this.#keys);
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the idempotency keys");
    yield* readList(reader, STORED_KEY, (key) => this.#insert(key));
    reader.end();
  }

  adopt(source: IdempotencyKeys): void {
    this.#keys = source.#keys;
    this.#byExpiry = source.#byExpiry;
    this.#usageByOwner = source.#usageByOwner;
    this.#usage = source.#usage;
  }

  #insert(key: StoredKey): void {
    const item = { heapIndex: 0, ...key };
    this.#keys.set(key.digest, item);
    this.#byExpiry.add(item);
    this.#changeUsage(key.owner, key.offsets.length);
  }

  #remove(key: StoredKey & HeapItem): void {
    this.#keys.delete(key.digest);
    this.#byExpiry.remove(key);
    this.#changeUsage(key.owner, -key.offsets.length);
  }

  #changeUsage(owner: number, delta: number): void {
    const usage = (this.#usageByOwner.get(owner) ?? 0) + delta;
    if (usage === 0) this.#usageByOwner.delete(owner);
    else this.#usageByOwner.set(owner, usage);
    this.#usage += delta;
  }
}

/**
 * The section of the replicated state that stores the idempotency keys of atomic writes
 * below feature level 14. From that level, keys go to ledgers, so only replayed entries
 * add to the table. The leader still looks a key up in it, until the last one expires.
 *
 * A key is never evicted before it expires, because its write could then be applied
 * twice. A full table rejects new keys instead. The limits and the layout are permanent.
 */
import { ByteReader, type ByteWriter } from "../bytes/byte_codec.ts";
import { readList, writeList } from "../bytes/byte_steps.ts";
import {
  type Layout,
  list,
  struct,
  text,
  u32,
  type ValueOf,
  varint,
} from "../bytes/layout.ts";
import { Heap, type HeapItem } from "../collections/heap.ts";
import type { LogId } from "../ids.ts";
import type { Steps } from "../timing/steps.ts";

/** The usage up to which the table accepts the keys of any subject. */
const USAGE_MAX = 100_000;
/** The usage up to which it accepts those of a subject that holds little. */
const HEADROOM_USAGE_MAX = 120_000;
/** The usage up to which a subject holds little. */
const HEADROOM_SHARE = 5_000;

const STORED_KEY = struct({
  /** The log that the key belongs to. */
  logId: varint as Layout<LogId>,
  /** A hash of the log ID and the key. */
  digest: text,
  /** A checksum of the logs, cursors and jobs that the request named. */
  targets: u32,
  /** A checksum of the subject. */
  owner: u32,
  /** The time of expiry on the clock of the producer table. */
  expiresAtMs: varint,
  offsets: list(varint),
});

/** A key with the result of the write that has used it. */
export type StoredKey = ValueOf<typeof STORED_KEY>;

/** A key as the command of a write states it. */
export interface NewKey extends Omit<StoredKey, "expiresAtMs" | "offsets"> {
  readonly ttlMs: number;
}

/** The unexpired idempotency keys of a Raft group. */
export class IdempotencyKeyTable {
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
  ): StoredKey | undefined {
    const stored = this.#keys.get(digest);
    return stored && stored.expiresAtMs >= clockMs ? stored : undefined;
  }

  /** Reports whether the key of a write with `appendCount` appends fits in the table. */
  hasCapacity({ owner }: NewKey, appendCount: number): boolean {
    const total = this.#usage + appendCount;
    const held = (this.#usageByOwner.get(owner) ?? 0) + appendCount;
    return total <= USAGE_MAX ||
      (held <= HEADROOM_SHARE && total <= HEADROOM_USAGE_MAX);
  }

  /** Stores a new key with the result of its write. */
  add({ ttlMs, ...key }: NewKey, offsets: readonly number[]): void {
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
  execute(): { ok: false; reason: "invalid_argument"; message: string } {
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

  adopt(source: IdempotencyKeyTable): void {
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

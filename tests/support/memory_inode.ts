/**
 * One file of a `MemoryDisk`: its visible content, its durable content, and the
 * unsynced changes in between, any part of which may survive a crash.
 */

import type { Random } from "../../core/env.ts";

/** The granularity of torn writes. */
const SECTOR_BYTES = 512;
/** The granularity of read errors. */
const READ_SECTOR_BYTES = 4096;

type Change =
  | {
    readonly kind: "write";
    readonly position: number;
    readonly bytes: Uint8Array;
  }
  | { readonly kind: "truncate"; readonly size: number };

/** A byte buffer with amortized growth, so that many small writes are cheap. */
class GrowingBytes {
  #buffer: Uint8Array<ArrayBuffer> = new Uint8Array(0);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** A view of all bytes, valid until the next change. */
  get view(): Uint8Array<ArrayBuffer> {
    return this.#buffer.subarray(0, this.#size);
  }

  apply(change: Change): void {
    if (change.kind === "write") {
      const { position, bytes } = change;
      this.#resize(Math.max(this.#size, position + bytes.length));
      this.#buffer.set(bytes, position);
    } else this.#resize(change.size);
  }

  #resize(size: number): void {
    if (size > this.#buffer.length) {
      const grown = new Uint8Array(
        Math.max(size, this.#buffer.length * 2, 256),
      );
      grown.set(this.view);
      this.#buffer = grown;
    }
    if (size < this.#size) this.#buffer.fill(0, size, this.#size);
    this.#size = size;
  }
}

/** The content of a file, with a model of the page cache. */
export class MemoryInode {
  #live = new GrowingBytes();
  #durable = new GrowingBytes();
  #pending: Change[] = [];
  readonly #brokenSectors = new Set<number>();

  get size(): number {
    return this.#live.size;
  }

  /** A copy of the visible content. */
  get content(): Uint8Array<ArrayBuffer> {
    return this.#live.view.slice();
  }

  /** Copies bytes from `position` into `into` and returns their number. */
  read(into: Uint8Array, position: number): number {
    const end = Math.min(this.size, position + into.length);
    if (end <= position) return 0;
    into.set(this.#live.view.subarray(position, end));
    return end - position;
  }

  /** Writes bytes, which are not durable until they are synced. */
  write(bytes: Uint8Array, position: number): void {
    if (bytes.length === 0) return;
    this.#change({ kind: "write", position, bytes: bytes.slice() });
  }

  /** Sets the size, which is not durable until it is synced. */
  truncate(size: number): void {
    // The file system frees the blocks beyond the new size.
    for (const sector of this.#brokenSectors) {
      if (sector * READ_SECTOR_BYTES >= size) {
        this.#brokenSectors.delete(sector);
      }
    }
    this.#change({ kind: "truncate", size });
  }

  /** Marks the sector at `position` as unreadable. */
  breakSector(position: number): void {
    this.#brokenSectors.add(Math.floor(position / READ_SECTOR_BYTES));
  }

  /** Reports whether the byte range overlaps an unreadable sector. */
  isBrokenIn(from: number, to: number): boolean {
    for (const sector of this.#brokenSectors) {
      const start = sector * READ_SECTOR_BYTES;
      if (start < Math.min(to, this.size) && from < start + READ_SECTOR_BYTES) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns the number of unsynced changes, to pass to `makeDurable` or
   * `discardPending`.
   */
  countPending(): number {
    return this.#pending.length;
  }

  /** Makes the oldest `count` unsynced changes durable. */
  makeDurable(count: number): void {
    for (const change of this.#pending.splice(0, count)) {
      this.#durable.apply(change);
    }
  }

  /**
   * Simulates a failed sync: the oldest `count` changes stay visible but never
   * become durable.
   */
  discardPending(count: number): void {
    this.#pending.splice(0, count);
  }

  /**
   * Simulates a power loss. Each unsynced change survives entirely, partly or
   * not at all.
   */
  crash(random: Random): void {
    for (const change of this.#pending) {
      for (const part of survivingParts(change, random)) {
        this.#durable.apply(part);
      }
    }
    this.#adopt(this.#durable.view);
  }

  /**
   * Makes all changes durable, as the operating system eventually does after
   * `kill -9`.
   */
  keepAll(): void {
    this.makeDurable(this.#pending.length);
  }

  /** Replaces both the visible and the durable content. */
  replace(content: Uint8Array): void {
    this.#adopt(content);
  }

  #change(change: Change): void {
    this.#live.apply(change);
    this.#pending.push(change);
  }

  #adopt(content: Uint8Array): void {
    const bytes = content.slice();
    this.#live = new GrowingBytes();
    this.#durable = new GrowingBytes();
    const change: Change = { kind: "write", position: 0, bytes };
    this.#live.apply(change);
    this.#durable.apply(change);
    this.#pending = [];
  }
}

/**
 * Returns the parts of a change that survive a crash: none, all, a prefix or
 * some of its sectors.
 */
function survivingParts(change: Change, random: Random): Change[] {
  const outcome = random.nextU32() % 4;
  if (outcome === 0) return [];
  if (outcome === 1 || change.kind === "truncate") return [change];
  const { position, bytes } = change;
  if (outcome === 2) {
    const kept = random.nextU32() % (bytes.length + 1);
    return [{ kind: "write", position, bytes: bytes.subarray(0, kept) }];
  }
  const parts: Change[] = [];
  for (let at = 0; at < bytes.length;) {
    const sectorEnd = SECTOR_BYTES - (position + at) % SECTOR_BYTES;
    const part = bytes.subarray(at, at + sectorEnd);
    if (random.nextU32() % 2 === 0) {
      parts.push({ kind: "write", position: position + at, bytes: part });
    }
    at += part.length;
  }
  return parts;
}

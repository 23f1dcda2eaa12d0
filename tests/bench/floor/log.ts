/**
 * The file of the floor program. It is overwritten where possible, because a sync
 * is cheapest if it changes no metadata.
 */
import assert from "node:assert/strict";
import type { Bytes } from "./buffers.ts";
import { libc, O_RDWR_CREAT } from "./libc.ts";

/** The size of the zeros with which a new file is filled. */
export const PREPARED_BYTES = 64 << 20;
/** The size up to which appends are copied, so that they share one write. */
const STAGE_BYTES = 64 << 10;

/** A sequence of bytes in a file. */
export class Log {
  readonly #file: number;
  readonly #skipsSyncs: boolean;
  readonly #stage = new Uint8Array(STAGE_BYTES);
  #stagedBytes = 0;
  #writtenBytes = 0;
  #isDirty = false;

  constructor(path: string, { skipsSyncs }: { readonly skipsSyncs: boolean }) {
    const name = new TextEncoder().encode(`${path}\0`);
    this.#file = libc.open(name, O_RDWR_CREAT, 0o600);
    this.#skipsSyncs = skipsSyncs;
    while (this.size < PREPARED_BYTES) this.#write(this.#stage);
    this.clear();
  }

  /** The number of bytes that were appended. */
  get size(): number {
    return this.#writtenBytes + this.#stagedBytes;
  }

  /** Appends bytes. They are durable after the next `commit`. */
  append(bytes: Bytes): void {
    if (this.#stagedBytes + bytes.length > STAGE_BYTES) this.#writeStage();
    if (bytes.length > STAGE_BYTES) return this.#write(bytes);
    this.#stage.set(bytes, this.#stagedBytes);
    this.#stagedBytes += bytes.length;
  }

  /** Writes and syncs everything that was appended. */
  commit(): void {
    this.#writeStage();
    if (this.#isDirty && !this.#skipsSyncs) {
      assert.ok(libc.fdatasync(this.#file) === 0, "Cannot sync the log");
    }
    this.#isDirty = false;
  }

  /** Fills `target` with committed bytes. */
  read(position: number, target: Bytes): void {
    const length = BigInt(target.length);
    const count = libc.pread(this.#file, target, length, BigInt(position));
    assert.ok(count === target.length, "Cannot read the log");
  }

  /** Empties the log, so that later appends overwrite the file from its start. */
  clear(): void {
    this.commit();
    this.#writtenBytes = 0;
  }

  #writeStage(): void {
    if (this.#stagedBytes === 0) return;
    this.#write(this.#stage.subarray(0, this.#stagedBytes));
    this.#stagedBytes = 0;
  }

  #write(bytes: Bytes): void {
    const [length, position] = [
      BigInt(bytes.length),
      BigInt(this.#writtenBytes),
    ];
    const count = libc.pwrite(this.#file, bytes, length, position);
    assert.ok(count === bytes.length, "Cannot write the log");
    this.#writtenBytes += count;
    this.#isDirty = true;
  }
}

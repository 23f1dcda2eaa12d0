/**
 * Stores the transactional IDs that have been idle longest. Flink uses a new ID for
 * every transaction, and repeats old commits when it starts from a savepoint, so
 * millions of IDs must keep their exact state.
 *
 * The IDs stay encoded in memory (id_block.ts). A lookup decodes one block, and a
 * snapshot only copies them. The constants determine the replicated state, and are
 * permanent.
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { readList, writeBytes } from "../../bytes/byte_steps.ts";
import { optionalVarint, struct, varint } from "../../bytes/layout.ts";
import { binarySearch } from "../../collections/binary_search.ts";
import type { Steps } from "../../timing/steps.ts";
import { type Holdings, SubjectCounts } from "../subject_counts.ts";
import {
  compareIds,
  decodeBlock,
  encodeBlock,
  type IdBlock,
  openBlock,
} from "./id_block.ts";
import { EPOCH_MAX, type IdleId } from "./types.ts";

/** The size above which a block is split. */
const BLOCK_BYTES_MAX = 2_048;
/** The size below which a block is merged with a neighbor. */
const BLOCK_BYTES_MIN = 512;
/** Maximum number of blocks that one eviction rewrites. */
const EVICTED_BLOCKS_MAX = 64;

/** The start of the encoding. A list of the blocks' sizes and the blocks follow it. */
const HEADER = struct({
  generation: varint,
  restoredMs: optionalVarint,
});

/** The compacted transactional IDs of a Raft group. */
export class CompactIds {
  /** The blocks in the order of `compareIds`. */
  readonly #blocks: IdBlock[] = [];
  readonly #holdings = new SubjectCounts();
  #size = 0;
  /** The number of recovery fences. The IDs of an earlier generation are fenced. */
  #generation = 0;
  /** The time of the last restore, or 0. It is undefined until `evict` supplies it. */
  #restoredMs: number | undefined = 0;
  /** The last decoded block. One request looks its ID up several times. */
  #cached:
    | { readonly block: IdBlock; readonly rows: readonly IdleId[] }
    | undefined;

  /** Decodes the output of `write`. Throws `corrupt` if it is malformed. */
  static *read(reader: ByteReader): Steps<CompactIds> {
    const { generation, restoredMs } = HEADER.read(reader);
    const blockSizes: number[] = [];
    yield* readList(reader, varint, (size) => blockSizes.push(size));
    const ids = new CompactIds();
    ids.#generation = generation;
    ids.#restoredMs = restoredMs;
    for (const sizeBytes of blockSizes) {
      // A view would keep the whole snapshot in memory.
      const block = openBlock(new Uint8Array(reader.raw(sizeBytes)));
      ids.#blocks.push(block);
      ids.#count(block, 1);
      yield;
    }
    return ids;
  }

  /** Encodes the table. */
  *write(writer: ByteWriter): Steps {
    HEADER.write(writer, {
      generation: this.#generation,
      restoredMs: this.#restoredMs,
    });
    writer.varint(this.#blocks.length);
    for (const { bytes } of this.#blocks) {
      writer.varint(bytes.length);
      yield;
    }
    yield* writeBytes(writer, this.#blocks.values().map(({ bytes }) => bytes));
  }

  /** The number of IDs. */
  get size(): number {
    return this.#size;
  }

  /** The size in bytes of the IDs of each owner, without the headers of the blocks. */
  get holdings(): Holdings {
    return this.#holdings;
  }

  /** Returns the state of an ID, or undefined if it is not in this table. */
  get(id: string): IdleId | undefined {
    const rows = this.#decode(this.#blocks[this.#findBlock(id)]);
    return rows.find((row) => row.id === id);
  }

  /** Returns the current IDs, which are decoded during the iteration. */
  values(): IteratorObject<IdleId> {
    return [...this.#blocks].values().flatMap((block) => this.#decode(block));
  }

  /** Adds IDs that are not in this table. */
  add(rows: readonly IdleId[]): void {
    const byBlock = Map.groupBy(rows, ({ id }) => this.#findBlock(id));
    // A split changes the indexes of the later blocks.
    for (const [index, added] of [...byBlock].sort(([a], [b]) => b - a)) {
      const merged = [...this.#decode(this.#blocks[index]), ...added];
      this.#replace(index, 1, merged.sort((a, b) => compareIds(a.id, b.id)));
    }
  }

  /** Removes an ID, if it is in this table. */
  delete(id: string): void {
    if (this.get(id) === undefined) return;
    this.#filterBlock(this.#findBlock(id), (row) => row.id !== id);
  }

  /** Reports whether `evict` would have an effect. */
  hasIdleIds(idleBeforeMs: number): boolean {
    return this.#restoredMs === undefined ||
      this.#findIdleBlock(idleBeforeMs, 0) >= 0;
  }

  /** Removes a bounded number of the IDs that have been idle since before a time. */
  evict(
    { idleBeforeMs, nowMs }: {
      readonly idleBeforeMs: number;
      readonly nowMs: number;
    },
  ): void {
    this.#restoredMs ??= nowMs;
    for (let count = 0, index = 0; count < EVICTED_BLOCKS_MAX; count++) {
      index = this.#findIdleBlock(idleBeforeMs, index);
      if (index < 0) return;
      this.#filterBlock(index, ({ updatedMs }) => updatedMs >= idleBeforeMs);
    }
  }

  /** Restarts the idle time of every ID at the next eviction. */
  restartIdleTimes(): void {
    if (this.#size > 0) this.#restoredMs = undefined;
  }

  /** Exhausts the epochs of every ID, so that its next producer gets a new producer ID. */
  fence(): void {
    if (this.#size > 0) this.#generation += 1;
    this.#cached = undefined;
  }

  /** Returns the index of the block to which an ID belongs, or 0 if there are none. */
  #findBlock(id: string): number {
    const next = binarySearch(
      this.#blocks,
      ({ header }) => compareIds(header.firstId, id) > 0,
    );
    return Math.max(0, next - 1);
  }

  /** Returns the index of the next block that has an ID to evict, or -1. */
  #findIdleBlock(idleBeforeMs: number, from: number): number {
    if ((this.#restoredMs ?? Infinity) >= idleBeforeMs) return -1;
    for (let index = from; index < this.#blocks.length; index++) {
      if (this.#blocks[index]!.header.oldestMs < idleBeforeMs) return index;
    }
    return -1;
  }

  #decode(block: IdBlock | undefined): readonly IdleId[] {
    if (block === undefined) return [];
    if (this.#cached?.block !== block) {
      const rows = decodeBlock(block);
      const isFenced = block.header.generation < this.#generation;
      this.#cached = { block, rows: isFenced ? rows.map(toFenced) : rows };
    }
    return this.#cached.rows;
  }

  /** Removes IDs from a block, and merges a small remainder with the next block. */
  #filterBlock(index: number, isKept: (row: IdleId) => boolean): void {
    const rows = this.#decode(this.#blocks[index]).filter(isKept);
    this.#replace(index, 1, rows);
    const [block, next] = this.#blocks.slice(index, index + 2);
    if (next !== undefined && block!.bytes.length < BLOCK_BYTES_MIN) {
      this.#replace(index, 2, [...this.#decode(block), ...this.#decode(next)]);
    }
    if (this.#size > 0) return;
    // An empty table is not encoded, so it must equal a new one.
    this.#generation = 0;
    this.#restoredMs = 0;
  }

  /** Replaces `count` blocks with as many as the sorted IDs need. */
  #replace(index: number, count: number, rows: readonly IdleId[]): void {
    const added = this.#toBlocks(rows);
    for (const block of this.#blocks.splice(index, count, ...added)) {
      this.#count(block, -1);
    }
    for (const block of added) this.#count(block, 1);
  }

  #toBlocks(rows: readonly IdleId[]): IdBlock[] {
    if (rows.length === 0) return [];
    const block = encodeBlock(rows, this.#generation);
    if (block.bytes.length <= BLOCK_BYTES_MAX || rows.length === 1) {
      return [block];
    }
    const middle = rows.length >>> 1;
    return [
      ...this.#toBlocks(rows.slice(0, middle)),
      ...this.#toBlocks(rows.slice(middle)),
    ];
  }

  #count({ header }: IdBlock, sign: 1 | -1): void {
    this.#size += sign * header.count;
    for (const { name, sizeBytes } of header.owners) {
      this.#holdings.add(name, sign * sizeBytes);
    }
  }
}

function toFenced(row: IdleId): IdleId {
  return {
    ...row,
    epoch: EPOCH_MAX + 1,
    previous: undefined,
    isExpired: false,
    state: "empty",
  };
}

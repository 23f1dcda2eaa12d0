/**
 * Decides which readers of a target topic a trim or a gap must spare. A group that has run on
 * the target is a reader wherever it has an offset, because a consumer commits nothing in a
 * partition that has no new records.
 */
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import {
  ignoreDenial,
  listReaders,
  listUncommittedGroups,
  type Reader,
} from "./readers.ts";

/** Maximum number of partitions with a request in flight. */
const CONCURRENCY = 16;

/** Returns the offset that a group has in a partition of the source, if it has one. */
export type SourceOffsetReader = (
  group: string,
  partition: PartitionCopy,
) => Promise<number | undefined>;

/** The readers of one topic. It caches which of them have run, so it lasts for one refresh. */
export class TopicReaders {
  readonly #target: ProglogClient;
  /** The partitions that exist on the target. */
  readonly #partitions: readonly PartitionCopy[];
  #names: Promise<Set<string>> | undefined;
  readonly #uses = new Map<string, Promise<boolean>>();

  constructor(target: ProglogClient, partitions: readonly PartitionCopy[]) {
    this.#target = target;
    this.#partitions = partitions;
  }

  /**
   * Returns the offset up to which a trim to `start` deletes nothing that is unread.
   * `getNewOffset` returns the offset that a real run may first give to a group.
   */
  async limitTrim(
    partition: PartitionCopy,
    start: number,
    { protectsIdle, getNewOffset = () => undefined }: {
      readonly protectsIdle: boolean;
      readonly getNewOffset?: (group: string) => number | undefined;
    },
  ): Promise<number> {
    // Without records, a trim only removes a gap.
    const protectsAll = protectsIdle && partition.log.sizeBytes > 0;
    const unplaced = await this.#listUnplaced(partition, protectsAll);
    if (unplaced.some((name) => getNewOffset(name) === undefined)) return 0;
    const readers = await listReaders(
      this.#target,
      partition,
      ({ lagRecords }) => lagRecords > 0,
    );
    if (readers.some(({ isStarting }) => isStarting)) return 0;
    let end = start;
    for (const reader of readers) {
      const newOffset = reader.isIdle ? getNewOffset(reader.name) : undefined;
      const offset = Math.max(reader.offset, newOffset ?? 0);
      if (offset >= end) continue;
      if (protectsIdle || await this.#hasRun(reader)) end = offset;
    }
    return end;
  }

  /** Returns the copied groups that have not started, and lose records by a trim to an offset. */
  async listLateGroups(
    partition: PartitionCopy,
    trimOffset: number,
  ): Promise<string[]> {
    const { lowestOffset = 0, nextOffset } = partition.log;
    const end = Math.min(trimOffset, nextOffset);
    if (end <= lowestOffset) return [];
    const names: string[] = [];
    for (const reader of await this.#listAll(partition)) {
      if (!reader.isIdle || reader.offset >= end) continue;
      if (!await this.#hasRun(reader)) names.push(reader.name);
    }
    for (const group of await listUncommittedGroups(this.#target, partition)) {
      const { name, memberCount } = group;
      if (!await this.#hasRun({ name, isIdle: memberCount === 0 })) {
        names.push(name);
      }
    }
    return names;
  }

  /** Returns the readers that would never get the records which the source has deleted. */
  async listSkipping(
    partition: PartitionCopy,
    readSourceOffset: SourceOffsetReader,
  ): Promise<string[]> {
    if (!this.#partitions.includes(partition)) {
      return [...await (this.#names ??= this.#listNames())];
    }
    const names: string[] = [];
    for (const reader of await this.#listAll(partition)) {
      if (!await this.#hasRun(reader)) continue;
      // The consumers of this topic may still run on the source.
      const offset = reader.isIdle
        ? await readSourceOffset(reader.name, partition)
        : undefined;
      if ((offset ?? -1) < partition.ends.startOffset) names.push(reader.name);
    }
    return [...names, ...await this.#listUnplaced(partition)];
  }

  #listAll(partition: PartitionCopy): Promise<Reader[]> {
    return listReaders(this.#target, partition, () => true);
  }

  /** Reports whether a reader has run on the target, in any topic. */
  async #hasRun(
    { name, isIdle }: Pick<Reader, "name" | "isIdle">,
  ): Promise<boolean> {
    if (!isIdle) return true;
    return await this.#uses.getOrInsertComputed(name, async () => {
      const request = { groups: [{ name, offsets: [] }], dryRun: true };
      const response = await this.#target.groups.importOffsets(request)
        .catch(ignoreDenial);
      return response?.results[0]?.isUsed ?? true;
    });
  }

  /**
   * Returns the groups of the topic that may need all of a partition for lack of an offset.
   * It omits those that have never run here, unless `includesIdle` is true.
   */
  async #listUnplaced(
    partition: PartitionCopy,
    includesIdle = false,
  ): Promise<string[]> {
    const groups = await listUncommittedGroups(this.#target, partition);
    const names: string[] = [];
    for (const { name, memberCount } of groups) {
      if (
        includesIdle || await this.#hasRun({ name, isIdle: memberCount === 0 })
      ) {
        names.push(name);
      }
    }
    return names;
  }

  /** Returns the readers of all partitions that have run on the target. */
  async #listNames(): Promise<Set<string>> {
    const names = new Set<string>();
    await forEachConcurrently(this.#partitions, CONCURRENCY, async (it) => {
      for (const reader of await this.#listAll(it)) {
        if (await this.#hasRun(reader)) names.add(reader.name);
      }
    });
    return names;
  }
}

/**
 * Detects a consumer that continues at its old offset in a topic that was deleted
 * and created again, if it does not check the topic's epoch. Its request does not
 * show which of the two topics it means. If the new partition has already grown past
 * the offset, the consumer would silently skip its first records.
 */
import type { LogId } from "../../../../core/ids.ts";
import { isLogName } from "../../../../core/names.ts";
import type { PartitionName } from "../partition_lookup.ts";

/** Maximum number of missing partitions that a connection remembers. */
const MISSES_MAX = 1_024;

/** An offset in a partition. */
interface Position extends PartitionName {
  readonly offset: number;
}

/** A read of a partition that did not exist. */
interface Miss {
  readonly offset: number;
  /** The lowest ID that a log created after the read can have. */
  readonly nextLogId: LogId;
}

/** The offsets that one connection has requested from missing partitions. */
export class StaleOffsets {
  readonly #misses = new Map<string, Miss>();

  /** Records that the partition of a read does not exist. */
  remember(read: Position, nextLogId: LogId): void {
    const { offset, topic } = read;
    this.forget(read);
    if (offset <= 0 || !isLogName(topic)) return;
    if (this.#misses.size >= MISSES_MAX) return;
    this.#misses.set(toKey(read), { offset, nextLogId });
  }

  /** Discards the recorded offset of a partition, if there is one. */
  forget(name: PartitionName): void {
    if (this.#misses.size > 0) this.#misses.delete(toKey(name));
  }

  /** Reports whether the same read was requested before the log was created. */
  isStale(read: Position, logId: LogId): boolean {
    if (this.#misses.size === 0) return false;
    const miss = this.#misses.get(toKey(read));
    return miss?.offset === read.offset && logId >= miss.nextLogId;
  }
}

function toKey({ topic, partition }: PartitionName): string {
  return `${partition} ${topic}`;
}

/**
 * Caches, for each log ID, the ranges of sealed segments that hold none of its
 * records, so that reads of a rarely written log do not consult every segment's
 * sparse index.
 */
import type { LogId } from "../../ids.ts";
import { GAPS_PER_LOG_MAX, LOGS_WITH_GAPS_MAX } from "../../limits.ts";
import { LruCache } from "../lru_cache.ts";

/** A range of Raft indexes, from `fromIndex` up to but excluding `limitIndex`. */
export interface Gap {
  readonly fromIndex: number;
  readonly limitIndex: number;
}

/**
 * A bounded cache of gaps: the ranges of Raft indexes that hold no records of a
 * log.
 */
export class LogGaps {
  readonly #gaps = new LruCache<LogId, Gap[]>(LOGS_WITH_GAPS_MAX);

  /** Returns the known gap that contains `index`, if any. */
  find(logId: LogId, index: number): Gap | undefined {
    return this.#gaps.get(logId)?.find((gap) =>
      gap.fromIndex <= index && index < gap.limitIndex
    );
  }

  /**
   * Records a gap and merges it with adjacent ones. If the log already has
   * `GAPS_PER_LOG_MAX` gaps, the shortest one is evicted.
   */
  add(logId: LogId, gap: Gap): void {
    let { fromIndex, limitIndex } = gap;
    const others: Gap[] = [];
    for (const other of this.#gaps.get(logId) ?? []) {
      if (other.limitIndex === gap.fromIndex) fromIndex = other.fromIndex;
      else if (other.fromIndex === gap.limitIndex) {
        limitIndex = other.limitIndex;
      } else others.push(other);
    }
    if (others.length >= GAPS_PER_LOG_MAX) {
      others.sort((a, b) => getLength(b) - getLength(a)).pop();
    }
    others.push({ fromIndex, limitIndex });
    this.#gaps.set(logId, others);
  }

  /**
   * Removes all gaps. Call it when a sealed segment or its sparse index
   * changes.
   */
  clear(): void {
    this.#gaps.clear();
  }
}

function getLength({ fromIndex, limitIndex }: Gap): number {
  return limitIndex - fromIndex;
}

/** Records the offsets that the source has deleted before a run could copy them. */
import type { PartitionCopy } from "./partition_copy.ts";
import { retainsLess, type TopicSettings } from "./topic_settings.ts";

const GAPS_ARE_LOST =
  ". Those records are lost for every reader that has not read them on the source";
const GAPS_GROW =
  ". More are lost while the copy is stopped, so first raise the topic's retention on the source";

/** The gaps of one partition. */
interface Gaps {
  /** The start of the first gap. */
  readonly firstOffset: number;
  /** The number of offsets in all gaps but the last. */
  readonly earlierCount: number;
  /** The start of the last gap, which grows until the copy has skipped it. */
  readonly fromOffset: number;
  readonly endOffset: number;
}

/** The gaps that one run has found in a topic. */
export class TopicGaps {
  readonly #gaps = new Map<number, Gaps>();

  /** Adds the gap at the end of a partition. */
  add({ partition, nextOffset: fromOffset, ends }: PartitionCopy): void {
    const old = this.#gaps.get(partition);
    const closedCount = old === undefined || old.fromOffset === fromOffset
      ? 0
      : old.endOffset - old.fromOffset;
    this.#gaps.set(partition, {
      firstOffset: old?.firstOffset ?? fromOffset,
      earlierCount: (old?.earlierCount ?? 0) + closedCount,
      fromOffset,
      endOffset: ends.startOffset,
    });
  }

  /** Forgets the gaps of a partition whose log has been replaced. */
  delete(partition: number): void {
    this.#gaps.delete(partition);
  }

  /** Returns a sentence for each partition that has gaps. */
  format(): string | undefined {
    if (this.#gaps.size === 0) return undefined;
    return [...this.#gaps].sort(([a], [b]) => a - b).map(
      ([partition, gaps]) => {
        const { firstOffset, earlierCount, fromOffset, endOffset } = gaps;
        const count = earlierCount + endOffset - fromOffset;
        const share = earlierCount === 0 ? "" : `${count} of the `;
        return formatGap(
          partition,
          `${share}offsets ${firstOffset} to ${endOffset - 1}`,
        );
      },
    ).join(". ");
  }
}

/**
 * Returns the sentences for the gaps of partitions that another failure has stopped. No remedy
 * for that failure brings their records back, and the source's retention adds to them.
 */
export function formatGrowingGaps(
  partitions: readonly PartitionCopy[],
  { configs }: TopicSettings,
): string {
  const gaps = partitions.flatMap(({ partition, uncopiedDeletion }) => {
    const { fromOffset, endOffset } = uncopiedDeletion;
    return fromOffset < endOffset
      ? formatGap(partition, `offsets ${fromOffset} to ${endOffset - 1}`)
      : [];
  });
  if (gaps.length === 0) return "";
  // Without a limit, a client has deleted them, as Kafka Streams does once it has read them.
  const advice = retainsLess(configs, {}) ? GAPS_GROW : "";
  return `. ${gaps.join(". ")}${GAPS_ARE_LOST}${advice}`;
}

/** Returns the sentence for the deleted offsets of a partition. */
export function formatGap(partition: number, offsets: string): string {
  return `In partition ${partition}, the source deleted ${offsets} before they were copied`;
}

/** Describes a queue that some partitions of its topic lack. This file must run in a browser. */
import { describeQueue } from "../../core/text/vocabulary.ts";

/** A queue, and the number of partitions that have it. */
interface QueueExtent {
  readonly topic: string;
  readonly queue: string;
  readonly queueCount: number;
  readonly partitionCount: number;
}

/** Returns the notice about a queue, or undefined if all partitions have it. */
export function describeMissingPartitions(
  { topic, queue, queueCount, partitionCount }: QueueExtent,
): string | undefined {
  if (queueCount >= partitionCount) return undefined;
  const subject = describeQueue({ topic, partition: 0 }, queue);
  return `${subject} exists in only ${queueCount} of ${partitionCount} partitions, so it omits the records of the others`;
}

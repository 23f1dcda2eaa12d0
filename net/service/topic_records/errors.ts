/** The errors that requests for the records of a topic share. */
import { ProglogError } from "../../../core/errors.ts";

/** Returns the error for a partition that a topic does not have. */
export function noSuchPartitionError(
  topic: string,
  { partition, partitionCount }: {
    readonly partition: number;
    readonly partitionCount: number;
  },
): ProglogError {
  const existing = partitionCount === 1
    ? "only partition 0"
    : `partitions 0 to ${partitionCount - 1}`;
  return new ProglogError(
    "not_found",
    `There is no partition ${partition} in topic "${topic}": it has ${existing}`,
    { details: { kind: "unknown_partition", topic, partition } },
  );
}

/** Returns the error for a topic that is not the one which a request expects. */
export function replacedTopicError(
  action: "continue reading" | "append to" | "trim",
  topic: string,
): ProglogError {
  return new ProglogError(
    "not_found",
    `Cannot ${action} topic "${topic}": it was deleted or replaced`,
    { details: { kind: "unknown_topic", topic, reason: "deleted" } },
  );
}

/** Finds the offsets at which the first request of a reader starts in a topic. */
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { ProglogError } from "../../../core/errors.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import type { TopicFetchRequest } from "../../rpc/types.ts";
import { readWhenWarm } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import { noSuchPartitionError } from "./errors.ts";
import type { PartitionPosition } from "./position.ts";
import {
  findTopicTail,
  type SearchContext,
  type TailPartition,
} from "./tail.ts";
import {
  checkDeletionsKept,
  findCleanOffset,
} from "../records/missed_deletions.ts";
import { searchRestoredTime } from "../records/restored_times.ts";

/** The number of searches by time that may wait for storage at once. */
const CONCURRENT_SEARCHES = 16;

/** The topic to search, and the means to cancel the search. */
export interface StartContext extends SearchContext {
  readonly raftGroup: RaftGroup;
  readonly topic: Topic;
}

/** The start of a reader. */
export interface TopicStart {
  readonly partitions: PartitionPosition[];
  /** The number of withheld offsets before which the reader will stop. */
  readonly withheldCount: number;
}

/**
 * Returns the start in each partition that a request reads. Throws `not_found`
 * for an unknown partition, and otherwise like `ServedLog.read`.
 */
export async function findStart(
  context: StartContext,
  request: TopicFetchRequest,
): Promise<TopicStart> {
  const { raftGroup: { replica }, topic } = context;
  const error = checkPartitions(topic, request);
  if (error !== undefined) throw error;
  const selected = request.partitions.length === 0
    ? [...topic.logIds.keys()]
    : [...new Set(request.partitions)].sort((a, b) => a - b);
  const exactOffsets = new Map(
    request.offsets.map(({ partition, offset }) => [partition, offset]),
  );
  const partitions = selected.map((partition) => {
    const id = topic.logIds[partition]!;
    const log = replica.logById(id);
    const { appendedMs } = replica.logs.get(id)!;
    const endOffset = request.stopsAtEnd ? log.stableOffset : Infinity;
    return { partition, log, appendedMs, endOffset };
  });
  const withheldCount = !request.stopsAtEnd ? 0 : partitions.reduce(
    (sum, { partition, log }) =>
      sum + countWithheld(log, exactOffsets.get(partition)),
    0,
  );
  const searched = partitions.filter(({ partition }) =>
    !exactOffsets.has(partition)
  );
  const found = await findOffsets(context, searched, request);
  let foundIndex = 0;
  const positions = partitions.map(({ partition, log, endOffset }) => {
    const offset = exactOffsets.get(partition) ?? found[foundIndex++]!;
    const needsDeletions = request.needsDeletions &&
      (exactOffsets.has(partition) || request.start === "offset");
    const cleanOffset = findCleanOffset(log, { offset, needsDeletions });
    checkDeletionsKept(log, { offset, cleanOffset });
    return { partition, offset, endOffset, timeMs: 0, cleanOffset };
  });
  return { partitions: positions, withheldCount };
}

/** Returns an error if a request names a partition that the topic does not have. */
export function checkPartitions(
  topic: Topic,
  { partitions, offsets }: TopicFetchRequest,
): ProglogError | undefined {
  const unknown = [...partitions, ...offsets.map(({ partition }) => partition)]
    .find((partition) => partition >= topic.logIds.length);
  if (unknown === undefined) return undefined;
  return noSuchPartitionError(topic.name, {
    partition: unknown,
    partitionCount: topic.logIds.length,
  });
}

async function findOffsets(
  context: StartContext,
  partitions: readonly TailPartition[],
  { start, offset }: TopicFetchRequest,
): Promise<number[]> {
  switch (start) {
    case "earliest":
      return partitions.map(({ log }) => log.lowestOffset);
    case "latest":
      return partitions.map(({ log }) => log.stableOffset);
    case "offset":
      return partitions.map(({ log }) =>
        Math.min(Math.max(offset, log.lowestOffset), log.endOffset)
      );
    case "tail":
      return await findTopicTail(context, partitions, offset);
    case "time":
      return await findOffsetsAtTime(context, partitions, offset);
  }
}

/**
 * Searches each partition for a time. Its latest append time cannot rule out a match,
 * because a step back of the clock may have lowered that.
 */
async function findOffsetsAtTime(
  context: StartContext,
  partitions: readonly TailPartition[],
  timeMs: number,
): Promise<number[]> {
  const offsets: number[] = partitions.map(({ log }) => log.stableOffset);
  await forEachConcurrently(
    partitions.entries(),
    CONCURRENT_SEARCHES,
    async ([index, { log }]) => {
      offsets[index] = await searchRestoredTime(context.raftGroup, log, {
        signal: context.signal,
        deadlineMs: context.deadlineMs,
      }, timeMs) ??
        await readWhenWarm(
          context,
          () =>
            context.raftGroup.timeSlicer.deferIfDue("catch_up") ??
              log.offsetAtTime(timeMs),
        );
    },
  );
  return offsets;
}

/** Compares the records of the source and the target of a copy. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { BatchError } from "../../../../core/log/kafka/batch_format.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import { sleep } from "../../../../core/timing/time.ts";
import type { TopicInfo } from "../../../../net/client/mod.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { TopicPartition } from "../../../../net/kafka_client/types.ts";
import { createScheduler } from "../../../../net/os/clock.ts";
import { toPlainJson } from "../../../terminal/output.ts";
import { formatRecordCount } from "../../../text/units.ts";
import { comparePartition, NO_TOTALS } from "./compare_partition.ts";
import { toKey } from "./source_groups.ts";
import type { Clusters, CopiedTopic } from "./types.ts";

/** The result for a partition. The error is `conflict` if its sides differ. */
type Row = TopicPartition & typeof NO_TOTALS & { error?: ProglogError };
/** The result of `verifyCopy`. A partition without an error is equal. */
export type Verdict = readonly Row[];
/** A partition to compare up to the offset `end`. */
interface Task extends TopicPartition, Pick<CopiedTopic, "isCompacted"> {
  readonly end: number;
  readonly copiedEnd: number;
  readonly isClosed: boolean;
  readonly row: Row;
}

/** Maximum number of partitions that are compared at a time. */
const CONCURRENCY = 4;
/** The delays before consecutive attempts that complete no partition. */
const DELAYS_MS = [0, 0, 500, 1000, 2000, 4000, 8000];
/** The time without progress after which no attempt starts. Each may wait for a timeout. */
const STALL_MS_MAX = 10_000;

/**
 * Compares each partition up to its `nextOffsets`. With `previous`, it reads only the
 * offsets that were not verified then, and the counts and checksums accumulate.
 */
export async function verifyCopy(
  clusters: Clusters,
  topics: readonly CopiedTopic[],
  { previous = [], onProgress }: {
    readonly previous?: Verdict | undefined;
    readonly onProgress?: (doneCount: number, totalCount: number) => void;
  } = {},
): Promise<Verdict> {
  const known = new Map(previous.map((row) => [toKey(row), row]));
  const tasks = topics.flatMap(({ name: topic, nextOffsets, ...copied }) =>
    nextOffsets.map((end, partition): Task => {
      const nextOffset = copied.fromOffsets?.[partition] ?? 0;
      // The comparison may start after the records that only the target has deleted.
      const { fromOffset = 0, endOffset = 0 } = copied.deleted?.[partition] ??
        {};
      const removedCount = Math.max(
        0,
        Math.min(nextOffset, endOffset) - fromOffset,
      );
      const row: Row = {
        topic,
        partition,
        ...NO_TOTALS,
        nextOffset,
        removedCount,
      };
      Object.assign(row, known.get(toKey(row)));
      const isCompacted = copied.isCompacted ?? false;
      const copiedEnd = copied.copiedEnds?.[partition] ?? end;
      const isClosed = copied.closed?.has(partition) ?? false;
      return { topic, partition, end, copiedEnd, isClosed, row, isCompacted };
    })
  );
  let pending = tasks.filter(({ row, end }) =>
    row.nextOffset < end && row.error?.code !== "conflict"
  );
  let doneCount = tasks.length - pending.length;
  let deadlineMs = Infinity;
  const onEqual = (): void => {
    doneCount++;
    onProgress?.(doneCount, tasks.length);
  };
  for (let attempt = 0; attempt < DELAYS_MS.length; attempt++) {
    if (pending.length === 0 || performance.now() > deadlineMs) break;
    await sleep(createScheduler(), DELAYS_MS[attempt]!, clusters.signal);
    const doneBefore = doneCount;
    await compareAll(clusters, pending, onEqual).catch((error) => {
      const failure = toFailure(error, clusters.signal);
      for (const { row } of pending) row.error = failure;
    });
    pending = pending.filter(({ row }) =>
      isOutage(row.error) || row.error?.code === "offset_out_of_range"
    );
    if (doneCount > doneBefore) attempt = 0;
    if (attempt === 0) deadlineMs = performance.now() + STALL_MS_MAX;
  }
  return tasks.map(({ row }) => row);
}

/** Makes one attempt for each task, and stores the result in its row. */
async function compareAll(
  clusters: Clusters,
  tasks: readonly Task[],
  onEqual: () => void,
): Promise<void> {
  const { source, target, signal } = clusters;
  const metadata = await source.fetchMetadata(signal);
  const allEnds = await listEnds(source, metadata, tasks, { signal });
  const infos = new Map<string, Promise<TopicInfo>>();
  const describe = (topic: string): Promise<TopicInfo> =>
    target.topics.describe(topic, { partitions: true });
  await forEachConcurrently(tasks.keys(), CONCURRENCY, async (index) => {
    const { end, row, ...task } = tasks[index]!;
    const ends = allEnds[index]!;
    try {
      if (isProglogError(ends)) throw ends;
      const info = await infos.getOrInsertComputed(task.topic, describe);
      const sides = { ...clusters, ...task, metadata, ends, info };
      await comparePartition(sides, row, end);
      delete row.error;
      onEqual();
    } catch (error) {
      row.error = toFailure(error, signal);
    }
  });
}

/** Returns the failure of a partition. Rethrows a cancellation or a bug. */
function toFailure(error: unknown, signal: AbortSignal): ProglogError {
  if (signal.aborted) throw error;
  if (isProglogError(error)) return error;
  if (!(error instanceof BatchError)) throw error;
  return new ProglogError("corrupt", error.message);
}

/** Returns the line of totals. The caller prints the errors of the partitions. */
export function formatVerdict(verdict: Verdict): string {
  const equal = verdict.filter(({ error }) => error === undefined);
  const count = equal.reduce((sum, row) => sum + row.sourceCount, 0);
  const share = `${equal.length} of ${verdict.length} partitions`;
  return `Verified ${formatRecordCount(count)}: ${share} are equal`;
}

/** Returns the rows of a verdict for `--json`. */
export function toVerdictJson(verdict: Verdict): unknown {
  return verdict.map((row) => {
    const { compactedCount: _c, expiredOffset: _e, latestMs: _l, ...fields } =
      row;
    return toPlainJson({ ...fields, error: row.error?.message });
  });
}

/**
 * `proglog consume --until` with a time before the creation of a topic. Only restored
 * records can be that old, and their append times are those of the restore. The read
 * therefore ends at the offsets at which a read from the next millisecond would start.
 */
import { isProglogError } from "../../../core/errors.ts";
import {
  countBelow,
  offsetAfter,
} from "../../../core/log/record/batch_offsets.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import type {
  ConsumeBatch,
  ConsumeRange,
  ProglogClient,
  TopicClient,
  TopicRange,
} from "../../../net/client/mod.ts";
import type { TopicBatch } from "../../../net/client/topic_reader.ts";

/** Reports whether a time precedes the creation of a topic, which may be its restore. */
export async function precedesTopic(
  client: ProglogClient,
  topic: string,
  timeMs: number,
): Promise<boolean> {
  const info = await client.logs.describe(topic).catch((error) => {
    // The read reports its own failures.
    if (!isProglogError(error)) throw error;
  });
  return timeMs + 1 < (info?.createdMs ?? 0);
}

/** Yields the batches of a log up to a time that precedes it. */
export async function* readRestoredLog(
  client: ProglogClient,
  range: ConsumeRange,
  untilMs: number,
): AsyncGenerator<ConsumeBatch, void> {
  let endOffset = 0;
  const later = client.consume({
    ...range,
    follow: false,
    start: "time",
    offset: untilMs + 1,
    onStart: (offset) => void (endOffset = offset),
  });
  await later.next();
  await later.return();
  for await (const batch of client.consume({ ...range, follow: false })) {
    yield* takeBelow(batch, endOffset);
    if (offsetAfter(batch) >= endOffset) return;
  }
}

/** Yields the pages of a topic up to a time that precedes it. */
export async function* readRestoredTopic(
  topic: TopicClient,
  range: TopicRange,
  untilMs: number,
): AsyncGenerator<TopicBatch[], void> {
  const ends = await topic.findStartOffsets({
    ...range,
    start: "time",
    offset: untilMs + 1,
  });
  // The end offsets of the partitions that have yet to reach them.
  const endOffsets = new Map(ends.map((end) => [end.partition, end.offset]));
  const advance = (partition: number, offset: number): void => {
    const endOffset = endOffsets.get(partition) ?? 0;
    if (offset >= endOffset) endOffsets.delete(partition);
  };
  for (const { partition, offset } of await topic.findStartOffsets(range)) {
    advance(partition, offset);
  }
  if (endOffsets.size === 0) return;
  for await (const page of topic.pages({ ...range, follow: false })) {
    yield page.flatMap((batch) =>
      takeBelow(batch, endOffsets.get(batch.partition) ?? 0)
    );
    for (const batch of page) advance(batch.partition, offsetAfter(batch));
    if (endOffsets.size === 0) return;
  }
}

/** Returns the part of a batch below an offset, or nothing if that is empty. */
function takeBelow<
  Batch extends Pick<
    ConsumeBatch,
    "baseOffset" | "count" | "records" | "offsetDeltas"
  >,
>(batch: Batch, endOffset: number): Batch[] {
  const count = countBelow(batch, endOffset);
  if (count === 0) return [];
  const { records, offsetDeltas } = batch;
  return [{
    ...batch,
    count,
    records: records.subarray(0, skipRecords(records, 0, count)),
    ...(offsetDeltas && { offsetDeltas: offsetDeltas.slice(0, count) }),
  }];
}

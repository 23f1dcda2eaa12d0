/**
 * `proglog consume --follow --until`: follows a log or a topic until that time, and
 * then reads what remains, so that it ends on an idle log and omits no backlog. The
 * caller discards the records with later append times.
 */
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import type {
  ConsumeBatch,
  ConsumeRange,
  ProglogClient,
  TopicClient,
  TopicRange,
} from "../../../net/client/mod.ts";
import type { TopicBatch } from "../../../net/client/topic_reader.ts";
import { createScheduler } from "../../../net/os/clock.ts";
import { retryUntilStopped } from "../../shared/outages.ts";

/** The options of a range that control its waits. */
export type WaitOptions = Required<
  Pick<ConsumeRange, "signal" | "reconnectTimeoutMs" | "onWarning">
>;

/** A function that starts a read after the last item that was yielded. */
type Read<T> = (
  options: Pick<TopicRange, "follow" | "signal" | "onStart">,
) => AsyncGenerator<T, void>;

/** Yields the batches of a log, at least until the local clock reaches `untilMs`. */
export async function* followLogUntil(
  client: ProglogClient,
  range: ConsumeRange & WaitOptions,
  untilMs: number,
): AsyncGenerator<ConsumeBatch, void> {
  let offset: number | undefined;
  const read: Read<ConsumeBatch> = (options) =>
    client.consume({
      ...range,
      ...options,
      ...(offset !== undefined &&
        { start: "offset", offset, allowMissedDeletions: true }),
      onStart: (startOffset) => {
        offset = startOffset;
        options.onStart?.();
      },
    });
  for await (const batch of followUntil(read, range, untilMs)) {
    offset = offsetAfter(batch);
    yield batch;
  }
}

/** Yields the pages of a topic, at least until the local clock reaches `untilMs`. */
export async function* followTopicUntil(
  topic: TopicClient,
  range: TopicRange & WaitOptions,
  untilMs: number,
): AsyncGenerator<TopicBatch[], void> {
  const starts = await topic.findStartOffsets(range);
  const offsets = new Map(
    starts.map(({ partition, offset }) => [partition, offset]),
  );
  const read: Read<TopicBatch[]> = (options) =>
    topic.pages({
      ...range,
      ...options,
      // This position applies only to partitions that were added meanwhile.
      start: "earliest",
      offset: 0,
      // The search for the start offsets has checked them.
      allowMissedDeletions: true,
      offsets: Array.from(
        offsets,
        ([partition, offset]) => ({ partition, offset }),
      ),
    });
  for await (const page of followUntil(read, range, untilMs)) {
    for (const batch of page) offsets.set(batch.partition, offsetAfter(batch));
    yield page;
  }
}

async function* followUntil<T>(
  read: Read<T>,
  options: WaitOptions,
  untilMs: number,
): AsyncGenerator<T, void> {
  const due = new AbortController();
  let cancelTimer: (() => void) | undefined;
  try {
    yield* read({
      follow: true,
      signal: AbortSignal.any([options.signal, due.signal]),
      // The timer starts after the first response, so that a wrong address fails.
      onStart: () => {
        const delayMs = Math.max(untilMs - Date.now(), 0);
        cancelTimer = createScheduler().after(delayMs, () => due.abort());
      },
    });
  } finally {
    cancelTimer?.();
  }
  yield* readToEnd(read, options);
}

/** Yields the remaining items, and resumes after outages. */
async function* readToEnd<T>(
  read: Read<T>,
  { signal, reconnectTimeoutMs, onWarning }: WaitOptions,
): AsyncGenerator<T, void> {
  let items = read({ follow: false });
  const readNext = () =>
    items.next().catch((error) => {
      // A generator that has thrown reports only that it is done, so the retry
      // needs a new one. `read` continues after the last item that was yielded.
      items = read({ follow: false });
      throw error;
    });
  try {
    for (;;) {
      // The read itself already waits for an explicit --timeout.
      const next = reconnectTimeoutMs === Infinity
        ? await retryUntilStopped(readNext, { signal, onWait: onWarning })
        : await items.next();
      if (next === undefined || next.done) return;
      yield next.value;
    }
  } finally {
    await items.return();
  }
}

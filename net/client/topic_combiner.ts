/**
 * Orders the `produce` calls of a client to each topic, and combines concurrent ones
 * into one request. All `TopicClient` objects of a client share it.
 */
import { KEYLESS_RUN_BYTES } from "../../core/log/record/partitioner.ts";
import { RecordCursor } from "../../core/log/record/record_walk.ts";
import { joinRecords } from "../rpc/log_messages.ts";
import { REQUEST_SIZE_MAX } from "./append_combiner.ts";
import {
  type CallInput,
  CallQueue,
  type CallSize,
  type CallTiming,
} from "./call_queue.ts";
import type { KeptRecords } from "./records.ts";
import {
  type ClassifiedBatch,
  fitsCompactedTopic,
  KeySeparation,
} from "./shared_rejections.ts";
import type { TopicAccepted, TopicWriter } from "./topic_writer.ts";

/** The destination of an append. Appends keep their order within one destination. */
interface Destination {
  readonly topic: string;
  /** The partition of all records, or undefined if their keys decide. */
  readonly partition: number | undefined;
}

/** An append that waits for its request. */
interface Append extends CallInput, ClassifiedBatch {
  readonly records: Uint8Array;
  readonly writer: TopicWriter;
  /** Whether it has keyless records that a larger request could spread over partitions. */
  readonly needsOneRun: boolean;
}

/**
 * Sends the appends of a client, to each topic in the order of the calls.
 * @internal
 */
export class TopicCombiner {
  readonly #timing: CallTiming;
  /** The queue of each destination that has unfinished appends. */
  readonly #queues = new Map<string, CallQueue<Append, TopicAccepted>>();

  constructor(timing: CallTiming) {
    this.#timing = timing;
  }

  /** Appends records once. A request uses the writer of its first append. */
  append(
    destination: Destination,
    batch: KeptRecords,
    writer: TopicWriter,
  ): Promise<TopicAccepted> {
    const { records, count, isCombinable } = batch;
    const sizeBytes = records.length;
    const needsOneRun = isCombinable && destination.partition === undefined &&
      sizeBytes <= KEYLESS_RUN_BYTES && countKeyless(records) > 1;
    return this.#getQueue(destination)
      .add({
        records,
        count,
        sizeBytes,
        isCombinable,
        writer,
        needsOneRun,
        fitsCompactedTopic: fitsCompactedTopic(batch),
      });
  }

  /** Runs a write that needs its own request, in order with the other appends. */
  appendAlone<Result>(
    destination: Destination,
    send: (startedMs: number) => Promise<Result>,
  ): Promise<Result> {
    return this.#getQueue(destination).addAlone(send);
  }

  #getQueue(
    { topic, partition }: Destination,
  ): CallQueue<Append, TopicAccepted> {
    const key = `${partition ?? ""}:${topic}`;
    const existing = this.#queues.get(key);
    if (existing !== undefined) return existing;
    const separation = new KeySeparation();
    const queue = new CallQueue<Append, TopicAccepted>({
      clock: this.#timing.clock,
      timeoutMs: this.#timing.timeoutMs,
      requestSizeMax: REQUEST_SIZE_MAX,
      // The writer retries a request, but a smaller one has a new sequence number.
      isRepeatable: "no",
      canJoin: (append, request, first) =>
        separation.canCombine(first, append) && staysAtomic(append, request),
      send: async (appends, startedMs) => {
        const results = await send(appends, partition, startedMs);
        separation.recordAccepted(appends);
        return results;
      },
      onIdle: () => this.#queues.delete(key),
    });
    this.#queues.set(key, queue);
    return queue;
  }
}

/** Reports whether an append stays as atomic in a request of this size as it is alone. */
function staysAtomic(
  { needsOneRun, writer }: Append,
  request: CallSize,
): boolean {
  return !needsOneRun || request.sizeBytes <= KEYLESS_RUN_BYTES ||
    writer.partitionCount === 1;
}

/** Sends appends as one request, and returns the offsets of each. */
async function send(
  appends: readonly Append[],
  partition: number | undefined,
  startedMs: number,
): Promise<TopicAccepted[]> {
  const records = joinRecords(appends.map(({ records }) => records));
  const accepted = await appends[0]!.writer.write(
    records,
    partition,
    startedMs,
  );
  if (appends.length === 1) return [accepted];
  let end = 0;
  return appends.map(({ count }) => {
    end += count;
    return { offsets: accepted.offsets.slice(end - count, end) };
  });
}

function countKeyless(records: Uint8Array): number {
  let count = 0;
  for (const cursor = new RecordCursor(records); cursor.next();) {
    if (!cursor.hasKey) count += 1;
  }
  return count;
}

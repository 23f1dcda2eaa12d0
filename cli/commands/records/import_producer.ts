/** The producer of `produce --keep-partitions`, whose records name their partitions. */
import { setTimeout as sleep } from "node:timers/promises";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  isProglogError,
  outcomeOf,
  withOutcome,
} from "../../../core/errors.ts";
import type { NewRecord } from "../../../core/log/record/record.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import {
  invalidArgumentError,
  wholeNumber,
} from "../../../core/text/arguments.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import type {
  EncodedRecords,
  PartitionOffset,
  ProglogClient,
  TopicAccepted,
  TopicClient,
} from "../../../net/client/mod.ts";
import type { JobProducer } from "./produce_job.ts";

/** Maximum number of requests in flight. */
const CONCURRENCY = 16;
/**
 * The pause before each round. A lookup compares the records of different partitions
 * by their append times in milliseconds, so two rounds must not share one.
 */
const ROUND_PAUSE_MS = 2;

/** The partition of a record, and its key in base64. */
interface Placement {
  readonly partition: number;
  readonly key: string;
}

/** Encoded records by partition, which can be appended concurrently. */
type Round = Map<number, Uint8Array[]>;

/** A producer that appends one batch at a time, with a request for each partition. */
export class ImportProducer implements JobProducer {
  readonly #topic: TopicClient;
  readonly #partitionCount: number;
  /** The placements of the records that have not been passed to `send`. */
  readonly #placements: Placement[] = [];
  /** The result of the last batch. After a failure, no further batch is sent. */
  #lastResult: Promise<TopicAccepted> = Promise.resolve({ offsets: [] });

  private constructor(topic: TopicClient, partitionCount: number) {
    this.#topic = topic;
    this.#partitionCount = partitionCount;
  }

  /** Returns a producer for an existing topic. Throws `not_found`. */
  static async open(
    client: ProglogClient,
    name: string,
  ): Promise<ImportProducer> {
    const { partitionCount } = await client.topics.describe(name);
    return new ImportProducer(client.topic(name), partitionCount);
  }

  /** Sets the partition of the next record. Throws `invalid_argument`. */
  place({ key }: NewRecord, field: unknown): void {
    const partition = field === undefined
      ? undefined
      : wholeNumber(field, "partition");
    if (partition === undefined || partition >= this.#partitionCount) {
      throw invalidArgumentError("partition", {
        actual: `${partition ?? "none"}`,
        expected: `a partition of topic "${this.#topic.name}" (0 to ${
          this.#partitionCount - 1
        })`,
      });
    }
    this.#placements.push({ partition, key: key?.toBase64() ?? "" });
  }

  send({ records, count }: EncodedRecords): Promise<TopicAccepted> {
    const rounds = splitIntoRounds(records, this.#placements.splice(0, count));
    return this.#lastResult = this.#lastResult.then(() => this.#append(rounds));
  }

  async waitForCapacity(): Promise<void> {
    await this.#lastResult;
  }

  close(): Promise<void> {
    return this.waitForCapacity();
  }

  async #append(rounds: readonly Round[]): Promise<TopicAccepted> {
    const accepted: (readonly PartitionOffset[])[] = [];
    const errors: unknown[] = [];
    for (const round of rounds) {
      if (errors.length > 0) break;
      await sleep(ROUND_PAUSE_MS);
      await forEachConcurrently(
        [...round],
        CONCURRENCY,
        async ([partition, parts]) => {
          if (errors.length > 0) return;
          const batch = { records: concatBytes(parts), count: parts.length };
          await this.#topic.produce(batch, { partition }).then(
            ({ offsets }) => accepted.push(offsets),
            (error) => errors.push(error),
          );
        },
      );
    }
    const [error] = errors;
    if (error === undefined) return { offsets: accepted.flat() };
    const mayBePartial = accepted.length > 0 ||
      errors.some((other) =>
        isProglogError(other) && outcomeOf(other) === "unknown"
      );
    throw mayBePartial && isProglogError(error)
      ? withOutcome(error, "unknown")
      : error;
  }
}

/**
 * Groups records by partition. A key that appears in a second partition starts a new
 * round, so that the last record of each key in the input is also its newest.
 */
function splitIntoRounds(
  records: Uint8Array,
  placements: readonly Placement[],
): Round[] {
  let round: Round = new Map();
  const rounds = [round];
  const partitionByKey = new Map<string, number>();
  let start = 0;
  for (const { partition, key } of placements) {
    if (key !== "" && (partitionByKey.get(key) ?? partition) !== partition) {
      rounds.push(round = new Map());
      partitionByKey.clear();
    }
    partitionByKey.set(key, partition);
    const end = skipRecords(records, start, 1);
    const parts = round.get(partition) ?? [];
    parts.push(records.subarray(start, end));
    round.set(partition, parts);
    start = end;
  }
  return rounds;
}

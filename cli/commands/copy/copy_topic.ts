/**
 * Copies each partition of a topic to the same partition of another topic, with
 * the guarantees of copy_log.ts. A mirror polls the end offsets of the source, and
 * reads only the partitions that have changed. Its memory and its streams are
 * therefore bounded by `CONCURRENCY`, not by the number of partitions.
 */
import {
  countWithheld,
  type LogEnds,
  toLogEnds,
} from "../../../core/cluster/logs/log_ends.ts";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { isProglogError } from "../../../core/errors.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { TopicInfo } from "../../../net/client/mod.ts";
import {
  clusterReplacedError,
  type CopyOptions,
  LogCopy,
  warnOfOmissions,
} from "./copy_log.ts";
import { readPositions } from "./copy_target.ts";
import { formatSourceId } from "./open_target.ts";
import { retryOutages } from "./outages.ts";
import {
  describeSameTopic,
  growTarget,
  type OpenedTopic,
  openTopicTarget,
  type TopicSide,
} from "./topic_target.ts";

/** The arguments of {@link copyTopic}. */
export interface CopyTopicOptions
  extends Omit<CopyOptions, "source" | "target" | "onBegin"> {
  readonly source: TopicSide;
  readonly target: TopicSide;
}

/** The result of copying one partition. */
export interface CopiedPartition {
  readonly partition: number;
  /** The first source offset that is not copied. */
  readonly next: number;
}

/** Maximum number of partitions that are copied at a time. */
const CONCURRENCY = 16;
/**
 * The interval at which an idle mirror polls the source. A response has a row for
 * each partition, so the interval grows with their number.
 */
const POLL_INTERVAL_MS = { min: 100, perPartition: 1, max: 5_000 };
/** The time after which a mirror saves a changed position in a label. */
const SAVE_DELAY_MS = 5_000;
/** The time after which a mirror leaves a partition to give the others a turn. */
const TURN_MS = 2_000;

/**
 * Copies a topic, and returns the position of each partition. Throws `not_found`
 * if either topic is deleted meanwhile.
 */
export async function copyTopic(
  options: CopyTopicOptions,
): Promise<CopiedPartition[]> {
  const copy = new TopicCopy(options);
  const warning = warnOfOmissions(options, options.source.topic);
  try {
    await retryOutages(options, () => copy.run());
  } catch (error) {
    throw isProglogError(error, "wrong_cluster")
      ? clusterReplacedError(error)
      : error;
  }
  await warning;
  const { withheldCount } = copy;
  if (withheldCount > 0) {
    options.onWithheld?.(options.source.topic, withheldCount);
  }
  return copy.positions;
}

/** The state of the copy of one partition. */
interface Partition {
  readonly index: number;
  readonly copy: LogCopy;
  /** The ends of the source at the latest poll. */
  ends: LogEnds;
  /**
   * The stable offset when the partition was last read to its end. The
   * position can be lower, if compaction has removed the last records.
   */
  copiedStableOffset: number | undefined;
  /** When to save the position, on the monotonic clock; Infinity if it is saved. */
  saveAtMs: number;
}

/** A copy of one topic. It keeps its state across retries. */
class TopicCopy {
  readonly #options: CopyTopicOptions;
  readonly #partitions: Partition[] = [];
  #sourceId: number | undefined;
  #target: OpenedTopic | undefined;
  /** Whether the start of each initial partition is stored in the target. */
  #hasStarted = false;

  constructor(options: CopyTopicOptions) {
    this.#options = options;
  }

  /** The number of source offsets that are not copied because they were withheld. */
  get withheldCount(): number {
    return this.#partitions.reduce(
      (sum, { ends, copy }) => sum + countWithheld(ends, copy.nextSourceOffset),
      0,
    );
  }

  get positions(): CopiedPartition[] {
    return this.#partitions.map(({ index, copy }) => (
      { partition: index, next: copy.nextSourceOffset }
    ));
  }

  /**
   * Copies until the source ends or the signal is aborted. May be called again
   * after an error.
   */
  async run(): Promise<void> {
    const { follow, signal, scheduler, clock } = this.#options;
    do {
      const startedMs = clock.monotonicMs();
      await this.#poll();
      await this.#forEach(
        this.#partitions.filter(isBehind),
        (partition) => this.#catchUp(partition),
      );
      await this.#savePositions(clock.monotonicMs());
      if (!follow) break;
      const elapsedMs = clock.monotonicMs() - startedMs;
      const delayMs = this.#pollIntervalMs - elapsedMs;
      if (delayMs > 0) await sleep(scheduler, Math.ceil(delayMs), signal);
    } while (!signal.aborted);
    await this.#savePositions(Number.MAX_VALUE);
  }

  get #pollIntervalMs(): number {
    const { min, perPartition, max } = POLL_INTERVAL_MS;
    return Math.min(Math.max(this.#partitions.length * perPartition, min), max);
  }

  /** Reads the end offsets of the source, and gives the target its partitions. */
  async #poll(): Promise<void> {
    const { target, onWarning } = this.#options;
    const source = await this.#describeSource();
    this.#target ??= await openTopicTarget(
      source,
      target,
      (message) => onWarning?.(message),
    );
    const { partitionCount } = source;
    await growTarget(target, { id: this.#target.id, partitionCount });
    for (const info of source.partitions) {
      const index = info.partition;
      const partition = this.#partitions[index] ??= this.#newPartition(index);
      partition.ends = toLogEnds(info);
    }
    if (!this.#hasStarted) await this.#storeStart(source);
    this.#hasStarted = true;
  }

  async #describeSource(): Promise<TopicInfo> {
    const { source } = this.#options;
    const id = this.#sourceId;
    const info = id === undefined
      ? await source.client.topics.describe(source.topic, { partitions: true })
      : await describeSameTopic(source, { role: "source", id });
    this.#sourceId = info.id;
    return info;
  }

  #newPartition(index: number): Partition {
    const { source, target } = this.#options;
    const copy = new LogCopy({
      ...this.#options,
      source: {
        client: source.client,
        log: partitionLogName(source.topic, index),
        clusterId: () => source.client.clusterId,
      },
      target: {
        client: target.client,
        log: partitionLogName(target.topic, index),
      },
      targetOrigin: index < this.#target!.createdCount ? "new" : "existing",
      start: undefined,
      follow: false,
      onBegin: () => undefined,
    });
    const progress = {
      ends: { stableOffset: 0, endOffset: 0 },
      copiedStableOffset: undefined,
    };
    return { index, copy, ...progress, saveAtMs: Infinity };
  }

  /**
   * Stores the start position of a new copy in each partition. Partition 0 comes
   * last, so its position shows that the copy is no longer new. From then on, a
   * partition without a position was added later, and is copied in full.
   */
  async #storeStart(source: TopicInfo): Promise<void> {
    const { start, target, source: { client } } = this.#options;
    if (start === undefined) return;
    const sourceId = formatSourceId(client.clusterId, source.id);
    const positions = readPositions(
      await target.client.logs.describe(target.topic),
    );
    if (positions.some((position) => position.source === sourceId)) {
      this.#options.onWarning?.(
        `the start position is ignored, because the copy to ${target.topic} resumes where it stopped`,
      );
      return;
    }
    for (const group of [this.#partitions.slice(1), [this.#partitions[0]!]]) {
      await this.#forEach(group, ({ copy }) => copy.open(start));
    }
  }

  async #catchUp(partition: Partition): Promise<void> {
    const { follow, clock, signal } = this.#options;
    const { copy, ends } = partition;
    const untilMs = follow ? clock.monotonicMs() + TURN_MS : Infinity;
    const result = await copy.catchUp(untilMs);
    if (result === "end" && !signal.aborted) {
      partition.copiedStableOffset = ends.stableOffset;
    }
    if (!follow) return await copy.savePosition();
    const saveAtMs = clock.monotonicMs() + SAVE_DELAY_MS;
    partition.saveAtMs = Math.min(partition.saveAtMs, saveAtMs);
  }

  /** Saves the positions that are due at a time, even if the signal is aborted. */
  async #savePositions(nowMs: number): Promise<void> {
    const due = this.#partitions.filter(({ saveAtMs }) => saveAtMs <= nowMs);
    await forEachConcurrently(due, CONCURRENCY, async (partition) => {
      await partition.copy.savePosition();
      partition.saveAtMs = Infinity;
    });
  }

  /** Runs an action for each partition, until the signal is aborted. */
  #forEach(
    partitions: readonly Partition[],
    action: (partition: Partition) => Promise<unknown>,
  ): Promise<void> {
    return forEachConcurrently(partitions, CONCURRENCY, async (partition) => {
      if (!this.#options.signal.aborted) await action(partition);
    });
  }
}

function isBehind({ ends, copiedStableOffset }: Partition): boolean {
  return ends.stableOffset !== copiedStableOffset;
}

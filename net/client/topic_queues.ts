/** Creates the queues that the workers of a topic need: one in each partition. */
import { QUEUE_NAME_DEFAULT } from "../../core/text/vocabulary.ts";
import { ProglogError } from "../../core/errors.ts";
import { QUEUE_COUNT_MAX } from "../../core/limits.ts";
import { forEachConcurrently } from "../../core/timing/concurrency.ts";
import type { QueueInfo, Queues } from "./queues.ts";
import type { TopicInfo } from "./topics.ts";
import type { QueueOptions } from "./work_session.ts";
import { fitsTable } from "../../core/cluster/tables.ts";
import { describeQueueName } from "../../core/cluster/logs/log_descriptions.ts";

/** Maximum number of requests in flight. */
const CONCURRENCY = 32;

/**
 * Creates a queue in the partitions that lack it. If partition 0 has the queue, the
 * others get its settings and start at their oldest record, because they were added
 * later. Partition 0 therefore gets its queue last.
 *
 * @throws {ProglogError} `too_large` if the cluster cannot have that many queues.
 */
export async function createTopicQueues(
  queues: Pick<Queues, "list" | "import">,
  topic: TopicInfo,
  options: QueueOptions,
): Promise<void> {
  const all = await Array.fromAsync(queues.list());
  const existing = new Map(
    all.filter(({ queue }) => queue === options.queue)
      .map((info) => [info.log, info]),
  );
  const missing = topic.partitions.map(({ log }) => log)
    .filter((log) => !existing.has(log));
  const queueCount = all.length + missing.length;
  const occupancy = { total: queueCount, held: missing.length };
  if (missing.length > 0 && !fitsTable(occupancy, QUEUE_COUNT_MAX)) {
    throw new ProglogError(
      "too_large",
      `Cannot create ${
        describeQueueName(options.queue ?? QUEUE_NAME_DEFAULT)
      } in all partitions of topic "${topic.name}": the cluster would have ${queueCount} queues, and the limit is ${QUEUE_COUNT_MAX}`,
      { details: { kind: "topic_queues" }, outcome: "not_done" },
    );
  }
  const settings = inheritSettings(options, existing.get(topic.name));
  const create = (log: string): Promise<void> =>
    queues.import({ options: { ...settings, log } });
  const others = missing.filter((log) => log !== topic.name);
  await forEachConcurrently(others, CONCURRENCY, create);
  if (!existing.has(topic.name)) await create(topic.name);
}

function inheritSettings(
  options: QueueOptions,
  first: QueueInfo | undefined,
): QueueOptions {
  if (first === undefined) return options;
  const { attemptsMax, retryMs, byKey } = first;
  const { start: _start, offset: _offset, ...settings } = options;
  return { attemptsMax, retryMs, byKey, ...settings };
}

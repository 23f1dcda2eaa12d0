/**
 * Finds out what the source does not show to a copy. Kafka omits the topics and groups that
 * a user may not describe without an error, but the listing of a broker's files has them all.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { LOG_DIR } from "../../../../net/protocol/kafka/log_dir.ts";
import { DESCRIBE_LOG_DIRS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { toKey } from "./source_groups.ts";
import type { Clusters, Problem } from "./types.ts";

/** An inventory of the source, from the log directories of its brokers. */
export interface SourceScope {
  /** The size of the largest replica of each partition, by `toKey`, where it is known. */
  readonly sizes: ReadonlyMap<string, number>;
  /** The notices about all that the copy cannot see. */
  readonly problems: readonly Problem[];
}

const MAY_HIDE =
  "It does not describe its brokers to this user, so it may hide topics and groups too. To rule that out, grant Describe on the cluster";
const HIDDEN =
  "The source hides it from this user, so it is not copied. Grant Describe, DescribeConfigs and Read on it";
const HIDES_OTHERS =
  "It hides other topics from this user, and with them the offsets that these groups may have there. Grant Describe on them before a group moves";
const IS_PROGLOG =
  "It is proglog. Kafka's protocol does not show its cursors, queues, job IDs, schedules and streams, nor topics whose names Kafka does not allow, so they are not copied; `proglog backup` has them";

/** Returns the problems of a copy without topics. It gives no verdict if some may be hidden. */
export function blockIfHidden(problems: readonly Problem[]): Problem[] {
  return problems.map((problem) => ({
    ...problem,
    isBlocking: [MAY_HIDE, HIDDEN].includes(problem.message),
  }));
}

/** Reads the scope. `isSelected` selects the hidden topics to report. */
export async function readScope(
  { source, signal }: Clusters,
  before: ClusterMetadata,
  isSelected: (topic: string) => boolean,
): Promise<SourceScope> {
  const sizes = new Map<string, number>();
  const stored = new Set<string>();
  const messages = new Set<string>();
  for (const brokerId of before.brokers.keys()) {
    const response = await source
      .send(DESCRIBE_LOG_DIRS, { topics: null }, { brokerId, signal })
      .catch((error) => {
        if (!isProglogError(error)) throw error;
        return error;
      });
    if (isProglogError(response) && isOutage(response)) {
      messages.add(
        `Broker ${brokerId} did not respond, so the copy cannot tell whether it has hidden topics: ${response.message}`,
      );
      continue;
    }
    // A denial also has no results.
    const results = isProglogError(response) ? [] : response.results;
    if (results.length === 0) messages.add(MAY_HIDE);
    if (results.some(({ logDir }) => logDir === LOG_DIR)) {
      messages.add(IS_PROGLOG);
    }
    for (
      const { name: topic, partitions } of results.flatMap((it) => it.topics)
    ) {
      stored.add(topic);
      for (const { partitionIndex: partition, sizeBytes } of partitions) {
        const key = toKey({ topic, partition });
        sizes.set(key, Math.max(sizes.get(key) ?? 0, sizeBytes));
      }
    }
  }
  // A topic that was created or deleted meanwhile is in one of the two.
  const after = await source.fetchMetadata(signal);
  const unseen = [...stored].sort().filter((name) =>
    !before.topics.has(name) && !after.topics.has(name)
  );
  const hidden = unseen.filter(isSelected);
  // Kafka's internal topics start with two underscores.
  if (unseen.some((name) => !isSelected(name) && !name.startsWith("__"))) {
    messages.add(HIDES_OTHERS);
  }
  const toNotice = (kind: Problem["kind"], name: string, message: string) => (
    { kind, name, message, isBlocking: false }
  );
  const problems = [
    ...[...messages].map((message) => toNotice("source", "", message)),
    ...hidden.map((name) => toNotice("topic", name, HIDDEN)),
  ];
  return { sizes, problems };
}

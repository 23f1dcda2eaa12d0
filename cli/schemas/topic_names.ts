/** Maps the names of logs to the topics that a registry knows. */
import { DEAD_LETTER_LOG_SUFFIX } from "../../core/cluster/queues/dead_letter_log.ts";
import { parsePartition } from "../../core/text/vocabulary.ts";

/**
 * Returns the topic from which a partition or a topic of dead letters has its records. The
 * name suffices, since the topic only selects a context.
 */
export function toSourceTopic(log: string): string {
  const isDead = log.endsWith(DEAD_LETTER_LOG_SUFFIX);
  const name = isDead ? log.slice(0, -DEAD_LETTER_LOG_SUFFIX.length) : log;
  return parsePartition(name).topic;
}

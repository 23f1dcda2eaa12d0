/** Finds the topic of a partition, and the log from which a dead-letter log gets its records. */
import type {
  Grant,
  GrantSet,
  NamePattern,
} from "../../../../core/cluster/access/types.ts";
import {
  DEAD_LETTER_LOG_SUFFIX,
  deadLetterLogName,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import { SHORT_NAME_BYTES_MAX } from "../../../../core/names.ts";
import type { GroupReplica } from "../../replica.ts";

/** The logs and topics of a cluster. */
export type Catalog = Pick<GroupReplica, "logs" | "topics">;

/** Returns the topic whose rules cover a log that has another name. */
export function findTopic(catalog: Catalog, log: string): string | undefined {
  if (!hasPartitionName(log)) return undefined;
  const id = catalog.logs.findId(log);
  if (id === undefined) return log.slice(0, log.lastIndexOf("/"));
  const found = catalog.topics.findByLog(id);
  return found?.partition ? found.topic.name : undefined;
}

/** Returns the grants that select an existing partition of a topic, but not the topic. */
export function listOnPartitions(
  { topics }: Catalog,
  grants: GrantSet,
  topic: string,
): Grant[] {
  const count = topics.find(topic)?.logIds.length ?? 0;
  if (count < 2) return [];
  return grants.listForPartitions(topic).filter(({ resource }) => {
    const first = Number(resource.name.slice(topic.length + 1));
    return first === 0 ? resource.isPrefix : first < count;
  });
}

/** Returns NAME for "NAME.dead", and undefined for any other name. */
export function findLetterSource(log: string): string | undefined {
  return log.endsWith(DEAD_LETTER_LOG_SUFFIX)
    ? log.slice(0, -DEAD_LETTER_LOG_SUFFIX.length)
    : undefined;
}

/** Returns what remains of a long name in that of its dead-letter log, if `log` is one. */
export function findShortenedSource(log: string): string | undefined {
  if (log.length !== SHORT_NAME_BYTES_MAX) return undefined;
  return /^(.+)-[0-9a-f]{8}\.dead$/.exec(log)?.[1];
}

/** Reports whether a pattern may select the source of a dead-letter log with a shortened name. */
export function maySelectSource(pattern: NamePattern, log: string): boolean {
  const start = findShortenedSource(log);
  if (start === undefined) return false;
  return pattern.name.startsWith(start) ||
    start.startsWith(`${pattern.name}/`) ||
    start.startsWith(deadLetterLogName(pattern.name));
}

const SLASH = 0x2f;
const ZERO = 0x30;
const NINE = 0x39;

/**
 * Reports whether a log is named like a partition after the first, "TOPIC/N". Only for such a
 * log does a permission depend on the replicated state.
 */
export function hasPartitionName(log: string): boolean {
  // Every append calls this, and a regular expression is several times slower.
  let at = log.length - 1;
  while (at > 0 && isDigit(log.charCodeAt(at))) at -= 1;
  return at > 0 && at < log.length - 1 && log.charCodeAt(at) === SLASH &&
    log.charCodeAt(at + 1) !== ZERO;
}

function isDigit(code: number): boolean {
  return code >= ZERO && code <= NINE;
}

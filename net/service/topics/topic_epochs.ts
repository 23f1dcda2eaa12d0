/**
 * The epoch of a topic, which tells it from earlier topics of the same name. Kafka
 * clients receive it as the leader epoch, and keep it with their position.
 *
 * Topic IDs cannot serve this purpose: a client that learns a new ID continues at its
 * old offset. One that learns a new epoch asks where the old one ended (KIP-320).
 */
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import { LOG_SETTINGS } from "../../../core/cluster/logs/setting_table.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";

/** The epoch of a client that knows none, and of topics below the feature level. */
export const NO_EPOCH = -1;
/**
 * The lowest epoch. Smaller ones are defaults of clients, or come from a Kafka
 * cluster with copied offsets. Clients store epochs, so the value is permanent.
 */
const EPOCH_MIN = 2 ** 30;

/**
 * Returns the epoch of the topic that contains a log. It needs a feature level,
 * because clients ignore the metadata of a node that reports a lower epoch.
 */
export function getTopicEpoch(
  { features, topics }: Pick<GroupReplica, "features" | "topics">,
  logId: LogId,
): number {
  if (features.level < FEATURES.topicEpochs.level) return NO_EPOCH;
  const firstLogId = topics.findByLog(logId)?.topic.logIds[0] ?? logId;
  return toEpoch(firstLogId);
}

function toEpoch(firstLogId: number): number {
  return EPOCH_MIN + firstLogId % EPOCH_MIN;
}

/**
 * Returns the epoch of the deleted topic from which a log was restored, and the offset up
 * to which both have the same records. Returns undefined for any other log.
 */
export function findPredecessor(
  { logs }: Pick<GroupReplica, "logs">,
  logId: LogId,
): { readonly epoch: number; readonly endOffset: number } | undefined {
  const label = logs.settings(logId)?.labels.get(
    LOG_SETTINGS.restoredFrom.label,
  );
  const match = /^(\d+) (\d+)$/.exec(label ?? "");
  if (match === null) return undefined;
  return { epoch: toEpoch(Number(match[1])), endOffset: Number(match[2]) };
}

/** Reports whether a client's epoch belongs to another topic than `topic`. */
export function isOtherEpoch(
  topic: { readonly epoch: number },
  clientEpoch: number = NO_EPOCH,
): boolean {
  const { epoch } = topic;
  return epoch !== NO_EPOCH && clientEpoch >= EPOCH_MIN &&
    clientEpoch !== epoch;
}

/** Returns the error for a position in an earlier topic of the same name. */
export function replacedTopicError(code: "fenced" | "not_found"): ProglogError {
  return new ProglogError(
    code,
    "The offset belongs to an earlier topic of this name",
  );
}

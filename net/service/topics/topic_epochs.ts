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

/** The origin of a log that `backup restore --topic` has created. */
export interface RestoreOrigin {
  /** The epoch of the deleted topic that the log continues, if it does. */
  readonly epoch: number | undefined;
  /** The offset after the last restored record. */
  readonly endOffset: number;
}

/** Returns the origin of a restored log, or undefined for any other log. */
export function findOrigin(
  { logs }: Pick<GroupReplica, "logs">,
  logId: LogId,
): RestoreOrigin | undefined {
  const label = logs.settings(logId)?.labels.get(
    LOG_SETTINGS.restoredFrom.label,
  );
  return parseOrigin(label);
}

/** Parses the label that a restore sets. Returns undefined if it is absent or malformed. */
export function parseOrigin(
  label: string | undefined,
): RestoreOrigin | undefined {
  const [, id, end] = /^(\d+|-) (\d+)$/.exec(label ?? "") ?? [];
  if (end === undefined) return undefined;
  return {
    epoch: id === "-" ? undefined : toEpoch(Number(id)),
    endOffset: Number(end),
  };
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

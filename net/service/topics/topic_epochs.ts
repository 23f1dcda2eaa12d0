/**
 * The epoch of a topic, which tells it from earlier topics of the same name. Kafka
 * clients receive it as the leader epoch, and keep it with their position.
 *
 * Topic IDs cannot serve this purpose: a client that learns a new ID continues at its
 * old offset. One that learns a new epoch asks where the old one ended (KIP-320).
 */
import {
  ORIGIN_LABEL,
  parseOrigin,
  type RestoreOrigin,
} from "../../../core/cluster/logs/restore_origin.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";

/** The epoch of a client that knows none. */
export const NO_EPOCH = -1;
/**
 * The lowest epoch. Smaller ones are defaults of clients, or come from a Kafka
 * cluster with copied offsets. Clients store epochs, so the value is permanent.
 */
const EPOCH_MIN = 2 ** 30;

/** Returns the epoch of the topic that contains a log. */
export function getTopicEpoch(
  { topics }: Pick<GroupReplica, "topics">,
  logId: LogId,
): number {
  const firstLogId = topics.findByLog(logId)?.topic.logIds[0] ?? logId;
  return toEpoch(firstLogId);
}

function toEpoch(firstLogId: number): number {
  return EPOCH_MIN + firstLogId % EPOCH_MIN;
}

/** Returns the origin of a restored log, or undefined for any other log. */
export function findOrigin(
  { logs }: Pick<GroupReplica, "logs">,
  logId: LogId,
): RestoreOrigin | undefined {
  return parseOrigin(logs.settings(logId)?.labels.get(ORIGIN_LABEL));
}

/** Returns the end of the records that a log has from the topic of an epoch, or 0. */
export function findRestoredEnd(
  replica: Pick<GroupReplica, "logs">,
  logId: LogId,
  epoch: number,
): number {
  const { ancestors = [] } = findOrigin(replica, logId) ?? {};
  return ancestors.find(({ firstLogId }) => toEpoch(firstLogId) === epoch)
    ?.endOffset ?? 0;
}

/** Reports whether a client's epoch belongs to another topic than `topic`. */
export function isOtherEpoch(
  topic: { readonly epoch: number },
  clientEpoch: number = NO_EPOCH,
): boolean {
  return clientEpoch >= EPOCH_MIN && clientEpoch !== topic.epoch;
}

/** Returns the error for a position in an earlier topic of the same name. */
export function replacedTopicError(code: "fenced" | "not_found"): ProglogError {
  return new ProglogError(
    code,
    "The offset belongs to an earlier topic of this name",
  );
}

/**
 * Decides which member epochs a group of the consumer protocol accepts. An epoch is a
 * fencing token: it keeps a former owner of a partition from committing its offset.
 */
import type { CommitScope, GroupError, MemberClaim } from "../types.ts";
import type { Consumer, ConsumerGroup } from "./group.ts";
import { isClassic, listHeld } from "./member_record.ts";
import { createOwnershipTest } from "./partitions.ts";
import type { HeartbeatRequest } from "./types.ts";

/**
 * Returns the reason why a client may not commit offsets, if any. A commit can race
 * with a heartbeat, so an earlier epoch is valid for the partitions that the member
 * has held since then (KIP-1251).
 */
export function checkCommit(
  group: ConsumerGroup,
  { memberId, generationId: epoch }: MemberClaim,
  { offsets = [], hasMemberEpoch = true }: CommitScope,
): GroupError | undefined {
  // A client that is not a member commits with the epoch -1.
  if (epoch < 0 && group.size === 0) return undefined;
  const member = group.get(memberId);
  if (member === undefined) return "unknown_member";
  if (!hasMemberEpoch && !isClassic(member)) return "unsupported_version";
  const isCurrent = epoch === member.progress.epoch;
  // Until its next SyncGroup, a classic member's epoch may span a change of owner.
  const isRebalancing = isClassic(member) &&
    (epoch < group.epoch || member.rebalanceEndsAtMs !== Infinity);
  if (isCurrent && !isRebalancing) return undefined;
  // A partition has the epoch in which the member received it. If the member lost it
  // and got it back, a commit from before the loss is therefore rejected.
  const held = new Set(
    listHeld(member.progress).filter((each) => each.epoch <= epoch)
      .map(({ topic, index }) => `${index} ${topic}`),
  );
  const isValid = epoch <= member.progress.epoch &&
    offsets.every(({ topic, partition }) => held.has(`${partition} ${topic}`));
  if (isValid) return undefined;
  return isCurrent ? "rebalance_in_progress" : getEpochError(member);
}

/** Returns the reason why a member may not fetch offsets, if any. */
export function checkFetch(
  group: ConsumerGroup,
  { memberId, generationId: epoch }: MemberClaim,
): GroupError | undefined {
  const member = group.get(memberId);
  if (member === undefined) return "unknown_member";
  return isLatestEpoch(member, epoch) ? undefined : getEpochError(member);
}

/** Reports whether `epoch` is the latest epoch that a member can know. */
export function isLatestEpoch(
  { progress, isEpochSent }: Consumer,
  epoch: number,
): boolean {
  return epoch === progress.epoch ||
    (!isEpochSent && epoch === progress.previousEpoch);
}

/** Reports whether a member has its previous epoch, and consumes only what it holds. */
export function hasMissedResponse(
  { progress }: Consumer,
  { memberEpoch, owned }: HeartbeatRequest,
): boolean {
  if (memberEpoch !== progress.previousEpoch || owned === undefined) {
    return false;
  }
  const ownedCount = owned.reduce(
    (sum, { partitions }) => sum + partitions.length,
    0,
  );
  return listHeld(progress).filter(createOwnershipTest(owned)).length ===
    ownedCount;
}

function getEpochError(member: Consumer): GroupError {
  return isClassic(member) ? "illegal_generation" : "stale_member_epoch";
}

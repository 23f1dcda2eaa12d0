/**
 * Converts a live group between the classic and the consumer protocol. Members keep
 * their IDs and partitions, and a generation ID becomes a member epoch or the reverse.
 */
import type { Generation } from "../../cluster/groups/consumer_group_types.ts";
import { isLogName } from "../../names.ts";
import {
  type ClassicSubscription,
  CONSUMER_PROTOCOL,
  decodeAssignment,
  decodeAssignmentUserData,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
} from "../consumer_protocol.ts";
import type { GroupMachine } from "../group_machine.ts";
import type { MemberSettings } from "../members.ts";
import type { Rejected } from "../types.ts";
import type { InitialGroup } from "./group.ts";
import {
  type ConsumerSettings,
  isClassic,
  listHeld,
  type MemberRecord,
  NO_SETTINGS,
  sortNames,
  toStoredMember,
} from "./member_record.ts";
import {
  groupByTopic,
  resolvePartitions,
  subtract,
  toPartitionSet,
} from "./partitions.ts";
import type { TopicFinder } from "./types.ts";

/** Returns a classic group in the form of the consumer protocol, or why it has none. */
export function upgradeGroup(
  { generationId: epoch, protocolType, members }: GroupMachine["membership"],
  findTopic: TopicFinder,
): InitialGroup | Rejected {
  const records: MemberRecord[] = [];
  for (const { id, instanceId, settings, assignment, join } of members) {
    const parsed = parseClassicSettings(settings);
    if (protocolType !== CONSUMER_PROTOCOL || parsed === undefined) {
      return rejectUpgrade("its members are not consumers");
    }
    if (decodeAssignmentUserData(assignment)?.length !== 0) {
      return rejectUpgrade("its assignor sends user data to the members");
    }
    const target = resolvePartitions(decodeAssignment(assignment), findTopic);
    // A cooperative member may still be consuming what it owned at its last join.
    const owned = resolvePartitions(parsed.owned, findTopic);
    // A new member may not know its ID yet. It is added when it repeats its join.
    if (join !== undefined && target.size + owned.size === 0) continue;
    const assigned = toPartitionSet(
      Array.from(target.values(), (each) => ({ ...each, epoch })),
    );
    const revoking = toPartitionSet(subtract(owned, target));
    records.push({
      id,
      instanceId,
      settings: parsed.settings,
      progress: { epoch, previousEpoch: epoch, assigned, revoking, target },
    });
  }
  return { epoch, members: records, isStored: false };
}

/**
 * Returns a classic generation that starts with a rebalance. Returns undefined unless
 * all members are classic and have the same epoch, because a member with another
 * generation ID could not commit its offsets.
 */
export function downgradeGroup(
  members: readonly MemberRecord[],
): Generation | undefined {
  const [first] = members;
  if (first === undefined || !members.every(isClassic)) return undefined;
  const id = first.progress.epoch;
  if (members.some(({ progress }) => progress.epoch !== id)) return undefined;
  const protocolName = findCommonProtocol(first.settings, members);
  if (protocolName === undefined) return undefined;
  return {
    id,
    protocolType: CONSUMER_PROTOCOL,
    protocolName,
    leaderId: "",
    members: members.map((member) => {
      const { settings, progress } = member;
      const owned = groupByTopic(listHeld(progress));
      return toStoredMember(member, {
        metadata: encodeSubscription({ topics: settings.topicNames, owned }),
        assignment: encodeAssignment(groupByTopic(progress.assigned.values())),
      });
    }),
  };
}

/** Reads the join of a classic member. Returns undefined if it has no valid subscription. */
export function parseClassicSettings(
  { protocols, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs }:
    MemberSettings,
):
  | { settings: ConsumerSettings; owned: ClassicSubscription["owned"] }
  | undefined {
  const subscription = protocols[0] &&
    decodeSubscription(protocols[0].metadata);
  if (subscription === undefined) return undefined;
  const topics = sortNames(subscription.topics.filter(isLogName));
  const settings = {
    ...NO_SETTINGS,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    topics,
    topicNames: topics,
    protocolNames: protocols.map(({ name }) => name),
  };
  return { settings, owned: subscription.owned };
}

/** Returns the first of a member's protocols that all classic `members` support. */
export function findCommonProtocol(
  { protocolNames }: ConsumerSettings,
  members: readonly MemberRecord[],
): string | undefined {
  const classic = members.filter(isClassic);
  return protocolNames.find((name) =>
    classic.every(({ settings }) => settings.protocolNames.includes(name))
  );
}

function rejectUpgrade(reason: string): Rejected {
  const message =
    `Cannot convert the group to the consumer protocol: ${reason}`;
  return { ok: false, error: "group_not_found", message };
}

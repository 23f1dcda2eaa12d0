/**
 * Measures a group of the consumer protocol, so that each of its changes fits into
 * one stored generation. A change that cannot be stored would block all later ones.
 */
import { GENERATION_BYTES_MAX } from "../../limits.ts";
import { MEMBER_OVERHEAD_BYTES } from "../limits.ts";
import {
  type ConsumerSettings,
  equalNames,
  type MemberRecord,
} from "./member_record.ts";

/** The part of a generation that new topics and partitions leave free for new members. */
const JOIN_RESERVE_BYTES = 64 * 1024;

/** The size that is charged for each string in addition to its characters. */
const STRING_OVERHEAD_BYTES = 2;
/** The approximate stored size of each topic and partition that a member has. */
const STORED_TOPIC_BYTES = 20;
const STORED_PARTITION_BYTES = 12;
/** A topic's name is stored in the classic assignment, the assigned set and the target. */
const STORED_NAME_COUNT = 3;

type Names = Pick<ConsumerSettings, "topicNames" | "topics">;

/** The topic lists of a subscription. Members with equal lists share one object. */
export interface TopicLists extends Names {
  readonly sizeBytes: number;
}

/** The size of a member without its partitions. */
export interface MemberSize {
  /** The size without `lists`. */
  readonly ownBytes: number;
  readonly lists: TopicLists;
}

/** Measures a member. It reuses the lists of one of the `others` if they are equal. */
export function measureMember(
  { id, instanceId = "", settings }: Omit<MemberRecord, "progress">,
  others: Iterable<MemberSize>,
): MemberSize {
  const { clientId, rackId = "", topicRegex, protocolNames } = settings;
  const ownBytes = MEMBER_OVERHEAD_BYTES + stringsBytes(protocolNames) +
    stringsBytes([id, instanceId, clientId, rackId, topicRegex]);
  return { ownBytes, lists: internLists(settings, others) };
}

function internLists(
  { topicNames, topics }: Names,
  others: Iterable<MemberSize>,
): TopicLists {
  const compared = new Set<TopicLists>();
  for (const { lists } of others) {
    if (compared.has(lists)) continue;
    compared.add(lists);
    const isEqual = equalNames(lists.topics, topics) &&
      equalNames(lists.topicNames, topicNames);
    if (isEqual) return lists;
  }
  const sizeBytes = stringsBytes(topics) +
    (equalNames(topicNames, topics) ? 0 : stringsBytes(topicNames));
  return { topicNames, topics, sizeBytes };
}

/** Returns the total size of members. With `sharesLists`, equal lists count once. */
export function sumSizes(
  members: Iterable<MemberSize>,
  { sharesLists }: { readonly sharesLists: boolean },
): number {
  const counted = new Set<TopicLists>();
  let bytes = 0;
  for (const { ownBytes, lists } of members) {
    bytes += ownBytes + (counted.has(lists) ? 0 : lists.sizeBytes);
    if (sharesLists) counted.add(lists);
  }
  return bytes;
}

/** Returns the approximate stored size of one member's partitions of a topic. */
export function assignmentBytes(topic: string, partitionCount: number): number {
  return STORED_TOPIC_BYTES + STORED_NAME_COUNT * topic.length +
    STORED_PARTITION_BYTES * partitionCount;
}

/** Reports whether a generation of this size has room for new members. */
export function leavesReserve(bytes: number): boolean {
  return bytes + JOIN_RESERVE_BYTES <= GENERATION_BYTES_MAX;
}

/** Returns settings without the topics and names that `allowed` lacks. */
export function narrowSettings(
  settings: ConsumerSettings,
  allowed: Names,
): ConsumerSettings {
  const intersect = (names: readonly string[], others: readonly string[]) => {
    const set = new Set(others);
    return names.filter((name) => set.has(name));
  };
  return {
    ...settings,
    topicNames: intersect(settings.topicNames, allowed.topicNames),
    topics: intersect(settings.topics, allowed.topics),
  };
}

function stringsBytes(strings: readonly string[]): number {
  return strings.reduce(
    (sum, text) => sum + text.length + STRING_OVERHEAD_BYTES,
    0,
  );
}

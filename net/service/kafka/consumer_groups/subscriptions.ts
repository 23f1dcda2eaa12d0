/** Resolves the subscription of a heartbeat to the topics that its caller may consume. */
import {
  type HeartbeatRequest,
  JOIN_EPOCH,
  type RefreshedTopics,
  type Subscription,
} from "../../../../core/kafka/consumer/types.ts";
import {
  equalNames,
  sortNames,
} from "../../../../core/kafka/consumer/member_record.ts";
import type { Rejected } from "../../../../core/kafka/types.ts";
import { isLogName } from "../../../../core/names.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Caller } from "../../types.ts";
import { type MatchResult, mayConsume } from "./pattern_matches.ts";
import { isDenial } from "../../access/guard.ts";

/** The time after which a heartbeat stops resolving the subscriptions of other members. */
const REFRESH_MAX_MS = 1_000;

/** A heartbeat as a client sends it. */
export type ClientHeartbeat =
  & Omit<HeartbeatRequest, "subject" | "clientHost" | "topics" | "refreshed">
  & { readonly groupId: string };

/**
 * Returns the `topics` of a heartbeat. A request that names a forbidden topic is
 * rejected. A topic that matches the pattern, or whose permission was revoked since
 * the member named it, is omitted instead.
 */
export async function resolveSubscription(
  raftGroup: RaftGroup,
  caller: Caller,
  request: ClientHeartbeat,
): Promise<Pick<HeartbeatRequest, "topics" | "refreshed"> | Rejected> {
  if (request.memberEpoch < JOIN_EPOCH) return {};
  const denial = authorizeTopics(raftGroup, caller, request.topicNames);
  if (denial !== undefined) return denial;
  const known = request.memberEpoch === JOIN_EPOCH
    ? undefined
    : raftGroup.coordinator.getSettings(request.groupId, request.memberId);
  const topicNames = sortNames(request.topicNames ?? known?.topicNames ?? []);
  const topicRegex = request.topicRegex ?? known?.topicRegex ?? "";
  const result = await findTopics(raftGroup, caller, {
    topicNames,
    topicRegex,
  });
  if (result.kind === "invalid") {
    const message = `Invalid regular expression: ${result.reason}`;
    return { ok: false, error: "invalid_regex", message };
  }
  const isUnchanged = topicRegex === known?.topicRegex &&
    equalNames(topicNames, known.topicNames);
  if (result.kind === "pending") {
    // A new leader has not scanned the topics yet, and must not revoke them.
    return isUnchanged
      ? { topics: known.topics }
      : { ok: false, error: "coordinator_loading" };
  }
  const { topics } = result;
  if (!isUnchanged || equalNames(topics, known.topics)) return { topics };
  return { topics, refreshed: await refreshGroup(raftGroup, request.groupId) };
}

/** Returns the rejection of a heartbeat that names a forbidden topic, if it does. */
export function authorizeTopics(
  raftGroup: RaftGroup,
  caller: Caller,
  topicNames: readonly string[] = [],
): Rejected | undefined {
  try {
    for (const name of topicNames) {
      raftGroup.guard.authorize(caller, name, "describe-offsets");
    }
  } catch (cause) {
    if (!isDenial(cause)) throw cause;
    return { ok: false, error: "topic_denied", cause };
  }
  return undefined;
}

/**
 * Resolves the subscriptions of all members. Otherwise the first member to notice a
 * new topic would get all its partitions, and lose its own in exchange. Members that
 * are not reached in time notice the change with their next heartbeat.
 */
async function refreshGroup(
  raftGroup: RaftGroup,
  groupId: string,
): Promise<RefreshedTopics> {
  const { coordinator, clock, timeSlicer } = raftGroup;
  const endsAtMs = clock.monotonicMs() + REFRESH_MAX_MS;
  const refreshed = new Map<Subscription, readonly string[]>();
  for (const settings of coordinator.listSettings(groupId)) {
    await timeSlicer.yieldIfDue();
    if (clock.monotonicMs() > endsAtMs) break;
    const member: Caller = {
      subject: settings.subject || undefined,
      role: "client",
      address: settings.clientHost,
    };
    const result = await findTopics(raftGroup, member, settings);
    if (result.kind === "matched") refreshed.set(settings, result.topics);
  }
  return refreshed;
}

/** Returns the sorted names that a subscription selects and that a caller may consume. */
async function findTopics(
  raftGroup: RaftGroup,
  caller: Caller,
  { topicNames, topicRegex }: Subscription,
): Promise<MatchResult> {
  const named = topicNames.filter((name) =>
    isLogName(name) && mayConsume(raftGroup, caller, name)
  );
  if (topicRegex === "") return { kind: "matched", topics: named };
  const result = await raftGroup.patternMatches.find(caller, topicRegex);
  if (result.kind !== "matched" || named.length === 0) return result;
  return { kind: "matched", topics: sortNames([...named, ...result.topics]) };
}

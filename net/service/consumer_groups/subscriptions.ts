/** Resolves the subscription of a heartbeat to the topics that its caller may consume. */
import { isProglogError } from "../../../core/errors.ts";
import {
  type HeartbeatRequest,
  JOIN_EPOCH,
} from "../../../core/kafka/consumer/types.ts";
import type { Rejected } from "../../../core/kafka/types.ts";
import { isLogName } from "../../../core/names.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { Caller } from "../types.ts";
import { mayConsume } from "./pattern_matches.ts";

/** A heartbeat as a client sends it. */
export type ClientHeartbeat =
  & Omit<HeartbeatRequest, "subject" | "clientHost" | "topics">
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
): Promise<readonly string[] | Rejected> {
  if (request.memberEpoch < JOIN_EPOCH) return [];
  try {
    for (const name of request.topicNames ?? []) {
      raftGroup.guard.authorize(caller, name, "consume");
    }
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    return { ok: false, error: "topic_denied", cause };
  }
  const known = request.memberEpoch === JOIN_EPOCH
    ? undefined
    : raftGroup.coordinator.getSettings(request.groupId, request.memberId);
  const named = (request.topicNames ?? known?.topicNames ?? [])
    .filter((name) => isLogName(name) && mayConsume(raftGroup, caller, name));
  const regex = request.topicRegex ?? known?.topicRegex ?? "";
  if (regex === "") return named;
  const result = await raftGroup.patternMatches.find(caller, regex);
  switch (result.kind) {
    case "matched":
      return named.length === 0 ? result.topics : [...named, ...result.topics];
    case "invalid":
      return {
        ok: false,
        error: "invalid_regex",
        message: `Invalid regular expression: ${result.reason}`,
      };
    case "pending":
      // A new leader has not scanned the topics yet, and must not revoke them.
      return regex === known?.topicRegex
        ? known.topics
        : { ok: false, error: "coordinator_loading" };
  }
}

/**
 * Encodes and merges Serf's part of a push/pull (a full state exchange with a
 * peer): its Lamport clocks, join and leave intents, and recent user events.
 */
import {
  decodeSerfState,
  encodeSerfState,
  type SerfState,
} from "../wire/serf_messages.ts";
import { checkLamportTime, emitNotice, type SerfContext } from "./context.ts";
import { applyJoinIntent, applyLeaveIntent } from "./serf_members.ts";
import { mergeRecentEvents } from "./user_events.ts";

/** Encodes the local Serf state for a push/pull. */
export function encodeLocalSerfState(context: SerfContext): Uint8Array {
  const statusTimes = new Map<string, number>();
  const leftMembers: string[] = [];
  for (const member of context.members.values()) {
    statusTimes.set(member.name, member.statusLamportTime);
    if (member.status === "left") leftMembers.push(member.name);
  }
  return encodeSerfState({
    lamportTime: context.memberClock.time,
    statusTimes,
    leftMembers,
    eventTime: context.eventClock.time,
    events: context.recentEvents.groupByTime(),
    queryTime: context.queryClock.time,
  });
}

/**
 * Merges a peer's Serf state. `isOurJoin` is true if this node is joining
 * through that peer.
 */
export function mergeRemoteSerfState(
  context: SerfContext,
  bytes: Uint8Array,
  options: { isOurJoin: boolean },
): void {
  const remote = decodeSerfState(bytes);
  if (remote === undefined) {
    emitNotice(context, "Rejected the Serf state of a peer: it is malformed");
    return;
  }
  const { lamportTime, eventTime, queryTime } = remote;
  const times = [lamportTime, eventTime, queryTime];
  if (!times.every((time) => checkLamportTime(context, time))) return;
  // A clock holds the next unused time, so the last time used is one less.
  context.memberClock.witness(Math.max(0, remote.lamportTime - 1));
  context.eventClock.witness(Math.max(0, remote.eventTime - 1));
  context.queryClock.witness(Math.max(0, remote.queryTime - 1));
  mergeIntents(context, remote);
  // A joining node does not replay events from before it joined.
  if (options.isOurJoin && remote.eventTime > context.minEventLamportTime) {
    context.minEventLamportTime = remote.eventTime;
  }
  mergeRecentEvents(context, remote.events);
}

/**
 * Merges a peer's intents. Leave intents are applied first, with a Lamport time
 * just after the member's last known status.
 */
function mergeIntents(context: SerfContext, remote: SerfState): void {
  const left = new Set(remote.leftMembers);
  for (const node of left) {
    const lamportTime = (remote.statusTimes.get(node) ?? 0) + 1;
    applyLeaveIntent(context, { lamportTime, node, isPrune: false });
  }
  for (const [node, lamportTime] of remote.statusTimes) {
    if (!left.has(node)) applyJoinIntent(context, { lamportTime, node });
  }
}

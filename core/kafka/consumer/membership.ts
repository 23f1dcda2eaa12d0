/** Admits the members of a group of the consumer protocol, and keeps their timeouts. */
import { MEMBERS_MAX, SESSION_TIMEOUT_MIN_MS } from "../limits.ts";
import type { GroupError, MemberIdentity } from "../types.ts";
import type { Consumer, ConsumerGroup } from "./group.ts";
import { type ConsumerSettings, isClassic } from "./member_record.ts";
import { type ConsumerTiming, STATIC_LEAVE_EPOCH } from "./types.ts";

/** A member and the settings that it requests. */
export interface Admission extends MemberIdentity {
  readonly settings: ConsumerSettings;
  /** The growth of the group that the coordinator allows. */
  readonly freeBytes: number;
}

/** Applies the settings of a member within the limits, and adds it if it is new. */
export function admitMember(
  group: ConsumerGroup,
  { memberId: id, instanceId, settings, freeBytes }: Admission,
): Consumer | GroupError {
  const known = group.get(id);
  if (
    known !== undefined && instanceId !== undefined &&
    instanceId !== known.instanceId
  ) {
    return "fenced_instance_id";
  }
  const previous = known ?? group.getStatic(instanceId);
  if (previous === undefined && group.size >= MEMBERS_MAX) {
    return "group_too_large";
  }
  const record = { id, instanceId: known?.instanceId ?? instanceId, settings };
  const fitted = group.fit(record, { previous, freeBytes });
  if (typeof fitted === "string") return fitted;
  const member = known === undefined || isSuspended(known)
    ? group.add({ memberId: id, instanceId: record.instanceId })
    : known;
  member.isNarrowed = fitted !== settings;
  group.configure(member, fitted);
  group.checkTopics(member);
  return member;
}

/** Reports whether a static member has stopped, and waits for its successor. */
export function isSuspended({ progress }: Consumer): boolean {
  return progress.epoch === STATIC_LEAVE_EPOCH;
}

/** Returns the time at which a member is removed. A waiting member cannot send heartbeats. */
export function getDeadlineMs(member: Consumer): number {
  return member.waitingCount > 0
    ? Infinity
    : Math.min(member.sessionEndsAtMs, member.rebalanceEndsAtMs);
}

/** Restarts the session timeout of a member. A classic member chooses its own. */
export function extendSession(
  member: Consumer,
  getTiming: () => ConsumerTiming,
  nowMs: number,
): void {
  const { sessionTimeoutMs } = isClassic(member)
    ? member.settings
    : getTiming();
  member.sessionEndsAtMs = nowMs + sessionTimeoutMs;
}

/** Starts the rebalance timeout of a member, unless it is running. */
export function startRebalanceTimeout(member: Consumer, nowMs: number): void {
  const timeoutMs = Math.max(
    member.settings.rebalanceTimeoutMs,
    SESSION_TIMEOUT_MIN_MS,
  );
  member.rebalanceEndsAtMs = Math.min(
    member.rebalanceEndsAtMs,
    nowMs + timeoutMs,
  );
}

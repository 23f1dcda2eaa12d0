/**
 * Defines the state shared by the modules of the Serf layer. The other modules
 * are functions over `SerfContext`, and serf.ts is their entry point.
 */
import type { Random } from "../../env.ts";
import type { BroadcastQueue } from "../broadcast_queue.ts";
import { lamportMax } from "../ceilings.ts";
import type { Swim } from "../swim.ts";
import type { Endpoint } from "../../address.ts";
import type { Query } from "../wire/serf_messages.ts";
import type { Tags } from "../wire/tags.ts";
import type {
  GossipEvent,
  MemberEvent,
  MemberStatus,
  MemberView,
} from "./events.ts";
import type { EventRing, RecentUserEvents } from "./event_ring.ts";
import type { LamportClock } from "./lamport.ts";

const NOTICE_WINDOW_MS = 1000;
const NOTICES_PER_WINDOW_MAX = 20;

/** The timing parameters of the Serf layer. */
export interface SerfTimings {
  /** Time for which a failed member is kept and reconnection is attempted. */
  readonly reconnectTimeoutMs: number;
  /** Time for which a member that has left is kept. */
  readonly tombstoneTimeoutMs: number;
  readonly reapIntervalMs: number;
  readonly reconnectIntervalMs: number;
  /**
   * Time for which an intent (a join or leave announcement) about an unknown
   * member is kept.
   */
  readonly recentIntentTimeoutMs: number;
  /**
   * Maximum time that a graceful leave waits for each of its broadcasts to be
   * sent.
   */
  readonly broadcastTimeoutMs: number;
  /** Time for which a node keeps responding after it has left. */
  readonly leavePropagateDelayMs: number;
}

/** The default timings. */
export const SERF_TIMINGS: SerfTimings = {
  reconnectTimeoutMs: 24 * 3600 * 1000,
  tombstoneTimeoutMs: 24 * 3600 * 1000,
  reapIntervalMs: 15_000,
  reconnectIntervalMs: 30_000,
  recentIntentTimeoutMs: 300_000,
  broadcastTimeoutMs: 5000,
  leavePropagateDelayMs: 1000,
};

/** A member as tracked by the Serf layer. */
export interface SerfMember {
  readonly name: string;
  address: Uint8Array;
  endpoint: Endpoint;
  tags: Tags;
  versions: Uint8Array;
  status: MemberStatus;
  sinceMs: number;
  /** The Lamport time of the latest intent about the member. */
  statusLamportTime: number;
}

/** The latest join or leave intent about a member that is not known yet. */
export interface RecentIntent {
  readonly kind: "join" | "leave";
  readonly lamportTime: number;
  readonly receivedAtMs: number;
}

/**
 * The phase of the local node's graceful leave. In "intent" it broadcasts
 * Serf's leave intent, in "dead" it broadcasts memberlist's dead message, and
 * in "propagating" it waits for both to spread. See `beginLeave` in serf.ts.
 */
export type LeavePhase =
  | { readonly kind: "none" }
  | { readonly kind: "intent"; readonly deadlineMs: number }
  | { readonly kind: "dead"; readonly deadlineMs: number }
  | { readonly kind: "propagating"; readonly deadlineMs: number }
  | { readonly kind: "done" };

/** The regular expression engine for the tag filters of queries. */
export interface TagMatcher {
  /** Searches a tag's `value` for `expression`. It must not throw. */
  match(filter: { expression: string; value: string }): TagMatch;
}

/** The result of a tag filter, or the reason why it was not evaluated. */
export type TagMatch =
  | { readonly ok: true; readonly isMatch: boolean }
  | { readonly ok: false; readonly reason: string };

/** The complete state of the Serf layer. */
export interface SerfContext {
  readonly name: string;
  readonly advertiseAddress: Uint8Array;
  readonly advertisePort: number;
  readonly identityTag: string | undefined;
  readonly timings: SerfTimings;
  readonly random: Random;
  readonly swim: Swim;
  readonly members: Map<string, SerfMember>;
  readonly recentIntents: Map<string, RecentIntent>;
  readonly intentQueue: BroadcastQueue;
  readonly queryQueue: BroadcastQueue;
  readonly eventQueue: BroadcastQueue;
  readonly memberClock: LamportClock;
  readonly eventClock: LamportClock;
  readonly queryClock: LamportClock;
  readonly eventRing: EventRing;
  readonly recentEvents: RecentUserEvents;
  readonly queryRing: EventRing;
  /**
   * The deadline of each local query that still accepts responses, by query ID.
   */
  readonly openQueries: Map<number, number>;
  /**
   * The time at which to remove each leaving member that is being pruned, by
   * name.
   */
  readonly pruneDeadlines: Map<string, number>;
  /** Queries with a tag filter that arrived before `tagMatcher` was set. */
  readonly deferredQueries: Omit<Query, "kind">[];
  tagMatcher: TagMatcher | undefined;
  tags: Tags;
  events: GossipEvent[];
  /**
   * The start of the current rate limit window, and the number of notices in
   * it.
   */
  readonly notices: { sinceMs: number; count: number };
  nowMs: number;
  /** The offset from `nowMs` to wall-clock time, measured at startup. */
  readonly wallOffsetMs: number;
  leave: LeavePhase;
  reapAtMs: number;
  reconnectAtMs: number;
  /**
   * User events with a lower Lamport time predate this node's join and are
   * ignored.
   */
  minEventLamportTime: number;
}

/** Returns the public view of a member. */
export function toMemberView(member: SerfMember): MemberView {
  const { name, tags, status, sinceMs } = member;
  return { name, ...member.endpoint, tags, status, sinceMs };
}

/** Queues a member event. */
export function emitMemberEvent(
  context: SerfContext,
  kind: MemberEvent["kind"],
  member: SerfMember,
): void {
  context.events.push({ kind, member: toMemberView(member) });
}

/**
 * Reports whether a received Lamport time is at most the highest plausible
 * value for the current time. Emits a notice if it is not.
 */
export function checkLamportTime(
  context: SerfContext,
  lamportTime: number,
): boolean {
  const { nowMs, wallOffsetMs } = context;
  if (lamportTime <= lamportMax(nowMs + wallOffsetMs)) return true;
  emitNotice(
    context,
    `Rejected an implausibly high Lamport time: ${lamportTime}`,
  );
  return false;
}

/**
 * Queues a notice, a diagnostic message for the log. Notices are rate limited,
 * so that bad packets cannot flood the log.
 */
export function emitNotice(context: SerfContext, text: string): void {
  const { notices, nowMs } = context;
  if (nowMs - notices.sinceMs >= NOTICE_WINDOW_MS) {
    const suppressed = notices.count - NOTICES_PER_WINDOW_MAX;
    if (suppressed > 0) {
      const text = `${suppressed} further notices were suppressed`;
      context.events.push({ kind: "notice", text });
    }
    notices.sinceMs = nowMs;
    notices.count = 0;
  }
  notices.count++;
  if (notices.count > NOTICES_PER_WINDOW_MAX) return;
  context.events.push({ kind: "notice", text });
}

/**
 * Implements the Serf protocol on top of `Swim`: membership with tags, user
 * events and queries. It is a deterministic state machine without I/O. Each
 * input carries the current time, `takeWork` returns the I/O to perform, and
 * `takeEvents` returns the resulting events.
 */
import { assert } from "../../assert.ts";
import { BroadcastQueue, type PacketBudget } from "../broadcast_queue.ts";
import { randomBelow } from "../random.ts";
import type { SwimConfig, SwimDelegate, Work } from "../swim_state.ts";
import { Swim, type SwimEnvironment } from "../swim.ts";
import type { Endpoint } from "../../address.ts";
import { decodeTags, encodeTags, type Tags } from "../wire/tags.ts";
import {
  emitNotice,
  type SerfContext,
  type SerfTimings,
  type TagMatcher,
  toMemberView,
} from "./context.ts";
import { EventRing, RecentUserEvents } from "./event_ring.ts";
import type { GossipEvent, MemberView, ReceivedQuery } from "./events.ts";
import { LamportClock } from "./lamport.ts";
import { beginLeave, leaveDeadlineMs, tickLeave } from "./leave.ts";
import {
  announceJoin,
  announceLeaveIntent,
  handleMemberGone,
  handleMemberJoin,
  handleMemberUpdate,
} from "./serf_members.ts";
import {
  type QueryRequest,
  respond,
  resumeDeferredQueries,
  sendQuery,
  tickQueries,
} from "./queries.ts";
import {
  encodeLocalSerfState,
  mergeRemoteSerfState,
} from "./state_exchange.ts";
import { receiveMessage } from "./receive.ts";
import { maintenanceDeadlineMs, tickMaintenance } from "./maintenance.ts";
import { type SendOutcome, sendUserEvent } from "./user_events.ts";

/** The configuration of a Serf node. */
export interface SerfConfig extends SwimConfig {
  readonly tags: Tags;
  readonly serfTimings: SerfTimings;
  /**
   * The tag that identifies a node independently of its address. With it, a
   * node that restarts at another address keeps its name immediately. Without
   * it, as in Serf, a name can move only after its owner has left or has been
   * dead for some time.
   */
  readonly identityTag?: string;
}

/** One node of a Serf cluster. */
export class Serf {
  readonly #context: SerfContext;
  readonly #swim: Swim;

  constructor(config: SerfConfig, environment: SwimEnvironment) {
    assert(
      encodeTags(config.tags) !== undefined,
      "The encoded tags exceed 512 bytes",
    );
    const delegate = this.#createDelegate();
    this.#swim = new Swim(config, { ...environment, delegate });
    this.#context = createContext(config, environment, this.#swim);
    this.#swim.start();
  }

  /** Runs all timers that are due. */
  tick(nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#swim.tick(nowMs);
    tickMaintenance(this.#context);
    tickQueries(this.#context);
    tickLeave(this.#context);
  }

  /**
   * Returns when `tick` should next be called. Any other input may change the
   * result.
   */
  nextDeadlineMs(): number {
    let deadlineMs = Math.min(
      this.#swim.nextDeadlineMs(),
      maintenanceDeadlineMs(this.#context),
      leaveDeadlineMs(this.#context),
    );
    for (const queryDeadlineMs of this.#context.openQueries.values()) {
      deadlineMs = Math.min(deadlineMs, queryDeadlineMs);
    }
    return deadlineMs;
  }

  /** Handles an incoming packet. */
  receive(from: Endpoint, packet: Uint8Array, nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#swim.receive(from, packet, nowMs);
  }

  /**
   * Registers an inbound stream and returns its ID, or undefined if the caller
   * must close it.
   */
  acceptStream(from: Endpoint, nowMs: number): number | undefined {
    this.#context.nowMs = nowMs;
    return this.#swim.acceptStream(from, nowMs);
  }

  /** Handles bytes received on a stream. */
  receiveStream(streamId: number, bytes: Uint8Array, nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#swim.receiveStream(streamId, bytes, nowMs);
  }

  /**
   * Handles the end of a stream. `reason` is "closed" if the peer closed it
   * cleanly.
   */
  endStream(streamId: number, reason: string, nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#swim.endStream(streamId, reason, nowMs);
  }

  /**
   * Starts to join the cluster through the node at `to`. A `join_attempt` event
   * reports the result.
   */
  join(to: Endpoint, nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#swim.startPushPull(to, { isJoin: true }, nowMs);
  }

  /** Exchanges state with a random live member at the next tick. */
  exchangeState(nowMs: number): void {
    this.#swim.advancePushPull(nowMs);
  }

  /** Starts a graceful leave. A `left` event reports its completion. */
  leave(nowMs: number): void {
    this.#context.nowMs = nowMs;
    beginLeave(this.#context);
  }

  /** Replaces the local tags. Fails if their encoding exceeds 512 bytes. */
  setTags(tags: Tags, nowMs: number): SendOutcome {
    if (encodeTags(tags) === undefined) {
      return { ok: false, reason: "too_large" };
    }
    this.#context.nowMs = nowMs;
    this.#context.tags = tags;
    this.#swim.updateMeta(nowMs);
    return { ok: true };
  }

  /**
   * Marks a failed member as left. With `isPrune`, it is also removed from the
   * member list.
   */
  forceLeave(node: string, options: { isPrune: boolean }, nowMs: number): void {
    this.#context.nowMs = nowMs;
    announceLeaveIntent(this.#context, { node, ...options });
  }

  /** Broadcasts a user event. Fails if it is too large. */
  userEvent(
    event: { name: string; payload: Uint8Array; canCoalesce: boolean },
    nowMs: number,
  ): SendOutcome {
    this.#context.nowMs = nowMs;
    return sendUserEvent(this.#context, event);
  }

  /** Broadcasts a query. Responses arrive as events with the returned ID. */
  query(
    request: QueryRequest,
    nowMs: number,
  ): SendOutcome & { readonly id: number } {
    this.#context.nowMs = nowMs;
    return sendQuery(this.#context, request);
  }

  /**
   * Responds to a query. Fails if the deadline has passed or the response is
   * too large.
   */
  respond(
    query: ReceivedQuery,
    payload: Uint8Array,
    nowMs: number,
  ): ReturnType<typeof respond> {
    this.#context.nowMs = nowMs;
    return respond(this.#context, query, payload);
  }

  /**
   * Whether queries are waiting for `setTagMatcher`. Tag filters are rare, so
   * the caller can postpone loading a matcher until this is true.
   */
  get needsTagMatcher(): boolean {
    return this.#context.deferredQueries.length > 0;
  }

  /** Sets the matcher for tag filters and processes the waiting queries. */
  setTagMatcher(matcher: TagMatcher, nowMs: number): void {
    this.#context.nowMs = nowMs;
    this.#context.tagMatcher = matcher;
    resumeDeferredQueries(this.#context);
  }

  /** Returns all members, sorted by name. */
  members(): MemberView[] {
    const views = [...this.#context.members.values()].map(toMemberView);
    return views.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /**
   * The local health score, from 0 (healthy) to 7 (almost no probes succeed).
   */
  get healthScore(): number {
    return this.#swim.healthScore;
  }

  /** Returns and clears the pending packets and stream operations. */
  takeWork(): Work {
    return this.#swim.takeWork();
  }

  /** Returns and clears the pending events. */
  takeEvents(): GossipEvent[] {
    const { events } = this.#context;
    this.#context.events = [];
    return events;
  }

  #createDelegate(): SwimDelegate {
    return {
      getMeta: () => encodeTags(this.#context.tags)!,
      isSameNode: (known, claimed) => {
        const identity = findIdentity(this.#context, known);
        return identity !== undefined &&
          identity === findIdentity(this.#context, claimed);
      },
      hasBroadcasts: () => hasBroadcasts(this.#context),
      takeBroadcasts: (budget) => takeBroadcasts(this.#context, budget),
      onMessage: (payload) => receiveMessage(this.#context, payload),
      getLocalState: () => encodeLocalSerfState(this.#context),
      mergeRemoteState: (bytes, options) =>
        mergeRemoteSerfState(this.#context, bytes, options),
      onJoin: (member) => handleMemberJoin(this.#context, member),
      onLeave: (member) => handleMemberGone(this.#context, member),
      onUpdate: (member) => handleMemberUpdate(this.#context, member),
      onConflict: ({ known, claimed, identity }) =>
        this.#context.events.push({
          kind: "name_conflict",
          name: known.name,
          isOurs: known.name === this.#context.name,
          known: known.endpoint,
          claimed,
          identity,
        }),
      onPushPullDone: ({ to, isJoin, failure }) => {
        if (!isJoin) return;
        if (failure === undefined) announceJoin(this.#context);
        this.#context.events.push({ kind: "join_attempt", to, failure });
      },
      onNotice: (text) => emitNotice(this.#context, text),
    };
  }
}

/** Returns the value of the identity tag in a member's metadata, if any. */
function findIdentity(
  { identityTag }: SerfContext,
  meta: Uint8Array,
): string | undefined {
  if (identityTag === undefined) return undefined;
  return decodeTags(meta)[identityTag] || undefined;
}

function createContext(
  config: SerfConfig,
  { random, nowMs, wallMs }: SwimEnvironment,
  swim: Swim,
): SerfContext {
  const { retransmitMultiplier } = config.timings;
  const { reapIntervalMs, reconnectIntervalMs } = config.serfTimings;
  return {
    name: config.name,
    advertiseAddress: config.advertiseAddress,
    advertisePort: config.advertisePort,
    identityTag: config.identityTag,
    timings: config.serfTimings,
    random,
    swim,
    members: new Map(),
    recentIntents: new Map(),
    intentQueue: new BroadcastQueue(retransmitMultiplier),
    queryQueue: new BroadcastQueue(retransmitMultiplier),
    eventQueue: new BroadcastQueue(retransmitMultiplier),
    memberClock: new LamportClock(),
    eventClock: new LamportClock(),
    queryClock: new LamportClock(),
    eventRing: new EventRing(),
    recentEvents: new RecentUserEvents(),
    queryRing: new EventRing(),
    openQueries: new Map(),
    pruneDeadlines: new Map(),
    deferredQueries: [],
    tagMatcher: undefined,
    tags: config.tags,
    events: [],
    notices: { sinceMs: nowMs, count: 0 },
    nowMs,
    wallOffsetMs: wallMs - nowMs,
    leave: { kind: "none" },
    reapAtMs: nowMs + reapIntervalMs,
    reconnectAtMs: nowMs + randomBelow(random, reconnectIntervalMs),
    minEventLamportTime: 0,
  };
}

/** Reports whether any of Serf's broadcast queues has a message. */
function hasBroadcasts(context: SerfContext): boolean {
  return broadcastQueues(context).some(({ size }) => size > 0);
}

/** Returns the broadcast queues in order of priority. */
function broadcastQueues(context: SerfContext): readonly BroadcastQueue[] {
  return [context.intentQueue, context.queryQueue, context.eventQueue];
}

function takeBroadcasts(
  context: SerfContext,
  budget: PacketBudget,
): Uint8Array[] {
  const taken: Uint8Array[] = [];
  let { limitBytes, countMax } = budget;
  const { overheadBytes } = budget;
  for (const queue of broadcastQueues(context)) {
    const limits = { overheadBytes, limitBytes, countMax };
    for (const bytes of queue.take(limits, context.members.size)) {
      limitBytes -= bytes.length + overheadBytes;
      countMax--;
      taken.push(bytes);
    }
  }
  return taken;
}

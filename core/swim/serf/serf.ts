/**
 * Implements the Serf protocol on top of `Swim`: membership with tags, user
 * events and queries. It is a deterministic state machine without I/O. Each
 * input carries the current time, `takeWork` returns the I/O to perform, and
 * `takeEvents` returns the resulting events.
 */
import { assert, unreachable } from "../../assert.ts";
import { BroadcastQueue, type PacketBudget } from "../broadcast_queue.ts";
import { pickRandom, randomBelow } from "../random.ts";
import type { SwimConfig, SwimDelegate, Work } from "../swim_state.ts";
import { Swim, type SwimEnvironment } from "../swim.ts";
import { type Endpoint, formatEndpoint } from "../../address.ts";
import { toEndpoint } from "../members.ts";
import { decodeSerfMessage, type Relay } from "../wire/serf_messages.ts";
import { decodeTags, encodeTags, type Tags } from "../wire/tags.ts";
import {
  emitNotice,
  type SerfContext,
  type SerfMember,
  type SerfTimings,
  type TagMatcher,
  toMemberView,
} from "./context.ts";
import { EventRing, RecentUserEvents } from "./event_ring.ts";
import type { GossipEvent, MemberView, ReceivedQuery } from "./events.ts";
import { LamportClock } from "./lamport.ts";
import {
  announceJoin,
  announceLeaveIntent,
  applyJoinIntent,
  applyLeaveIntent,
  broadcastJoin,
  broadcastLeave,
  handleMemberGone,
  handleMemberJoin,
  handleMemberUpdate,
  removeMember,
} from "./serf_members.ts";
import {
  applyQuery,
  applyQueryResponse,
  type QueryRequest,
  rebroadcastQuery,
  respond,
  resumeDeferredQueries,
  sendQuery,
  tickQueries,
} from "./queries.ts";
import {
  encodeLocalSerfState,
  mergeRemoteSerfState,
} from "./state_exchange.ts";
import {
  applyUserEvent,
  broadcastUserEvent,
  type SendOutcome,
  sendUserEvent,
} from "./user_events.ts";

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

/**
 * Starts a graceful leave, unless one has already started.
 *
 * A leave has three phases: broadcast Serf's leave intent, broadcast memberlist's
 * "dead" message, and keep responding briefly while these propagate. A broadcast
 * phase ends when its message has been fully transmitted or its deadline passes.
 */
function beginLeave(context: SerfContext): void {
  if (context.leave.kind !== "none") return;
  const deadlineMs = context.nowMs + context.timings.broadcastTimeoutMs;
  context.leave = { kind: "intent", deadlineMs };
  announceLeaveIntent(context, { node: context.name, isPrune: false });
}

/** Advances the leave to its next phase if the current one is complete. */
function tickLeave(context: SerfContext): void {
  const { leave, nowMs, timings, swim, name } = context;
  const hasNoPeers = !hasLivePeers(context);
  if (leave.kind === "intent") {
    const isBroadcastComplete = !context.intentQueue.has(name);
    if (!isBroadcastComplete && !hasNoPeers && leave.deadlineMs > nowMs) return;
    swim.leave(nowMs);
    const deadlineMs = nowMs + timings.broadcastTimeoutMs;
    context.leave = { kind: "dead", deadlineMs };
  } else if (leave.kind === "dead") {
    const isBroadcastComplete = !swim.hasQueuedBroadcast(name);
    if (!isBroadcastComplete && !hasNoPeers && leave.deadlineMs > nowMs) return;
    const delayMs = hasNoPeers ? 0 : timings.leavePropagateDelayMs;
    context.leave = { kind: "propagating", deadlineMs: nowMs + delayMs };
  } else if (leave.kind === "propagating") {
    if (leave.deadlineMs > nowMs) return;
    context.leave = { kind: "done" };
    context.events.push({ kind: "left" });
  }
}

/**
 * Returns the deadline of the current phase. A broadcast phase ends earlier if
 * a gossip round completes its broadcast.
 */
function leaveDeadlineMs(context: SerfContext): number {
  const { leave } = context;
  if (leave.kind === "none" || leave.kind === "done") {
    return Number.POSITIVE_INFINITY;
  }
  if (leave.kind === "propagating" || hasLivePeers(context)) {
    return leave.deadlineMs;
  }
  return context.nowMs;
}

function hasLivePeers(context: SerfContext): boolean {
  for (const member of context.members.values()) {
    if (member.name !== context.name && member.status === "alive") return true;
  }
  return false;
}

/**
 * Runs the reaping, reconnection and pruning that are due. It reaps members that
 * have been gone for too long, and tries to reconnect to failed members so that a
 * cluster recovers from a network partition.
 */
function tickMaintenance(context: SerfContext): void {
  if (context.reapAtMs <= context.nowMs) {
    context.reapAtMs = context.nowMs + context.timings.reapIntervalMs;
    reap(context);
  }
  if (context.reconnectAtMs <= context.nowMs) {
    context.reconnectAtMs = context.nowMs + context.timings.reconnectIntervalMs;
    reconnect(context);
  }
  for (const [name, pruneAtMs] of context.pruneDeadlines) {
    if (pruneAtMs > context.nowMs) continue;
    context.pruneDeadlines.delete(name);
    const member = context.members.get(name);
    if (member !== undefined && isGone(member)) removeMember(context, member);
  }
}

/** Returns when `tickMaintenance` next has work to do. */
function maintenanceDeadlineMs(context: SerfContext): number {
  let deadlineMs = Math.min(context.reapAtMs, context.reconnectAtMs);
  for (const pruneAtMs of context.pruneDeadlines.values()) {
    deadlineMs = Math.min(deadlineMs, pruneAtMs);
  }
  return deadlineMs;
}

function reap(context: SerfContext): void {
  const { timings, nowMs, recentIntents } = context;
  for (const member of context.members.values()) {
    if (!isGone(member) || member.name === context.name) continue;
    const timeoutMs = member.status === "failed"
      ? timings.reconnectTimeoutMs
      : timings.tombstoneTimeoutMs;
    if (nowMs - member.sinceMs > timeoutMs) removeMember(context, member);
  }
  for (const [name, intent] of recentIntents) {
    if (nowMs - intent.receivedAtMs > timings.recentIntentTimeoutMs) {
      recentIntents.delete(name);
    }
  }
}

/**
 * Tries to reconnect to one random failed member. The probability rises with
 * the share of failed members, since many failures suggest a partition.
 */
function reconnect(context: SerfContext): void {
  const members = [...context.members.values()];
  const failed = members.filter(({ status }) => status === "failed");
  const activeCount = members.filter((member) => !isGone(member)).length;
  const probability = failed.length / Math.max(1, activeCount);
  const draw = randomBelow(context.random, 1_000_000) / 1_000_000;
  if (draw >= probability || context.leave.kind !== "none") return;
  const [member] = pickRandom(context.random, failed, {
    count: 1,
    predicate: () => true,
  });
  if (member === undefined) return;
  emitNotice(context, `Trying to reconnect to failed member ${member.name}`);
  context.swim.startPushPull(member.endpoint, { isJoin: false }, context.nowMs);
}

function isGone(member: SerfMember): boolean {
  return member.status === "failed" || member.status === "left";
}

/**
 * Decodes and handles one Serf message, and rebroadcasts it if it is new. An
 * invalid message is dropped with a notice.
 */
function receiveMessage(
  context: SerfContext,
  payload: Uint8Array,
): void {
  const message = decodeSerfMessage(payload);
  if (message === undefined) {
    return emitNotice(context, `Dropped a Serf message of type ${payload[0]}`);
  }
  switch (message.kind) {
    case "join":
      if (applyJoinIntent(context, message) === "rebroadcast") {
        broadcastJoin(context, message);
      }
      return;
    case "leave":
      if (applyLeaveIntent(context, message) === "rebroadcast") {
        broadcastLeave(context, message);
      }
      return;
    case "user_event":
      if (applyUserEvent(context, message) === "rebroadcast") {
        broadcastUserEvent(context, message);
      }
      return;
    case "query":
      if (applyQuery(context, message) === "rebroadcast") {
        rebroadcastQuery(context, message);
      }
      return;
    case "query_response":
      return applyQueryResponse(context, message);
    case "relay":
      return forwardRelay(context, message);
    default:
      return unreachable(message);
  }
}

/**
 * Forwards a relayed message, but only to a member, so that the node is not an
 * open relay.
 */
function forwardRelay(context: SerfContext, relay: Relay): void {
  const to = toEndpoint(relay.address, relay.port);
  if (to === undefined) return;
  const address = formatEndpoint(to);
  for (const member of context.members.values()) {
    if (formatEndpoint(member.endpoint) !== address) continue;
    context.swim.sendUserMessage(to, relay.message, context.nowMs);
    return;
  }
}

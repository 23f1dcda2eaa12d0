/**
 * Implements Serf queries. A query is gossiped to all members, which respond
 * directly to its originator. Internal queries (`_serf_...`) are handled by the
 * node, and all others are passed to the application as events.
 */
import { assert } from "../../assert.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  DEFERRED_QUERIES_MAX,
  QUERY_BYTES_MAX,
  QUERY_RESPONSE_BYTES_MAX,
} from "../swim_limits.ts";
import { toEndpoint } from "../members.ts";
import { pickRandom } from "../random.ts";
import { LOCAL_VERSIONS } from "../swim_timings.ts";
import { parseIp } from "../wire/ip.ts";
import { struct, text } from "../wire/msgpack_layout.ts";
import { MsgpackReader } from "../wire/msgpack_reader.ts";
import {
  encodeConflictResponse,
  encodeQuery,
  encodeQueryResponse,
  encodeRelay,
  type Query,
  QUERY_FLAG,
  QUERY_RESPONSE_FLAG,
  type QueryResponse,
} from "../wire/serf_messages.ts";
import { findKeyOperation } from "../wire/serf_keys.ts";
import { checkLamportTime, emitNotice, type SerfContext } from "./context.ts";
import type { ReceivedQuery } from "./events.ts";
import type { Propagation } from "./serf_members.ts";
import type { SendOutcome } from "./user_events.ts";

const INTERNAL_PREFIX = "_serf_";
const CONFLICT_QUERY = "_serf_conflict";
/** The first Serf protocol version that relays responses. */
const VERSION_RELAY = 5;

/** A query to send to all members. */
export interface QueryRequest {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly timeoutMs: number;
  /** Whether members should acknowledge receipt of the query. */
  readonly wantsAcks: boolean;
}

/** Broadcasts a query. Responses arrive as events with the returned ID. */
export function sendQuery(
  context: SerfContext,
  request: QueryRequest,
): SendOutcome & { readonly id: number } {
  const id = context.random.nextU32();
  const query: Omit<Query, "kind"> = {
    lamportTime: context.queryClock.time,
    id,
    address: context.advertiseAddress,
    port: context.advertisePort,
    sourceNode: context.name,
    filters: [],
    flags: request.wantsAcks ? QUERY_FLAG.ack : 0,
    relayFactor: 0,
    timeoutMs: request.timeoutMs,
    name: request.name,
    payload: request.payload,
  };
  const bytes = encodeQuery(query);
  if (bytes.length > QUERY_BYTES_MAX) {
    return { ok: false, reason: "too_large", id };
  }
  context.queryClock.increment();
  context.openQueries.set(id, context.nowMs + request.timeoutMs);
  applyQuery(context, query);
  context.queryQueue.push(queryKey(query), bytes);
  return { ok: true, id };
}

/** Queues a received query for rebroadcast. */
export function rebroadcastQuery(context: SerfContext, query: Query): void {
  context.queryQueue.push(queryKey(query), encodeQuery(query));
}

/**
 * Handles a query unless it is a duplicate, and returns whether to rebroadcast
 * it.
 */
export function applyQuery(
  context: SerfContext,
  query: Omit<Query, "kind">,
): Propagation {
  if (!checkLamportTime(context, query.lamportTime)) return "stop";
  context.queryClock.witness(query.lamportTime);
  const currentTime = context.queryClock.time;
  const { lamportTime } = query;
  if (!context.queryRing.addIfNew(`${query.id}`, lamportTime, currentTime)) {
    return "stop";
  }
  filterQuery(context, query);
  return (query.flags & QUERY_FLAG.noBroadcast) === 0 ? "rebroadcast" : "stop";
}

/** Processes the queries that were waiting for the tag matcher. */
export function resumeDeferredQueries(context: SerfContext): void {
  for (const query of context.deferredQueries.splice(0)) {
    filterQuery(context, query);
  }
}

/**
 * Delivers a query if the local node passes its filters. A query with a tag
 * filter is deferred until `Serf.setTagMatcher` has been called.
 */
function filterQuery(context: SerfContext, query: Omit<Query, "kind">): void {
  const { tagMatcher, deferredQueries } = context;
  if (tagMatcher !== undefined || !hasTagFilter(query.filters)) {
    if (passesFilters(context, query.filters)) deliverQuery(context, query);
  } else if (deferredQueries.length < DEFERRED_QUERIES_MAX) {
    deferredQueries.push(query);
  } else {
    emitNotice(
      context,
      "Ignored a query: too many are waiting for tag filters",
    );
  }
}

/** Emits a response or ack as an event, if its query is still open. */
export function applyQueryResponse(
  context: SerfContext,
  response: QueryResponse,
): void {
  const { id, from, payload, flags } = response;
  if (!context.openQueries.has(id)) return;
  const isAck = (flags & QUERY_RESPONSE_FLAG.ack) !== 0;
  const kind = isAck ? "query_ack" : "query_response";
  context.events.push({ kind, id, from, payload });
}

/**
 * Sends the application's response to a query. Fails if the deadline has passed
 * or the response is too large.
 */
export function respond(
  context: SerfContext,
  query: ReceivedQuery,
  payload: Uint8Array,
): SendOutcome | { readonly ok: false; readonly reason: "too_late" } {
  if (context.nowMs > query.deadlineMs) {
    return { ok: false, reason: "too_late" };
  }
  return sendResponse(context, query, { flags: 0, payload });
}

/** Closes the local queries whose deadline has passed. */
export function tickQueries(context: SerfContext): void {
  for (const [id, deadlineMs] of context.openQueries) {
    if (deadlineMs > context.nowMs) continue;
    context.openQueries.delete(id);
    context.events.push({ kind: "query_done", id });
  }
}

/**
 * Acknowledges a query if requested, then handles it internally or emits it as
 * an event.
 */
function deliverQuery(context: SerfContext, query: Omit<Query, "kind">): void {
  const replyTo = toEndpoint(query.address, query.port);
  if (replyTo === undefined) return;
  const { name, payload, id, lamportTime, relayFactor } = query;
  const received: ReceivedQuery = {
    name,
    payload,
    from: query.sourceNode,
    id,
    lamportTime,
    replyTo,
    relayFactor,
    deadlineMs: context.nowMs + query.timeoutMs,
  };
  if ((query.flags & QUERY_FLAG.ack) !== 0) {
    const flags = QUERY_RESPONSE_FLAG.ack;
    sendResponse(context, received, { flags, payload: EMPTY_BYTES });
  }
  if (name === CONFLICT_QUERY) respondToConflict(context, received);
  const operation = findKeyOperation(name);
  if (operation !== undefined) {
    context.events.push({ kind: "key_query", operation, query: received });
  }
  if (name.startsWith(INTERNAL_PREFIX)) return;
  context.events.push({ kind: "query", query: received });
}

/**
 * Responds with the member that this node knows under a disputed name, unless
 * the name is its own.
 */
function respondToConflict(context: SerfContext, query: ReceivedQuery): void {
  const name = new TextDecoder().decode(query.payload);
  const member = context.members.get(name);
  if (name === context.name || member === undefined) return;
  const { address, tags, versions } = member;
  const { port } = member.endpoint;
  const payload = encodeConflictResponse({
    name,
    address,
    port,
    tags,
    versions,
  });
  sendResponse(context, query, { flags: 0, payload });
}

/**
 * Sends a response or ack to the originator of a query, directly and through
 * any relays.
 */
function sendResponse(
  context: SerfContext,
  query: ReceivedQuery,
  content: { flags: number; payload: Uint8Array },
): SendOutcome {
  const { lamportTime, id } = query;
  const from = context.name;
  const bytes = encodeQueryResponse({ lamportTime, id, from, ...content });
  if (bytes.length > QUERY_RESPONSE_BYTES_MAX) {
    return { ok: false, reason: "too_large" };
  }
  context.swim.sendUserMessage(query.replyTo, bytes, context.nowMs);
  relayResponse(context, query, bytes);
  return { ok: true };
}

/**
 * Sends copies of a response through other members, if the originator asked for
 * relaying.
 */
function relayResponse(
  context: SerfContext,
  query: ReceivedQuery,
  message: Uint8Array,
): void {
  const address = parseIp(query.replyTo.host);
  if (query.relayFactor === 0 || address === undefined) return;
  const relay = encodeRelay({
    address,
    port: query.replyTo.port,
    node: query.from,
    message,
  });
  const relayMembers = pickRandom(
    context.random,
    [...context.members.values()],
    {
      count: query.relayFactor,
      predicate: (member) =>
        member.status === "alive" && member.name !== context.name &&
        member.name !== query.from &&
        (member.versions[4] ?? LOCAL_VERSIONS[4]!) >= VERSION_RELAY,
    },
  );
  for (const relayMember of relayMembers) {
    context.swim.sendUserMessage(relayMember.endpoint, relay, context.nowMs);
  }
}

function queryKey(query: Omit<Query, "kind">): string {
  return `${query.lamportTime}/${query.id}`;
}

const FILTER_NODE = 0;
const FILTER_TAG = 1;
/** Maximum length of an expression quoted in a notice. */
const QUOTED_CHARS_MAX = 128;
const TAG_FILTER = struct({
  tag: ["Tag", text()],
  expression: ["Expr", text()],
});

/** Reports whether evaluating `filters` requires a `TagMatcher`. */
function hasTagFilter(filters: readonly Uint8Array[]): boolean {
  return filters.some((filter) => filter[0] === FILTER_TAG);
}

/**
 * Reports whether the local node passes all filters of a query. Malformed filters
 * fail.
 *
 * A filter is either type byte 0 followed by an array of node names, or type byte
 * 1 followed by `{Tag, Expr}`, a tag name and a regular expression for its value.
 * The application supplies the regular expression engine as a `TagMatcher`.
 */
function passesFilters(
  context: SerfContext,
  filters: readonly Uint8Array[],
): boolean {
  return filters.every((filter) => {
    const reader = new MsgpackReader(filter, 1);
    if (filter[0] === FILTER_NODE) return includesName(reader, context.name);
    return filter[0] === FILTER_TAG && matchesTag(context, reader);
  });
}

function includesName(reader: MsgpackReader, name: string): boolean {
  for (
    let remaining = reader.array();
    remaining > 0 && reader.ok;
    remaining--
  ) {
    if (reader.text() === name && reader.ok) return true;
  }
  return false;
}

function matchesTag(context: SerfContext, reader: MsgpackReader): boolean {
  const { tag, expression } = TAG_FILTER.read(reader);
  if (!reader.ok) return false;
  const { tags, tagMatcher } = context;
  assert(tagMatcher !== undefined, "A tag filter needs a tag matcher");
  const value = Object.hasOwn(tags, tag) ? tags[tag]! : "";
  const result = tagMatcher.match({ expression, value });
  if (result.ok) return result.isMatch;
  const quoted = JSON.stringify(expression.slice(0, QUOTED_CHARS_MAX));
  emitNotice(
    context,
    `Ignored a query with tag filter ${quoted}: ${result.reason}`,
  );
  return false;
}

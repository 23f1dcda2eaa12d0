/**
 * Defines and encodes Serf's messages, which are the payload of memberlist's
 * user messages. Each is a type byte followed by a msgpack map with sorted
 * keys. The type numbers and key names are those of serf/messages.go in
 * HashiCorp's Serf.
 */
import { MsgpackWriter } from "./msgpack_writer.ts";

/** The type byte of each Serf message, as defined by the protocol. */
export const SERF_TYPE = {
  leave: 0,
  join: 1,
  pushPull: 2,
  userEvent: 3,
  query: 4,
  queryResponse: 5,
  conflictResponse: 6,
  keyRequest: 7,
  keyResponse: 8,
  relay: 9,
} as const;

/** The bits of `Query.flags`: acknowledge receipt, and do not rebroadcast. */
export const QUERY_FLAG = { ack: 1, noBroadcast: 2 } as const;
/**
 * The bit of `QueryResponse.flags` that marks an acknowledgement of receipt.
 */
export const QUERY_RESPONSE_FLAG = { ack: 1 } as const;

/** An announcement that a node is joining. */
export interface JoinIntent {
  readonly kind: "join";
  readonly lamportTime: number;
  readonly node: string;
}

/** An announcement that a node is leaving. */
export interface LeaveIntent {
  readonly kind: "leave";
  readonly lamportTime: number;
  readonly node: string;
  /** Whether the member should also be removed from the member list. */
  readonly isPrune: boolean;
}

/** An application event for all members. */
export interface UserEvent {
  readonly kind: "user_event";
  readonly lamportTime: number;
  readonly name: string;
  readonly payload: Uint8Array;
  /** Whether receivers may coalesce events with the same name. */
  readonly canCoalesce: boolean;
}

/**
 * A request to all members that pass its filters. Responses go to `address` and
 * `port`.
 */
export interface Query {
  readonly kind: "query";
  readonly lamportTime: number;
  readonly id: number;
  readonly address: Uint8Array;
  readonly port: number;
  readonly sourceNode: string;
  readonly filters: readonly Uint8Array[];
  readonly flags: number;
  readonly relayFactor: number;
  readonly timeoutMs: number;
  readonly name: string;
  readonly payload: Uint8Array;
}

/** One member's response to a query, or its acknowledgement. */
export interface QueryResponse {
  readonly kind: "query_response";
  readonly lamportTime: number;
  readonly id: number;
  readonly from: string;
  readonly flags: number;
  readonly payload: Uint8Array;
}

/** A request to forward a Serf message to another node. */
export interface Relay {
  readonly kind: "relay";
  readonly address: Uint8Array;
  readonly port: number;
  readonly message: Uint8Array;
}

/** Any Serf message that can arrive in a packet. */
export type SerfMessage =
  | JoinIntent
  | LeaveIntent
  | UserEvent
  | Query
  | QueryResponse
  | Relay;

/** Serf's part of a push/pull message. */
export interface SerfState {
  readonly lamportTime: number;
  /** The Lamport time of the latest intent about each member. */
  readonly statusTimes: ReadonlyMap<string, number>;
  readonly leftMembers: readonly string[];
  readonly eventTime: number;
  readonly events: readonly RecentEvents[];
  readonly queryTime: number;
}

/** All user events with the same Lamport time. */
export interface RecentEvents {
  readonly lamportTime: number;
  readonly events: readonly {
    readonly name: string;
    readonly payload: Uint8Array;
  }[];
}

/**
 * The number of nanoseconds in a millisecond. Query timeouts are encoded in
 * nanoseconds.
 */
export const NANOSECONDS_PER_MS = 1_000_000;

/** Encodes a join intent. */
export function encodeJoinIntent(intent: Omit<JoinIntent, "kind">): Uint8Array {
  return new MsgpackWriter().byte(SERF_TYPE.join).map(2)
    .text("LTime").integer(intent.lamportTime)
    .text("Node").text(intent.node).finish();
}

/** Encodes a leave intent. */
export function encodeLeaveIntent(
  intent: Omit<LeaveIntent, "kind">,
): Uint8Array {
  return new MsgpackWriter().byte(SERF_TYPE.leave).map(3)
    .text("LTime").integer(intent.lamportTime)
    .text("Node").text(intent.node)
    .text("Prune").boolean(intent.isPrune).finish();
}

/** Encodes a user event. */
export function encodeUserEvent(event: Omit<UserEvent, "kind">): Uint8Array {
  return new MsgpackWriter().byte(SERF_TYPE.userEvent).map(4)
    .text("CC").boolean(event.canCoalesce)
    .text("LTime").integer(event.lamportTime)
    .text("Name").text(event.name)
    .text("Payload").raw(event.payload).finish();
}

/** Encodes a query. */
export function encodeQuery(query: Omit<Query, "kind">): Uint8Array {
  const writer = new MsgpackWriter().byte(SERF_TYPE.query).map(11);
  writer.text("Addr").raw(query.address);
  writer.text("Filters").array(query.filters.length);
  for (const filter of query.filters) writer.raw(filter);
  return writer.text("Flags").integer(query.flags)
    .text("ID").integer(query.id)
    .text("LTime").integer(query.lamportTime)
    .text("Name").text(query.name)
    .text("Payload").raw(query.payload)
    .text("Port").integer(query.port)
    .text("RelayFactor").integer(query.relayFactor)
    .text("SourceNode").text(query.sourceNode)
    .text("Timeout").integer(query.timeoutMs * NANOSECONDS_PER_MS).finish();
}

/** Encodes a query response. */
export function encodeQueryResponse(
  response: Omit<QueryResponse, "kind">,
): Uint8Array {
  return new MsgpackWriter().byte(SERF_TYPE.queryResponse).map(5)
    .text("Flags").integer(response.flags)
    .text("From").text(response.from)
    .text("ID").integer(response.id)
    .text("LTime").integer(response.lamportTime)
    .text("Payload").raw(response.payload).finish();
}

/**
 * Encodes a relay header with the destination, followed by the message to
 * forward.
 */
export function encodeRelay(
  relay: Omit<Relay, "kind"> & { readonly node: string },
): Uint8Array {
  const writer = new MsgpackWriter().byte(SERF_TYPE.relay).map(2);
  writer.text("DestAddr").map(3);
  writer.text("IP").raw(relay.address);
  writer.text("Port").integer(relay.port).text("Zone").text("");
  return writer.text("DestName").text(relay.node).bytes(relay.message).finish();
}

/** Encodes Serf's part of a push/pull message. */
export function encodeSerfState(state: SerfState): Uint8Array {
  const writer = new MsgpackWriter().byte(SERF_TYPE.pushPull).map(6);
  writer.text("EventLTime").integer(state.eventTime);
  writer.text("Events").array(state.events.length);
  for (const slot of state.events) writeRecentEvents(writer, slot);
  writer.text("LTime").integer(state.lamportTime);
  writer.text("LeftMembers").array(state.leftMembers.length);
  for (const name of state.leftMembers) writer.text(name);
  writer.text("QueryLTime").integer(state.queryTime);
  writer.text("StatusLTimes").map(state.statusTimes.size);
  for (const [name, time] of state.statusTimes) writer.text(name).integer(time);
  return writer.finish();
}

function writeRecentEvents(writer: MsgpackWriter, slot: RecentEvents): void {
  writer.map(2).text("Events").array(slot.events.length);
  for (const event of slot.events) {
    writer.map(2).text("Name").text(event.name);
    writer.text("Payload").raw(event.payload);
  }
  writer.text("LTime").integer(slot.lamportTime);
}

/**
 * The response to a name conflict query: the member that the responder has
 * recorded under the disputed name.
 */
export interface ConflictResponse {
  readonly name: string;
  readonly address: Uint8Array;
  readonly port: number;
  readonly tags: Readonly<Record<string, string>>;
  readonly versions: Uint8Array;
}

/**
 * Encodes the response to a name conflict query as Serf's member record, with
 * status 1 (alive).
 */
export function encodeConflictResponse(member: ConflictResponse): Uint8Array {
  const [
    protocolMin,
    protocolMax,
    protocolCurrent,
    delegateMin,
    delegateMax,
    delegateCurrent,
  ] = member.versions;
  const writer = new MsgpackWriter().byte(SERF_TYPE.conflictResponse).map(11);
  writer.text("Addr").raw(member.address);
  writer.text("DelegateCur").integer(delegateCurrent ?? 0);
  writer.text("DelegateMax").integer(delegateMax ?? 0);
  writer.text("DelegateMin").integer(delegateMin ?? 0);
  writer.text("Name").text(member.name);
  writer.text("Port").integer(member.port);
  writer.text("ProtocolCur").integer(protocolCurrent ?? 0);
  writer.text("ProtocolMax").integer(protocolMax ?? 0);
  writer.text("ProtocolMin").integer(protocolMin ?? 0);
  writer.text("Status").integer(1);
  const names = Object.keys(member.tags);
  writer.text("Tags").map(names.length);
  for (const name of names) writer.text(name).text(member.tags[name]!);
  return writer.finish();
}

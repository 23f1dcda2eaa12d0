/**
 * Defines, encodes and decodes Serf's messages, which are the payload of
 * memberlist's user messages. Each is a type byte followed by a msgpack map with
 * sorted keys. The type numbers and key names are those of serf/messages.go in
 * HashiCorp's Serf.
 *
 * Malformed input yields undefined and never throws. A Lamport time of 2^53 or
 * more is treated as malformed, since it could only be an attempt to overflow
 * the clock.
 */
import {
  EVENT_RING_SLOT_MESSAGES_MAX,
  PUSH_PULL_NODES_MAX,
} from "../swim_limits.ts";
import {
  ADDRESS,
  array,
  BOOLEAN,
  copied,
  decodeTyped,
  encodeTyped,
  type Layout,
  map,
  NAME,
  PORT,
  raw,
  struct,
  text,
  U32,
  U8,
  unsigned,
} from "./msgpack_layout.ts";
import { decodeTypedMessage, type MsgpackReader } from "./msgpack_reader.ts";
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
const NANOSECONDS_PER_MS = 1_000_000;
const FILTERS_MAX = 64;
/**
 * Maximum number of event slots. Serf's default is 512, but peers may have
 * more.
 */
const SLOTS_MAX = 4096;

/** A Lamport time. ceilings.ts applies a lower limit after decoding. */
const TIME = unsigned(Number.MAX_SAFE_INTEGER - 1);
const PAYLOAD = copied(raw());
const TIMEOUT_MS: Layout<number> = {
  zero: 0,
  read: (reader) =>
    Math.ceil(reader.unsigned(Number.MAX_SAFE_INTEGER) / NANOSECONDS_PER_MS),
  write: (writer, ms) => writer.integer(ms * NANOSECONDS_PER_MS),
};
/** The filters of a query. Those after the first `FILTERS_MAX` are ignored. */
const FILTERS = array(PAYLOAD, undefined, (reader, count) => {
  const filter = PAYLOAD.read(reader);
  return count < FILTERS_MAX ? filter : undefined;
});

const JOIN = struct({ lamportTime: ["LTime", TIME], node: ["Node", NAME] });
const LEAVE = struct({
  lamportTime: ["LTime", TIME],
  node: ["Node", NAME],
  isPrune: ["Prune", BOOLEAN],
});
const USER_EVENT = struct({
  lamportTime: ["LTime", TIME],
  name: ["Name", text()],
  payload: ["Payload", PAYLOAD],
  canCoalesce: ["CC", BOOLEAN],
});
const QUERY = struct({
  lamportTime: ["LTime", TIME],
  id: ["ID", U32],
  address: ["Addr", copied(ADDRESS)],
  port: ["Port", PORT],
  sourceNode: ["SourceNode", NAME],
  filters: ["Filters", FILTERS],
  flags: ["Flags", U32],
  relayFactor: ["RelayFactor", U8],
  timeoutMs: ["Timeout", TIMEOUT_MS],
  name: ["Name", text()],
  payload: ["Payload", PAYLOAD],
});
const QUERY_RESPONSE = struct({
  lamportTime: ["LTime", TIME],
  id: ["ID", U32],
  from: ["From", NAME],
  flags: ["Flags", U32],
  payload: ["Payload", PAYLOAD],
});
/** The fields of a relay header that the relaying node needs. */
const RELAY_HEADER = struct({
  destination: [
    "DestAddr",
    struct({ address: ["IP", copied(ADDRESS)], port: ["Port", PORT] }),
  ],
});
const EVENT = struct({ name: ["Name", text()], payload: ["Payload", PAYLOAD] });
const SLOT = struct({
  lamportTime: ["LTime", TIME],
  events: ["Events", array(EVENT, EVENT_RING_SLOT_MESSAGES_MAX)],
});
/** The recent events. Serf sends its entire ring buffer, in which most slots are nil. */
const SLOTS = array(
  SLOT,
  SLOTS_MAX,
  (reader) => reader.takeNil() ? undefined : SLOT.read(reader),
);
/** A `SerfState`. It can be megabytes long, so every count has a limit. */
const STATE = struct({
  lamportTime: ["LTime", TIME],
  statusTimes: ["StatusLTimes", map(NAME, TIME, PUSH_PULL_NODES_MAX)],
  leftMembers: ["LeftMembers", array(NAME, PUSH_PULL_NODES_MAX)],
  eventTime: ["EventLTime", TIME],
  events: ["Events", SLOTS],
  queryTime: ["QueryLTime", TIME],
});

/**
 * Decodes a message from its type byte and body. Returns undefined if it is
 * malformed or of an unknown type.
 */
export function decodeSerfMessage(bytes: Uint8Array): SerfMessage | undefined {
  return decodeTypedMessage(bytes, readBody);
}

function readBody(
  bytes: Uint8Array,
  reader: MsgpackReader,
): SerfMessage | undefined {
  switch (bytes[0]) {
    case SERF_TYPE.leave:
      return { kind: "leave", ...LEAVE.read(reader) };
    case SERF_TYPE.join:
      return { kind: "join", ...JOIN.read(reader) };
    case SERF_TYPE.userEvent:
      return { kind: "user_event", ...USER_EVENT.read(reader) };
    case SERF_TYPE.query:
      return { kind: "query", ...QUERY.read(reader) };
    case SERF_TYPE.queryResponse:
      return { kind: "query_response", ...QUERY_RESPONSE.read(reader) };
    case SERF_TYPE.relay: {
      const { destination } = RELAY_HEADER.read(reader);
      const message = bytes.subarray(reader.position);
      return { kind: "relay", ...destination, message };
    }
    default:
      return undefined;
  }
}

/** Encodes a join intent. */
export function encodeJoinIntent(intent: Omit<JoinIntent, "kind">): Uint8Array {
  return encodeTyped(SERF_TYPE.join, JOIN, intent);
}

/** Encodes a leave intent. */
export function encodeLeaveIntent(
  intent: Omit<LeaveIntent, "kind">,
): Uint8Array {
  return encodeTyped(SERF_TYPE.leave, LEAVE, intent);
}

/** Encodes a user event. */
export function encodeUserEvent(event: Omit<UserEvent, "kind">): Uint8Array {
  return encodeTyped(SERF_TYPE.userEvent, USER_EVENT, event);
}

/** Encodes a query. */
export function encodeQuery(query: Omit<Query, "kind">): Uint8Array {
  return encodeTyped(SERF_TYPE.query, QUERY, query);
}

/** Encodes a query response. */
export function encodeQueryResponse(
  response: Omit<QueryResponse, "kind">,
): Uint8Array {
  return encodeTyped(SERF_TYPE.queryResponse, QUERY_RESPONSE, response);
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
  return encodeTyped(SERF_TYPE.pushPull, STATE, state);
}

/**
 * Decodes a Serf state. Returns undefined if it is malformed or has another
 * type byte.
 */
export function decodeSerfState(bytes: Uint8Array): SerfState | undefined {
  return decodeTyped(SERF_TYPE.pushPull, STATE, bytes);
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

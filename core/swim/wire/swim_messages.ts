/**
 * Defines, encodes and decodes the memberlist messages. Each is a type byte and
 * a msgpack map, with the type numbers and key names of net.go in HashiCorp's
 * memberlist. Keys are sorted by name, as go-msgpack 0.5.3 does, so the output
 * is byte-identical to Go's.
 *
 * Malformed input yields undefined and never throws. Decoded byte fields are
 * views into the packet, so callers must copy those that they keep.
 */
import { META_BYTES_MAX } from "../swim_limits.ts";
import {
  ADDRESS,
  BOOLEAN,
  encodeTyped,
  NAME,
  PORT,
  raw,
  struct,
  text,
  U32,
} from "./msgpack_layout.ts";
import { decodeTypedMessage, type MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";

/** The type byte of each memberlist message, as defined by the protocol. */
export const MESSAGE_TYPE = {
  ping: 0,
  indirectPing: 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compress: 9,
  encrypt: 10,
  nack: 11,
  hasCrc: 12,
  error: 13,
  hasLabel: 244,
} as const;

/**
 * The advertised address and name of a ping's sender, to which the ack is sent.
 */
export interface PingSource {
  readonly address: Uint8Array;
  readonly port: number;
  readonly name: string;
}

/** A direct probe. */
export interface Ping {
  readonly kind: "ping";
  readonly seqNo: number;
  /**
   * The name of the intended recipient, or empty for any node at the address.
   */
  readonly node: string;
  readonly source: PingSource;
}

/** A request to probe `target` on the sender's behalf. */
export interface IndirectPing {
  readonly kind: "indirect_ping";
  readonly seqNo: number;
  /** The IP address of the node to probe. */
  readonly target: Uint8Array;
  readonly port: number;
  readonly node: string;
  readonly wantsNack: boolean;
  readonly source: PingSource;
}

/** The response to a ping. */
export interface Ack {
  readonly kind: "ack";
  readonly seqNo: number;
  readonly payload: Uint8Array;
}

/** A report that an indirect probe got no ack. */
export interface Nack {
  readonly kind: "nack";
  readonly seqNo: number;
}

/**
 * A claim by `from` that `node` is suspect or dead. A node leaves by declaring
 * itself dead.
 */
export interface Accusation {
  readonly kind: "suspect" | "dead";
  readonly incarnation: number;
  readonly node: string;
  readonly from: string;
}

/** A claim that `node` is alive at an address. */
export interface Alive {
  readonly kind: "alive";
  readonly incarnation: number;
  readonly node: string;
  /** The IP address as 4 or 16 bytes, exactly as received. */
  readonly address: Uint8Array;
  readonly port: number;
  readonly meta: Uint8Array;
  /**
   * The minimum, maximum and current memberlist protocol version, followed by
   * the same three for the delegate (the layer above memberlist, such as Serf).
   */
  readonly versions: Uint8Array;
}

/** An opaque message for the layer above memberlist, such as Serf. */
export interface UserMessage {
  readonly kind: "user";
  readonly payload: Uint8Array;
}

/** An error reported by the peer of a stream. */
export interface ErrorMessage {
  readonly kind: "error";
  readonly error: string;
}

/** Any message that can arrive in a packet, after unwrapping. */
export type PacketMessage =
  | Ping
  | IndirectPing
  | Ack
  | Nack
  | Accusation
  | Alive
  | UserMessage;

/** A member's six version bytes, or fewer if the peer sent fewer. */
export const VERSIONS = raw(6);

const SEQUENCE_FIELD = { seqNo: ["SeqNo", U32] } as const;
/** The fields of a `PingSource`. Empty fields are omitted, as in Go. */
const SOURCE_FIELDS = {
  sourceAddress: ["SourceAddr", ADDRESS, (ip: Uint8Array) => ip.length === 0],
  sourcePort: ["SourcePort", PORT, (port: number) => port === 0],
  sourceName: ["SourceNode", NAME, (name: string) => name === ""],
} as const;

const PING = struct({
  ...SEQUENCE_FIELD,
  node: ["Node", NAME],
  ...SOURCE_FIELDS,
});
const INDIRECT_PING = struct({
  ...SEQUENCE_FIELD,
  target: ["Target", ADDRESS],
  port: ["Port", PORT],
  node: ["Node", NAME],
  wantsNack: ["Nack", BOOLEAN],
  ...SOURCE_FIELDS,
});
const ACK = struct<Omit<Ack, "kind">>({
  ...SEQUENCE_FIELD,
  payload: ["Payload", {
    ...raw(),
    write: (writer, bytes) =>
      bytes.length === 0 ? writer.nil() : writer.raw(bytes),
  }],
});
const NACK = struct(SEQUENCE_FIELD);
const ACCUSATION = struct({
  incarnation: ["Incarnation", U32],
  node: ["Node", NAME],
  from: ["From", NAME],
});
const ALIVE = struct({
  incarnation: ["Incarnation", U32],
  node: ["Node", NAME],
  address: ["Addr", ADDRESS],
  port: ["Port", PORT],
  meta: ["Meta", raw(META_BYTES_MAX)],
  versions: ["Vsn", VERSIONS],
});
const ERROR = struct({ error: ["Error", text()] });

/** Encodes a ping. */
export function encodePing(ping: Omit<Ping, "kind">): Uint8Array {
  return encodeTyped(MESSAGE_TYPE.ping, PING, flattenSource(ping));
}

/** Encodes an indirect ping. */
export function encodeIndirectPing(
  ping: Omit<IndirectPing, "kind">,
): Uint8Array {
  return encodeTyped(
    MESSAGE_TYPE.indirectPing,
    INDIRECT_PING,
    flattenSource(ping),
  );
}

/** Encodes an ack. An empty payload is written as nil, as in Go. */
export function encodeAck(ack: Omit<Ack, "kind">): Uint8Array {
  return encodeTyped(MESSAGE_TYPE.ack, ACK, ack);
}

/** Encodes a nack. */
export function encodeNack(seqNo: number): Uint8Array {
  return encodeTyped(MESSAGE_TYPE.nack, NACK, { seqNo });
}

/** Encodes a suspect or dead message. */
export function encodeAccusation(accusation: Accusation): Uint8Array {
  return encodeTyped(MESSAGE_TYPE[accusation.kind], ACCUSATION, accusation);
}

/** Encodes an alive message. */
export function encodeAlive(alive: Omit<Alive, "kind">): Uint8Array {
  return encodeTyped(MESSAGE_TYPE.alive, ALIVE, alive);
}

/** Encodes a user message for a packet. */
export function encodeUserPacket(payload: Uint8Array): Uint8Array {
  return new MsgpackWriter(1 + payload.length)
    .byte(MESSAGE_TYPE.user).bytes(payload).finish();
}

/** Encodes an error message for a stream. */
export function encodeError(error: string): Uint8Array {
  return encodeTyped(MESSAGE_TYPE.error, ERROR, { error });
}

/**
 * Decodes a message from its type byte and body. Returns undefined if it is
 * malformed or of an unknown type.
 */
export function decodeMessage(bytes: Uint8Array): PacketMessage | undefined {
  return decodeTypedMessage(bytes, readBody);
}

function readBody(
  bytes: Uint8Array,
  reader: MsgpackReader,
): PacketMessage | undefined {
  switch (bytes[0]) {
    case MESSAGE_TYPE.ping:
      return readPing(reader);
    case MESSAGE_TYPE.indirectPing:
      return {
        kind: "indirect_ping",
        ...nestSource(INDIRECT_PING.read(reader)),
      };
    case MESSAGE_TYPE.ack:
      return readAck(reader);
    case MESSAGE_TYPE.nack:
      return { kind: "nack", ...NACK.read(reader) };
    case MESSAGE_TYPE.suspect:
      return { kind: "suspect", ...ACCUSATION.read(reader) };
    case MESSAGE_TYPE.dead:
      return { kind: "dead", ...ACCUSATION.read(reader) };
    case MESSAGE_TYPE.alive:
      return { kind: "alive", ...ALIVE.read(reader) };
    case MESSAGE_TYPE.user:
      return { kind: "user", payload: bytes.subarray(1) };
    default:
      return undefined;
  }
}

/** Reads the body of a ping. */
export function readPing(reader: MsgpackReader): Ping {
  return { kind: "ping", ...nestSource(PING.read(reader)) };
}

/** Reads the body of an ack. */
export function readAck(reader: MsgpackReader): Ack {
  return { kind: "ack", ...ACK.read(reader) };
}

/** Reads the body of an error message. */
export function readError(reader: MsgpackReader): ErrorMessage {
  return { kind: "error", ...ERROR.read(reader) };
}

/** Adds the fields of a ping's source to the ping itself, as on the wire. */
function flattenSource<T extends Pick<Ping, "source">>(ping: T) {
  const { address, port, name } = ping.source;
  return {
    ...ping,
    sourceAddress: address,
    sourcePort: port,
    sourceName: name,
  };
}

/** Reverses `flattenSource`. */
function nestSource<T extends typeof PING.zero>(ping: T) {
  const { sourceAddress, sourcePort, sourceName, ...fields } = ping;
  const source = { address: sourceAddress, port: sourcePort, name: sourceName };
  return { ...fields, source };
}

/**
 * Defines and encodes the memberlist messages. Each is a type byte followed by
 * a msgpack map, with the type numbers and key names of net.go in HashiCorp's
 * memberlist. Keys are sorted by name, as go-msgpack 0.5.3 does, so the output
 * is byte-identical to Go's.
 */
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

/** Encodes a ping. */
export function encodePing(ping: Omit<Ping, "kind">): Uint8Array {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE.ping);
  writer.map(2 + countSourceFields(ping.source));
  writer.text("Node").text(ping.node);
  writer.text("SeqNo").integer(ping.seqNo);
  writeSource(writer, ping.source);
  return writer.finish();
}

/** Encodes an indirect ping. */
export function encodeIndirectPing(
  ping: Omit<IndirectPing, "kind">,
): Uint8Array {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE.indirectPing);
  writer.map(5 + countSourceFields(ping.source));
  writer.text("Nack").boolean(ping.wantsNack);
  writer.text("Node").text(ping.node);
  writer.text("Port").integer(ping.port);
  writer.text("SeqNo").integer(ping.seqNo);
  writeSource(writer, ping.source);
  writer.text("Target").raw(ping.target);
  return writer.finish();
}

/** Encodes an ack. An empty payload is written as nil, as in Go. */
export function encodeAck(ack: Omit<Ack, "kind">): Uint8Array {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE.ack).map(2);
  writer.text("Payload");
  if (ack.payload.length === 0) writer.nil();
  else writer.raw(ack.payload);
  return writer.text("SeqNo").integer(ack.seqNo).finish();
}

/** Encodes a nack. */
export function encodeNack(seqNo: number): Uint8Array {
  return new MsgpackWriter().byte(MESSAGE_TYPE.nack).map(1)
    .text("SeqNo").integer(seqNo).finish();
}

/** Encodes a suspect or dead message. */
export function encodeAccusation(accusation: Accusation): Uint8Array {
  return new MsgpackWriter()
    .byte(MESSAGE_TYPE[accusation.kind]).map(3)
    .text("From").text(accusation.from)
    .text("Incarnation").integer(accusation.incarnation)
    .text("Node").text(accusation.node).finish();
}

/** Encodes an alive message. */
export function encodeAlive(alive: Omit<Alive, "kind">): Uint8Array {
  return new MsgpackWriter()
    .byte(MESSAGE_TYPE.alive).map(6)
    .text("Addr").raw(alive.address)
    .text("Incarnation").integer(alive.incarnation)
    .text("Meta").raw(alive.meta)
    .text("Node").text(alive.node)
    .text("Port").integer(alive.port)
    .text("Vsn").raw(alive.versions).finish();
}

/** Encodes a user message for a packet. */
export function encodeUserPacket(payload: Uint8Array): Uint8Array {
  return new MsgpackWriter(1 + payload.length)
    .byte(MESSAGE_TYPE.user).bytes(payload).finish();
}

/** Encodes an error message for a stream. */
export function encodeError(error: string): Uint8Array {
  return new MsgpackWriter().byte(MESSAGE_TYPE.error).map(1)
    .text("Error").text(error).finish();
}

function countSourceFields(source: PingSource): number {
  return (source.address.length > 0 ? 1 : 0) +
    (source.name === "" ? 0 : 1) + (source.port === 0 ? 0 : 1);
}

/**
 * Writes the source fields in key order. Empty fields are omitted, as in Go.
 */
function writeSource(writer: MsgpackWriter, source: PingSource): void {
  if (source.address.length > 0) writer.text("SourceAddr").raw(source.address);
  if (source.name !== "") writer.text("SourceNode").text(source.name);
  if (source.port !== 0) writer.text("SourcePort").integer(source.port);
}

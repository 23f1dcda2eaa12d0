/**
 * Decodes memberlist messages. Malformed input yields undefined and never
 * throws. As in Go, unknown keys are skipped and missing keys get zero values.
 * Byte fields are views into the packet, so callers must copy those that they
 * keep.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { META_BYTES_MAX, NAME_BYTES_MAX } from "../swim_limits.ts";
import {
  type Accusation,
  type Ack,
  type Alive,
  type IndirectPing,
  MESSAGE_TYPE,
  type Nack,
  type PacketMessage,
  type Ping,
  type PingSource,
} from "./swim_messages.ts";
import { decodeTypedMessage, type MsgpackReader } from "./msgpack_reader.ts";

/** The largest unsigned 32-bit integer. */
export const U32_MAX = 0xffff_ffff;
/** The largest port number. */
export const PORT_MAX = 0xffff;
const ADDRESS_BYTES_MAX = 16;
const VERSIONS_BYTES = 6;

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
      return readIndirectPing(reader);
    case MESSAGE_TYPE.ack:
      return readAck(reader);
    case MESSAGE_TYPE.nack:
      return readNack(reader);
    case MESSAGE_TYPE.suspect:
      return readAccusation(reader, "suspect");
    case MESSAGE_TYPE.dead:
      return readAccusation(reader, "dead");
    case MESSAGE_TYPE.alive:
      return readAlive(reader);
    case MESSAGE_TYPE.user:
      return { kind: "user", payload: bytes.subarray(1) };
    default:
      return undefined;
  }
}

/** Reads the body of a ping. */
export function readPing(reader: MsgpackReader): Ping {
  let seqNo = 0;
  let node = "";
  const source = { address: EMPTY_BYTES as Uint8Array, port: 0, name: "" };
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "SeqNo") seqNo = reader.unsigned(U32_MAX);
    else if (key === "Node") node = reader.text(NAME_BYTES_MAX);
    else if (!readSource(reader, key, source)) reader.skip();
  }
  return { kind: "ping", seqNo, node, source };
}

/** Reads the body of an ack. */
export function readAck(reader: MsgpackReader): Ack {
  let seqNo = 0;
  let payload: Uint8Array = EMPTY_BYTES;
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "SeqNo") seqNo = reader.unsigned(U32_MAX);
    else if (key === "Payload") payload = reader.raw();
    else reader.skip();
  }
  return { kind: "ack", seqNo, payload };
}

function readIndirectPing(reader: MsgpackReader): IndirectPing {
  let [seqNo, port, node, wantsNack] = [0, 0, "", false];
  let target: Uint8Array = EMPTY_BYTES;
  const source = { address: EMPTY_BYTES as Uint8Array, port: 0, name: "" };
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "SeqNo") seqNo = reader.unsigned(U32_MAX);
    else if (key === "Target") target = reader.raw(ADDRESS_BYTES_MAX);
    else if (key === "Port") port = reader.unsigned(PORT_MAX);
    else if (key === "Node") node = reader.text(NAME_BYTES_MAX);
    else if (key === "Nack") wantsNack = reader.boolean();
    else if (!readSource(reader, key, source)) reader.skip();
  }
  return {
    kind: "indirect_ping",
    seqNo,
    target,
    port,
    node,
    wantsNack,
    source,
  };
}

function readNack(reader: MsgpackReader): Nack {
  let seqNo = 0;
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    if (reader.text() === "SeqNo") seqNo = reader.unsigned(U32_MAX);
    else reader.skip();
  }
  return { kind: "nack", seqNo };
}

function readAccusation(
  reader: MsgpackReader,
  kind: Accusation["kind"],
): Accusation {
  let [incarnation, node, from] = [0, "", ""];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Incarnation") incarnation = reader.unsigned(U32_MAX);
    else if (key === "Node") node = reader.text(NAME_BYTES_MAX);
    else if (key === "From") from = reader.text(NAME_BYTES_MAX);
    else reader.skip();
  }
  return { kind, incarnation, node, from };
}

function readAlive(reader: MsgpackReader): Alive {
  let [incarnation, node, port] = [0, "", 0];
  let [address, meta, versions]: Uint8Array[] = [
    EMPTY_BYTES,
    EMPTY_BYTES,
    EMPTY_BYTES,
  ];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Incarnation") incarnation = reader.unsigned(U32_MAX);
    else if (key === "Node") node = reader.text(NAME_BYTES_MAX);
    else if (key === "Addr") address = reader.raw(ADDRESS_BYTES_MAX);
    else if (key === "Port") port = reader.unsigned(PORT_MAX);
    else if (key === "Meta") meta = reader.raw(META_BYTES_MAX);
    else if (key === "Vsn") versions = readVersions(reader);
    else reader.skip();
  }
  return {
    kind: "alive",
    incarnation,
    node,
    address: address!,
    port,
    meta: meta!,
    versions: versions!,
  };
}

/** Reads a member's six version bytes, or fewer if the peer sent fewer. */
export function readVersions(reader: MsgpackReader): Uint8Array {
  return reader.raw(VERSIONS_BYTES);
}

/**
 * Reads the value of `key` if it is a source field, and reports whether it was.
 */
function readSource(
  reader: MsgpackReader,
  key: string,
  source: { -readonly [Key in keyof PingSource]: PingSource[Key] },
): boolean {
  if (key === "SourceAddr") {
    source.address = reader.raw(ADDRESS_BYTES_MAX);
  } else if (key === "SourcePort") source.port = reader.unsigned(PORT_MAX);
  else if (key === "SourceNode") source.name = reader.text(NAME_BYTES_MAX);
  else return false;
  return true;
}

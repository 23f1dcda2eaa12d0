/**
 * Encodes and decodes the layers of a UDP packet, from outermost to innermost:
 *
 *   label -> encryption -> CRC -> compression -> message (possibly compound)
 *
 * Decoding never throws, and its nesting depth and expanded size are limited.
 * Parts that cannot be decoded are dropped and reported.
 */
import { concatBytes } from "../../bytes/bytes.ts";
import {
  PACKET_EXPANDED_BYTES_MAX,
  PACKET_MESSAGES_MAX,
  PACKET_NESTING_MAX,
} from "../swim_limits.ts";
import { decodeCompound } from "./compound.ts";
import { readCompressed } from "./compress.ts";
import { checkLabel, encodeLabel } from "./label.ts";
import {
  decodeMessage,
  MESSAGE_TYPE,
  type PacketMessage,
} from "./swim_messages.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import {
  type Cipher,
  openSealedPacket,
  SEAL_OVERHEAD_BYTES,
  sealPacket,
} from "./seal.ts";
import { crc32 } from "../../bytes/crc32.ts";

/**
 * The label and encryption settings for all packets and streams of a cluster.
 */
export interface Envelope {
  /** The cluster label, or empty for none. */
  readonly label: Uint8Array;
  /**
   * The cipher. Without one, output is not encrypted and encrypted input cannot
   * be read.
   */
  readonly cipher: Cipher | undefined;
  /**
   * Whether unencrypted input is accepted even though there is a cipher. The
   * values are those of the public gossip option.
   */
  readonly plainInput: "refused" | "accepted";
}

/** The messages decoded from a packet. */
export interface DecodedPacket {
  readonly messages: readonly PacketMessage[];
  /**
   * The cause of each dropped part, such as "checksum". Empty if all parts were
   * decoded.
   */
  readonly errors: readonly string[];
}

/**
 * Returns the number of bytes that the label and encryption add to a packet.
 */
export function envelopeOverheadBytes(envelope: Envelope): number {
  const labelBytes = envelope.label.length === 0
    ? 0
    : 2 + envelope.label.length;
  return labelBytes + (envelope.cipher === undefined ? 0 : SEAL_OVERHEAD_BYTES);
}

/** Wraps a message in the checksum, encryption and label layers. */
export function encodePacket(
  message: Uint8Array,
  options: { envelope: Envelope; checksum: "with" | "without" },
): Uint8Array {
  const { label, cipher } = options.envelope;
  let bytes = message;
  if (options.checksum === "with") bytes = addChecksum(bytes);
  if (cipher !== undefined) bytes = sealPacket(bytes, { cipher, label });
  return label.length === 0 ? bytes : concatBytes([encodeLabel(label), bytes]);
}

/** Unwraps a packet and decodes the messages in it. */
export function decodePacket(
  packet: Uint8Array,
  envelope: Envelope,
): DecodedPacket {
  const labelCheck = checkLabel(packet, envelope.label);
  if (labelCheck.kind !== "match") return rejectPacket("label");
  const unlabeled = packet.subarray(labelCheck.headerBytes);
  const plaintext = decrypt(unlabeled, envelope);
  if (plaintext === undefined) return rejectPacket("encryption");
  const message = verifyChecksum(plaintext);
  if (message === undefined) return rejectPacket("checksum");
  const decoded = { messages: [], errors: [], expandedBytes: 0 };
  collectMessages(message, decoded, 0);
  return decoded;
}

/**
 * The results so far, and the number of bytes that decompression has produced.
 */
interface DecodeState {
  readonly messages: PacketMessage[];
  readonly errors: string[];
  expandedBytes: number;
}

function rejectPacket(reason: string): DecodedPacket {
  return { messages: [], errors: [reason] };
}

function decrypt(
  bytes: Uint8Array,
  { cipher, label, plainInput }: Envelope,
): Uint8Array | undefined {
  if (cipher === undefined) return bytes;
  const plain = openSealedPacket(bytes, { cipher, label });
  if (plain !== undefined) return plain;
  return plainInput === "accepted" ? bytes : undefined;
}

function collectMessages(
  bytes: Uint8Array,
  state: DecodeState,
  depth: number,
): void {
  if (
    depth > PACKET_NESTING_MAX || state.messages.length >= PACKET_MESSAGES_MAX
  ) {
    state.errors.push("limit");
    return;
  }
  switch (bytes[0]) {
    case MESSAGE_TYPE.compound:
      for (const part of decodeCompound(bytes)) {
        collectMessages(part, state, depth + 1);
      }
      return;
    case MESSAGE_TYPE.compress:
      collectCompressed(bytes, state, depth);
      return;
    default: {
      const message = decodeMessage(bytes);
      if (message !== undefined) state.messages.push(message);
      else if (state.errors.length < PACKET_MESSAGES_MAX) {
        state.errors.push("message");
      }
    }
  }
}

function collectCompressed(
  bytes: Uint8Array,
  state: DecodeState,
  depth: number,
): void {
  const budget = PACKET_EXPANDED_BYTES_MAX - state.expandedBytes;
  const message = readCompressed(new MsgpackReader(bytes, 1), budget);
  if (message === undefined) {
    state.errors.push("compression");
    return;
  }
  state.expandedBytes += message.length;
  collectMessages(message, state, depth + 1);
}

const CHECKSUM_BYTES = 5;

/**
 * Prefixes a message with type byte 12 and the message's CRC-32 (IEEE) as a
 * big-endian u32.
 */
export function addChecksum(message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(CHECKSUM_BYTES + message.length);
  bytes[0] = MESSAGE_TYPE.hasCrc;
  new DataView(bytes.buffer).setUint32(1, crc32(message));
  bytes.set(message, CHECKSUM_BYTES);
  return bytes;
}

/**
 * Verifies and strips the checksum, if there is one. Returns undefined if it
 * does not match.
 */
function verifyChecksum(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes[0] !== MESSAGE_TYPE.hasCrc || bytes.length < CHECKSUM_BYTES) {
    return bytes;
  }
  const message = bytes.subarray(CHECKSUM_BYTES);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return view.getUint32(1) === crc32(message) ? message : undefined;
}

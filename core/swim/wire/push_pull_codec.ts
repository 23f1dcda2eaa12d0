/**
 * Encodes and decodes push/pull messages, in which two nodes exchange their
 * full state over a stream:
 *
 *   | 0x06 | {Join, Nodes, UserStateLen} | Nodes x node | user state |
 *
 * The message has no length prefix, so the decoder is incremental and parses
 * each node only once. Decoded byte fields are views into the input.
 */
import {
  META_BYTES_MAX,
  NAME_BYTES_MAX,
  PUSH_PULL_NODES_MAX,
  STREAM_BYTES_MAX,
  STREAM_STRUCT_BYTES_MAX,
} from "../swim_limits.ts";
import { PORT_MAX, readVersions, U32_MAX } from "./message_decoder.ts";
import { MESSAGE_TYPE } from "./swim_messages.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";

/** The status of a node in memberlist. */
export type NodeStatus = "alive" | "suspect" | "dead" | "left";

/** The statuses, indexed by their number on the wire. */
const STATUSES: readonly NodeStatus[] = ["alive", "suspect", "dead", "left"];

/** One node's entry in a push/pull message. */
export interface PushPullNode {
  readonly name: string;
  readonly address: Uint8Array;
  readonly port: number;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly status: NodeStatus;
  readonly versions: Uint8Array;
}

/** A node's member table, with the opaque state of its delegate. */
export interface PushPull {
  readonly kind: "push_pull";
  readonly isJoin: boolean;
  readonly nodes: readonly PushPullNode[];
  readonly userState: Uint8Array;
}

/** Encodes a push/pull message. */
export function encodePushPull(state: Omit<PushPull, "kind">): Uint8Array {
  const writer = new MsgpackWriter(512 + 160 * state.nodes.length);
  writer.byte(MESSAGE_TYPE.pushPull).map(3);
  writer.text("Join").boolean(state.isJoin);
  writer.text("Nodes").integer(state.nodes.length);
  writer.text("UserStateLen").integer(state.userState.length);
  for (const node of state.nodes) writeNode(writer, node);
  return writer.bytes(state.userState).finish();
}

function writeNode(writer: MsgpackWriter, node: PushPullNode): void {
  writer.map(7)
    .text("Addr").raw(node.address)
    .text("Incarnation").integer(node.incarnation)
    .text("Meta").raw(node.meta)
    .text("Name").text(node.name)
    .text("Port").integer(node.port)
    .text("State").integer(STATUSES.indexOf(node.status))
    .text("Vsn").raw(node.versions);
}

/** The result of decoding the input received so far. */
export type PushPullProgress =
  | { readonly kind: "incomplete" }
  | { readonly kind: "corrupt"; readonly reason: string }
  | { readonly kind: "complete"; readonly message: PushPull };

const INCOMPLETE: PushPullProgress = { kind: "incomplete" };

/** Decodes a push/pull message that arrives in chunks of any size. */
export class PushPullDecoder {
  #header:
    | { isJoin: boolean; nodeCount: number; userStateBytes: number }
    | undefined;
  #nodes: PushPullNode[] = [];
  #position: number;

  /**
   * Creates a decoder for a header that starts at `position`, after the type
   * byte.
   */
  constructor(position: number) {
    this.#position = position;
  }

  /**
   * Continues decoding. `bytes` must be all input so far, from the start of the
   * message.
   */
  decode(bytes: Uint8Array): PushPullProgress {
    if (this.#header === undefined) {
      const reader = new MsgpackReader(bytes, this.#position);
      const header = readHeader(reader);
      if (!reader.ok) return this.#handleFailure(reader, bytes);
      this.#position = reader.position;
      this.#header = header;
    }
    if (this.#header.nodeCount > PUSH_PULL_NODES_MAX) {
      return corruptResult("nodes");
    }
    if (this.#header.userStateBytes > STREAM_BYTES_MAX) {
      return corruptResult("user state");
    }
    while (this.#nodes.length < this.#header.nodeCount) {
      const reader = new MsgpackReader(bytes, this.#position);
      const node = readNode(reader);
      if (!reader.ok) return this.#handleFailure(reader, bytes);
      this.#position = reader.position;
      this.#nodes.push(node);
    }
    const end = this.#position + this.#header.userStateBytes;
    if (bytes.length < end) return INCOMPLETE;
    const userState = bytes.slice(this.#position, end);
    const { isJoin } = this.#header;
    const nodes = this.#nodes;
    return {
      kind: "complete",
      message: { kind: "push_pull", isJoin, nodes, userState },
    };
  }

  #handleFailure(reader: MsgpackReader, bytes: Uint8Array): PushPullProgress {
    if (reader.failure === "corrupt") return corruptResult("msgpack");
    const pendingBytes = bytes.length - this.#position;
    return pendingBytes > STREAM_STRUCT_BYTES_MAX
      ? corruptResult("entry")
      : INCOMPLETE;
  }
}

function corruptResult(reason: string): PushPullProgress {
  return { kind: "corrupt", reason };
}

function readHeader(reader: MsgpackReader) {
  let [isJoin, nodeCount, userStateBytes] = [false, 0, 0];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Join") isJoin = reader.boolean();
    else if (key === "Nodes") nodeCount = reader.unsigned(U32_MAX);
    else if (key === "UserStateLen") userStateBytes = reader.unsigned(U32_MAX);
    else reader.skip();
  }
  return { isJoin, nodeCount, userStateBytes };
}

function readNode(reader: MsgpackReader): PushPullNode {
  let [name, port, incarnation, state] = ["", 0, 0, 0];
  let address: Uint8Array = new Uint8Array(0);
  let meta = address;
  let versions = address;
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Name") name = reader.text(NAME_BYTES_MAX);
    else if (key === "Addr") address = reader.raw(16);
    else if (key === "Port") port = reader.unsigned(PORT_MAX);
    else if (key === "Meta") meta = reader.raw(META_BYTES_MAX);
    else if (key === "Incarnation") incarnation = reader.unsigned(U32_MAX);
    else if (key === "State") state = reader.unsigned(0xff);
    else if (key === "Vsn") versions = readVersions(reader);
    else reader.skip();
  }
  // Treat a state added by a later protocol version as dead.
  const status = STATUSES[state] ?? "dead";
  return { name, address, port, meta, incarnation, status, versions };
}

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
  PUSH_PULL_NODES_MAX,
  STREAM_BYTES_MAX,
  STREAM_STRUCT_BYTES_MAX,
} from "../swim_limits.ts";
import {
  ADDRESS,
  BOOLEAN,
  NAME,
  PORT,
  raw,
  struct,
  U32,
  U8,
} from "./msgpack_layout.ts";
import { MESSAGE_TYPE, VERSIONS } from "./swim_messages.ts";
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

const HEADER = struct({
  isJoin: ["Join", BOOLEAN],
  nodeCount: ["Nodes", U32],
  userStateBytes: ["UserStateLen", U32],
});
const NODE = struct<PushPullNode>({
  name: ["Name", NAME],
  address: ["Addr", ADDRESS],
  port: ["Port", PORT],
  meta: ["Meta", raw(META_BYTES_MAX)],
  incarnation: ["Incarnation", U32],
  status: ["State", {
    zero: "alive",
    // Treat a state added by a later protocol version as dead.
    read: (reader) => STATUSES[U8.read(reader)] ?? "dead",
    write: (writer, status) => writer.integer(STATUSES.indexOf(status)),
  }],
  versions: ["Vsn", VERSIONS],
});

/** Encodes a push/pull message. */
export function encodePushPull(state: Omit<PushPull, "kind">): Uint8Array {
  const writer = new MsgpackWriter(512 + 160 * state.nodes.length);
  HEADER.write(writer.byte(MESSAGE_TYPE.pushPull), {
    isJoin: state.isJoin,
    nodeCount: state.nodes.length,
    userStateBytes: state.userState.length,
  });
  for (const node of state.nodes) NODE.write(writer, node);
  return writer.bytes(state.userState).finish();
}

/** The result of decoding the input received so far. */
export type PushPullProgress =
  | { readonly kind: "incomplete" }
  | { readonly kind: "corrupt"; readonly reason: string }
  | { readonly kind: "complete"; readonly message: PushPull };

const INCOMPLETE: PushPullProgress = { kind: "incomplete" };

/** Decodes a push/pull message that arrives in chunks of any size. */
export class PushPullDecoder {
  #header: typeof HEADER.zero | undefined;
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
      const header = HEADER.read(reader);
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
      const node = NODE.read(reader);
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

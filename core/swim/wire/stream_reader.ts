/**
 * Buffers the bytes of a stream until its single message is complete, and
 * removes the label, encryption and compression. It accepts at most
 * `STREAM_BYTES_MAX` bytes. Invalid input produces a "rejected" result, not an
 * exception.
 */
import { STREAM_BYTES_MAX, STREAM_STRUCT_BYTES_MAX } from "../swim_limits.ts";
import { readCompressed } from "./compress.ts";
import { checkLabel } from "./label.ts";
import { struct, unsigned } from "./msgpack_layout.ts";
import {
  type Ack,
  type ErrorMessage,
  MESSAGE_TYPE,
  type Ping,
  readAck,
  readError,
  readPing,
  type UserMessage,
} from "./swim_messages.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import type { Envelope } from "./packet.ts";
import { type PushPull, PushPullDecoder } from "./push_pull_codec.ts";
import { openSealedStream } from "./seal.ts";

/** Any message that can arrive on a stream. */
export type StreamMessage = PushPull | Ping | Ack | UserMessage | ErrorMessage;

/** The result of decoding the bytes received so far. */
export type StreamProgress =
  | { readonly kind: "incomplete" }
  | { readonly kind: "rejected"; readonly reason: string }
  | { readonly kind: "message"; readonly message: StreamMessage };

const INCOMPLETE: StreamProgress = { kind: "incomplete" };
const USER_HEADER = struct({ length: ["UserMsgLen", unsigned(2 ** 32)] });

/** Incrementally decodes the incoming message of one stream. */
export class StreamReader {
  readonly #envelope: Envelope;
  /**
   * The layer to decode next. Only the side that opened the stream sends a
   * label.
   */
  #stage: "label" | "encryption" | "message";
  #buffer: Uint8Array<ArrayBuffer> = new Uint8Array(0);
  #length = 0;
  #pushPullDecoder: PushPullDecoder | undefined;
  #wasCompressed = false;

  constructor(envelope: Envelope, side: "dialled_by_peer" | "dialled_by_us") {
    this.#envelope = envelope;
    this.#stage = side === "dialled_by_peer" ? "label" : "encryption";
  }

  /** The allocated size of the receive buffer, including unused capacity. */
  get bufferedBytes(): number {
    return this.#buffer.length;
  }

  /** Adds received bytes and tries to decode the message. */
  push(bytes: Uint8Array): StreamProgress {
    if (this.#length + bytes.length > STREAM_BYTES_MAX) {
      return rejectStream(`more than ${STREAM_BYTES_MAX} bytes`);
    }
    this.#append(bytes);
    return this.#decode();
  }

  #decode(): StreamProgress {
    if (this.#stage === "label") {
      const labelCheck = checkLabel(
        this.#receivedBytes(),
        this.#envelope.label,
      );
      if (labelCheck.kind === "incomplete") return INCOMPLETE;
      if (labelCheck.kind === "mismatch") {
        return rejectStream("label does not match");
      }
      this.#replaceBuffer(
        this.#receivedBytes().subarray(labelCheck.headerBytes),
      );
      this.#stage = "encryption";
    }
    if (this.#length === 0) return INCOMPLETE;
    if (this.#stage === "encryption") return this.#decrypt();
    return this.#readMessage();
  }

  #decrypt(): StreamProgress {
    const { cipher, label, plainInput } = this.#envelope;
    if (this.#buffer[0] !== MESSAGE_TYPE.encrypt) {
      if (cipher !== undefined && plainInput === "refused") {
        return rejectStream("message is not encrypted");
      }
      this.#stage = "message";
      return this.#readMessage();
    }
    if (cipher === undefined) return rejectStream("message is encrypted");
    const result = openSealedStream(this.#receivedBytes(), { cipher, label });
    if (result.kind === "incomplete") return INCOMPLETE;
    if (result.kind === "rejected") return result;
    this.#replaceBuffer(result.message);
    this.#stage = "message";
    return this.#requireComplete(this.#readMessage());
  }

  #readMessage(): StreamProgress {
    const type = this.#buffer[0];
    switch (type) {
      case MESSAGE_TYPE.compress:
        return this.#decompress();
      case MESSAGE_TYPE.pushPull:
        return this.#readPushPull();
      case MESSAGE_TYPE.user:
        return this.#readUserMessage();
      case MESSAGE_TYPE.ping:
        return this.#readStruct(readPing);
      case MESSAGE_TYPE.ack:
        return this.#readStruct(readAck);
      case MESSAGE_TYPE.error:
        return this.#readStruct(readError);
      default:
        return rejectStream(`unknown message type ${type}`);
    }
  }

  #decompress(): StreamProgress {
    if (this.#wasCompressed) return rejectStream("compressed twice");
    const reader = new MsgpackReader(this.#receivedBytes(), 1);
    const message = readCompressed(reader, STREAM_BYTES_MAX);
    if (reader.failure === "incomplete") return INCOMPLETE;
    if (message === undefined || message.length === 0) {
      return rejectStream("compressed message is malformed");
    }
    this.#wasCompressed = true;
    this.#replaceBuffer(message);
    return this.#requireComplete(this.#readMessage());
  }

  #readPushPull(): StreamProgress {
    this.#pushPullDecoder ??= new PushPullDecoder(1);
    const progress = this.#pushPullDecoder.decode(this.#receivedBytes());
    if (progress.kind === "complete") {
      return { kind: "message", message: progress.message };
    }
    return progress.kind === "incomplete"
      ? INCOMPLETE
      : rejectStream(`push/pull: ${progress.reason}`);
  }

  #readUserMessage(): StreamProgress {
    const reader = new MsgpackReader(this.#receivedBytes(), 1);
    const { length } = USER_HEADER.read(reader);
    if (!reader.ok) return this.#rejectOrAwaitMore(reader);
    if (length > STREAM_BYTES_MAX) {
      return rejectStream(`user message of ${length} bytes is too large`);
    }
    const end = reader.position + length;
    if (this.#length < end) return INCOMPLETE;
    const payload = this.#buffer.slice(reader.position, end);
    return { kind: "message", message: { kind: "user", payload } };
  }

  #readStruct(
    read: (reader: MsgpackReader) => Ping | Ack | ErrorMessage,
  ): StreamProgress {
    const reader = new MsgpackReader(this.#receivedBytes(), 1);
    const message = read(reader);
    return reader.ok
      ? { kind: "message", message }
      : this.#rejectOrAwaitMore(reader);
  }

  #rejectOrAwaitMore(reader: MsgpackReader): StreamProgress {
    if (reader.failure === "corrupt") {
      return rejectStream("message is malformed");
    }
    return this.#length > STREAM_STRUCT_BYTES_MAX
      ? rejectStream("message header is too long")
      : INCOMPLETE;
  }

  /**
   * Turns an "incomplete" result into a rejection. It applies to decrypted or
   * decompressed bytes, which must hold the whole message.
   */
  #requireComplete(progress: StreamProgress): StreamProgress {
    return progress.kind === "incomplete"
      ? rejectStream("message is truncated")
      : progress;
  }

  #receivedBytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  #replaceBuffer(bytes: Uint8Array): void {
    this.#buffer = bytes.slice();
    this.#length = bytes.length;
  }

  #append(bytes: Uint8Array): void {
    const needed = this.#length + bytes.length;
    if (needed > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(needed, 2 * this.#buffer.length));
      grown.set(this.#receivedBytes());
      this.#buffer = grown;
    }
    this.#buffer.set(bytes, this.#length);
    this.#length = needed;
  }
}

function rejectStream(reason: string): StreamProgress {
  return { kind: "rejected", reason };
}

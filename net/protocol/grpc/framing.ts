/**
 * Sends, decodes and queues the length-prefixed messages of a gRPC stream, on both
 * clients and servers (gRPC over HTTP/2 protocol, "Length-Prefixed-Message").
 *
 *   0        1                 5
 *   +--------+-----------------+----------------+
 *   | flag   | length (u32 BE) | message        |   flag: 0 plain, 1 compressed
 *   +--------+-----------------+----------------+
 *
 * Messages that arrive within one chunk may share a buffer.
 */
import {
  allocateReleasable,
  releaseBytes,
} from "../../../core/bytes/releasable_bytes.ts";
import { retainInput } from "../../transport/socket_reader.ts";
import type { HeaderList, ServerSession } from "../http2/mod.ts";
import type { CallCounts } from "./call_times.ts";
import {
  compress,
  type CompressedMessage,
  type Compression,
  detachMessage,
  type ReceivedMessage,
  tooLargeError,
} from "./compression.ts";
import { STATUS, StatusError } from "./status.ts";
import type { BatchSink, RequestMessages, ThrottledSink } from "./types.ts";

/** The size of the flag and length that precede each message. */
export const PREFIX_SIZE_BYTES = 5;
/**
 * The default limit on received messages, the same as in other gRPC
 * implementations.
 */
export const MESSAGE_SIZE_MAX_DEFAULT_BYTES = 4 * 1024 * 1024;

const FLAG_PLAIN = 0;
const FLAG_COMPRESSED = 1;
/**
 * The growth factor of the buffer for an incomplete message. Memory grows with
 * the bytes received, not with the declared length. An ordinary message fits in
 * 16 times its first chunk, so it is copied only once.
 */
const GROWTH_FACTOR = 16;
const INITIAL_BUFFER_BYTES = 16 * 1024;

/** Whether the compressed flag of a message is set. */
export type Encoding = "plain" | "compressed";

/**
 * Writes the prefix into the 5 bytes before the message, which starts at offset
 * `start` and is `length` bytes long.
 */
export function writePrefix(
  buffer: Uint8Array,
  { start, length, encoding }: {
    start: number;
    length: number;
    encoding: Encoding;
  },
): void {
  buffer[start - 5] = encoding === "plain" ? FLAG_PLAIN : FLAG_COMPRESSED;
  buffer[start - 4] = length >>> 24;
  buffer[start - 3] = length >>> 16;
  buffer[start - 2] = length >>> 8;
  buffer[start - 1] = length;
}

/** Returns a new buffer with the prefix and the message. */
export function frameMessage(
  message: Uint8Array,
  encoding: Encoding = "plain",
): Uint8Array {
  const length = message.length;
  const framed = new Uint8Array(PREFIX_SIZE_BYTES + length);
  writePrefix(framed, { start: PREFIX_SIZE_BYTES, length, encoding });
  framed.set(message, PREFIX_SIZE_BYTES);
  return framed;
}

/**
 * Returns a new buffer with several uncompressed messages, each with its
 * prefix.
 */
function frameMessages(messages: readonly Uint8Array[]): Uint8Array {
  let size = 0;
  for (const { length } of messages) size += PREFIX_SIZE_BYTES + length;
  const framed = new Uint8Array(size);
  let start = PREFIX_SIZE_BYTES;
  for (const message of messages) {
    const { length } = message;
    writePrefix(framed, { start, length, encoding: "plain" });
    framed.set(message, start);
    start += length + PREFIX_SIZE_BYTES;
  }
  return framed;
}

/**
 * Splits a byte stream into messages. Pass each chunk to `next`, then call it
 * without an argument until it returns undefined. A message may be a view into
 * its chunk, unless a socket has only lent that chunk.
 */
export class MessageDecoder {
  readonly sizeMaxBytes: number;
  readonly sizeRemedy: string | undefined;
  #chunk: Uint8Array | undefined;
  #position = 0;
  /** The incomplete prefix or message from earlier chunks. */
  #partial: PartialMessage | undefined;
  #encoding: Encoding = "plain";

  /** `sizeRemedy` ends the error about a message that exceeds `sizeMaxBytes`. */
  constructor(sizeMaxBytes: number, sizeRemedy?: string) {
    this.sizeMaxBytes = sizeMaxBytes;
    this.sizeRemedy = sizeRemedy;
  }

  /** The memory held for an incomplete message; 0 between messages. */
  get partialBytes(): number {
    return this.#partial?.bytes.length ?? 0;
  }

  /** The encoding of the message that `next` returned last. */
  get encoding(): Encoding {
    return this.#encoding;
  }

  /** Discards any buffered input and frees its memory. */
  drop(): void {
    if (this.#partial !== undefined) releaseBytes(this.#partial.bytes);
    this.#chunk = undefined;
    this.#partial = undefined;
  }

  /**
   * Returns the next complete message, or undefined if more input is needed.
   *
   * @throws StatusError RESOURCE_EXHAUSTED if a message is too large, or
   *   INTERNAL if its flag is invalid.
   */
  next(newChunk?: Uint8Array): Uint8Array | undefined {
    if (newChunk !== undefined) {
      this.#chunk = newChunk;
      this.#position = 0;
    }
    const chunk = this.#chunk;
    if (chunk === undefined) return undefined;
    if (this.#partial !== undefined) return this.#continuePartial(chunk);
    const position = this.#position;
    if (chunk.length - position < PREFIX_SIZE_BYTES) {
      return this.#bufferRest(chunk);
    }
    const length = this.#readPrefix(chunk, position);
    const end = position + PREFIX_SIZE_BYTES + length;
    if (end > chunk.length) return this.#bufferRest(chunk, end - position);
    this.#position = end;
    if (end === chunk.length) this.#chunk = undefined;
    return retainInput(chunk.subarray(position + PREFIX_SIZE_BYTES, end));
  }

  #readPrefix(bytes: Uint8Array, position: number): number {
    const flag = bytes[position] ?? 0;
    if (flag > FLAG_COMPRESSED) {
      throw new StatusError(
        STATUS.INTERNAL,
        `Invalid compressed flag ${flag} in a message prefix`,
      );
    }
    this.#encoding = flag === FLAG_PLAIN ? "plain" : "compressed";
    const length = (bytes[position + 1] ?? 0) * 0x1000000 +
      ((bytes[position + 2] ?? 0) << 16 | (bytes[position + 3] ?? 0) << 8 |
        (bytes[position + 4] ?? 0));
    if (length > this.sizeMaxBytes) {
      throw tooLargeError(length, this.sizeMaxBytes, this.sizeRemedy);
    }
    return length;
  }

  /**
   * Buffers the rest of the chunk. `totalBytes` is the size of the prefixed
   * message, if known.
   */
  #bufferRest(chunk: Uint8Array, totalBytes = PREFIX_SIZE_BYTES): undefined {
    const rest = chunk.subarray(this.#position);
    this.#chunk = undefined;
    if (rest.length === 0) return;
    this.#partial = new PartialMessage();
    this.#partial.append(rest, totalBytes);
  }

  #continuePartial(chunk: Uint8Array): Uint8Array | undefined {
    const partial = this.#partial;
    if (partial === undefined) return undefined;
    if (partial.size < PREFIX_SIZE_BYTES) {
      this.#position += partial.append(chunk, PREFIX_SIZE_BYTES - partial.size);
    }
    if (partial.size < PREFIX_SIZE_BYTES) return this.#waitForMore();
    const totalSize = PREFIX_SIZE_BYTES + this.#readPrefix(partial.bytes, 0);
    const rest = chunk.subarray(this.#position);
    this.#position += partial.append(rest, totalSize - partial.size);
    if (partial.size < totalSize) return this.#waitForMore();
    this.#partial = undefined;
    return partial.bytes.subarray(PREFIX_SIZE_BYTES, totalSize);
  }

  #waitForMore(): undefined {
    this.#chunk = undefined;
  }
}

/**
 * A growing buffer for an incomplete message, including its prefix. No view of
 * it is returned before the message is complete, so until then it can be freed.
 */
class PartialMessage {
  bytes = new Uint8Array(0);
  size = 0;

  /** Copies up to `countMax` bytes from the front of `source`; returns how many. */
  append(source: Uint8Array, countMax: number): number {
    const count = Math.min(source.length, countMax);
    this.#reserve(this.size + count, this.size + countMax);
    this.bytes.set(source.subarray(0, count), this.size);
    this.size += count;
    return count;
  }

  #reserve(minBytes: number, maxBytes: number): void {
    if (this.bytes.length >= minBytes) return;
    const preferredBytes = Math.max(
      INITIAL_BUFFER_BYTES,
      GROWTH_FACTOR * minBytes,
    );
    const grown = allocateReleasable(
      Math.max(minBytes, Math.min(preferredBytes, maxBytes)),
    );
    grown.set(this.bytes.subarray(0, this.size));
    releaseBytes(this.bytes);
    this.bytes = grown;
  }
}

/**
 * The total size of unread messages above which flow-control credit is withheld
 * from the sender.
 */
export const UNREAD_HIGH_BYTES = 256 * 1024;
/**
 * Estimated overhead of a queued message. It ensures that empty messages count
 * too.
 */
const MESSAGE_OVERHEAD_BYTES = 256;

type Waiter = Omit<
  PromiseWithResolvers<IteratorResult<Uint8Array, undefined>>,
  "promise"
>;

/**
 * An async iterator over received messages. Flow control bounds its size: the
 * owner withholds credit while `queuedBytes` exceeds `UNREAD_HIGH_BYTES`, and
 * is notified when a message is read.
 */
export class MessageQueue
  implements AsyncIterableIterator<Uint8Array>, RequestMessages {
  readonly #onTaken: () => void;
  readonly #onAbandoned: () => void;
  readonly #decompress: (message: CompressedMessage) => Promise<Uint8Array>;
  readonly #messages: (ReceivedMessage | undefined)[] = [];
  /** The index of the first unread message. */
  #readIndex = 0;
  #waiters: Waiter[] = [];
  #state: "open" | "ended" | { readonly failure: Error } = "open";
  #queuedBytes = 0;

  /**
   * `onTaken` is called after a message is read, and `onAbandoned` if the
   * reader stops before the end. `decompress` is called when a compressed
   * message is read.
   */
  constructor(options: {
    onTaken: () => void;
    onAbandoned: () => void;
    decompress: (message: CompressedMessage) => Promise<Uint8Array>;
  }) {
    this.#onTaken = options.onTaken;
    this.#onAbandoned = options.onAbandoned;
    this.#decompress = options.decompress;
  }

  /** The memory held by the queued messages, including their overhead. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Adds a message. Ignored after the queue has ended. */
  push(message: ReceivedMessage): void {
    if (this.#state !== "open") return;
    const waiter = this.#waiters.shift();
    if (waiter !== undefined) return waiter.resolve(this.#toResult(message));
    this.#messages.push(detachMessage(message));
    this.#queuedBytes += message.length + MESSAGE_OVERHEAD_BYTES;
  }

  #toResult(
    message: ReceivedMessage,
  ):
    | IteratorResult<Uint8Array, undefined>
    | Promise<IteratorResult<Uint8Array, undefined>> {
    if (message instanceof Uint8Array) return { done: false, value: message };
    return this.#decompress(message).then((value) => ({ done: false, value }));
  }

  /** Ends the iteration after the queued messages have been read. */
  end(): void {
    this.#close("ended");
  }

  /** Fails the iteration after the queued messages have been read. */
  fail(failure: Error): void {
    this.#close({ failure });
  }

  /** Discards the queued messages and fails the iteration immediately. */
  drop(failure: Error): void {
    this.#clear();
    this.#close({ failure });
  }

  #clear(): void {
    this.#messages.length = 0;
    this.#readIndex = 0;
    this.#queuedBytes = 0;
  }

  #close(finalState: "ended" | { readonly failure: Error }): void {
    if (this.#state !== "open") return;
    this.#state = finalState;
    for (const waiter of this.#waiters) {
      if (finalState === "ended") {
        waiter.resolve({ done: true, value: undefined });
      } else waiter.reject(finalState.failure);
    }
    this.#waiters = [];
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const message = this.#messages[this.#readIndex];
    if (message !== undefined) {
      this.#take(message);
      return Promise.resolve(this.#toResult(message));
    }
    if (this.#state === "ended") {
      return Promise.resolve({ done: true, value: undefined });
    }
    if (this.#state !== "open") return Promise.reject(this.#state.failure);
    return new Promise((resolve, reject) =>
      this.#waiters.push({ resolve, reject })
    );
  }

  /**
   * Removes and returns the next message if it has arrived and needs no
   * decompression.
   */
  takeReady(): Uint8Array | undefined {
    const message = this.#messages[this.#readIndex];
    if (!(message instanceof Uint8Array)) return undefined;
    this.#take(message);
    return message;
  }

  #take(message: ReceivedMessage): void {
    this.#messages[this.#readIndex++] = undefined;
    this.#queuedBytes -= message.length + MESSAGE_OVERHEAD_BYTES;
    if (this.#readIndex === this.#messages.length) {
      this.#messages.length = 0;
      this.#readIndex = 0;
    } else if (this.#readIndex > 64) {
      this.#messages.splice(0, this.#readIndex);
      this.#readIndex = 0;
    }
    this.#onTaken();
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    const wasOpen = this.#state === "open";
    this.#clear();
    this.#close("ended");
    this.#state = "ended";
    this.#onTaken();
    if (wasOpen) this.#onAbandoned();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/**
 * Maximum size of a message that is copied into one buffer with its prefix. For
 * a larger one, sending the prefix in its own DATA frame is cheaper.
 */
const COPY_MAX_BYTES = 32 * 1024;
/** Minimum size of a message to compress. Smaller ones would grow with gzip. */
const COMPRESS_MIN_BYTES = 256;

/** Send options that keep the stream open. */
export const MORE_FOLLOWS = { endStream: false } as const;
/** Send options that end the stream. */
export const END_STREAM = { endStream: true } as const;
type StreamEnd = typeof MORE_FOLLOWS | typeof END_STREAM;

/** The stream on which messages are sent, and their compression. */
export interface MessageTarget {
  readonly session: ServerSession;
  readonly streamId: number;
  readonly compression: Compression;
}

/** Frames and sends one message. Returns false to signal back-pressure. */
export function sendMessage(
  target: MessageTarget,
  message: Uint8Array,
  end: StreamEnd,
): boolean {
  const { session, streamId } = target;
  if (target.compression === "gzip" && message.length >= COMPRESS_MIN_BYTES) {
    const framed = frameMessage(compress(message), "compressed");
    return session.sendData(streamId, framed, end);
  }
  if (message.length <= COPY_MAX_BYTES) {
    return session.sendData(streamId, frameMessage(message), end);
  }
  session.sendData(streamId, encodePrefix(message.length), MORE_FOLLOWS);
  return session.sendData(streamId, message, end);
}

function encodePrefix(length: number): Uint8Array {
  const prefix = new Uint8Array(PREFIX_SIZE_BYTES);
  writePrefix(prefix, { start: PREFIX_SIZE_BYTES, length, encoding: "plain" });
  return prefix;
}

/** Sends the messages of one stream, on a client or a server. */
export class StreamSink implements BatchSink, ThrottledSink {
  readonly #target: MessageTarget;
  readonly #wake: () => void;
  /** The statistics of the method; undefined on a client. */
  readonly #counts: CallCounts | undefined;
  /**
   * The headers to send before the first message; undefined once they are sent.
   */
  #head: HeaderList | undefined;
  #isWritable = true;
  #failure: Error | undefined;
  #pendingDrain: PromiseWithResolvers<void> | undefined;

  constructor(
    target: MessageTarget,
    options: {
      head: HeaderList | undefined;
      wake: () => void;
      counts?: CallCounts | undefined;
    },
  ) {
    this.#target = target;
    this.#counts = options.counts;
    this.#head = options.head;
    this.#wake = options.wake;
  }

  /** Whether the headers have been sent. */
  get isHeadSent(): boolean {
    return this.#head === undefined;
  }

  /** Queues one message. Returns false to signal back-pressure. */
  send(message: Uint8Array): boolean {
    this.sendHead();
    return this.#recordSent(
      sendMessage(this.#target, message, MORE_FOLLOWS),
      1,
    );
  }

  /**
   * Queues several messages in order. Returns false to signal back-pressure.
   */
  sendAll(messages: readonly Uint8Array[]): boolean {
    const { session, streamId, compression } = this.#target;
    if (compression !== "identity" || messages.length === 0) {
      for (const message of messages) this.send(message);
      return this.#isWritable;
    }
    this.sendHead();
    const framed = frameMessages(messages);
    const hasCapacity = session.sendData(streamId, framed, MORE_FOLLOWS);
    return this.#recordSent(hasCapacity, messages.length);
  }

  /**
   * Queues the message that starts at `start` without copying it, by
   * overwriting the 5 bytes before it with the prefix.
   */
  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    const { session, streamId, compression } = this.#target;
    if (compression !== "identity") return this.send(buffer.subarray(start));
    this.sendHead();
    const length = buffer.length - start;
    writePrefix(buffer, { start, length, encoding: "plain" });
    const framed = buffer.subarray(start - PREFIX_SIZE_BYTES);
    return this.#recordSent(
      session.sendData(streamId, framed, MORE_FOLLOWS),
      1,
    );
  }

  /**
   * Records that `count` messages were queued, wakes the transport and returns
   * `hasCapacity`.
   */
  #recordSent(hasCapacity: boolean, count: number): boolean {
    this.#isWritable = hasCapacity;
    if (this.#counts !== undefined) this.#counts.messagesSent += count;
    this.#wake();
    return hasCapacity;
  }

  /**
   * Reports whether a message may be queued now. Throws if the call has failed.
   */
  hasCapacity(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    const { session, streamId } = this.#target;
    return this.#isWritable = session.hasCapacity(streamId);
  }

  /**
   * Resolves when more messages may be sent. Rejects if the call fails first.
   */
  drained(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isWritable) return Promise.resolve();
    this.#pendingDrain ??= Promise.withResolvers<void>();
    return this.#pendingDrain.promise;
  }

  /**
   * Sends the headers unless they were sent already. Throws if the call has
   * failed.
   */
  sendHead(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#head === undefined) return;
    const { session, streamId } = this.#target;
    session.sendHeaders(streamId, this.#head, MORE_FOLLOWS);
    this.#head = undefined;
  }

  /** Ends back-pressure, which resolves `drained`. */
  markWritable(): void {
    this.#isWritable = true;
    this.#pendingDrain?.resolve();
    this.#pendingDrain = undefined;
  }

  /**
   * Marks the call as failed. `send` then throws `failure`, and `drained`
   * rejects with it.
   */
  fail(failure: Error): void {
    this.#failure ??= failure;
    this.#pendingDrain?.reject(failure);
    this.#pendingDrain = undefined;
  }
}

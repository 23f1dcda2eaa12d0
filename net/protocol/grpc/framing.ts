/**
 * The messages of a stream, both roles and both ways: length-prefixed (gRPC over
 * HTTP/2 protocol, "Length-Prefixed-Message").
 *
 *   0        1                 5
 *   +--------+-----------------+----------------+
 *   | flag   | length (u32 BE) | message        |   flag: 0 plain, 1 compressed
 *   +--------+-----------------+----------------+
 *
 * A message that lies in one chunk is handed out as a view.
 */
import { deferred } from "../../../core/deferred.ts";
import type { HeaderList, ServerMachine } from "../http2/mod.ts";
import type { CallCounts } from "./call_times.ts";
import {
  compress,
  type Compressed,
  type Compression,
  ownMemory,
  type Received,
  tooLarge,
} from "./compression.ts";
import { STATUS, StatusError } from "./status.ts";
import type { BatchSink, RequestMessages, ThrottledSink } from "./types.ts";

export const PREFIX_SIZE_BYTES = 5;
/** gRPC's own default. */
export const MESSAGE_SIZE_MAX_DEFAULT_BYTES = 4 * 1024 * 1024;

const FLAG_PLAIN = 0;
const FLAG_COMPRESSED = 1;
/**
 * Memory follows what arrived, not what a prefix announces. 16 times the first chunk
 * has room for the whole of an ordinary message, which is then copied once.
 */
const GROWTH_FACTOR = 16;
const GROWTH_FIRST_BYTES = 16 * 1024;

export type Encoding = "plain" | "compressed";

/** Writes the prefix of a message of `length` bytes that starts at `start` (>= 5). */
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

/** Prefix and message in one new buffer. */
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

/** Several small messages, each with its prefix, in one new buffer. */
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
 * Cuts a byte stream into messages: give each chunk to `next`, then call it without
 * one until it returns undefined. Messages are valid as long as the chunks they view.
 */
export class MessageDecoder {
  readonly sizeMaxBytes: number;
  #chunk: Uint8Array | undefined;
  #position = 0;
  /** The prefix or message that began in an earlier chunk. */
  #partial: PartialMessage | undefined;
  #encoding: Encoding = "plain";

  constructor(sizeMaxBytes: number) {
    this.sizeMaxBytes = sizeMaxBytes;
  }

  /** The memory held for an incomplete message; 0 between messages. */
  get partialBytes(): number {
    return this.#partial?.bytes.length ?? 0;
  }

  /** The encoding of the message that `next` returned last. */
  get encoding(): Encoding {
    return this.#encoding;
  }

  /** Forgets what has begun. */
  drop(): void {
    this.#chunk = undefined;
    this.#partial = undefined;
  }

  /** @throws StatusError RESOURCE_EXHAUSTED or INTERNAL (unknown flag). */
  next(following?: Uint8Array): Uint8Array | undefined {
    if (following !== undefined) {
      this.#chunk = following;
      this.#position = 0;
    }
    const chunk = this.#chunk;
    if (chunk === undefined) return undefined;
    if (this.#partial !== undefined) return this.#continue(chunk);
    const at = this.#position;
    if (chunk.length - at < PREFIX_SIZE_BYTES) return this.#keepRest(chunk);
    const length = this.#readPrefix(chunk, at);
    const end = at + PREFIX_SIZE_BYTES + length;
    if (end > chunk.length) return this.#keepRest(chunk, end - at);
    this.#position = end;
    if (end === chunk.length) this.#chunk = undefined;
    return chunk.subarray(at + PREFIX_SIZE_BYTES, end);
  }

  #readPrefix(bytes: Uint8Array, at: number): number {
    const flag = bytes[at] ?? 0;
    if (flag > FLAG_COMPRESSED) {
      throw new StatusError(
        STATUS.INTERNAL,
        `Cannot read a message: its compression flag is ${flag}`,
      );
    }
    this.#encoding = flag === FLAG_PLAIN ? "plain" : "compressed";
    const length = (bytes[at + 1] ?? 0) * 0x1000000 +
      ((bytes[at + 2] ?? 0) << 16 | (bytes[at + 3] ?? 0) << 8 |
        (bytes[at + 4] ?? 0));
    if (length > this.sizeMaxBytes) throw tooLarge(length, this.sizeMaxBytes);
    return length;
  }

  /** What has begun of a message of `wholeBytes`, where that is known. */
  #keepRest(chunk: Uint8Array, wholeBytes = PREFIX_SIZE_BYTES): undefined {
    const rest = chunk.subarray(this.#position);
    this.#chunk = undefined;
    if (rest.length === 0) return;
    this.#partial = new PartialMessage();
    this.#partial.take(rest, wholeBytes);
  }

  #continue(chunk: Uint8Array): Uint8Array | undefined {
    const partial = this.#partial;
    if (partial === undefined) return undefined;
    if (partial.size < PREFIX_SIZE_BYTES) {
      this.#position += partial.take(chunk, PREFIX_SIZE_BYTES - partial.size);
    }
    if (partial.size < PREFIX_SIZE_BYTES) return this.#waitForMore();
    const whole = PREFIX_SIZE_BYTES + this.#readPrefix(partial.bytes, 0);
    const rest = chunk.subarray(this.#position);
    this.#position += partial.take(rest, whole - partial.size);
    if (partial.size < whole) return this.#waitForMore();
    this.#partial = undefined;
    return partial.bytes.subarray(PREFIX_SIZE_BYTES, whole);
  }

  #waitForMore(): undefined {
    this.#chunk = undefined;
  }
}

/** The bytes of a message so far, prefix included, in a buffer that grows. */
class PartialMessage {
  bytes = new Uint8Array(0);
  size = 0;

  /** Copies up to `countMax` bytes from the front of `from`; returns how many. */
  take(from: Uint8Array, countMax: number): number {
    const count = Math.min(from.length, countMax);
    this.#reserve(this.size + count, this.size + countMax);
    this.bytes.set(from.subarray(0, count), this.size);
    this.size += count;
    return count;
  }

  #reserve(needed: number, atMost: number): void {
    if (this.bytes.length >= needed) return;
    const roomy = Math.max(GROWTH_FIRST_BYTES, GROWTH_FACTOR * needed);
    const grown = new Uint8Array(
      Math.max(needed, Math.min(roomy, atMost)),
    );
    grown.set(this.bytes.subarray(0, this.size));
    this.bytes = grown;
  }
}

/** With more than this unread the sender gets no further credit. */
export const UNREAD_HIGH_BYTES = 256 * 1024;
/** What a queued message costs beside its bytes: many may be empty. */
const MESSAGE_OVERHEAD_BYTES = 256;

type Waiting = Omit<
  PromiseWithResolvers<IteratorResult<Uint8Array, undefined>>,
  "promise"
>;

/**
 * Received messages between the connection and the code that iterates over them.
 * Flow control bounds it: the owner holds back the peer's credit while `queuedBytes`
 * is high, and hears when the reader takes a message.
 */
export class MessageQueue
  implements AsyncIterableIterator<Uint8Array>, RequestMessages {
  readonly #onTaken: () => void;
  readonly #onAbandoned: () => void;
  readonly #open: (message: Compressed) => Promise<Uint8Array>;
  readonly #messages: Received[] = [];
  /** Messages before this index are taken. */
  #first = 0;
  #waiting: Waiting[] = [];
  #end: "open" | "ended" | { readonly failure: Error } = "open";
  #queuedBytes = 0;

  /**
   * `onAbandoned`: the reader left its loop before the end. `open` decompresses
   * a message when the reader takes it.
   */
  constructor(options: {
    onTaken: () => void;
    onAbandoned: () => void;
    open: (message: Compressed) => Promise<Uint8Array>;
  }) {
    this.#onTaken = options.onTaken;
    this.#onAbandoned = options.onAbandoned;
    this.#open = options.open;
  }

  /** The memory held by the queued messages, including their overhead. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  push(message: Received): void {
    if (this.#end !== "open") return;
    const waiting = this.#waiting.shift();
    if (waiting !== undefined) return waiting.resolve(this.#result(message));
    this.#messages.push(ownMemory(message));
    this.#queuedBytes += message.length + MESSAGE_OVERHEAD_BYTES;
  }

  #result(
    message: Received,
  ):
    | IteratorResult<Uint8Array, undefined>
    | Promise<IteratorResult<Uint8Array, undefined>> {
    if (message instanceof Uint8Array) return { done: false, value: message };
    return this.#open(message).then((value) => ({ done: false, value }));
  }

  /** Messages that are queued are still read before the end. */
  end(): void {
    this.#close("ended");
  }

  /** Messages that are queued are still read before the error. */
  fail(failure: Error): void {
    this.#close({ failure });
  }

  /** As `fail`, at once: what is queued is of no use to anyone. */
  drop(failure: Error): void {
    this.#forget();
    this.#close({ failure });
  }

  #forget(): void {
    this.#messages.length = 0;
    this.#first = 0;
    this.#queuedBytes = 0;
  }

  #close(end: "ended" | { readonly failure: Error }): void {
    if (this.#end !== "open") return;
    this.#end = end;
    for (const waiting of this.#waiting) {
      if (end === "ended") waiting.resolve({ done: true, value: undefined });
      else waiting.reject(end.failure);
    }
    this.#waiting = [];
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const message = this.#messages[this.#first];
    if (message !== undefined) {
      this.#take(message);
      return Promise.resolve(this.#result(message));
    }
    if (this.#end === "ended") {
      return Promise.resolve({ done: true, value: undefined });
    }
    if (this.#end !== "open") return Promise.reject(this.#end.failure);
    return new Promise((resolve, reject) =>
      this.#waiting.push({ resolve, reject })
    );
  }

  takeReady(): Uint8Array | undefined {
    const message = this.#messages[this.#first];
    if (!(message instanceof Uint8Array)) return undefined;
    this.#take(message);
    return message;
  }

  #take(message: Received): void {
    this.#first++;
    this.#queuedBytes -= message.length + MESSAGE_OVERHEAD_BYTES;
    if (this.#first === this.#messages.length) {
      this.#messages.length = 0;
      this.#first = 0;
    } else if (this.#first > 64) {
      this.#messages.splice(0, this.#first);
      this.#first = 0;
    }
    this.#onTaken();
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    const wasOpen = this.#end === "open";
    this.#forget();
    this.#close("ended");
    this.#end = "ended";
    this.#onTaken();
    if (wasOpen) this.#onAbandoned();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** Above this a second DATA frame is cheaper than copying the message. */
const COPY_MAX_BYTES = 32 * 1024;
/** Below this gzip makes a message longer, not shorter. */
const COMPRESS_MIN_BYTES = 256;

export const MORE_FOLLOWS = { endStream: false } as const;
export const END_STREAM = { endStream: true } as const;
type StreamEnd = typeof MORE_FOLLOWS | typeof END_STREAM;

/** Where a message goes. */
export interface Outlet {
  readonly machine: ServerMachine;
  readonly streamId: number;
  readonly compression: Compression;
}

/** Returns false when the stream's queue is over its high mark. */
export function sendMessage(
  outlet: Outlet,
  message: Uint8Array,
  end: StreamEnd,
): boolean {
  const { machine, streamId } = outlet;
  if (outlet.compression === "gzip" && message.length >= COMPRESS_MIN_BYTES) {
    const framed = frameMessage(compress(message), "compressed");
    return machine.sendData(streamId, framed, end);
  }
  if (message.length <= COPY_MAX_BYTES) {
    return machine.sendData(streamId, frameMessage(message), end);
  }
  machine.sendData(streamId, prefixOf(message.length), MORE_FOLLOWS);
  return machine.sendData(streamId, message, end);
}

function prefixOf(length: number): Uint8Array {
  const prefix = new Uint8Array(PREFIX_SIZE_BYTES);
  writePrefix(prefix, { start: PREFIX_SIZE_BYTES, length, encoding: "plain" });
  return prefix;
}

/** A stream's sending half, as streaming handlers and callers see it. */
export class StreamSink implements BatchSink, ThrottledSink {
  readonly #outlet: Outlet;
  readonly #wake: () => void;
  /** Of the method, on a server. */
  readonly #counts: CallCounts | undefined;
  /** Goes out before the first message. */
  #head: HeaderList | undefined;
  #isWritable = true;
  #failure: Error | undefined;
  #waiting: PromiseWithResolvers<void> | undefined;

  constructor(
    outlet: Outlet,
    options: {
      head: HeaderList | undefined;
      wake: () => void;
      counts?: CallCounts | undefined;
    },
  ) {
    this.#outlet = outlet;
    this.#counts = options.counts;
    this.#head = options.head;
    this.#wake = options.wake;
  }

  get isHeadSent(): boolean {
    return this.#head === undefined;
  }

  send(message: Uint8Array): boolean {
    this.sendHead();
    return this.#sent(sendMessage(this.#outlet, message, MORE_FOLLOWS), 1);
  }

  sendAll(messages: readonly Uint8Array[]): boolean {
    const { machine, streamId, compression } = this.#outlet;
    if (compression !== "identity" || messages.length === 0) {
      for (const message of messages) this.send(message);
      return this.#isWritable;
    }
    this.sendHead();
    const framed = frameMessages(messages);
    const hasCapacity = machine.sendData(streamId, framed, MORE_FOLLOWS);
    return this.#sent(hasCapacity, messages.length);
  }

  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    const { machine, streamId, compression } = this.#outlet;
    if (compression !== "identity") return this.send(buffer.subarray(start));
    this.sendHead();
    const length = buffer.length - start;
    writePrefix(buffer, { start, length, encoding: "plain" });
    const framed = buffer.subarray(start - PREFIX_SIZE_BYTES);
    return this.#sent(machine.sendData(streamId, framed, MORE_FOLLOWS), 1);
  }

  /** The machine took `count` messages, and answered `hasCapacity`. */
  #sent(hasCapacity: boolean, count: number): boolean {
    this.#isWritable = hasCapacity;
    if (this.#counts !== undefined) this.#counts.messagesSent += count;
    this.#wake();
    return hasCapacity;
  }

  hasCapacity(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    const { machine, streamId } = this.#outlet;
    return this.#isWritable = machine.hasCapacity(streamId);
  }

  drained(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isWritable) return Promise.resolve();
    this.#waiting ??= deferred<void>();
    return this.#waiting.promise;
  }

  /** The head alone, where no message may follow soon. */
  sendHead(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#head === undefined) return;
    const { machine, streamId } = this.#outlet;
    machine.sendHeaders(streamId, this.#head, MORE_FOLLOWS);
    this.#head = undefined;
  }

  /** The machine said "writable". */
  writable(): void {
    this.#isWritable = true;
    this.#waiting?.resolve();
    this.#waiting = undefined;
  }

  /** The call is over: `send` throws `failure`, a pending `drained` rejects with it. */
  fail(failure: Error): void {
    this.#failure ??= failure;
    this.#waiting?.reject(failure);
    this.#waiting = undefined;
  }
}

/**
 * Delivers the input of a socket to a protocol. A protocol that borrows its input
 * receives it in memory that is reused: the buffer of the message that it is
 * assembling, or else one buffer that all connections of the thread share. A read
 * then allocates nothing, and an idle connection holds no buffer.
 *
 * The runtime writes to that memory through a raw pointer, so these invariants hold:
 *
 * 1. The shared buffer is lent to one protocol at a time, for one call of `receive`.
 * 2. After every call of `receive`, the runtime is given the buffer for the next read,
 *    even if the socket has closed.
 *
 * Input arrives in "data" events at first, and for as long as the runtime's handle is
 * unavailable. It is then copied to the same buffers, so that protocols have one path.
 */
import type { Socket } from "node:net";
import process from "node:process";
import { assert } from "../../core/assert.ts";
import { findTcpHandle, interceptReads } from "./tcp_handle.ts";
import type { WireProtocol } from "./types.ts";

/** The size of a read. It exceeds the 64 KiB after which a Kafka request gets a buffer. */
const SHARED_BUFFER_BYTES = 65 * 1024;
/** The input after a part that `retainInput` also copies, and the part keeps alive. */
const RETAINED_EXTRA_BYTES = 1_024;

/** The shared buffer, which is allocated on first use. */
let sharedBuffer: Uint8Array | undefined;
/** The chunk that a protocol is processing, if any. */
let lentChunk: Uint8Array | undefined;
/** The last copy that `retainInput` has made of that chunk, and its position. */
let retained: { readonly bytes: Uint8Array; readonly at: number } | undefined;

/**
 * Returns a part of the current input in memory that is not reused. Small parts that
 * follow each other share a copy, because each allocation is costly.
 */
export function retainInput(part: Uint8Array): Uint8Array {
  if (lentChunk === undefined || part.buffer !== sharedBuffer?.buffer) {
    return part;
  }
  const { byteOffset: at, length } = part;
  if (
    retained === undefined || at < retained.at ||
    at + length > retained.at + retained.bytes.length
  ) {
    const end = at + length + RETAINED_EXTRA_BYTES;
    retained = { bytes: lentChunk.slice(at, end), at };
  }
  const start = at - retained.at;
  return retained.bytes.subarray(start, start + length);
}

/** The part of a protocol that decides where its input is stored. */
type InputOwner = Pick<WireProtocol, "borrowsInput" | "getReadBuffer">;

/** Reads a socket, and passes each chunk to `receive`. */
export class SocketReader {
  readonly #socket: Socket;
  readonly #protocol: InputOwner;
  readonly #receive: (chunk: Uint8Array) => void;
  /** Set once the runtime's handle delivers the input. */
  #setReadBuffer: ((buffer: Uint8Array) => void) | undefined;
  /** The buffer to which the handle writes next. Undefined if it allocates one. */
  #readBuffer: Uint8Array | undefined;
  #shouldIntercept = true;
  #isPaused = false;

  constructor(
    socket: Socket,
    protocol: InputOwner,
    receive: (chunk: Uint8Array) => void,
  ) {
    this.#socket = socket;
    this.#protocol = protocol;
    this.#receive = receive;
    socket.on("data", (chunk: Uint8Array) => {
      this.push(chunk);
      if (!this.#shouldIntercept) return;
      this.#shouldIntercept = false;
      // The handle must not change while the runtime is reading from it.
      process.nextTick(() => this.#intercept());
    });
  }

  /** Stops reading from the kernel. Input that has been read may still be delivered. */
  pause(): void {
    this.#isPaused = true;
    const handle = findTcpHandle(this.#socket);
    if (handle === undefined) this.#socket.pause();
    else handle.readStop();
  }

  /** Resumes reading after `pause`. */
  resume(): void {
    this.#isPaused = false;
    const handle = findTcpHandle(this.#socket);
    if (handle === undefined) this.#socket.resume();
    else handle.readStart();
  }

  /** Delivers a chunk that the caller has read, such as the first bytes of a connection. */
  push(chunk: Uint8Array): void {
    if (!this.#protocol.borrowsInput) return this.#receive(chunk);
    for (let at = 0; at < chunk.length;) {
      const buffer = this.#getReadBuffer();
      const part = chunk.subarray(at, at + buffer.length);
      buffer.set(part);
      this.#lend(buffer, part.length);
      at += part.length;
      // This exposes a protocol that keeps a view, in tests and in the simulator too.
      if (buffer === sharedBuffer) buffer.fill(0xff, 0, part.length);
    }
  }

  #intercept(): void {
    const socket = this.#socket;
    if (socket.destroyed) return;
    // Interception would end the pause, or overtake the input in the stream.
    this.#shouldIntercept = this.#isPaused || socket.readableLength > 0;
    if (this.#shouldIntercept) return;
    this.#setReadBuffer = interceptReads(socket, (count, allocated) => {
      if (allocated === undefined) this.#lend(this.#readBuffer!, count);
      else this.push(new Uint8Array(allocated, 0, count));
    });
    this.#updateReadBuffer();
  }

  /** Delivers the first `count` bytes of a buffer from `#getReadBuffer`. */
  #lend(buffer: Uint8Array, count: number): void {
    assert(lentChunk === undefined, "A socket was read during another read");
    lentChunk = buffer.subarray(0, count);
    try {
      this.#receive(lentChunk);
    } finally {
      lentChunk = retained = undefined;
      this.#updateReadBuffer();
    }
  }

  #updateReadBuffer(): void {
    if (!this.#setReadBuffer || !this.#protocol.borrowsInput) return;
    const buffer = this.#getReadBuffer();
    if (buffer === this.#readBuffer) return;
    this.#readBuffer = buffer;
    this.#setReadBuffer(buffer);
  }

  #getReadBuffer(): Uint8Array {
    return this.#protocol.getReadBuffer?.() ??
      (sharedBuffer ??= new Uint8Array(SHARED_BUFFER_BYTES));
  }
}

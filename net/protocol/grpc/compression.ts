/**
 * Compression of gRPC messages, with "identity" or "gzip". The size limit is
 * enforced during decompression, which protects against decompression bombs.
 */
import { gunzip, gunzipSync, gzipSync } from "node:zlib";
import { STATUS, StatusError } from "./status.ts";
import { setImmediate } from "node:timers";

/** A supported value of `grpc-encoding`. */
export type Compression = "identity" | "gzip";

/** The value of `grpc-accept-encoding` that clients and servers send. */
export const ACCEPT_ENCODING = "identity,gzip";

/** Reports whether `name` is a supported message encoding. */
export function isCompression(name: string): name is Compression {
  return name === "identity" || name === "gzip";
}

/** Compresses a message with gzip. */
export function compress(message: Uint8Array): Uint8Array {
  return gzipSync(message);
}

/**
 * Decompresses a message synchronously.
 *
 * @throws StatusError RESOURCE_EXHAUSTED if the result exceeds `sizeMaxBytes`,
 *   or INTERNAL if the data is corrupt or the encoding is "identity".
 */
export function decompress(
  message: Uint8Array,
  options: { compression: Compression; sizeMaxBytes: number },
): Uint8Array {
  if (options.compression === "identity") {
    throw new StatusError(
      STATUS.INTERNAL,
      "Cannot read a compressed message: grpc-encoding is not set",
    );
  }
  try {
    return gunzipSync(message, { maxOutputLength: options.sizeMaxBytes });
  } catch (cause) {
    throw toStatusError(cause, options.sizeMaxBytes);
  }
}

function toStatusError(cause: unknown, sizeMaxBytes: number): StatusError {
  const code = cause instanceof Error && "code" in cause ? cause.code : "";
  if (code === "ERR_BUFFER_TOO_LARGE") {
    return new StatusError(
      STATUS.RESOURCE_EXHAUSTED,
      `Cannot receive a message that decompresses to over ${sizeMaxBytes} bytes`,
      { cause },
    );
  }
  return new StatusError(STATUS.INTERNAL, "Cannot decompress a message", {
    cause,
  });
}

/** Returns the status for a message that exceeds the size limit. */
export function tooLargeError(size: number, sizeMax: number): StatusError {
  return new StatusError(
    STATUS.RESOURCE_EXHAUSTED,
    `Cannot receive a message of ${size} bytes: the limit is ${sizeMax} bytes`,
  );
}

/** Maximum number of concurrent decompressions per server. */
const CONCURRENT_INFLATES_MAX = 4;
/** The size of the chunks in which zlib produces its output. */
const CHUNK_BYTES = 64 * 1024;

/** A received message that stays compressed until the handler reads it. */
export class CompressedMessage {
  readonly bytes: Uint8Array;
  readonly compression: Compression;
  readonly sizeMaxBytes: number;

  /**
   * Wraps a compressed message.
   *
   * @throws StatusError if the encoding is "identity" or the declared size
   *   exceeds the limit.
   */
  constructor(
    bytes: Uint8Array,
    options: { compression: Compression; sizeMaxBytes: number },
  ) {
    this.bytes = bytes;
    this.compression = options.compression;
    this.sizeMaxBytes = options.sizeMaxBytes;
    if (this.compression === "identity") {
      throw new StatusError(
        STATUS.INTERNAL,
        "Cannot read a compressed message: grpc-encoding is not set",
      );
    }
    if (this.uncompressedBytes > this.sizeMaxBytes) {
      throw tooLargeError(this.uncompressedBytes, this.sizeMaxBytes);
    }
  }

  /** The compressed size in bytes. */
  get length(): number {
    return this.bytes.length;
  }

  /**
   * The declared uncompressed size. Decompression fails if the data exceeds it.
   */
  get uncompressedBytes(): number {
    return readGzipSize(this.bytes);
  }
}

/**
 * The size of the gzip trailer, which holds the CRC-32 and the uncompressed
 * size.
 */
const GZIP_TRAILER_BYTES = 8;

/**
 * Returns the uncompressed size that the gzip trailer declares. For
 * multi-member data, it covers only the last member.
 */
export function readGzipSize(bytes: Uint8Array): number {
  if (bytes.length < GZIP_TRAILER_BYTES) return 0;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return view.getUint32(bytes.length - 4, true);
}

/** A received message, either ready to use or still compressed. */
export type ReceivedMessage = Uint8Array | CompressedMessage;

/**
 * A message is copied if its underlying buffer is larger than twice the message
 * plus this many bytes.
 */
const EXTRA_RETAINED_BYTES_MAX = 1_024;

/**
 * Returns the message, or a copy if it is a small view that would keep a much
 * larger chunk alive.
 */
export function detachMessage(message: ReceivedMessage): ReceivedMessage {
  const bytes = message instanceof CompressedMessage ? message.bytes : message;
  const retainedBytes = bytes.buffer.byteLength;
  if (retainedBytes <= 2 * bytes.length + EXTRA_RETAINED_BYTES_MAX) {
    return message;
  }
  const copy = bytes.slice();
  return message instanceof CompressedMessage
    ? new CompressedMessage(copy, message)
    : copy;
}

/**
 * A semaphore that limits concurrent decompressions across all connections of a
 * server.
 */
export class InflateSemaphore {
  #runningCount = 0;
  readonly #waiting: (() => void)[] = [];

  /** Waits for a free slot and takes it. */
  async acquire(): Promise<void> {
    if (this.#runningCount < CONCURRENT_INFLATES_MAX) {
      this.#runningCount++;
      return;
    }
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  /** Releases a slot to the next waiter. */
  release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#runningCount--;
    else next();
  }
}

/** A decompression task for an `Inflater`. */
export interface InflaterTask<T> {
  readonly run: () => Promise<T>;
  /**
   * Reports whether the result is still needed. Checked before the task starts.
   */
  readonly isWanted: () => boolean;
  /**
   * Returns the number of bytes produced. Called when the task has finished.
   */
  readonly producedBytes: () => number;
}

/**
 * The decompression queue of one connection. It runs one task at a time, in
 * chunks on the event loop, within the server's shared slots. One client
 * therefore cannot exhaust the CPU or memory with small requests.
 */
export class Inflater {
  readonly #semaphore: InflateSemaphore;
  /** Settles when the most recently queued task has finished. */
  #lastTask: Promise<unknown> = Promise.resolve();

  constructor(semaphore: InflateSemaphore) {
    this.#semaphore = semaphore;
  }

  /**
   * Decompresses a message after the tasks queued before it.
   *
   * @throws StatusError INTERNAL if the data is corrupt or exceeds its declared
   *   size, or CANCELLED if `isWanted` returns false first.
   */
  inflate(
    message: CompressedMessage,
    isWanted: () => boolean,
  ): Promise<Uint8Array> {
    const { uncompressedBytes } = message;
    return this.enqueue({
      run: () => gunzipMessage(message),
      isWanted,
      producedBytes: () => uncompressedBytes,
    });
  }

  /**
   * Queues a decompression task.
   *
   * @throws StatusError CANCELLED if the result is no longer needed.
   */
  enqueue<T>(task: InflaterTask<T>): Promise<T> {
    const result = this.#lastTask.then(() => this.#run(task));
    this.#lastTask = result.catch(() => undefined);
    return result;
  }

  async #run<T>({ run, isWanted, producedBytes }: InflaterTask<T>): Promise<T> {
    if (!isWanted()) throw cancelledError();
    await this.#semaphore.acquire();
    try {
      if (!isWanted()) throw cancelledError();
      return await run();
    } finally {
      // The runtime continues zlib work before it polls sockets and timers.
      // Yield after a large task, so that a series of them does not starve
      // other work.
      if (producedBytes() < CHUNK_BYTES) this.#semaphore.release();
      else setImmediate(() => this.#semaphore.release());
    }
  }
}

function gunzipMessage(message: CompressedMessage): Promise<Uint8Array> {
  const options = {
    maxOutputLength: Math.max(1, message.uncompressedBytes),
    chunkSize: CHUNK_BYTES,
  };
  return new Promise((resolve, reject) =>
    gunzip(message.bytes, options, (cause, decompressed) => {
      if (cause === null) resolve(decompressed);
      else {
        reject(
          new StatusError(STATUS.INTERNAL, "Cannot decompress a message", {
            cause,
          }),
        );
      }
    })
  );
}

function cancelledError(): StatusError {
  return new StatusError(STATUS.CANCELLED, "The call has ended");
}

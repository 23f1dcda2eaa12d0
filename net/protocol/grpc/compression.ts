/**
 * Compression of gRPC messages, with "identity" or "gzip". The size limit is
 * enforced during decompression, which protects against decompression bombs.
 */
import { gunzip, gunzipSync, gzipSync } from "node:zlib";
import { assert } from "../../../core/assert.ts";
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
export function tooLargeError(
  size: number,
  sizeMax: number,
  remedy?: string,
): StatusError {
  const advice = remedy === undefined ? "" : `; ${remedy}`;
  return new StatusError(
    STATUS.RESOURCE_EXHAUSTED,
    `Cannot receive a message of ${size} bytes: the limit is ${sizeMax} bytes${advice}`,
  );
}

/** Maximum number of concurrent decompressions per server. */
const CONCURRENT_INFLATES_MAX = 4;
/** The output size from which a task is followed by a turn of the event loop. */
const YIELD_THRESHOLD_BYTES = 64 * 1024;
/** The smallest output buffer that zlib accepts. */
const OUTPUT_BUFFER_BYTES_MIN = 64;
/** The highest compression ratio of DEFLATE: a match of 258 bytes in two bits. */
const COMPRESSION_RATIO_MAX = 1_032;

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
    options: {
      compression: Compression;
      sizeMaxBytes: number;
      sizeRemedy?: string | undefined;
    },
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
      throw tooLargeError(
        this.uncompressedBytes,
        this.sizeMaxBytes,
        options.sizeRemedy,
      );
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

/**
 * A decompressed message that can be taken once. The promises of a queued call
 * are promoted to V8's old generation. If they resolved to the bytes themselves,
 * they would keep the buffer alive until the next full garbage collection.
 */
export class InflatedMessage {
  #bytes: Uint8Array | undefined;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Returns the bytes and drops the reference to them. */
  take(): Uint8Array {
    const bytes = this.#bytes;
    assert(bytes !== undefined, "The message has already been taken");
    this.#bytes = undefined;
    return bytes;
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
 * The decompression queue of one connection. It runs one task at a time on the
 * event loop, within the server's shared slots. One client therefore cannot
 * exhaust the CPU or memory with small requests.
 */
export class Inflater {
  readonly #semaphore: InflateSemaphore;
  readonly #onBytes: ((count: number) => void) | undefined;
  /**
   * Resolves when the most recently queued task has finished. It has no value,
   * so that an idle connection does not retain the task's output.
   */
  #lastTask: Promise<void> = Promise.resolve();

  /** `onBytes` is called with the size of each buffer that `inflate` allocates. */
  constructor(semaphore: InflateSemaphore, onBytes?: (count: number) => void) {
    this.#semaphore = semaphore;
    this.#onBytes = onBytes;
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
  ): Promise<InflatedMessage> {
    const outputBytes = Math.min(
      message.uncompressedBytes,
      COMPRESSION_RATIO_MAX * message.length,
    );
    return this.enqueue({
      run: () => {
        // The callback may collect garbage. It runs first, so that the new
        // buffer does not survive a collection and get promoted.
        this.#onBytes?.(outputBytes);
        return gunzipMessage(message, outputBytes);
      },
      isWanted,
      producedBytes: () => outputBytes,
    });
  }

  /**
   * Queues a decompression task.
   *
   * @throws StatusError CANCELLED if the result is no longer needed.
   */
  enqueue<T>(task: InflaterTask<T>): Promise<T> {
    const result = this.#lastTask.then(() => this.#run(task));
    this.#lastTask = result.then(() => undefined, () => undefined);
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
      if (producedBytes() < YIELD_THRESHOLD_BYTES) this.#semaphore.release();
      else setImmediate(() => this.#semaphore.release());
    }
  }
}

/** Decompresses a message of at most `outputBytes` bytes into a single buffer. */
function gunzipMessage(
  message: CompressedMessage,
  outputBytes: number,
): Promise<InflatedMessage> {
  const options = {
    maxOutputLength: Math.max(1, outputBytes),
    // The runtime allocates another chunk as soon as one is full, and joins
    // several chunks by copying them. The spare byte avoids both.
    chunkSize: Math.max(OUTPUT_BUFFER_BYTES_MIN, outputBytes + 1),
  };
  return new Promise((resolve, reject) =>
    gunzip(message.bytes, options, (cause, decompressed) => {
      if (cause === null) resolve(new InflatedMessage(decompressed));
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

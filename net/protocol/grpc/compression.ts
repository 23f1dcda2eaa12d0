/**
 * Message compression: "identity" and "gzip". What a compressed message grows
 * to is bounded while it is decompressed, not after.
 */
import { gunzip, gunzipSync, gzipSync } from "node:zlib";
import { STATUS, StatusError } from "./status.ts";
import { setImmediate } from "node:timers";

export type Compression = "identity" | "gzip";

/** Value of `grpc-accept-encoding`, both roles. */
export const ACCEPT_ENCODING = "identity,gzip";

export function isCompression(name: string): name is Compression {
  return name === "identity" || name === "gzip";
}

export function compress(message: Uint8Array): Uint8Array {
  return gzipSync(message);
}

/**
 * @throws StatusError RESOURCE_EXHAUSTED when the message would be longer than
 * `sizeMaxBytes`, INTERNAL when it is damaged or was announced as "identity".
 */
export function decompress(
  message: Uint8Array,
  options: { compression: Compression; sizeMaxBytes: number },
): Uint8Array {
  if (options.compression === "identity") {
    throw new StatusError(
      STATUS.INTERNAL,
      "Cannot read a compressed message: grpc-encoding names no compression",
    );
  }
  try {
    return gunzipSync(message, { maxOutputLength: options.sizeMaxBytes });
  } catch (cause) {
    throw asStatus(cause, options.sizeMaxBytes);
  }
}

function asStatus(cause: unknown, sizeMaxBytes: number): StatusError {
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

/** The error that names both sizes. */
export function tooLarge(size: number, sizeMax: number): StatusError {
  return new StatusError(
    STATUS.RESOURCE_EXHAUSTED,
    `Cannot receive a message of ${size} bytes: the limit is ${sizeMax} bytes`,
  );
}

const RUNNING_MAX = 4;
const PIECE_BYTES = 64 * 1024;

/** A message as it came, to be decompressed when it is taken. */
export class Compressed {
  readonly bytes: Uint8Array;
  readonly compression: Compression;
  readonly sizeMaxBytes: number;

  /** @throws StatusError where it cannot be decompressed, or becomes too long. */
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
        `Cannot read a compressed message: grpc-encoding is none of ${ACCEPT_ENCODING}`,
      );
    }
    if (this.plainBytes > this.sizeMaxBytes) {
      throw tooLarge(this.plainBytes, this.sizeMaxBytes);
    }
  }

  get length(): number {
    return this.bytes.length;
  }

  /** What the message says that it becomes; decompressing more is refused. */
  get plainBytes(): number {
    return gzipPlainBytes(this.bytes);
  }
}

/** Checksum and length. */
const GZIP_TRAILER_BYTES = 8;

/** What the end of gzip says that it becomes, or the last part of it. */
export function gzipPlainBytes(bytes: Uint8Array): number {
  if (bytes.length < GZIP_TRAILER_BYTES) return 0;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return view.getUint32(bytes.length - 4, true);
}

export type Received = Uint8Array | Compressed;

/** Below this a copy is not worth it. */
const SHARED_BYTES_MAX = 1_024;

/**
 * The message itself, or a copy where it would keep much more memory than its
 * own: the rest of a chunk that the peer filled with something else.
 */
export function ownMemory(message: Received): Received {
  const bytes = message instanceof Compressed ? message.bytes : message;
  const keptBytes = bytes.buffer.byteLength;
  if (keptBytes <= 2 * bytes.length + SHARED_BYTES_MAX) return message;
  const copy = bytes.slice();
  return message instanceof Compressed ? new Compressed(copy, message) : copy;
}

/** The places for all connections of a server. */
export class InflateSlots {
  #runningCount = 0;
  readonly #waiting: (() => void)[] = [];

  async enter(): Promise<void> {
    if (this.#runningCount < RUNNING_MAX) {
      this.#runningCount++;
      return;
    }
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  leave(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#runningCount--;
    else next();
  }
}

export interface InflaterWork<T> {
  readonly run: () => Promise<T>;
  /** Asked when its turn comes. */
  readonly isWanted: () => boolean;
  /** What came out; asked at the end. */
  readonly doneBytes: () => number;
}

/**
 * The queue of one connection: decompresses what handlers take, on the event loop
 * piece by piece. One message at a time for each connection, a few at a time for all,
 * so that small requests of one peer cannot fill the thread or the memory of all.
 */
export class Inflater {
  readonly #slots: InflateSlots;
  #last: Promise<unknown> = Promise.resolve();

  constructor(slots: InflateSlots) {
    this.#slots = slots;
  }

  /**
   * The plain message; `isWanted` is asked when its turn comes.
   * @throws StatusError RESOURCE_EXHAUSTED when it would be longer than it may,
   * INTERNAL when it is damaged, CANCELLED when it is not wanted any more.
   */
  inflate(message: Compressed, isWanted: () => boolean): Promise<Uint8Array> {
    const { plainBytes } = message;
    return this.inTurn({
      run: () => inflateNow(message),
      isWanted,
      doneBytes: () => plainBytes,
    });
  }

  /** Any work of that kind. @throws StatusError CANCELLED when it is not wanted any more. */
  inTurn<T>(work: InflaterWork<T>): Promise<T> {
    const done = this.#last.then(() => this.#run(work));
    this.#last = done.catch(() => undefined);
    return done;
  }

  async #run<T>({ run, isWanted, doneBytes }: InflaterWork<T>): Promise<T> {
    if (!isWanted()) throw unwanted();
    await this.#slots.enter();
    try {
      if (!isWanted()) throw unwanted();
      return await run();
    } finally {
      // The runtime goes on with such work before it looks at sockets and timers: a
      // row of large ones would keep all others waiting.
      if (doneBytes() < PIECE_BYTES) this.#slots.leave();
      else setImmediate(() => this.#slots.leave());
    }
  }
}

function inflateNow(message: Compressed): Promise<Uint8Array> {
  const options = {
    maxOutputLength: Math.max(1, message.plainBytes),
    chunkSize: PIECE_BYTES,
  };
  return new Promise((resolve, reject) =>
    gunzip(message.bytes, options, (cause, plain) => {
      if (cause === null) resolve(plain);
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

function unwanted(): StatusError {
  return new StatusError(STATUS.CANCELLED, "The call is over");
}

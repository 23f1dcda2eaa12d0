/**
 * An incremental parser for HTTP/1.1 requests (RFC 9112). To prevent request
 * smuggling, it rejects anything that another parser could read differently:
 * conflicting lengths, bare line feeds, folded lines and whitespace before a
 * colon.
 *
 * Invariant: when `next` needs more input, at most one head or one line is
 * buffered.
 */
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import {
  decodeLatin1,
  HEAD_BYTES_MAX,
  LINE_BYTES_MAX,
  parseHead,
  type RequestError,
  type RequestHead,
} from "./head.ts";

/** A part of a request, or a parse error. */
export type RequestEvent =
  | { readonly kind: "head"; readonly head: RequestHead }
  /** Body data, as a view into the input. */
  | { readonly kind: "data"; readonly bytes: Uint8Array }
  | { readonly kind: "end" }
  | { readonly kind: "error"; readonly error: RequestError };

/**
 * The part of a request that is expected next. "fixed_body" is a body with a
 * Content-Length.
 */
type State =
  | "head"
  | "fixed_body"
  | "chunk_size"
  | "chunk"
  | "chunk_end"
  | "trailers";

const CR = 0x0d;
const LF = 0x0a;

/**
 * Parses a sequence of requests. Call `push`, then `next` until it returns
 * undefined.
 */
export class RequestReader {
  #state: State = "head";
  /** Input that has not been parsed yet. */
  #input: Uint8Array = EMPTY_BYTES;
  /** The bytes remaining in the body or in the current chunk. */
  #remainingBytes = 0;
  /** The size of the trailers read so far. */
  #trailerBytes = 0;

  /** Appends input for `next` to parse. */
  push(bytes: Uint8Array): void {
    this.#input = this.#input.length === 0
      ? bytes
      : concatBytes([this.#input, bytes]);
  }

  /**
   * Copies the unparsed input, so that it no longer refers to the caller's
   * chunk.
   */
  detachInput(): void {
    if (this.#input.length > 0) this.#input = this.#input.slice();
  }

  /**
   * Whether unparsed input, such as an incomplete head or line, is buffered.
   */
  get hasBufferedInput(): boolean {
    return this.#input.length > 0;
  }

  /** The size of the unparsed input. */
  get bufferedBytes(): number {
    return this.#input.length;
  }

  /** Returns the next event, or undefined if more input is needed. */
  next(): RequestEvent | undefined {
    switch (this.#state) {
      case "head":
        return this.#readHead();
      case "fixed_body":
      case "chunk":
        return this.#readData();
      case "chunk_size":
        return this.#readChunkSize();
      case "chunk_end":
        return this.#readChunkEnd();
      case "trailers":
        return this.#skipTrailers();
    }
  }

  #readHead(): RequestEvent | undefined {
    // Ignore one empty line between requests (RFC 9112 section 2.2).
    if (this.#input[0] === CR && this.#input[1] === LF) this.#take(2);
    const end = findHeadEnd(this.#input);
    if (end === undefined) {
      return this.#input.length > HEAD_BYTES_MAX
        ? this.#errorEvent(431, "The request headers are too large")
        : undefined;
    }
    if (end > HEAD_BYTES_MAX) {
      return this.#errorEvent(431, "The request headers are too large");
    }
    const result = parseHead(this.#take(end));
    if (!result.ok) return { kind: "error", error: result.error };
    const { bodyLength } = result.head;
    this.#remainingBytes = bodyLength === "chunked" ? 0 : bodyLength;
    this.#state = bodyLength === "chunked" ? "chunk_size" : "fixed_body";
    return { kind: "head", head: result.head };
  }

  #readData(): RequestEvent | undefined {
    if (this.#remainingBytes === 0) {
      if (this.#state === "fixed_body") return this.#endRequest();
      this.#state = "chunk_end";
      return this.#readChunkEnd();
    }
    const bytes = this.#take(
      Math.min(this.#remainingBytes, this.#input.length),
    );
    if (bytes.length === 0) return undefined;
    this.#remainingBytes -= bytes.length;
    return { kind: "data", bytes };
  }

  #readChunkSize(): RequestEvent | undefined {
    const line = this.#readLine();
    if (typeof line !== "string") return line;
    // Chunk extensions are ignored.
    const size = /^([0-9a-fA-F]{1,8})(?:[ \t]*;.*)?$/.exec(line)?.[1];
    if (size === undefined) return this.#errorEvent(400, "Invalid chunk size");
    this.#remainingBytes = Number.parseInt(size, 16);
    this.#state = this.#remainingBytes === 0 ? "trailers" : "chunk";
    this.#trailerBytes = 0;
    return this.next();
  }

  #readChunkEnd(): RequestEvent | undefined {
    if (this.#input.length < 2) return undefined;
    const [first, second] = this.#take(2);
    if (first !== CR || second !== LF) {
      return this.#errorEvent(400, "A chunk is longer than its declared size");
    }
    this.#state = "chunk_size";
    return this.next();
  }

  /**
   * Skips the trailers, which no handler uses. It loops rather than recurses,
   * as there can be thousands.
   */
  #skipTrailers(): RequestEvent | undefined {
    for (;;) {
      const line = this.#readLine();
      if (typeof line !== "string") return line;
      if (line === "") return this.#endRequest();
      this.#trailerBytes += line.length;
      if (this.#trailerBytes > HEAD_BYTES_MAX) {
        return this.#errorEvent(431, "The trailers are too long");
      }
    }
  }

  #endRequest(): RequestEvent {
    this.#state = "head";
    return { kind: "end" };
  }

  /**
   * Returns the next line without its CRLF, an error event, or undefined if the
   * line is incomplete.
   */
  #readLine(): string | RequestEvent | undefined {
    const end = this.#input.indexOf(LF);
    if (
      end > LINE_BYTES_MAX || (end < 0 && this.#input.length > LINE_BYTES_MAX)
    ) {
      return this.#errorEvent(400, "A line is too long");
    }
    if (end < 0) return undefined;
    if (this.#input[end - 1] !== CR) {
      return this.#errorEvent(400, "A line ends without a carriage return");
    }
    return decodeLatin1(this.#take(end + 1)).slice(0, -2);
  }

  #take(length: number): Uint8Array {
    const taken = this.#input.subarray(0, length);
    this.#input = this.#input.subarray(length);
    return taken;
  }

  #errorEvent(status: number, message: string): RequestEvent {
    return { kind: "error", error: { status, message } };
  }
}

/**
 * Returns the position after the empty line that ends a head, or undefined if
 * it has not arrived.
 */
function findHeadEnd(bytes: Uint8Array): number | undefined {
  for (
    let position = bytes.indexOf(LF);
    position >= 0;
    position = bytes.indexOf(LF, position + 1)
  ) {
    const next = bytes[position + 1];
    if (next === CR && bytes[position + 2] === LF) return position + 3;
    // A bare line feed also ends the head, so that `parseHead` can reject it.
    if (next === LF) return position + 2;
  }
  return undefined;
}

/**
 * Requests of HTTP/1.1 out of bytes (RFC 9112), strictly: where another reader
 * could see another request (two lengths, a bare line feed, a folded line, a
 * space before a colon) it is refused. Pure.
 *
 * Invariant: what is kept between two calls is at most a head or a line.
 */
import { concatBytes, EMPTY_BYTES } from "../../../core/bytes.ts";
import {
  HEAD_BYTES_MAX,
  type HeadProblem,
  latin1,
  LINE_BYTES_MAX,
  readHead,
  type RequestHead,
} from "./head.ts";

export type RequestEvent =
  | { readonly kind: "head"; readonly head: RequestHead }
  /** A view into what was read. */
  | { readonly kind: "data"; readonly bytes: Uint8Array }
  | { readonly kind: "end" }
  | { readonly kind: "problem"; readonly problem: HeadProblem };

type State =
  | "head"
  | "length"
  | "chunk_size"
  | "chunk"
  | "chunk_end"
  | "trailers";

const CR = 0x0d;
const LF = 0x0a;

export class RequestReader {
  #state: State = "head";
  /** Read, and not yet used. */
  #rest: Uint8Array = EMPTY_BYTES;
  /** Of the body, or of its present chunk. */
  #leftBytes = 0;
  /** Bytes of trailers so far. */
  #trailerBytes = 0;

  /** Takes bytes that `next` then reads. */
  push(bytes: Uint8Array): void {
    this.#rest = this.#rest.length === 0
      ? bytes
      : concatBytes([this.#rest, bytes]);
  }

  /** Keeps what is left beyond the life of the chunk that it lies in. */
  settle(): void {
    if (this.#rest.length > 0) this.#rest = this.#rest.slice();
  }

  /** Something has begun that must be whole before it says anything. */
  get isInLine(): boolean {
    return this.#rest.length > 0;
  }

  get restBytes(): number {
    return this.#rest.length;
  }

  /** Undefined: more bytes are needed. */
  next(): RequestEvent | undefined {
    switch (this.#state) {
      case "head":
        return this.#head();
      case "length":
      case "chunk":
        return this.#data();
      case "chunk_size":
        return this.#chunkSize();
      case "chunk_end":
        return this.#chunkEnd();
      case "trailers":
        return this.#trailers();
    }
  }

  #head(): RequestEvent | undefined {
    // One empty line between requests is forgiven (RFC 9112 section 2.2).
    if (this.#rest[0] === CR && this.#rest[1] === LF) this.#take(2);
    const end = endOfHead(this.#rest);
    if (end === undefined) {
      return this.#rest.length > HEAD_BYTES_MAX
        ? this.#problem(431, "The head is too long")
        : undefined;
    }
    if (end > HEAD_BYTES_MAX) return this.#problem(431, "The head is too long");
    const read = readHead(this.#take(end));
    if (!read.ok) return { kind: "problem", problem: read.problem };
    const { body } = read.head;
    this.#leftBytes = body === "chunked" ? 0 : body;
    this.#state = body === "chunked" ? "chunk_size" : "length";
    return { kind: "head", head: read.head };
  }

  #data(): RequestEvent | undefined {
    if (this.#leftBytes === 0) {
      if (this.#state === "length") return this.#end();
      this.#state = "chunk_end";
      return this.#chunkEnd();
    }
    const bytes = this.#take(Math.min(this.#leftBytes, this.#rest.length));
    if (bytes.length === 0) return undefined;
    this.#leftBytes -= bytes.length;
    return { kind: "data", bytes };
  }

  #chunkSize(): RequestEvent | undefined {
    const line = this.#line();
    if (typeof line !== "string") return line;
    // Extensions say nothing to us.
    const size = /^([0-9a-fA-F]{1,8})(?:[ \t]*;.*)?$/.exec(line)?.[1];
    if (size === undefined) return this.#problem(400, "A chunk has no size");
    this.#leftBytes = Number.parseInt(size, 16);
    this.#state = this.#leftBytes === 0 ? "trailers" : "chunk";
    this.#trailerBytes = 0;
    return this.next();
  }

  #chunkEnd(): RequestEvent | undefined {
    if (this.#rest.length < 2) return undefined;
    const [first, second] = this.#take(2);
    if (first !== CR || second !== LF) {
      return this.#problem(400, "A chunk is longer than its size");
    }
    this.#state = "chunk_size";
    return this.next();
  }

  /** Read and forgotten: nobody here asks for them. There can be thousands. */
  #trailers(): RequestEvent | undefined {
    for (;;) {
      const line = this.#line();
      if (typeof line !== "string") return line;
      if (line === "") return this.#end();
      this.#trailerBytes += line.length;
      if (this.#trailerBytes > HEAD_BYTES_MAX) {
        return this.#problem(431, "The trailers are too long");
      }
    }
  }

  #end(): RequestEvent {
    this.#state = "head";
    return { kind: "end" };
  }

  /** A line without its end; undefined while it is not there. */
  #line(): string | RequestEvent | undefined {
    const end = this.#rest.indexOf(LF);
    if (
      end > LINE_BYTES_MAX || (end < 0 && this.#rest.length > LINE_BYTES_MAX)
    ) {
      return this.#problem(400, "A line is too long");
    }
    if (end < 0) return undefined;
    if (this.#rest[end - 1] !== CR) {
      return this.#problem(400, "A line ends without a carriage return");
    }
    return latin1(this.#take(end + 1)).slice(0, -2);
  }

  #take(length: number): Uint8Array {
    const taken = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return taken;
  }

  #problem(status: number, message: string): RequestEvent {
    return { kind: "problem", problem: { status, message } };
  }
}

/** Behind the empty line; undefined while it is not there. */
function endOfHead(bytes: Uint8Array): number | undefined {
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) {
    const next = bytes[at + 1];
    if (next === CR && bytes[at + 2] === LF) return at + 3;
    // A bare one: the head reader refuses it.
    if (next === LF) return at + 2;
  }
  return undefined;
}

/**
 * Cuts a stream of bytes into records, without making text of them. What ends a
 * record is not part of it; a last one without an end counts. Pure.
 */
import { concatBytes, equalBytes } from "../../../core/bytes.ts";

const NUL = 0;
const NEWLINE = 10;
const RETURN = 13;
const NO_BYTES = new Uint8Array(0);

/** A record as a part of some bytes: `start..end`. */
export interface Line {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

export class LineSplitter {
  readonly #delimiter: Uint8Array;
  readonly #isText: boolean;
  /** The line that has begun and not ended, in pieces: it may be long. */
  #rest: Uint8Array[] = [];
  #restBytes = 0;
  #nulCount = 0;
  #lastLineEnd = 0;

  /**
   * `delimiter` is what stands behind each record; all other bytes are kept. "text":
   * lines that end in "\n" or "\r\n". NUL bytes before a line are left out: a log
   * file has them where it was truncated while a program wrote to it.
   */
  constructor(delimiter: Uint8Array | "text" = "text") {
    this.#isText = delimiter === "text";
    this.#delimiter = delimiter === "text" ? Uint8Array.of(NEWLINE) : delimiter;
  }

  /** Bytes of the record that has not ended yet. */
  get pendingBytes(): number {
    return this.#restBytes;
  }

  /** How many NUL bytes were left out. */
  get nulCount(): number {
    return this.#nulCount;
  }

  /** Index after the delimiter of the last line that `split` yielded, in its chunk. */
  get lastLineEnd(): number {
    return this.#lastLineEnd;
  }

  /** The records that end in this chunk, which must not change afterwards. */
  *split(chunk: Uint8Array): Generator<Line, void, undefined> {
    let start = this.#begin(chunk, 0);
    for (
      let end = this.#endIn(chunk, start);
      end >= 0;
      end = this.#endIn(chunk, start)
    ) {
      this.#lastLineEnd = end;
      yield this.#restBytes > 0
        ? this.#joined(chunk.subarray(start, end), this.#delimiter.length)
        : this.#line(chunk, start, end - this.#delimiter.length);
      start = this.#begin(chunk, end);
    }
    this.#keep(chunk.subarray(start));
  }

  /** The last record, if nothing ended it. */
  *end(): Generator<Line, void, undefined> {
    if (this.#restBytes > 0) yield this.#joined(NO_BYTES, 0);
  }

  /** Where the line at `at` begins. */
  #begin(chunk: Uint8Array, at: number): number {
    if (!this.#isText || this.#restBytes > 0) return at;
    let start = at;
    while (chunk[start] === NUL) start += 1;
    this.#nulCount += start - at;
    return start;
  }

  /** Behind the next delimiter, whose beginning may be in the rest; -1 for none. */
  #endIn(chunk: Uint8Array, start: number): number {
    const { length } = this.#delimiter;
    const last = this.#delimiter[length - 1] ?? NEWLINE;
    for (
      let at = chunk.indexOf(last, start);
      at >= 0;
      at = chunk.indexOf(last, at + 1)
    ) {
      if (length === 1 || this.#endsAt(chunk, start, at + 1)) return at + 1;
    }
    return -1;
  }

  #endsAt(chunk: Uint8Array, start: number, end: number): boolean {
    const { length } = this.#delimiter;
    const from = end - length;
    if (from >= start) {
      return equalBytes(chunk.subarray(from, end), this.#delimiter);
    }
    const missing = start - from;
    if (missing > this.#restBytes) return false;
    const before = this.#lastOfRest(missing);
    const found = concatBytes([before, chunk.subarray(start, end)]);
    return equalBytes(found, this.#delimiter);
  }

  #lastOfRest(count: number): Uint8Array {
    let last = NO_BYTES;
    for (let n = this.#rest.length - 1; last.length < count; n--) {
      last = concatBytes([this.#rest[n] ?? NO_BYTES, last]);
    }
    return last.subarray(last.length - count);
  }

  /** With what ends it, which may have begun in the rest. */
  #joined(tail: Uint8Array, endBytes: number): Line {
    const bytes = concatBytes([...this.#rest, tail]);
    this.#rest = [];
    this.#restBytes = 0;
    const end = bytes.length - endBytes;
    return endBytes === 0
      ? { bytes, start: 0, end }
      : this.#line(bytes, 0, end);
  }

  #line(bytes: Uint8Array, start: number, end: number): Line {
    const isReturn = this.#isText && end > start && bytes[end - 1] === RETURN;
    return { bytes, start, end: isReturn ? end - 1 : end };
  }

  #keep(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#rest.push(bytes);
    this.#restBytes += bytes.length;
  }
}

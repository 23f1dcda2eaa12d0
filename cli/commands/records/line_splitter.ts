/**
 * Splits a byte stream into lines without decoding it. Delimiters are removed,
 * and an unterminated last line counts as a line.
 */
import {
  concatBytes,
  EMPTY_BYTES,
  equalBytes,
} from "../../../core/bytes/bytes.ts";

const NUL = 0;
const NEWLINE = 10;
const CARRIAGE_RETURN = 13;

/** A line, as the range `start` to `end` (exclusive) of `bytes`. */
export interface Line {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Incrementally splits chunks of bytes at a delimiter. */
export class LineSplitter {
  readonly #delimiter: Uint8Array;
  readonly #isText: boolean;
  /**
   * The chunks of the current incomplete line. They are joined only once, to
   * avoid quadratic copying.
   */
  #partial: Uint8Array[] = [];
  #partialBytes = 0;
  #nulCount = 0;
  #lastLineEnd = 0;

  /**
   * Creates a splitter. With a byte delimiter, all other bytes are preserved.
   * With "text", lines end in "\n" or "\r\n" and leading NUL bytes are dropped:
   * they appear when a log file is truncated while a program writes to it.
   */
  constructor(delimiter: Uint8Array | "text" = "text") {
    this.#isText = delimiter === "text";
    this.#delimiter = delimiter === "text" ? Uint8Array.of(NEWLINE) : delimiter;
  }

  /** The length of the incomplete line, in bytes. */
  get pendingBytes(): number {
    return this.#partialBytes;
  }

  /** The number of NUL bytes dropped so far. */
  get nulCount(): number {
    return this.#nulCount;
  }

  /**
   * The index just past the delimiter of the last line yielded by `split`,
   * within its chunk.
   */
  get lastLineEnd(): number {
    return this.#lastLineEnd;
  }

  /**
   * Yields the lines that end in `chunk`. The caller must not modify `chunk`
   * afterwards.
   */
  *split(chunk: Uint8Array): Generator<Line, void, undefined> {
    let start = this.#findLineStart(chunk, 0);
    for (
      let end = this.#findLineEnd(chunk, start);
      end >= 0;
      end = this.#findLineEnd(chunk, start)
    ) {
      this.#lastLineEnd = end;
      yield this.#partialBytes > 0
        ? this.#completePartial(
          chunk.subarray(start, end),
          this.#delimiter.length,
        )
        : this.#toLine(chunk, start, end - this.#delimiter.length);
      start = this.#findLineStart(chunk, end);
    }
    this.#appendPartial(chunk.subarray(start));
  }

  /** Yields the unterminated last line, if there is one. */
  *end(): Generator<Line, void, undefined> {
    if (this.#partialBytes > 0) yield this.#completePartial(EMPTY_BYTES, 0);
  }

  /**
   * Returns the start of the line at `index`. In text mode, leading NUL bytes
   * are skipped.
   */
  #findLineStart(chunk: Uint8Array, index: number): number {
    if (!this.#isText || this.#partialBytes > 0) return index;
    let start = index;
    while (chunk[start] === NUL) start += 1;
    this.#nulCount += start - index;
    return start;
  }

  /**
   * Returns the index just past the next delimiter, or -1. The delimiter may
   * start in an earlier chunk.
   */
  #findLineEnd(chunk: Uint8Array, start: number): number {
    const { length } = this.#delimiter;
    const lastDelimiterByte = this.#delimiter[length - 1] ?? NEWLINE;
    for (
      let index = chunk.indexOf(lastDelimiterByte, start);
      index >= 0;
      index = chunk.indexOf(lastDelimiterByte, index + 1)
    ) {
      if (length === 1 || this.#hasDelimiterBefore(chunk, start, index + 1)) {
        return index + 1;
      }
    }
    return -1;
  }

  #hasDelimiterBefore(chunk: Uint8Array, start: number, end: number): boolean {
    const { length } = this.#delimiter;
    const from = end - length;
    if (from >= start) {
      return equalBytes(chunk.subarray(from, end), this.#delimiter);
    }
    const missingBytes = start - from;
    if (missingBytes > this.#partialBytes) return false;
    const bufferedTail = this.#partialTail(missingBytes);
    const candidate = concatBytes([bufferedTail, chunk.subarray(start, end)]);
    return equalBytes(candidate, this.#delimiter);
  }

  #partialTail(count: number): Uint8Array {
    let tail = EMPTY_BYTES;
    for (let n = this.#partial.length - 1; tail.length < count; n--) {
      tail = concatBytes([this.#partial[n] ?? EMPTY_BYTES, tail]);
    }
    return tail.subarray(tail.length - count);
  }

  /**
   * Completes the buffered line with `tail`, which ends in a delimiter of
   * `delimiterBytes` bytes. The returned line excludes the delimiter.
   */
  #completePartial(tail: Uint8Array, delimiterBytes: number): Line {
    const bytes = concatBytes([...this.#partial, tail]);
    this.#partial = [];
    this.#partialBytes = 0;
    const end = bytes.length - delimiterBytes;
    return delimiterBytes === 0
      ? { bytes, start: 0, end }
      : this.#toLine(bytes, 0, end);
  }

  #toLine(bytes: Uint8Array, start: number, end: number): Line {
    const endsWithCarriageReturn = this.#isText && end > start &&
      bytes[end - 1] === CARRIAGE_RETURN;
    return { bytes, start, end: endsWithCarriageReturn ? end - 1 : end };
  }

  #appendPartial(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#partial.push(bytes);
    this.#partialBytes += bytes.length;
  }
}

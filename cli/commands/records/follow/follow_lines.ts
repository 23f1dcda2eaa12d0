/**
 * Turns the unread bytes of a followed file into batches of records, by the same rules
 * as `produce < FILE` (text_input.ts).
 */
import { assert } from "../../../../core/assert.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import {
  type EncodedRecords,
  RecordBuilder,
} from "../../../../net/client/mod.ts";
import type { RotatingFile, UnreadFile } from "./rotating_file.ts";
import type { FileSpan } from "./follow_position_format.ts";
import type { Line } from "../line_splitter.ts";
import { LINE_BYTES_MAX } from "../produce_job.ts";
import { addLine, type LineFormat } from "../produce_options.ts";
import { isEncodingError } from "../record_encoder.ts";
import {
  detectLayout,
  hasInnerCarriageReturn,
  type Layout,
  LAYOUT_PREFIX_BYTES,
  NO_NEWLINE_ADVICE,
  NULS_WARNING,
} from "../text_input.ts";

/** The number of bytes read at a time. A longer line forms its own batch. */
const CHUNK_BYTES = 256 * 1024;

/** Configures a {@link LineReader}. */
export interface LineReaderOptions extends LineFormat {
  readonly batchCountMax: number;
  /** The line delimiter; undefined for text lines. */
  readonly delimiter: Uint8Array | undefined;
  /** Whether to skip a line that is too long and a rotated file that is not text. */
  readonly skipInvalid?: boolean | undefined;
  readonly warn: (message: string) => void;
}

/**
 * A batch of records, and the byte range of the file that they were read from.
 */
export interface LineBatch {
  readonly records: EncodedRecords;
  readonly span: FileSpan;
}

/**
 * The result of a read: a batch, "skipped" if the position advanced without a
 * record, or "idle" if there is no complete line.
 */
export type ReadResult = LineBatch | "skipped" | "idle";

/** Bytes from the read position of a file. */
interface Chunk {
  readonly bytes: Uint8Array;
  readonly layout: Layout;
  readonly isAtEnd: boolean;
}

/**
 * Reads complete lines from a followed file and its rotated copies, and
 * advances the read position in each.
 */
export class LineReader {
  readonly #source: RotatingFile;
  readonly #options: LineReaderOptions;
  readonly #reportedWarnings = new Set<string>();
  /**
   * The size and modification time of each file whose last line was incomplete,
   * by file key. Such a file is not read again until it changes.
   */
  #incompleteFiles = new Map<number, string>();

  constructor(source: RotatingFile, options: LineReaderOptions) {
    this.#source = source;
    this.#options = options;
  }

  /**
   * Reads the next batch. Throws `invalid_argument` if a file is not text, and
   * `too_large` at a line that no node accepts.
   */
  next(): ReadResult {
    const incomplete = new Map<number, string>();
    for (const file of this.#source.listUnreadFiles()) {
      const { key, size, modifiedMs } = file.state;
      const signature = `${size} ${modifiedMs} ${file.isFinished}`;
      const isUnchanged = this.#incompleteFiles.get(key) === signature;
      const result = isUnchanged ? "idle" : this.#read(file);
      // Stop at a truncated file. The next poll finds its rotated copy, which
      // must be read before any newer file.
      if (result === "truncated") return "idle";
      if (result !== "idle") return result;
      incomplete.set(key, signature);
      if (file.isSettling) break;
    }
    this.#incompleteFiles = incomplete;
    return "idle";
  }

  #read(file: UnreadFile): ReadResult | "truncated" {
    const start = file.read(0, LAYOUT_PREFIX_BYTES);
    if (start === undefined) return "truncated";
    const layout = this.#detectLayout(file, start);
    if (layout?.warning !== undefined) this.#warnOnce(layout.warning);
    for (let length = CHUNK_BYTES;; length *= 2) {
      const bytes = file.read(file.state.position, length);
      if (bytes === undefined) return "truncated";
      if (layout === undefined) return skipBytes(file, bytes);
      const isAtEnd = bytes.length < length;
      const result = this.#split(file, { bytes, layout, isAtEnd });
      if (result !== "incomplete") return result;
    }
  }

  /**
   * Detects the layout (byte order mark and line delimiter) of a file from its
   * first bytes. Returns undefined for a rotated file that is not text and may be
   * skipped.
   */
  #detectLayout({ state }: UnreadFile, start: Uint8Array): Layout | undefined {
    try {
      return detectLayout(start, this.#options.delimiter);
    } catch (error) {
      if (state.status === "current" || !isProglogError(error)) throw error;
      if (!this.#options.skipInvalid) {
        throw new ProglogError(
          error.code,
          `Stopped at the rotated file ${state.path}. ${error.message}. To skip it, add --skip-invalid`,
          { cause: error },
        );
      }
      this.#warnOnce(`skipped ${state.path}: ${error.message}`);
      return undefined;
    }
  }

  /**
   * Builds a batch from the lines in `bytes`. Returns "incomplete" if the first
   * line needs more bytes.
   */
  #split(
    file: UnreadFile,
    chunk: Chunk,
    batchCountMax: number = this.#options.batchCountMax,
  ): ReadResult | "incomplete" {
    const { bytes, layout, isAtEnd } = chunk;
    const { path, position, partialLine } = file.state;
    const bomBytesToSkip = Math.max(0, layout.bomBytes - position);
    const text = bytes.subarray(bomBytesToSkip);
    const splitter = layout.newSplitter();
    const isSingleLine = partialLine === "skipped" ||
      bytes.length > CHUNK_BYTES;
    const countMax = isSingleLine ? 1 : batchCountMax;
    const lines: Line[] = [];
    for (const line of splitter.split(text)) {
      if (splitter.nulCount > 0) this.#warnOnce(NULS_WARNING);
      if (lines.push(line) === countMax) break;
    }

    if (lines.length > 0) {
      const consumedBytes = bytes.subarray(
        0,
        bomBytesToSkip + splitter.lastLineEnd,
      );
      const builder = this.#toRecords(file, lines);
      // The lines before one that does not fit its schema form their own batch.
      if (typeof builder === "number") return this.#split(file, chunk, builder);
      return this.#buildBatch(file, { builder, consumedBytes });
    }
    const { pendingBytes } = splitter;
    if (isAtEnd) {
      const lastLines = [...splitter.end()];
      const isFirstTextLine = position === 0 &&
        this.#options.delimiter === undefined;
      if (isFirstTextLine && lastLines.some(hasInnerCarriageReturn)) {
        this.#warnOnce(`${path} has no newline: ${NO_NEWLINE_ADVICE}`);
      }
      if (!file.isFinished) return "idle";
      const builder = this.#toRecords(file, lastLines);
      assert(typeof builder !== "number", "a file has at most one last line");
      return this.#buildBatch(file, {
        builder,
        consumedBytes: bytes,
        isUnterminated: true,
      });
    }
    if (pendingBytes === 0) return this.#skipNuls(file, bytes);
    if (partialLine !== "skipped") {
      if (pendingBytes <= LINE_BYTES_MAX) return "incomplete";
      const problem =
        `the line at byte ${position} of ${path}: it is longer than ${LINE_BYTES_MAX} bytes`;
      if (!this.#options.skipInvalid) {
        throw new ProglogError(
          "too_large",
          `Stopped at ${problem}, which no node accepts. Shorten it, or add --skip-invalid`,
        );
      }
      this.#options.warn(`skipped ${problem}`);
    }
    // Leave the last bytes unread, because they may be the start of a
    // delimiter.
    const keptBytes = (this.#options.delimiter?.length ?? 1) - 1;
    file.advance(bytes.subarray(0, bytes.length - keptBytes), "skipped");
    return "skipped";
  }

  /**
   * Skips NUL bytes, unless they are preallocated space at the end of the file,
   * which the writer will fill later.
   */
  #skipNuls(file: UnreadFile, bytes: Uint8Array): ReadResult {
    const endsWithNul = file.read(file.state.size - 1, 1)?.[0] === 0;
    if (endsWithNul && !file.isFinished) return "idle";
    if (!endsWithNul) this.#warnOnce(NULS_WARNING);
    return skipBytes(file, bytes);
  }

  /**
   * Converts lines to records. If one does not fit its schema, it returns the number of
   * lines before it, or throws `invalid_argument` if there are none.
   */
  #toRecords(
    { state }: UnreadFile,
    lines: readonly Line[],
  ): RecordBuilder | number {
    const builder = new RecordBuilder();
    if (state.partialLine === "skipped") return builder;
    for (const [index, line] of lines.entries()) {
      try {
        const pending = addLine(builder, { ...line, number: 0 }, this.#options);
        assert(!(pending instanceof Promise), "a plain line names no schema");
      } catch (cause) {
        if (!isEncodingError(cause)) throw cause;
        if (index > 0) return index;
        throw new ProglogError(
          cause.code,
          `Stopped at byte ${state.position} of ${state.path}, after appending the lines before it. ${cause.message}`,
          { details: cause.details, cause },
        );
      }
    }
    return builder;
  }

  /**
   * Builds a batch from `builder`, and advances the file past `consumedBytes`,
   * the bytes that they were read from. `isUnterminated` means that the last
   * line has no delimiter.
   */
  #buildBatch(
    file: UnreadFile,
    { builder, consumedBytes, isUnterminated = false }: {
      readonly builder: RecordBuilder;
      readonly consumedBytes: Uint8Array;
      readonly isUnterminated?: boolean;
    },
  ): ReadResult {
    const { key, path, position: start, partialLine } = file.state;
    if (builder.count === 0) {
      file.advance(consumedBytes, isUnterminated ? partialLine : undefined);
      return "skipped";
    }
    if (partialLine === "appended") {
      this.#options.warn(
        `the line at byte ${start} of ${path} is split into two records: its end was written after the rotation`,
      );
    }
    file.advance(consumedBytes, isUnterminated ? "appended" : undefined);
    const span = { key, start, end: start + consumedBytes.length };
    return { records: builder.take(), span };
  }

  #warnOnce(message: string): void {
    if (!this.#reportedWarnings.has(message)) this.#options.warn(message);
    this.#reportedWarnings.add(message);
  }
}

function skipBytes(file: UnreadFile, bytes: Uint8Array): ReadResult {
  if (bytes.length === 0) return "idle";
  file.advance(bytes, file.state.partialLine);
  return "skipped";
}

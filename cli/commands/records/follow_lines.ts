/**
 * Turns the unread bytes of a followed file into batches of records, by the same rules
 * as `produce < FILE` (text_input.ts).
 */
import { isProglogError } from "../../../core/errors.ts";
import { type EncodedRecords, RecordBuilder } from "../../../net/client/mod.ts";
import type {
  RotatingFile,
  UnreadFile,
} from "../../../net/os/rotating_file.ts";
import type { FileSpan } from "./follow_position_format.ts";
import type { Line } from "./line_splitter.ts";
import { LINE_BYTES_MAX } from "./produce_job.ts";
import { addLine, type LineFormat } from "./produce_options.ts";
import {
  detectLayout,
  hasInnerReturn,
  type Layout,
  LAYOUT_BYTES,
  NO_NEWLINE_ADVICE,
  NULS_WARNING,
} from "./text_input.ts";

/** The number of bytes read at a time. A longer line forms its own batch. */
const CHUNK_BYTES = 256 * 1024;

/** Configures a {@link LineReader}. */
export interface LineReaderOptions extends LineFormat {
  readonly batchCountMax: number;
  /** The line delimiter; undefined for text lines. */
  readonly delimiter: Uint8Array | undefined;
  readonly warn: (message: string) => void;
}

/** A batch of records, and the bytes of the file that it was made of. */
export interface LineBatch {
  readonly records: EncodedRecords;
  readonly span: FileSpan;
}

/**
 * The result of a read: a batch, "skipped" if the position advanced without a
 * record, or "idle" if there is no complete line.
 */
export type ReadResult = LineBatch | "skipped" | "idle";

/** Reads the complete lines of a rotating file, and advances its positions. */
export class LineReader {
  readonly #source: RotatingFile;
  readonly #options: LineReaderOptions;
  readonly #warned = new Set<string>();
  /** For each file with an incomplete last line, its size and time at the last attempt. */
  #incomplete = new Map<number, string>();

  constructor(source: RotatingFile, options: LineReaderOptions) {
    this.#source = source;
    this.#options = options;
  }

  /** Reads one batch. Throws `invalid_argument` if the log file is not text. */
  next(): ReadResult {
    const incomplete = new Map<number, string>();
    for (const file of this.#source.unread()) {
      const { key, size, modifiedMs } = file.state;
      const signature = `${size} ${modifiedMs} ${file.isFinished}`;
      const isKnown = this.#incomplete.get(key) === signature;
      const result = isKnown ? "idle" : this.#read(file);
      // The next poll finds the rest of a truncated file, which precedes newer files.
      if (result === "truncated") return "idle";
      if (result !== "idle") return result;
      incomplete.set(key, signature);
      if (file.isSettling) break;
    }
    this.#incomplete = incomplete;
    return "idle";
  }

  #read(file: UnreadFile): ReadResult | "truncated" {
    const start = file.read(0, LAYOUT_BYTES);
    if (start === undefined) return "truncated";
    const layout = this.#detectLayout(file, start);
    for (let length = CHUNK_BYTES;; length *= 2) {
      const bytes = file.read(file.state.position, length);
      if (bytes === undefined) return "truncated";
      if (layout === undefined) return skip(file, bytes);
      const isAtEnd = bytes.length < length;
      const result = this.#split(file, { bytes, layout, isAtEnd });
      if (result !== "longer") return result;
    }
  }

  /**
   * Detects the layout of a file. Returns undefined for a rotated file that is
   * not text, so that it is skipped instead of blocking newer files.
   */
  #detectLayout({ state }: UnreadFile, start: Uint8Array): Layout | undefined {
    try {
      return detectLayout(start, this.#options.delimiter);
    } catch (error) {
      if (state.status === "current" || !isProglogError(error)) throw error;
      this.#warnOnce(`skipped ${state.path}: ${error.message}`);
      return undefined;
    }
  }

  /**
   * Builds a batch from the lines in `bytes`. Returns "longer" if the first
   * line needs more bytes.
   */
  #split(
    file: UnreadFile,
    { bytes, layout, isAtEnd }: {
      readonly bytes: Uint8Array;
      readonly layout: Layout;
      readonly isAtEnd: boolean;
    },
  ): ReadResult | "longer" {
    const { path, position, partialLine } = file.state;
    const markBytes = Math.max(0, layout.bomBytes - position);
    const text = bytes.subarray(markBytes);
    const splitter = layout.newSplitter();
    const isSingleLine = partialLine === "skipped" ||
      bytes.length > CHUNK_BYTES;
    const countMax = isSingleLine ? 1 : this.#options.batchCountMax;
    const lines: Line[] = [];
    for (const line of splitter.split(text)) {
      if (splitter.nulCount > 0) this.#warnOnce(NULS_WARNING);
      if (lines.push(line) === countMax) break;
    }

    if (lines.length > 0) {
      const used = bytes.subarray(0, markBytes + splitter.lastLineEnd);
      return this.#buildBatch(file, { lines, used });
    }
    const { pendingBytes } = splitter;
    if (isAtEnd) {
      const last = [...splitter.end()];
      const isFirst = position === 0 && this.#options.delimiter === undefined;
      if (isFirst && last.some(hasInnerReturn)) {
        this.#warnOnce(`${path} has no newline: ${NO_NEWLINE_ADVICE}`);
      }
      if (!file.isFinished) return "idle";
      return this.#buildBatch(file, { lines: last, used: bytes, isOpen: true });
    }
    if (pendingBytes === 0) return this.#skipNuls(file, bytes);
    if (partialLine !== "skipped") {
      if (pendingBytes <= LINE_BYTES_MAX) return "longer";
      this.#options.warn(
        `skipped the line at byte ${position} of ${path}: it is longer than ${LINE_BYTES_MAX} bytes`,
      );
    }
    // The last bytes may be the start of a delimiter.
    const keptBytes = (this.#options.delimiter?.length ?? 1) - 1;
    file.advance(bytes.subarray(0, bytes.length - keptBytes), "skipped");
    return "skipped";
  }

  /** Skips a hole, but not preallocated space at the end: the writer will fill that. */
  #skipNuls(file: UnreadFile, bytes: Uint8Array): ReadResult {
    const isAtTail = file.read(file.state.size - 1, 1)?.[0] === 0;
    if (isAtTail && !file.isFinished) return "idle";
    if (!isAtTail) this.#warnOnce(NULS_WARNING);
    return skip(file, bytes);
  }

  /**
   * Builds a batch from `lines` and advances the file past `used`, the bytes
   * they came from. `isOpen` means that the last line is unterminated.
   */
  #buildBatch(
    file: UnreadFile,
    { lines, used, isOpen = false }: {
      readonly lines: readonly Line[];
      readonly used: Uint8Array;
      readonly isOpen?: boolean;
    },
  ): ReadResult {
    const { key, path, position: start, partialLine } = file.state;
    if (partialLine === "skipped" || lines.length === 0) {
      file.advance(used, isOpen ? partialLine : undefined);
      return "skipped";
    }
    if (partialLine === "appended") {
      this.#options.warn(
        `the line at byte ${start} of ${path} is split into two records: its end was written after the rotation`,
      );
    }
    const builder = new RecordBuilder();
    for (const line of lines) {
      addLine(builder, { ...line, number: 0 }, this.#options);
    }
    file.advance(used, isOpen ? "appended" : undefined);
    const span = { key, start, end: start + used.length };
    return { records: builder.take(), span };
  }

  #warnOnce(message: string): void {
    if (!this.#warned.has(message)) this.#options.warn(message);
    this.#warned.add(message);
  }
}

function skip(file: UnreadFile, bytes: Uint8Array): ReadResult {
  if (bytes.length === 0) return "idle";
  file.advance(bytes, file.state.partialLine);
  return "skipped";
}

/**
 * Detects the format of an input from its first bytes. This happens before any
 * line is appended, because records cannot be changed afterwards.
 */
import { concatBytes } from "../../../core/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  byteOrderMarkLength,
  detectFileFormat,
  isBinary,
  SIGNATURE_BYTES_MAX,
} from "../../../core/text_format.ts";
import { type Line, LineSplitter } from "./line_splitter.ts";

const NEWLINE = 10;
const CARRIAGE_RETURN = 13;

/** Number of bytes at the start of a file that are enough for `detectLayout`. */
export const LAYOUT_BYTES = 8 * 1024;
/** The advice for input whose lines end in CR alone. */
export const NO_NEWLINE_ADVICE = "use --delimiter '\\r' to split it";
/** The warning for NUL bytes at the start of a line. */
export const NULS_WARNING =
  "skipped NUL bytes before a line: they appear when a log file is truncated while a program writes to it";

/** An open input and the splitter for its lines. */
export interface Input {
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly splitter: LineSplitter;
}

/** How the bytes of an input become lines. */
export interface Layout {
  /** Length of the byte order mark, which is not part of the first line. */
  readonly bomBytes: number;
  readonly newSplitter: () => LineSplitter;
}

/** Opens a stream for reading lines. Throws as `detectLayout`. */
export async function openInput(
  input: AsyncIterable<Uint8Array>,
  delimiter: Uint8Array | undefined,
): Promise<Input> {
  if (delimiter !== undefined) {
    return { chunks: input, splitter: new LineSplitter(delimiter) };
  }
  const chunks = input[Symbol.asyncIterator]();
  const start = await readPrefix(chunks);
  const { bomBytes, newSplitter } = detectLayout(start, delimiter);
  return {
    chunks: prepend(start.subarray(bomBytes), chunks),
    splitter: newSplitter(),
  };
}

/**
 * Returns the layout of an input with these first bytes. Text loses its byte order mark
 * and the CR of CRLF. Binary input, and input with a delimiter, keeps every byte. Throws
 * `invalid_argument` for compressed files and UTF-16, which cannot be split into lines.
 */
export function detectLayout(
  start: Uint8Array,
  delimiter: Uint8Array | undefined,
): Layout {
  if (delimiter !== undefined) {
    return { bomBytes: 0, newSplitter: () => new LineSplitter(delimiter) };
  }
  rejectForeignFormat(start);
  const bomBytes = byteOrderMarkLength(start);
  const end = isBinary(start.subarray(bomBytes))
    ? Uint8Array.of(NEWLINE)
    : "text";
  return { bomBytes, newSplitter: () => new LineSplitter(end) };
}

/** Reports whether a line has a CR before its last byte, as a file with CR line ends does. */
export function hasInnerReturn({ bytes, start, end }: Line): boolean {
  return bytes.subarray(start, end - 1).includes(CARRIAGE_RETURN);
}

function rejectForeignFormat(start: Uint8Array): void {
  const format = detectFileFormat(start);
  if (format === undefined) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read lines of text from ${format.name}: use \`${
      format.convert("FILE")
    } | proglog produce\``,
    { details: { kind: "no_text" } },
  );
}

/**
 * Reads enough bytes to detect the format, but stops at the first newline so
 * that interactive input is not delayed.
 */
async function readPrefix(
  chunks: AsyncIterator<Uint8Array>,
): Promise<Uint8Array> {
  let start = new Uint8Array(0);
  while (start.length < SIGNATURE_BYTES_MAX && !start.includes(NEWLINE)) {
    const { done, value } = await chunks.next();
    if (done) break;
    start = concatBytes([start, value]);
  }
  return start;
}

async function* prepend(
  first: Uint8Array,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  yield first;
  yield* { [Symbol.asyncIterator]: () => rest };
}

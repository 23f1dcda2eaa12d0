/**
 * Detects the format of an input from its first bytes. This happens before any
 * line is appended, because records cannot be changed afterwards.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  byteOrderMarkLength,
  detectFileFormat,
  isBinary,
  SIGNATURE_BYTES_MAX,
} from "../../../core/text/text_format.ts";
import { type Line, LineSplitter } from "./line_splitter.ts";

const NEWLINE = 10;
const CARRIAGE_RETURN = 13;

/** The number of bytes from the start of a file that `detectLayout` needs. */
export const LAYOUT_PREFIX_BYTES = 8 * 1024;
/** The advice for input whose lines end in CR alone. */
export const NO_NEWLINE_ADVICE = "use --delimiter '\\r' to split it";
/** The warning for NUL bytes at the start of a line. */
export const NULS_WARNING =
  "skipped NUL bytes before a line: they appear when a log file is truncated while a program writes to it";

/** The warning for binary input that has CRLF line endings. */
const BINARY_CRLF_WARNING =
  "the input has a NUL byte within a line, so it is read as binary and lines keep their CR: use --delimiter '\\r\\n' to remove it";

/** An open input and the splitter for its lines. */
export interface Input {
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly splitter: LineSplitter;
  readonly warning?: string | undefined;
}

/** Describes how to split the bytes of an input into lines. */
export interface Layout {
  /** Length of the byte order mark, which is not part of the first line. */
  readonly bomBytes: number;
  readonly newSplitter: () => LineSplitter;
  /** A warning if the lines may not be split as the user expects. */
  readonly warning?: string | undefined;
}

/**
 * Opens a stream for reading lines. Throws the same errors as `detectLayout`.
 */
export async function openInput(
  input: AsyncIterable<Uint8Array>,
  delimiter: Uint8Array | undefined,
): Promise<Input> {
  if (delimiter !== undefined) {
    return { chunks: input, splitter: new LineSplitter(delimiter) };
  }
  const chunks = input[Symbol.asyncIterator]();
  const prefix = await readPrefix(chunks);
  const { bomBytes, newSplitter, warning } = detectLayout(prefix, delimiter);
  return {
    chunks: prepend(prefix.subarray(bomBytes), chunks),
    splitter: newSplitter(),
    warning,
  };
}

/**
 * Returns the layout of an input that starts with `prefix`. For text, the byte
 * order mark and the CR of CRLF are removed. For binary input, or if a
 * delimiter is given, all bytes are kept. Throws `invalid_argument` for
 * compressed files and UTF-16, which cannot be split into lines.
 */
export function detectLayout(
  prefix: Uint8Array,
  delimiter: Uint8Array | undefined,
): Layout {
  if (delimiter !== undefined) {
    return { bomBytes: 0, newSplitter: () => new LineSplitter(delimiter) };
  }
  rejectNonTextFormat(prefix);
  const bomBytes = byteOrderMarkLength(prefix);
  if (!isBinary(prefix.subarray(bomBytes))) {
    return { bomBytes, newSplitter: () => new LineSplitter("text") };
  }
  const isCrlf = prefix[prefix.indexOf(NEWLINE) - 1] === CARRIAGE_RETURN;
  return {
    bomBytes,
    newSplitter: () => new LineSplitter(Uint8Array.of(NEWLINE)),
    warning: isCrlf ? BINARY_CRLF_WARNING : undefined,
  };
}

/**
 * Reports whether a line contains a CR before its last byte, which suggests
 * that the file uses CR line endings.
 */
export function hasInnerCarriageReturn({ bytes, start, end }: Line): boolean {
  return bytes.subarray(start, end - 1).includes(CARRIAGE_RETURN);
}

function rejectNonTextFormat(prefix: Uint8Array): void {
  const format = detectFileFormat(prefix);
  if (format === undefined) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot read lines of text from ${format.name}: use \`${
      format.convertCommand("FILE")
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
  let prefix = new Uint8Array(0);
  while (prefix.length < SIGNATURE_BYTES_MAX && !prefix.includes(NEWLINE)) {
    const { done, value } = await chunks.next();
    if (done) break;
    prefix = concatBytes([prefix, value]);
  }
  return prefix;
}

async function* prepend(
  first: Uint8Array,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  yield first;
  yield* { [Symbol.asyncIterator]: () => rest };
}

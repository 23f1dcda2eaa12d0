/**
 * Decodes text files supplied by users. It recognizes compressed files and
 * encodings other than UTF-8, suggests how to convert them, and normalizes line
 * endings.
 */

/** A file format that is not plain UTF-8 text. */
export interface FileFormat {
  /** The name of the format, such as "gzip" or "UTF-16". */
  readonly name: string;
  /**
   * Returns a shell command that writes the file to standard output as UTF-8
   * text.
   */
  readonly convertCommand: (file: string) => string;
}

/**
 * The known formats, each with the signature that its files start with. In a
 * signature, undefined matches any byte.
 */
const FORMATS: readonly (FileFormat & {
  readonly signature: readonly (number | undefined)[];
})[] = [
  {
    name: "gzip",
    signature: [0x1f, 0x8b],
    convertCommand: (file) => `zcat ${file}`,
  },
  {
    name: "zstd",
    signature: [0x28, 0xb5, 0x2f, 0xfd],
    convertCommand: (file) => `zstdcat ${file}`,
  },
  {
    name: "xz",
    signature: [0xfd, 0x37, 0x7a, 0x58, 0x5a],
    convertCommand: (file) => `xzcat ${file}`,
  },
  {
    name: "bzip2",
    // "BZh" alone could be the start of a text file.
    signature: [
      0x42,
      0x5a,
      0x68,
      undefined,
      0x31,
      0x41,
      0x59,
      0x26,
      0x53,
      0x59,
    ],
    convertCommand: (file) => `bzcat ${file}`,
  },
  {
    name: "zip",
    signature: [0x50, 0x4b, 3, 4],
    convertCommand: (file) => `unzip -p ${file}`,
  },
  {
    name: "UTF-16",
    signature: [0xff, 0xfe],
    convertCommand: (file) => `iconv -f UTF-16 -t UTF-8 ${file}`,
  },
  {
    name: "UTF-16",
    signature: [0xfe, 0xff],
    convertCommand: (file) => `iconv -f UTF-16 -t UTF-8 ${file}`,
  },
];

/** The length of the longest signature. */
export const SIGNATURE_BYTES_MAX = Math.max(
  ...FORMATS.map(({ signature }) => signature.length),
);

/**
 * Identifies a format from the first bytes of a file. Returns undefined if the
 * file may be UTF-8 text.
 */
export function detectFileFormat(prefix: Uint8Array): FileFormat | undefined {
  return FORMATS.find((format) =>
    prefix.length >= format.signature.length &&
    format.signature.every((byte, at) =>
      byte === undefined || prefix[at] === byte
    )
  );
}

const UTF8_BOM = [0xef, 0xbb, 0xbf];

/** The number of leading bytes searched for NUL, as in git. */
const BINARY_CHECK_BYTES = 8_000;
const [LF, CR] = [0x0a, 0x0d];

/**
 * Reports whether the first bytes of a file look binary, that is, have a NUL
 * byte inside a line. NUL bytes at the start of a line are allowed: they appear
 * when a log file is truncated while a program is writing to it.
 */
export function isBinary(prefix: Uint8Array): boolean {
  let lastNonZeroByte = LF;
  for (const byte of prefix.subarray(0, BINARY_CHECK_BYTES)) {
    if (byte !== 0) lastNonZeroByte = byte;
    else if (lastNonZeroByte !== LF) return true;
  }
  return false;
}

/**
 * Returns the length of the UTF-8 byte order mark in `prefix`, or 0 if there is
 * none.
 */
export function byteOrderMarkLength(prefix: Uint8Array): 0 | 3 {
  return UTF8_BOM.every((byte, at) => prefix[at] === byte) ? 3 : 0;
}

/** The result of `readUtf8`. */
export type Utf8Result =
  | { readonly ok: true; readonly text: string }
  | {
    readonly ok: false;
    /** A description of the problem, such as "line 3 is not UTF-8". */
    readonly problem: string;
    /** Returns advice on how to fix the given file. */
    readonly remedy: (file: string) => string;
  };

const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/** Decodes a complete UTF-8 file and strips its byte order mark. */
export function readUtf8(bytes: Uint8Array): Utf8Result {
  const format = detectFileFormat(bytes) ?? detectUtf16WithoutBom(bytes);
  if (format !== undefined) {
    const problem = `its format is ${format.name}, not UTF-8 text`;
    return { ok: false, problem, remedy: conversionRemedy(format) };
  }
  const nulIndex = bytes.indexOf(0);
  if (nulIndex >= 0) {
    const line = lineNumberAt(bytes, nulIndex);
    const problem = `line ${line} has a zero byte, which is not valid in text`;
    return { ok: false, problem, remedy: () => "remove it" };
  }
  try {
    return { ok: true, text: strictUtf8.decode(bytes) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return describeInvalidUtf8(bytes);
  }
}

/**
 * Detects UTF-16 without a byte order mark: in ASCII text, every other byte is
 * zero.
 */
function detectUtf16WithoutBom(bytes: Uint8Array): FileFormat | undefined {
  const [first, second, third, fourth] = bytes;
  const isLittleEndian = first !== 0 && second === 0 && third !== 0 &&
    fourth === 0;
  const isBigEndian = first === 0 && second !== 0 && third === 0 &&
    fourth !== 0;
  if (bytes.length % 2 !== 0 || !(isLittleEndian || isBigEndian)) {
    return undefined;
  }
  const name = isLittleEndian ? "UTF-16LE" : "UTF-16BE";
  return {
    name,
    convertCommand: (file) => `iconv -f ${name} -t UTF-8 ${file}`,
  };
}

/**
 * Describes the first line that is not UTF-8. If it is mostly ASCII, the
 * encoding is probably Windows-1252.
 */
function describeInvalidUtf8(bytes: Uint8Array): Utf8Result {
  const lines = splitLines(bytes);
  const lineIndex = lines.findIndex((line) => !isUtf8(line));
  const line = lines[lineIndex] ?? bytes;
  const nonAsciiCount = line.filter((byte) => byte >= 0x80).length;
  const problem = `line ${lineIndex + 1} is not UTF-8`;
  if (nonAsciiCount * 3 > line.length) {
    return { ok: false, problem, remedy: () => "save it as UTF-8" };
  }
  return {
    ok: false,
    problem: `${problem} but probably Windows-1252`,
    remedy: conversionRemedy({
      convertCommand: (file) => `iconv -f WINDOWS-1252 -t UTF-8 ${file}`,
    }),
  };
}

function conversionRemedy(
  { convertCommand }: Pick<FileFormat, "convertCommand">,
) {
  return (file: string) =>
    `write its text to another file with \`${convertCommand(file)}\``;
}

/** Reports whether bytes are valid UTF-8. */
export function isUtf8(bytes: Uint8Array): boolean {
  try {
    strictUtf8.decode(bytes);
    return true;
  } catch (error) {
    if (error instanceof TypeError) return false;
    throw error;
  }
}

function splitLines(bytes: Uint8Array): Uint8Array[] {
  const lines: Uint8Array[] = [];
  let start = 0;
  bytes.forEach((byte, at) => {
    if (byte !== LF && !(byte === CR && bytes[at + 1] !== LF)) return;
    lines.push(bytes.subarray(start, at));
    start = at + 1;
  });
  return [...lines, bytes.subarray(start)];
}

function lineNumberAt(bytes: Uint8Array, position: number): number {
  return splitLines(bytes.subarray(0, position)).length;
}

/**
 * Converts CRLF and CR line endings to LF, and removes trailing whitespace and
 * the byte order marks that concatenating files leaves at the start of lines.
 */
export function normalizeLines(text: string): string {
  return text.split(/\r\n|[\n\r]/).map((line) => {
    const hasBom = line.startsWith("\ufeff");
    return (hasBom ? line.slice(1) : line).trimEnd();
  }).join("\n");
}

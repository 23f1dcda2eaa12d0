/**
 * Decodes the text files of users, which must be UTF-8, and normalizes their line
 * endings. For input that is split into lines as bytes, it recognizes the formats in
 * which that cannot work.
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
const LF = 0x0a;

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
    /** The first line that is not text, starting at 1. */
    readonly line: number;
    /** The cause and its remedy, such as "line 3 is not UTF-8; save ...". */
    readonly problem: string;
  };

const strictUtf8 = new TextDecoder("utf-8", { fatal: true });
const LINE_END = /\r\n|[\n\r]/;

/** Decodes a complete UTF-8 file, and strips its byte order mark. Text has no zero byte. */
export function readUtf8(bytes: Uint8Array): Utf8Result {
  try {
    if (!bytes.includes(0)) return { ok: true, text: strictUtf8.decode(bytes) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
  }
  return describeInvalidText(bytes);
}

/** Locates the first zero byte or invalid sequence. */
function describeInvalidText(bytes: Uint8Array): Utf8Result {
  const lines = new TextDecoder().decode(bytes).split(LINE_END);
  const index = lines.findIndex((line) => /[\0\ufffd]/.test(line));
  const cause = lines[index]!.includes("\0")
    ? "has a zero byte, as UTF-16 and binary files do"
    : "is not UTF-8";
  const line = index + 1;
  const problem = `line ${line} ${cause}; save it as plain text in UTF-8`;
  return { ok: false, line, problem };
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

/**
 * Converts CRLF and CR line endings to LF, and removes trailing whitespace and
 * the byte order marks that concatenating files leaves at the start of lines.
 */
export function normalizeLines(text: string): string {
  return text.split(LINE_END).map((line) => {
    const hasBom = line.startsWith("\ufeff");
    return (hasBom ? line.slice(1) : line).trimEnd();
  }).join("\n");
}

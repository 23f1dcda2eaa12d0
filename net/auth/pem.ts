/**
 * Parses and formats PEM (RFC 7468). The parser is lenient: it accepts several
 * blocks, text around them, a key next to its certificate, and lines of any
 * length.
 */
import { X509Certificate } from "node:crypto";
import { toBase64 } from "../../core/base64.ts";
import { ProglogError } from "../../core/errors.ts";
import { normalizeLines, readUtf8 } from "../../core/text_format.ts";
import { readBytes, readText, type TextFileWords } from "../os/files.ts";

/** PEM text and its origin. */
export interface PemText {
  /** The file path or option name, for use in error messages. */
  readonly path: string;
  readonly text: string;
}

interface Block {
  /** The block's label, such as "CERTIFICATE" or "EC PRIVATE KEY". */
  readonly label: string;
  readonly text: string;
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([\s\S]*?)-----END \1-----/g;
const LINE_CHARS = 64;
/** The first bytes of a DER certificate: a SEQUENCE with a two-byte length. */
const DER_START = [0x30, 0x82];

/**
 * Reads a PEM file. Text outside the blocks may be in any encoding. Throws
 * `invalid_argument` for a DER file, and the errors of `readText`.
 */
export function readPem(path: string, words: TextFileWords): PemText {
  const bytes = readBytes(path, words);
  const reading = readUtf8(bytes);
  if (reading.ok) return { path, text: normalizeLines(reading.text) };
  if (DER_START.every((byte, at) => bytes[at] === byte)) throw notText(path);
  const ascii = new TextDecoder("latin1").decode(bytes);
  if (ascii.includes("-----BEGIN ")) {
    return { path, text: normalizeLines(ascii) };
  }
  return { path, text: readText(path, words) };
}

function notText(path: string): ProglogError {
  return invalid(
    path,
    `is in binary form, not in PEM form: write it as PEM with \`openssl x509 -inform DER -in ${path}\`, or with \`openssl pkcs12 -nodes -in ${path}\` for a .p12 or .pfx file`,
  );
}

/**
 * Parses all certificates. Throws `invalid_argument` if there is none or one is
 * malformed.
 */
export function certificatesIn(pem: PemText): X509Certificate[] {
  const blocks = blocksIn(pem).filter(({ label }) => isCertificate(label));
  if (blocks.length === 0) throw lacks(pem, "certificate");
  return blocks.map(({ text }, at) => {
    try {
      return new X509Certificate(text);
    } catch (cause) {
      const which = `${at + 1} of ${blocks.length}`;
      throw invalid(pem.path, `has a malformed certificate (${which})`, cause);
    }
  });
}

/**
 * Returns each private key as a separate PEM block. Throws `invalid_argument`
 * if there is none or one is encrypted.
 */
export function privateKeysIn(pem: PemText): string[] {
  const keys = blocksIn(pem).filter(({ label }) => isPrivateKey(label));
  if (keys.length === 0) throw lacks(pem, "private key");
  const isLocked = keys.some(({ label, text }) =>
    label.startsWith("ENCRYPTED") || text.includes("Proc-Type:")
  );
  if (!isLocked) return keys.map(({ text }) => text);
  throw invalid(
    pem.path,
    `has a key with a passphrase: write it without one, with \`openssl pkey -in ${pem.path}\``,
  );
}

/**
 * Reports whether the text holds only other kinds of blocks, such as keys or
 * certificate requests.
 */
export function hasNoCertificate(pem: PemText): boolean {
  const blocks = blocksIn(pem);
  return blocks.length > 0 && !blocks.some(({ label }) => isCertificate(label));
}

function isCertificate(label: string): boolean {
  return /^(X509 |TRUSTED )?CERTIFICATE$/.test(label);
}

function isPrivateKey(label: string): boolean {
  return label.endsWith("PRIVATE KEY");
}

/** Formats certificates as consecutive PEM blocks. */
export function pemOf(certificates: readonly X509Certificate[]): string {
  return certificates.map(({ raw }) => blockOf("CERTIFICATE", toBase64(raw)))
    .join("");
}

function blocksIn({ text }: PemText): Block[] {
  // Environment variables often contain "\n" as two literal characters.
  return [...text.replaceAll("\\n", "\n").matchAll(BLOCK)]
    .map(([whole, label = "", body = ""]) => ({
      label,
      text: body.includes(":")
        ? `${whole.replace(/^[ \t]+/gm, "")}\n` // Keep the line structure of a block with headers.
        : blockOf(label, body.replace(/\s+/g, "")),
    }));
}

/** Formats base64 data as a PEM block. */
function blockOf(label: string, base64: string): string {
  const lines = base64.match(new RegExp(`.{1,${LINE_CHARS}}`, "g")) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----\n`]
    .join("\n");
}

function lacks(pem: PemText, what: string): ProglogError {
  const labels = [...new Set(blocksIn(pem).map(({ label }) => label))];
  return invalid(
    pem.path,
    labels.length === 0
      ? "is not in PEM form"
      : `has no ${what}, only ${labels.join(", ")}`,
  );
}

/**
 * Returns the `invalid_argument` error for a PEM file or option. `reason` is a
 * phrase that follows its name.
 */
export function invalid(
  path: string,
  reason: string,
  cause?: unknown,
): ProglogError {
  const what = path.startsWith("tls.") ? "text" : "file";
  return new ProglogError("invalid_argument", `The ${what} ${path} ${reason}`, {
    details: { path, kind: "certificate" },
    cause,
  });
}

/**
 * Parses and formats PEM (RFC 7468). The parser is lenient: it accepts several
 * blocks, text around them, a key next to its certificate, and lines of any
 * length.
 */
import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { ProglogError } from "../core/errors.ts";
import { normalizeLines, readUtf8 } from "../core/text/text_format.ts";
import { readDer } from "./der.ts";

/** PEM text and its origin. */
export interface PemText {
  /** The file path or option name, for use in error messages. */
  readonly path: string;
  readonly text: string;
}

interface PemBlock {
  /** The block's label, such as "CERTIFICATE" or "EC PRIVATE KEY". */
  readonly label: string;
  readonly text: string;
}

const BLOCK_PATTERN = /-----BEGIN ([A-Z0-9 ]+)-----([\s\S]*?)-----END \1-----/g;
const LINE_LENGTH = 64;
/** The first bytes of a DER certificate: a SEQUENCE with a two-byte length. */
const DER_PREFIX = [0x30, 0x82];

/**
 * Decodes the bytes of a PEM file. Text outside the blocks may be in any
 * encoding. Returns undefined if the bytes are not UTF-8 and contain no PEM
 * block. Throws `invalid_argument` for a DER file.
 */
export function decodePem(
  path: string,
  bytes: Uint8Array,
): PemText | undefined {
  // The blocks are ASCII, so replacement characters can change only the text around them.
  const text = normalizeLines(new TextDecoder().decode(bytes));
  if (text.includes("-----BEGIN ") || readUtf8(bytes).ok) return { path, text };
  if (DER_PREFIX.every((byte, index) => bytes[index] === byte)) {
    throw binaryFileError(path);
  }
  return undefined;
}

function binaryFileError(path: string): ProglogError {
  return pemError(
    path,
    `is in binary form, not in PEM form: write it as PEM with \`openssl x509 -inform DER -in ${path}\`, or with \`openssl pkcs12 -nodes -in ${path}\` for a .p12 or .pfx file`,
  );
}

/**
 * Parses all certificates. Throws `invalid_argument` if there is none or one is
 * malformed.
 */
export function parseCertificates(pem: PemText): X509Certificate[] {
  const blocks = parseBlocks(pem).filter(({ label }) => isCertificate(label));
  if (blocks.length === 0) throw missingBlockError(pem, "certificate");
  return blocks.map((block, index) => {
    try {
      return new X509Certificate(decodeCertificateBlock(block));
    } catch (cause) {
      const position = `${index + 1} of ${blocks.length}`;
      throw pemError(
        pem.path,
        `has a malformed certificate (${position})`,
        cause,
      );
    }
  });
}

/**
 * Returns the DER of the certificate in a block, without the trust settings that follow
 * it in a TRUSTED CERTIFICATE of OpenSSL.
 */
function decodeCertificateBlock({ text }: PemBlock): Uint8Array {
  const bytes = Buffer.from(text.split("-----")[2] ?? "", "base64");
  return readDer(bytes)?.[0]?.encoded ?? bytes;
}

/** Returns the DER of each certificate in a PEM text, without checking it. */
export function decodeCertificates(text: string): Uint8Array[] {
  return parseBlocks({ path: "", text })
    .filter(({ label }) => isCertificate(label)).map(decodeCertificateBlock);
}

/**
 * Returns each private key as a separate PEM block. Throws `invalid_argument`
 * if there is none or one is encrypted.
 */
export function parsePrivateKeys(pem: PemText): string[] {
  const keys = parseBlocks(pem).filter(({ label }) => isPrivateKey(label));
  if (keys.length === 0) throw missingBlockError(pem, "private key");
  const isEncrypted = keys.some(({ label, text }) =>
    label.startsWith("ENCRYPTED") || text.includes("Proc-Type:")
  );
  if (!isEncrypted) return keys.map(({ text }) => text);
  throw pemError(
    pem.path,
    `has a key with a passphrase: write it without one, with \`openssl pkey -in ${pem.path}\``,
  );
}

/**
 * Reports whether the text has PEM blocks but no certificate, as a key file
 * does.
 */
export function hasOnlyNonCertificateBlocks(pem: PemText): boolean {
  const blocks = parseBlocks(pem);
  return blocks.length > 0 && !blocks.some(({ label }) => isCertificate(label));
}

function isCertificate(label: string): boolean {
  return /^(X509 |TRUSTED )?CERTIFICATE$/.test(label);
}

function isPrivateKey(label: string): boolean {
  return label.endsWith("PRIVATE KEY");
}

/** Formats certificates as consecutive PEM blocks. */
export function formatCertificates(
  certificates: readonly X509Certificate[],
): string {
  return certificates.map(({ raw }) =>
    formatBlock("CERTIFICATE", raw.toBase64())
  )
    .join("");
}

/** Returns the PEM blocks in a text, with their whitespace normalized. */
export function parseBlocks({ text }: PemText): PemBlock[] {
  // Environment variables often contain "\n" as two literal characters.
  return [...text.replaceAll("\\n", "\n").matchAll(BLOCK_PATTERN)]
    .map(([match, label = "", body = ""]) => ({
      label,
      text: body.includes(":")
        ? `${match.replace(/^[ \t]+/gm, "")}\n` // Keep the line structure of a block with headers.
        : formatBlock(label, body.replace(/\s+/g, "")),
    }));
}

/** Reports whether a text has a block without its end, which the parser ignores. */
export function hasTruncatedBlock(pem: PemText): boolean {
  const startCount = pem.text.split("-----BEGIN ").length - 1;
  return startCount > parseBlocks(pem).length;
}

/** Formats base64 data as a PEM block. */
export function formatBlock(label: string, base64: string): string {
  const lines = base64.match(new RegExp(`.{1,${LINE_LENGTH}}`, "g")) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----\n`]
    .join("\n");
}

function missingBlockError(pem: PemText, expected: string): ProglogError {
  const labels = [...new Set(parseBlocks(pem).map(({ label }) => label))];
  return pemError(
    pem.path,
    labels.length === 0
      ? "is not in PEM form"
      : `has no ${expected}, only ${labels.join(", ")}`,
  );
}

/**
 * Returns the `invalid_argument` error for a PEM file or option. `reason`
 * completes the sentence "The file PATH ...".
 */
export function pemError(
  path: string,
  reason: string,
  cause?: unknown,
): ProglogError {
  const source = path.startsWith("tls.") ? "text" : "file";
  return new ProglogError(
    "invalid_argument",
    `The ${source} ${path} ${reason}`,
    {
      details: { path, kind: "certificate" },
      cause,
    },
  );
}

/** Concatenates two PEM texts. */
export function concatPem(first: string, second: string): string {
  return `${first.trimEnd()}\n${second.trimEnd()}\n`;
}

/** Removes a PEM text from a bundle. */
export function removePem(bundle: string, pem: string): string {
  return `${bundle.replace(pem.trimEnd(), "").trim()}\n`;
}

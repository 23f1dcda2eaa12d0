/**
 * PEM files as other programs write them: several blocks, remarks around them, a key
 * beside its certificate, lines of any length (RFC 7468).
 */
import { X509Certificate } from "node:crypto";
import { toBase64 } from "../../core/base64.ts";
import { ProglogError } from "../../core/errors.ts";
import { normalizeLines, readUtf8 } from "../../core/text_format.ts";
import { readBytes, readText, type TextFileWords } from "../os/files.ts";

export interface PemText {
  /** For messages: a path, or the option that has the text. */
  readonly path: string;
  readonly text: string;
}

interface Block {
  /** "CERTIFICATE", "EC PRIVATE KEY" */
  readonly label: string;
  readonly text: string;
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([\s\S]*?)-----END \1-----/g;
const LINE_CHARS = 64;
/** The start of DER: a sequence whose length has two bytes. */
const DER_START = [0x30, 0x82];

/**
 * The text of a PEM file. Its blocks are ASCII: remarks may have any encoding. Throws
 * as `readText`.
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

/** Throws `invalid_argument` where there is none, or a damaged one. */
export function certificatesIn(pem: PemText): X509Certificate[] {
  const blocks = blocksIn(pem).filter(({ label }) => isCertificate(label));
  if (blocks.length === 0) throw lacks(pem, "certificate");
  return blocks.map(({ text }, at) => {
    try {
      return new X509Certificate(text);
    } catch (cause) {
      const which = `certificate ${at + 1} of ${blocks.length}`;
      throw invalid(pem.path, `has damage in ${which}`, cause);
    }
  });
}

/** Each as a PEM text of its own. Throws as `certificatesIn`. */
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

/** A private key, a request for a certificate, parameters: no certificate is missing. */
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

/** One after the other, without what else their files had. */
export function pemOf(certificates: readonly X509Certificate[]): string {
  return certificates.map(({ raw }) => blockOf("CERTIFICATE", toBase64(raw)))
    .join("");
}

function blocksIn({ text }: PemText): Block[] {
  // Variables of an environment often have "\n" as two characters.
  return [...text.replaceAll("\\n", "\n").matchAll(BLOCK)]
    .map(([whole, label = "", body = ""]) => ({
      label,
      text: body.includes(":")
        ? `${whole.replace(/^[ \t]+/gm, "")}\n` // Headers end with an empty line.
        : blockOf(label, body.replace(/\s+/g, "")),
    }));
}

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

/**
 * Reads common names and URIs out of a DER certificate, field by field, as the text
 * forms that runtimes make of them can be ambiguous, and the length of path, which
 * they don't tell. Checks nothing else; TLS has verified the certificate before.
 * Pure.
 */
import { Buffer } from "node:buffer";

export interface CertificateNames {
  readonly commonNames: readonly string[];
  /** URIs of the subject alternative names. */
  readonly uris: readonly string[];
}

/** What a certificate says of the machine that shows it. */
export interface CertificateHosts {
  readonly names: readonly string[];
  /** 4 or 16 bytes each. */
  readonly addresses: readonly Uint8Array[];
}

/** Identifier octets (X.690 section 8.1.2). */
const TAG = {
  sequence: 0x30,
  objectId: 0x06,
  utf8String: 0x0c,
  printableString: 0x13,
  ia5String: 0x16,
  integer: 0x02,
  octetString: 0x04,
  /** [3] EXPLICIT of TBSCertificate. */
  extensions: 0xa3,
  /** [2], [6] and [7] IMPLICIT of GeneralName (RFC 5280 section 4.2.1.6). */
  dnsName: 0x82,
  uri: 0x86,
  ipAddress: 0x87,
} as const;

/** Contents of the object identifiers 2.5.4.3, 2.5.29.17 and 2.5.29.19, in hex. */
const COMMON_NAME = "550403";
const SUBJECT_ALTERNATIVE_NAME = "551d11";
const BASIC_CONSTRAINTS = "551d13";

/** TBSCertificate of version 3: version, serial, algorithm, issuer, validity, subject. */
const SUBJECT_POSITION = 5;

/** Undefined when the bytes are no version 3 certificate. */
export function readNames(der: Uint8Array): CertificateNames | undefined {
  const body = bodyOf(der);
  const subject = body?.[SUBJECT_POSITION];
  const commonNames = subject === undefined
    ? undefined
    : commonNamesIn(subject);
  if (body === undefined || commonNames === undefined) return undefined;
  const uris = valuesOf(SUBJECT_ALTERNATIVE_NAME, body)
    ?.filter(({ tag }) => tag === TAG.uri).map(latin1Of);
  return uris === undefined ? undefined : { commonNames, uris };
}

/** Of the subject alternative names; none where the bytes are no certificate. */
export function readHosts(der: Uint8Array): CertificateHosts {
  const values = valuesOf(SUBJECT_ALTERNATIVE_NAME, bodyOf(der) ?? []) ?? [];
  const of = (wanted: number) => values.filter(({ tag }) => tag === wanted);
  return {
    names: of(TAG.dnsName).map(latin1Of),
    addresses: of(TAG.ipAddress).map(({ content }) => content),
  };
}

/**
 * How many authorities may be between this one and a leaf (RFC 5280 section 4.2.1.9);
 * Infinity where it says nothing, 0 where it can't be read.
 */
export function pathLengthOf(der: Uint8Array): number {
  const values = valuesOf(BASIC_CONSTRAINTS, bodyOf(der) ?? []);
  if (values === undefined) return 0;
  const length = values.find(({ tag }) => tag === TAG.integer);
  if (length === undefined) return Infinity;
  return length.content.reduce((sum, byte) => sum * 256 + byte, 0);
}

/** TBSCertificate. */
function bodyOf(der: Uint8Array): DerValue[] | undefined {
  const certificate = only(readDer(der), TAG.sequence);
  return only(certificate?.slice(0, 1), TAG.sequence);
}

/** What is inside, when there is exactly one value and it has this tag. */
function only(
  values: readonly DerValue[] | undefined,
  tag: number,
): DerValue[] | undefined {
  const [value, ...more] = values ?? [];
  if (value?.tag !== tag || more.length > 0) return undefined;
  return readDer(value.content);
}

/** SEQUENCE OF SET OF SEQUENCE { type, value }. */
function commonNamesIn(subject: DerValue): string[] | undefined {
  const attributes = inside(inside([subject]));
  if (attributes === undefined) return undefined;
  const names: string[] = [];
  for (const attribute of attributes) {
    const [type, value] = readDer(attribute.content) ?? [];
    if (type === undefined || value === undefined) return undefined;
    if (hexOf(type) !== COMMON_NAME) continue;
    const text = textOf(value);
    if (text === undefined) return undefined;
    names.push(text);
  }
  return names;
}

/**
 * What is in the extensions of one type, each a sequence:
 * [3] { SEQUENCE OF SEQUENCE { type, critical?, OCTET STRING of DER } }.
 */
function valuesOf(
  id: string,
  body: readonly DerValue[],
): DerValue[] | undefined {
  const extensions = body.find(({ tag }) => tag === TAG.extensions);
  if (extensions === undefined) return [];
  const list = inside(inside([extensions]));
  if (list === undefined) return undefined;
  const values: DerValue[] = [];
  for (const extension of list) {
    const fields = readDer(extension.content);
    const type = fields?.[0];
    const value = fields?.at(-1);
    if (type === undefined || value?.tag !== TAG.octetString) return undefined;
    if (hexOf(type) !== id) continue;
    const found = only(readDer(value.content), TAG.sequence);
    if (found === undefined) return undefined;
    values.push(...found);
  }
  return values;
}

/** The values one level below, all together. */
function inside(
  values: readonly DerValue[] | undefined,
): DerValue[] | undefined {
  const below = values?.map(({ content }) => readDer(content));
  if (below === undefined || below.includes(undefined)) return undefined;
  return below.flatMap((list) => list ?? []);
}

function hexOf({ tag, content }: DerValue): string {
  return tag === TAG.objectId ? Buffer.from(content).toString("hex") : "";
}

function textOf({ tag, content }: DerValue): string | undefined {
  switch (tag) {
    case TAG.utf8String:
      return utf8Of(content);
    case TAG.printableString:
    case TAG.ia5String:
      return latin1Of({ tag, content });
    default:
      return undefined;
  }
}

function utf8Of(content: Uint8Array): string | undefined {
  const text = new TextDecoder("utf-8", { ignoreBOM: true })
    .decode(content);
  return text.includes("\ufffd") ? undefined : text;
}

function latin1Of({ content }: DerValue): string {
  return String.fromCharCode(...content);
}

/**
 * DER (ITU-T X.690): tag, length, content, one inside the other. Every length is
 * checked against what holds it.
 *
 *     +-----+---------------------------+---------+
 *     | tag | length: 0..127, or 80+n   | content |
 *     |     | and n bytes of length     |         |
 *     +-----+---------------------------+---------+
 */
export interface DerValue {
  /** The identifier octet: class, constructed or not, number. */
  readonly tag: number;
  readonly content: Uint8Array;
}

/** A certificate is some kilobytes; three bytes of length are 16 MiB. */
const LENGTH_BYTES_MAX = 3;
const LONG_FORM = 0x80;
/** Numbers from 31 on take more octets; X.509 uses none. */
const MULTIPLE_OCTETS = 0x1f;

/** The values that follow each other in `bytes`; undefined when it is no DER. */
export function readDer(bytes: Uint8Array): DerValue[] | undefined {
  const values: DerValue[] = [];
  let at = 0;
  while (at < bytes.length) {
    const head = readHead(bytes, at);
    if (head === undefined || head.end > bytes.length) return undefined;
    values.push({
      tag: head.tag,
      content: bytes.subarray(head.start, head.end),
    });
    at = head.end;
  }
  return values;
}

interface Head {
  readonly tag: number;
  /** Where the content starts and ends. */
  readonly start: number;
  readonly end: number;
}

function readHead(bytes: Uint8Array, at: number): Head | undefined {
  const tag = bytes[at];
  const first = bytes[at + 1];
  if (tag === undefined || first === undefined) return undefined;
  if ((tag & MULTIPLE_OCTETS) === MULTIPLE_OCTETS) return undefined;
  if (first < LONG_FORM) return { tag, start: at + 2, end: at + 2 + first };
  const count = first - LONG_FORM;
  if (count === 0 || count > LENGTH_BYTES_MAX) return undefined;
  let length = 0;
  for (const byte of bytes.subarray(at + 2, at + 2 + count)) {
    length = length * 256 + byte;
  }
  const start = at + 2 + count;
  return { tag, start, end: start + length };
}

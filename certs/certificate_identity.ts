/**
 * Reads names and the path length constraint directly from a DER certificate.
 * The text forms that runtimes provide can be ambiguous, and omit the path
 * length. This file does not verify certificates; TLS has already done that.
 */
import { Buffer } from "node:buffer";

/** The names that identify the holder of a certificate. */
export interface CertificateNames {
  readonly commonNames: readonly string[];
  /** The URIs among the subject alternative names. */
  readonly uris: readonly string[];
}

/**
 * The DNS names and IP addresses among a certificate's subject alternative
 * names.
 */
export interface CertificateHosts {
  readonly names: readonly string[];
  /** The IP addresses, each of 4 or 16 bytes. */
  readonly addresses: readonly Uint8Array[];
}

/** The DER tags that this file reads (X.690 section 8.1.2). */
const TAG = {
  sequence: 0x30,
  objectId: 0x06,
  utf8String: 0x0c,
  printableString: 0x13,
  ia5String: 0x16,
  integer: 0x02,
  octetString: 0x04,
  /** The extensions field of a TBSCertificate, tagged [3] EXPLICIT. */
  extensions: 0xa3,
  /**
   * The kinds of GeneralName, tagged [2], [6] and [7] IMPLICIT (RFC 5280
   * section 4.2.1.6).
   */
  dnsName: 0x82,
  uri: 0x86,
  ipAddress: 0x87,
} as const;

/** The encoded object identifiers 2.5.4.3, 2.5.29.17 and 2.5.29.19, in hex. */
const COMMON_NAME_OID = "550403";
const SUBJECT_ALT_NAME_OID = "551d11";
const BASIC_CONSTRAINTS_OID = "551d13";

/**
 * The index of the subject in a version 3 TBSCertificate, whose fields are
 * version, serial, algorithm, issuer, validity and subject.
 */
const SUBJECT_INDEX = 5;

/**
 * Returns the common names and URIs of a certificate; undefined if it is not a
 * valid version 3 certificate.
 */
export function readNames(der: Uint8Array): CertificateNames | undefined {
  const tbsFields = readTbsFields(der);
  const subject = tbsFields?.[SUBJECT_INDEX];
  const commonNames = subject === undefined
    ? undefined
    : readCommonNames(subject);
  if (tbsFields === undefined || commonNames === undefined) return undefined;
  const uris = readExtension(SUBJECT_ALT_NAME_OID, tbsFields)
    ?.filter(({ tag }) => tag === TAG.uri).map(decodeLatin1);
  return uris === undefined ? undefined : { commonNames, uris };
}

/** Reports whether a certificate lacks the version field that later versions have. */
export function isVersion1(der: Uint8Array): boolean {
  return readTbsFields(der)?.[0]?.tag === TAG.integer;
}

/**
 * Returns the hosts of a certificate. The lists are empty if it is malformed.
 */
export function readHosts(der: Uint8Array): CertificateHosts {
  const values =
    readExtension(SUBJECT_ALT_NAME_OID, readTbsFields(der) ?? []) ?? [];
  const filterByTag = (wantedTag: number) =>
    values.filter(({ tag }) => tag === wantedTag);
  return {
    names: filterByTag(TAG.dnsName).map(decodeLatin1),
    addresses: filterByTag(TAG.ipAddress).map(({ content }) => content),
  };
}

/**
 * Returns the maximum number of intermediate CAs between this CA and a leaf
 * (RFC 5280 section 4.2.1.9). It is Infinity if there is no constraint, and 0
 * if the extension is malformed.
 */
export function readPathLength(der: Uint8Array): number {
  const values = readExtension(BASIC_CONSTRAINTS_OID, readTbsFields(der) ?? []);
  if (values === undefined) return 0;
  const length = values.find(({ tag }) => tag === TAG.integer);
  if (length === undefined) return Infinity;
  return length.content.reduce((sum, byte) => sum * 256 + byte, 0);
}

/**
 * Returns the fields of the TBSCertificate, the part of a certificate that is
 * signed.
 */
function readTbsFields(der: Uint8Array): DerValue[] | undefined {
  const certificate = unwrapSingle(readDer(der), TAG.sequence);
  return unwrapSingle(certificate?.slice(0, 1), TAG.sequence);
}

/**
 * Returns the children of the only value in `values`; undefined unless there is
 * exactly one value and it has the given tag.
 */
function unwrapSingle(
  values: readonly DerValue[] | undefined,
  tag: number,
): DerValue[] | undefined {
  const [value, ...extraValues] = values ?? [];
  if (value?.tag !== tag || extraValues.length > 0) return undefined;
  return readDer(value.content);
}

/**
 * Returns the common names in an X.509 Name; undefined if it is malformed. A
 * Name is a SEQUENCE of SETs of (type, value) pairs.
 */
function readCommonNames(subject: DerValue): string[] | undefined {
  const attributes = readChildren(readChildren([subject]));
  if (attributes === undefined) return undefined;
  const names: string[] = [];
  for (const attribute of attributes) {
    const [type, value] = readDer(attribute.content) ?? [];
    if (type === undefined || value === undefined) return undefined;
    if (decodeOid(type) !== COMMON_NAME_OID) continue;
    const text = decodeString(value);
    if (text === undefined) return undefined;
    names.push(text);
  }
  return names;
}

/**
 * Returns the elements of all extensions with the given OID, whose values must
 * be sequences; undefined if they are malformed. The layout is [3] { SEQUENCE
 * OF SEQUENCE { type, critical?, OCTET STRING of DER } }.
 */
function readExtension(
  oid: string,
  tbsFields: readonly DerValue[],
): DerValue[] | undefined {
  const extensions = tbsFields.find(({ tag }) => tag === TAG.extensions);
  if (extensions === undefined) return [];
  const extensionList = readChildren(readChildren([extensions]));
  if (extensionList === undefined) return undefined;
  const values: DerValue[] = [];
  for (const extension of extensionList) {
    const fields = readDer(extension.content);
    const type = fields?.[0];
    const value = fields?.at(-1);
    if (type === undefined || value?.tag !== TAG.octetString) return undefined;
    if (decodeOid(type) !== oid) continue;
    const elements = unwrapSingle(readDer(value.content), TAG.sequence);
    if (elements === undefined) return undefined;
    values.push(...elements);
  }
  return values;
}

/** Returns the children of all `values`; undefined if any is malformed. */
function readChildren(
  values: readonly DerValue[] | undefined,
): DerValue[] | undefined {
  const children = values?.map(({ content }) => readDer(content));
  if (children === undefined || children.includes(undefined)) return undefined;
  return children.flatMap((list) => list ?? []);
}

function decodeOid({ tag, content }: DerValue): string {
  return tag === TAG.objectId ? Buffer.from(content).toString("hex") : "";
}

function decodeString({ tag, content }: DerValue): string | undefined {
  switch (tag) {
    case TAG.utf8String:
      return decodeUtf8(content);
    case TAG.printableString:
    case TAG.ia5String:
      return decodeLatin1({ tag, content });
    default:
      return undefined;
  }
}

function decodeUtf8(content: Uint8Array): string | undefined {
  const text = new TextDecoder("utf-8", { ignoreBOM: true })
    .decode(content);
  return text.includes("\ufffd") ? undefined : text;
}

function decodeLatin1({ content }: DerValue): string {
  return String.fromCharCode(...content);
}

/**
 * A DER value (ITU-T X.690), encoded as tag, length and content. The content of
 * a constructed value is a series of further values.
 *
 *     +-----+---------------------------+---------+
 *     | tag | length: 0..127, or 80+n   | content |
 *     |     | and n bytes of length     |         |
 *     +-----+---------------------------+---------+
 */
export interface DerValue {
  /** The identifier octet: class, constructed flag and tag number. */
  readonly tag: number;
  readonly content: Uint8Array;
}

/**
 * Maximum number of bytes that encode a length in the long form. Three bytes
 * allow 16 MiB, far more than any certificate needs.
 */
const LENGTH_BYTES_MAX = 3;
/** The bit that marks a length as having the long form. */
const LONG_FORM_FLAG = 0x80;
/**
 * The tag number that introduces a multi-octet tag, which X.509 does not use.
 */
const MULTI_OCTET_TAG = 0x1f;

/**
 * Parses consecutive DER values. Returns undefined if `bytes` is not valid DER.
 */
export function readDer(bytes: Uint8Array): DerValue[] | undefined {
  const values: DerValue[] = [];
  let position = 0;
  while (position < bytes.length) {
    const header = readHeader(bytes, position);
    if (header === undefined || header.contentEnd > bytes.length) {
      return undefined;
    }
    values.push({
      tag: header.tag,
      content: bytes.subarray(header.contentStart, header.contentEnd),
    });
    position = header.contentEnd;
  }
  return values;
}

/** The tag of a DER value and the position of its content. */
interface DerHeader {
  readonly tag: number;
  /** The position at which the content starts. */
  readonly contentStart: number;
  /** The position after the last byte of the content. */
  readonly contentEnd: number;
}

/**
 * Parses the tag and the length of a value. Returns undefined if they are
 * invalid.
 */
function readHeader(
  bytes: Uint8Array,
  position: number,
): DerHeader | undefined {
  const tag = bytes[position];
  const firstLengthByte = bytes[position + 1];
  if (tag === undefined || firstLengthByte === undefined) return undefined;
  if ((tag & MULTI_OCTET_TAG) === MULTI_OCTET_TAG) return undefined;
  if (firstLengthByte < LONG_FORM_FLAG) {
    return {
      tag,
      contentStart: position + 2,
      contentEnd: position + 2 + firstLengthByte,
    };
  }
  const lengthByteCount = firstLengthByte - LONG_FORM_FLAG;
  if (lengthByteCount === 0 || lengthByteCount > LENGTH_BYTES_MAX) {
    return undefined;
  }
  let length = 0;
  for (
    const byte of bytes.subarray(position + 2, position + 2 + lengthByteCount)
  ) {
    length = length * 256 + byte;
  }
  const start = position + 2 + lengthByteCount;
  return { tag, contentStart: start, contentEnd: start + length };
}

/** Reads the DER encoding (ITU-T X.690) of certificates and keys. */
import { Buffer } from "node:buffer";

/** The tags that occur in certificates (X.690 section 8.1.2). */
export const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8String: 0x0c,
  printableString: 0x13,
  ia5String: 0x16,
  utcTime: 0x17,
  sequence: 0x30,
  /** The version field of a TBSCertificate, tagged [0] EXPLICIT. */
  version: 0xa0,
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
  /** The tag, the length and the content, as they were read. */
  readonly encoded: Uint8Array;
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
 * Parses consecutive values. Returns undefined if they are malformed. It accepts a
 * length with more bytes than DER prescribes; `hasShortestLength` detects one.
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
      encoded: bytes.subarray(position, header.contentEnd),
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

/** Reports whether the length of a value is encoded in as few bytes as possible. */
export function hasShortestLength({ content, encoded }: DerValue): boolean {
  const longFormBytes = Math.ceil(content.length.toString(16).length / 2);
  const headerBytes = content.length < LONG_FORM_FLAG ? 2 : 2 + longFormBytes;
  return encoded.length === headerBytes + content.length;
}

/**
 * Returns the children of the only value in `values`; undefined unless there is
 * exactly one value and it has the given tag.
 */
export function unwrapSingle(
  values: readonly DerValue[] | undefined,
  tag: number,
): DerValue[] | undefined {
  const [value, ...extraValues] = values ?? [];
  if (value?.tag !== tag || extraValues.length > 0) return undefined;
  return readDer(value.content);
}

/** Returns the children of all `values`; undefined if any is malformed. */
export function readChildren(
  values: readonly DerValue[] | undefined,
): DerValue[] | undefined {
  const children = values?.map(({ content }) => readDer(content));
  if (children === undefined || children.includes(undefined)) return undefined;
  return children.flatMap((list) => list ?? []);
}

/** Returns an encoded object identifier in hex, or "" for any other value. */
export function decodeOid({ tag, content }: DerValue): string {
  return tag === TAG.objectId ? formatHex(content) : "";
}

/** Returns the content of a value as text, with one character for each byte. */
export function decodeLatin1({ content }: Pick<DerValue, "content">): string {
  return Buffer.from(content).toString("latin1");
}

/** Returns the unsigned integer that `bytes` encode in big-endian order. */
export function decodeUnsigned(bytes: Uint8Array): bigint {
  return BigInt(`0x0${formatHex(bytes)}`);
}

/** Formats bytes as lower-case hex. */
export function formatHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

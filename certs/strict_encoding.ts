/**
 * Decides whether the runtime has verified that the sender of a certificate holds its
 * private key.
 *
 * In Deno 2.9.6, `node:tls` skips the signature of the handshake if its parser, webpki,
 * rejects the version or the encoding of the certificate. The agent's version of Deno
 * checks it, but the client library runs on its user's. Anyone can change the encoding
 * of a public certificate without invalidating it. A connection therefore proves nothing
 * unless its certificate has the exact form that this file describes, which is at
 * least as strict as that parser.
 */
import { EXTENSION } from "./certificate.ts";
import {
  decodeOid,
  type DerValue,
  formatHex,
  hasShortestLength,
  readDer,
  TAG,
} from "./der.ts";

/** The runtime's parser reads lengths of at most two bytes. */
const CERTIFICATE_BYTES_MAX = 0xffff;
/** The encoded version field of X.509 version 3, in hex. */
const VERSION_3 = "a003020102";
/** The tags of the fields of a TBSCertificate, without the optional extensions. */
const TBS_TAGS = [
  TAG.version,
  TAG.integer, // serial
  TAG.sequence, // algorithm
  TAG.sequence, // issuer
  TAG.sequence, // validity
  TAG.sequence, // subject
  TAG.sequence, // public key
];
/** The extensions whose values the runtime parses together with the certificate. */
const PARSED_EXTENSIONS: readonly string[] = Object.values(EXTENSION);

/**
 * Returns why the holder of a certificate cannot prove that it has the private key, as
 * a phrase such as "is not X.509 version 3". Returns undefined if it can.
 */
export function findEncodingProblem(der: Uint8Array): string | undefined {
  const malformed = "is not in strict DER form; issue it again";
  if (der.length > CERTIFICATE_BYTES_MAX) return "is larger than 64 KiB";
  const [outer] = readExactly(der, [TAG.sequence]) ?? [];
  const [tbs, algorithm, signature] =
    readExactly(outer?.content, [TAG.sequence, TAG.sequence, TAG.bitString]) ??
      [];
  if (!tbs || !algorithm || !isWholeBytes(signature)) return malformed;
  const [version] = readDer(tbs.content) ?? [];
  if (version === undefined || formatHex(version.encoded) !== VERSION_3) {
    return "is not X.509 version 3; issue one with a subjectAltName";
  }
  const [, , signedAlgorithm, , , , publicKey, extensions] =
    readExactly(tbs.content, [...TBS_TAGS, TAG.extensions]) ??
      readExactly(tbs.content, TBS_TAGS) ?? [];
  if (!signedAlgorithm || !publicKey) return malformed;
  const [, keyBits] =
    readExactly(publicKey.content, [TAG.sequence, TAG.bitString]) ?? [];
  const isStrict = isWholeBytes(keyBits) &&
    formatHex(signedAlgorithm.encoded) === formatHex(algorithm.encoded) &&
    (extensions === undefined || areStrictExtensions(extensions));
  return isStrict ? undefined : malformed;
}

function areStrictExtensions({ content }: DerValue): boolean {
  const [list] = readExactly(content, [TAG.sequence]) ?? [];
  const extensions = list && readDer(list.content);
  return extensions?.every(isStrictExtension) ?? false;
}

function isStrictExtension({ encoded }: DerValue): boolean {
  const content = readExactly(encoded, [TAG.sequence])?.[0]?.content;
  const fields = readExactly(content, [TAG.objectId, TAG.octetString]) ??
    readExactly(content, [TAG.objectId, TAG.boolean, TAG.octetString]) ?? [];
  const [type, value] = [fields[0], fields.at(-1)];
  if (type === undefined || value === undefined) return false;
  const critical = fields.find(({ tag }) => tag === TAG.boolean);
  if (critical && !/^(00|ff)$/.test(formatHex(critical.content))) return false;
  return !PARSED_EXTENSIONS.includes(decodeOid(type)) ||
    readExactly(value.content, [TAG.sequence]) !== undefined;
}

/** Reports whether a bit string has no unused bits. */
function isWholeBytes(bitString: DerValue | undefined): boolean {
  return bitString?.content[0] === 0;
}

/**
 * Parses values that have exactly the given tags and the shortest lengths. Returns
 * undefined for any other input.
 */
function readExactly(
  bytes: Uint8Array | undefined,
  tags: readonly number[],
): DerValue[] | undefined {
  const values = bytes && readDer(bytes);
  if (values?.length !== tags.length) return undefined;
  const isExact = values.every((value, index) =>
    value.tag === tags[index] && hasShortestLength(value)
  );
  return isExact ? values : undefined;
}

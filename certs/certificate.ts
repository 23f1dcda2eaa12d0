/**
 * Parses the fields of an X.509 certificate (RFC 5280 section 4.1). It checks
 * neither signatures nor validity; chain_verifier.ts does.
 *
 *     Certificate    { TBSCertificate, algorithm, signature }
 *     TBSCertificate { version, serial, algorithm, issuer, validity, subject,
 *                      public key, extensions }
 *
 * Version 1 has neither the version nor the extensions.
 */
import {
  decodeLatin1,
  decodeOid,
  type DerValue,
  formatHex,
  readChildren,
  readDer,
  TAG,
  unwrapSingle,
} from "./der.ts";

/** The encoded object identifier of the key usage, in hex. */
const KEY_USAGE_OID = "551d0f";
/** The encoded object identifiers of the extensions whose values are sequences. */
export const EXTENSION = {
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  nameConstraints: "551d1e",
  crlDistributionPoints: "551d1f",
  extendedKeyUsage: "551d25",
} as const;

/** The period in which a certificate is valid, in milliseconds since the epoch. */
export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** A parsed certificate. Its byte arrays are views of `der`. */
export interface Certificate {
  readonly der: Uint8Array;
  /** The encoded TBSCertificate, which the signature covers. */
  readonly signedBytes: Uint8Array;
  /** The AlgorithmIdentifier of the signature. */
  readonly algorithm: DerValue;
  readonly signature: Uint8Array;
  /** The encoded name of the issuer, in hex. */
  readonly issuer: string;
  /** The encoded name of the holder, in hex. */
  readonly subject: string;
  readonly validity: Validity;
  /** The SubjectPublicKeyInfo. */
  readonly publicKey: DerValue;
  /** The fields of the TBSCertificate, for `readExtension`. */
  readonly tbsFields: readonly DerValue[];
}

/** Parses a DER certificate. Returns undefined if it is malformed. */
export function parseCertificate(der: Uint8Array): Certificate | undefined {
  const [tbs, , signature] = unwrapSingle(readDer(der), TAG.sequence) ?? [];
  const tbsFields = readTbsFields(der);
  if (!tbs || !signature || !tbsFields) return undefined;
  const hasVersion = tbsFields[0]?.tag === TAG.version;
  const [, algorithm, issuer, period, subject, publicKey] = tbsFields.slice(
    hasVersion ? 1 : 0,
  );
  if (!algorithm || !issuer || !period || !subject || !publicKey) {
    return undefined;
  }
  const [fromMs = NaN, untilMs = NaN] = (readDer(period.content) ?? []).map(
    decodeTimeMs,
  );
  if (Number.isNaN(fromMs) || Number.isNaN(untilMs)) return undefined;
  return {
    der,
    signedBytes: tbs.encoded,
    algorithm,
    // The first byte of a bit string counts its unused bits.
    signature: signature.content.subarray(1),
    issuer: formatHex(issuer.content),
    subject: formatHex(subject.content),
    validity: { fromMs, untilMs },
    publicKey,
    tbsFields,
  };
}

/** A time as YYYYMMDDHHMMSSZ (RFC 5280 section 4.1.2.5). */
const TIME_PATTERN = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/;

/** Returns a UTCTime or a GeneralizedTime in milliseconds, or NaN if it is malformed. */
function decodeTimeMs(time: DerValue): number {
  let text = decodeLatin1(time);
  // The two digits of a UTCTime are a year from 1950 to 2049.
  if (time.tag === TAG.utcTime) text = `${text < "50" ? 20 : 19}${text}`;
  if (!TIME_PATTERN.test(text)) return NaN;
  return Date.parse(text.replace(TIME_PATTERN, "$1-$2-$3T$4:$5:$6Z"));
}

/**
 * Returns the fields of the TBSCertificate, the part of a certificate that is
 * signed.
 */
export function readTbsFields(der: Uint8Array): DerValue[] | undefined {
  const certificate = unwrapSingle(readDer(der), TAG.sequence);
  return unwrapSingle(certificate?.slice(0, 1), TAG.sequence);
}

/** An extension of a certificate. */
export interface Extension {
  /** The encoded object identifier, in hex. */
  readonly oid: string;
  readonly isCritical: boolean;
  /** The DER of the value. */
  readonly value: Uint8Array;
}

/**
 * Returns the extensions of a certificate; undefined if they are malformed. The layout
 * is [3] { SEQUENCE OF SEQUENCE { type, critical?, OCTET STRING of DER } }.
 */
export function listExtensions(
  tbsFields: readonly DerValue[],
): Extension[] | undefined {
  const field = tbsFields.filter(({ tag }) => tag === TAG.extensions);
  const list = readChildren(readChildren(field));
  if (list === undefined) return undefined;
  const extensions: Extension[] = [];
  for (const { content } of list) {
    const fields = readDer(content) ?? [];
    const [type, value] = [fields[0], fields.at(-1)];
    if (type === undefined || value?.tag !== TAG.octetString) return undefined;
    const isCritical = fields.some(({ tag, content }) =>
      tag === TAG.boolean && content[0] !== 0
    );
    extensions.push({ oid: decodeOid(type), isCritical, value: value.content });
  }
  return extensions;
}

/** Returns the elements of the extensions with an OID, whose values must be sequences. */
export function readExtension(
  oid: string,
  tbsFields: readonly DerValue[],
): DerValue[] | "missing" | "malformed" {
  const matches = listExtensions(tbsFields)?.filter((it) => it.oid === oid)
    .map(({ value }) => unwrapSingle(readDer(value), TAG.sequence));
  if (matches === undefined || matches.includes(undefined)) return "malformed";
  return matches.length === 0 ? "missing" : matches.flatMap((it) => it ?? []);
}

/** The bits in the first byte of the key usage (RFC 5280 section 4.2.1.3). */
const KEY_USAGE = {
  digitalSignature: 0x80,
  keyEncipherment: 0x20,
  keyAgreement: 0x08,
  keyCertSign: 0x04,
} as const;

/** Reports whether the key usage of a certificate, if it has one, includes keyCertSign. */
export function maySignCertificates(certificate: Certificate): boolean {
  return allowsAnyUsage(certificate, KEY_USAGE.keyCertSign);
}

/** Reports whether the key usage of a leaf, if it has one, allows a TLS handshake. */
export function allowsTls(certificate: Certificate): boolean {
  const { digitalSignature, keyEncipherment, keyAgreement } = KEY_USAGE;
  return allowsAnyUsage(
    certificate,
    digitalSignature | keyEncipherment | keyAgreement,
  );
}

function allowsAnyUsage({ tbsFields }: Certificate, bits: number): boolean {
  const usages = listExtensions(tbsFields)
    ?.filter(({ oid }) => oid === KEY_USAGE_OID);
  return usages?.every(({ value }) => {
    const flags = readDer(value)?.[0]?.content[1] ?? 0;
    return (flags & bits) !== 0;
  }) ?? false;
}

/** The encoded object identifiers of the extended key usages of TLS, in hex. */
const PURPOSE_OID = {
  serverAuth: "2b06010505070301",
  clientAuth: "2b06010505070302",
} as const;

/** Reports whether the extended key usage of a certificate, if it has one, includes a purpose. */
export function hasPurpose(
  { tbsFields }: Certificate,
  purpose: keyof typeof PURPOSE_OID,
): boolean {
  const purposes = readExtension(EXTENSION.extendedKeyUsage, tbsFields);
  if (typeof purposes === "string") return purposes === "missing";
  return purposes.map(decodeOid).includes(PURPOSE_OID[purpose]);
}

/** Reports whether a certificate has a critical extension that TLS does not know. */
export function hasUnknownCriticalExtension(
  { tbsFields }: Certificate,
): boolean {
  const known = [KEY_USAGE_OID, ...Object.values(EXTENSION)];
  return (listExtensions(tbsFields) ?? [])
    .some(({ oid, isCritical }) => isCritical && !known.includes(oid));
}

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

/** The encoded object identifiers of extensions (2.5.29.*), in hex. */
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

/**
 * Returns the elements of all extensions with the given OID, whose values must
 * be sequences. The layout is [3] { SEQUENCE OF SEQUENCE { type, critical?,
 * OCTET STRING of DER } }.
 */
export function readExtension(
  oid: string,
  tbsFields: readonly DerValue[],
): DerValue[] | "missing" | "malformed" {
  const extensions = tbsFields.find(({ tag }) => tag === TAG.extensions);
  if (extensions === undefined) return "missing";
  const extensionList = readChildren(readChildren([extensions]));
  if (extensionList === undefined) return "malformed";
  const matches: DerValue[][] = [];
  for (const extension of extensionList) {
    const fields = readDer(extension.content);
    const type = fields?.[0];
    const value = fields?.at(-1);
    if (type === undefined || value?.tag !== TAG.octetString) {
      return "malformed";
    }
    if (decodeOid(type) !== oid) continue;
    const elements = unwrapSingle(readDer(value.content), TAG.sequence);
    if (elements === undefined) return "malformed";
    matches.push(elements);
  }
  return matches.length === 0 ? "missing" : matches.flat();
}

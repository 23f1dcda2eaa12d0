/**
 * Creates X.509 certificates with ECDSA P-256 keys. node-forge encodes the
 * ASN.1, and node:crypto generates keys and signatures: forge supports only
 * RSA, and takes 153 ms for a key, compared with 0.24 ms for P-256.
 *
 * Commands load node-forge on demand, to keep startup fast.
 */
import { Buffer } from "node:buffer";
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from "node:crypto";
import { isIP } from "node:net";
import forge from "node-forge";
import { formatBlock } from "./pem.ts";

/** The OID of the signature algorithm (RFC 5758 section 3.2). */
const ECDSA_WITH_SHA256 = "1.2.840.10045.4.3.2";

/**
 * The OIDs of the extensions whose values are encoded here instead of by forge
 * (RFC 5280 section 4.2).
 */
const OID = {
  subjectKeyIdentifier: "2.5.29.14",
  authorityKeyIdentifier: "2.5.29.35",
} as const;

/** Size of a serial number. RFC 5280 section 4.1.2.2 allows up to 20 bytes. */
const SERIAL_BYTES = 16;

/**
 * The permitted uses of a certificate: as a CA, or for server or client
 * authentication.
 */
export type CertificatePurpose =
  | {
    readonly kind: "ca";
    /** Maximum number of intermediate CAs below this one. Defaults to 0. */
    readonly intermediates?: number;
  }
  | {
    readonly kind: "leaf";
    readonly server: boolean;
    readonly client: boolean;
  };

/** The contents of a certificate to create. */
export interface CertificateRequest {
  readonly commonName: string;
  readonly organizationalUnit?: string;
  readonly use: CertificatePurpose;
  /** The DNS names and IP addresses for the subject alternative names. */
  readonly hosts: readonly string[];
  readonly uris: readonly string[];
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** A certificate and its private key, both in PEM. */
export interface CertificateWithKey {
  readonly certificatePem: string;
  readonly keyPem: string;
}

/** The certificate and private key of a signing CA, both in PEM. */
export interface Issuer {
  readonly certificatePem: string;
  readonly keyPem: string;
}

/**
 * Generates a key pair and a certificate for it. Without `issuer`, the
 * certificate is self-signed.
 */
export function createCertificate(
  request: CertificateRequest,
  issuer?: Issuer,
): CertificateWithKey {
  const keyPair = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const keyPem = keyPair.privateKey.export({ type: "pkcs8", format: "pem" });
  const signer = issuer === undefined
    ? { name: encodeName(request), privateKey: keyPair.privateKey }
    : {
      name: readSubject(issuer.certificatePem),
      privateKey: createPrivateKey(issuer.keyPem),
    };
  const tbsCertificate = encodeTbsCertificate(
    request,
    keyPair.publicKey,
    signer,
  );
  const signature = sign("sha256", toDer(tbsCertificate), signer.privateKey);
  const certificate = sequence([
    tbsCertificate,
    sequence([objectId(ECDSA_WITH_SHA256)]),
    bitString(signature.toString("latin1")),
  ]);
  return {
    certificatePem: formatBlock(
      "CERTIFICATE",
      toDer(certificate).toString("base64"),
    ),
    keyPem: keyPem.toString(),
  };
}

/** The distinguished name and the private key of the issuer. */
interface Signer {
  readonly name: Asn1;
  readonly privateKey: KeyObject;
}

/** Builds the TBSCertificate (RFC 5280 section 4.1). */
function encodeTbsCertificate(
  request: CertificateRequest,
  publicKey: KeyObject,
  signer: Signer,
): Asn1 {
  const version = integer("\x02");
  return sequence([
    explicitTag(0, version),
    integer(generateSerial()),
    sequence([objectId(ECDSA_WITH_SHA256)]),
    signer.name,
    sequence([encodeTime(request.notBeforeMs), encodeTime(request.notAfterMs)]),
    encodeName(request),
    fromDer(exportSpki(publicKey).toString("latin1")),
    encodeExtensions(request, publicKey, createPublicKey(signer.privateKey)),
  ]);
}

function encodeExtensions(
  request: CertificateRequest,
  publicKey: KeyObject,
  signerPublicKey: KeyObject,
): Asn1 {
  const certificate = forge.pki.createCertificate();
  certificate.setExtensions([
    ...createUsageExtensions(request.use),
    ...createAltNameExtensions(request),
    {
      id: OID.subjectKeyIdentifier,
      value: toDer(octetString(computeKeyIdentifier(publicKey))).toString(
        "latin1",
      ),
    },
    {
      id: OID.authorityKeyIdentifier,
      value: toDer(sequence([
        implicitTag(0, computeKeyIdentifier(signerPublicKey)),
      ])).toString("latin1"),
    },
  ]);
  const resolvedExtensions: ResolvedExtension[] = certificate.extensions;
  return explicitTag(3, sequence(resolvedExtensions.map(encodeExtension)));
}

/** An extension after forge has resolved its name and encoded its value. */
interface ResolvedExtension {
  readonly id: string;
  readonly critical?: boolean;
  readonly value: Asn1 | string;
}

/** Encodes an Extension (RFC 5280 section 4.1). */
function encodeExtension({ id, critical, value }: ResolvedExtension): Asn1 {
  const bytes = typeof value === "string"
    ? value
    : toDer(value).toString("latin1");
  return sequence([
    objectId(id),
    ...(critical === true ? [booleanTrue()] : []),
    octetString(bytes),
  ]);
}

/**
 * Returns the extensions that restrict how a certificate may be used, in
 * forge's format.
 */
function createUsageExtensions(use: CertificatePurpose): object[] {
  if (use.kind === "ca") {
    return [
      {
        name: "basicConstraints",
        critical: true,
        cA: true,
        pathLenConstraint: use.intermediates ?? 0,
      },
      { name: "keyUsage", critical: true, keyCertSign: true, cRLSign: true },
    ];
  }
  return [
    { name: "basicConstraints", critical: true, cA: false },
    { name: "keyUsage", critical: true, digitalSignature: true },
    { name: "extKeyUsage", serverAuth: use.server, clientAuth: use.client },
  ];
}

/**
 * Returns the subjectAltName extension, if needed. Type 2 is a DNS name, 6 a
 * URI and 7 an IP address (RFC 5280 section 4.2.1.6).
 */
function createAltNameExtensions(request: CertificateRequest): object[] {
  const altNames = [
    ...request.hosts.map((host) =>
      isIP(host) === 0 ? { type: 2, value: host } : { type: 7, ip: host }
    ),
    ...request.uris.map((uri) => ({ type: 6, value: uri })),
  ];
  return altNames.length === 0 ? [] : [{ name: "subjectAltName", altNames }];
}

function encodeName(request: CertificateRequest): Asn1 {
  const certificate = forge.pki.createCertificate();
  certificate.setSubject([
    { name: "organizationName", value: "proglog" },
    ...(request.organizationalUnit === undefined ? [] : [{
      shortName: "OU",
      value: request.organizationalUnit,
    }]),
    // Use UTF8String (tag 12), because names need not be ASCII.
    {
      name: "commonName",
      value: request.commonName,
      valueTagClass: 12 as unknown as forge.asn1.Class,
    },
  ]);
  return forge.pki.distinguishedNameToAsn1(certificate.subject);
}

/**
 * Returns the subject of a certificate in its original encoding, because the
 * issuer name of the certificates that it signs must match it exactly (RFC 5280
 * section 4.1.2.4).
 */
function readSubject(certificatePem: string): Asn1 {
  const body = forge.pem.decode(certificatePem)[0]?.body ?? "";
  const certificate = fromDer(body).value as Asn1[];
  const fields = certificate[0]?.value as Asn1[] | undefined;
  const subject = fields?.[5];
  if (subject === undefined) {
    throw new Error("Cannot find the subject of the issuer");
  }
  return subject;
}

function exportSpki(publicKey: KeyObject): Buffer {
  return publicKey.export({ type: "spki", format: "der" });
}

/**
 * Returns the SHA-1 hash of the public key (RFC 5280 section 4.2.1.2, method
 * 1).
 */
function computeKeyIdentifier(publicKey: KeyObject): string {
  // The last 65 bytes of a P-256 SPKI are the uncompressed point.
  const point = exportSpki(publicKey).subarray(-65);
  return createHash("sha1").update(point).digest().toString("latin1");
}

function generateSerial(): string {
  const bytes = randomBytes(SERIAL_BYTES);
  // DER requires a positive integer without a leading zero byte.
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
  return bytes.toString("latin1");
}

type Asn1 = forge.asn1.Asn1;

const { asn1 } = forge;
const { Class, Type } = asn1;

/**
 * Creates a SEQUENCE. In this and the following ASN.1 helpers, bytes are
 * Latin-1 strings, as in forge.
 */
function sequence(value: Asn1[]): Asn1 {
  return asn1.create(Class.UNIVERSAL, Type.SEQUENCE, true, value);
}

function integer(bytes: string): Asn1 {
  return asn1.create(Class.UNIVERSAL, Type.INTEGER, false, bytes);
}

/** Creates the BOOLEAN true, which DER encodes as 0xFF. */
function booleanTrue(): Asn1 {
  return asn1.create(Class.UNIVERSAL, Type.BOOLEAN, false, "\xff");
}

function octetString(bytes: string): Asn1 {
  return asn1.create(Class.UNIVERSAL, Type.OCTETSTRING, false, bytes);
}

function bitString(bytes: string): Asn1 {
  return asn1.create(Class.UNIVERSAL, Type.BITSTRING, false, "\x00" + bytes);
}

function toDer(value: Asn1): Buffer {
  return Buffer.from(asn1.toDer(value).getBytes(), "latin1");
}

/**
 * Encodes a time as UTCTime through 2049, and as GeneralizedTime after that
 * (RFC 5280 section 4.1.2.5).
 */
function encodeTime(atMs: number): Asn1 {
  const date = new Date(atMs);
  return date.getUTCFullYear() < 2050
    ? asn1.create(
      Class.UNIVERSAL,
      Type.UTCTIME,
      false,
      asn1.dateToUtcTime(date),
    )
    : asn1.create(
      Class.UNIVERSAL,
      Type.GENERALIZEDTIME,
      false,
      asn1.dateToGeneralizedTime(date),
    );
}

/** Wraps a value in an explicit context-specific tag. */
function explicitTag(tagNumber: number, value: Asn1): Asn1 {
  return asn1.create(Class.CONTEXT_SPECIFIC, tagNumber, true, [value]);
}

/** Creates a primitive value with an implicit context-specific tag. */
function implicitTag(tagNumber: number, bytes: string): Asn1 {
  return asn1.create(Class.CONTEXT_SPECIFIC, tagNumber, false, bytes);
}

function objectId(dottedOid: string): Asn1 {
  const bytes = asn1.oidToDer(dottedOid).getBytes();
  return asn1.create(Class.UNIVERSAL, Type.OID, false, bytes);
}

/** Parses DER. Throws a plain `Error` if it is malformed. */
function fromDer(bytes: string): Asn1 {
  return asn1.fromDer(bytes);
}

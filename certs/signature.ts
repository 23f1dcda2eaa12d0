/**
 * Verifies the signature of a certificate. It supports the algorithms that Deno's TLS
 * accepts in a chain: RSA of 2,048 to 8,192 bits with PKCS #1 or PSS, ECDSA on P-256,
 * P-384 and P-521, each with SHA-256, SHA-384 or SHA-512, and Ed25519.
 *
 * `X509Certificate.verify` cannot do this job: on Deno it reports valid PSS signatures
 * as wrong, and throws for P-521.
 */
import { Buffer } from "node:buffer";
import { constants, createHash, createPublicKey, verify } from "node:crypto";
import type { Certificate } from "./certificate.ts";
import {
  decodeOid,
  decodeUnsigned,
  type DerValue,
  readDer,
  TAG,
  unwrapSingle,
} from "./der.ts";
import {
  type Digest,
  type RsaKey,
  verifyP521,
  verifyRsa,
} from "./large_keys.ts";

/** The result of checking a signature. */
export type SignatureCheck =
  | { readonly kind: "valid" | "wrong" }
  /** `what` names the key or the algorithm, as in "SHA-1". */
  | { readonly kind: "unsupported"; readonly what: string };

/** A signature algorithm. Ed25519 always uses SHA-512. */
interface Algorithm {
  readonly scheme: "pkcs1" | "pss" | "ecdsa" | "ed25519";
  readonly digest: Digest;
}

/** The kind of a public key, with what `node:crypto` cannot read from it. */
type PublicKey =
  | ({ readonly kind: "rsa"; readonly bits: number } & RsaKey)
  | { readonly kind: "p521"; readonly point: Uint8Array }
  | { readonly kind: "p256" | "p384" | "ed25519" };

/** The algorithms without parameters, by encoded object identifier in hex. */
const ALGORITHMS: ReadonlyMap<string, Algorithm> = new Map([
  ["2a864886f70d01010b", { scheme: "pkcs1", digest: "sha256" }],
  ["2a864886f70d01010c", { scheme: "pkcs1", digest: "sha384" }],
  ["2a864886f70d01010d", { scheme: "pkcs1", digest: "sha512" }],
  ["2a8648ce3d040302", { scheme: "ecdsa", digest: "sha256" }],
  ["2a8648ce3d040303", { scheme: "ecdsa", digest: "sha384" }],
  ["2a8648ce3d040304", { scheme: "ecdsa", digest: "sha512" }],
  ["2b6570", { scheme: "ed25519", digest: "sha512" }],
]);
/** RSA and ECDSA with SHA-1. */
const SHA1_ALGORITHMS = ["2a864886f70d010105", "2a8648ce3d0401"];
const PSS_OID = "2a864886f70d01010a";
const DIGESTS: ReadonlyMap<string, Digest> = new Map([
  ["608648016503040201", "sha256"],
  ["608648016503040202", "sha384"],
  ["608648016503040203", "sha512"],
]);
const RSA_KEY_OID = "2a864886f70d010101";
const ED25519_KEY_OID = "2b6570";
const CURVES: ReadonlyMap<string, "p256" | "p384" | "p521"> = new Map([
  ["2a8648ce3d030107", "p256"],
  ["2b81040022", "p384"],
  ["2b81040023", "p521"],
]);
/** The schemes in which each kind of key signs. */
const SCHEMES: Readonly<
  Record<PublicKey["kind"], readonly Algorithm["scheme"][]>
> = {
  rsa: ["pkcs1", "pss"],
  p256: ["ecdsa"],
  p384: ["ecdsa"],
  p521: ["ecdsa"],
  ed25519: ["ed25519"],
};

const RSA_BITS_MIN = 2_048;
const RSA_BITS_MAX = 8_192;
/** The largest RSA key that Deno's `node:crypto` loads. */
const RUNTIME_RSA_BITS_MAX = 4_096;

/** Checks a certificate's signature with `issuerKey`, a SubjectPublicKeyInfo. */
export function checkSignature(
  certificate: Certificate,
  issuerKey: DerValue,
): SignatureCheck {
  const key = readPublicKey(issuerKey);
  if (typeof key === "string") return { kind: "unsupported", what: key };
  const algorithm = readAlgorithm(certificate.algorithm);
  if (typeof algorithm === "string") {
    return { kind: "unsupported", what: algorithm };
  }
  if (!SCHEMES[key.kind].includes(algorithm.scheme)) return { kind: "wrong" };
  const { signedBytes, signature } = certificate;
  const { scheme, digest } = algorithm;
  const hash = createHash(digest).update(signedBytes).digest();
  let isValid: boolean;
  if (key.kind === "p521" && digest === "sha256") {
    isValid = verifyP521(key.point, { hash, signature });
  } else if (key.kind === "rsa" && key.bits > RUNTIME_RSA_BITS_MAX) {
    const padding = scheme === "pss" ? "pss" : "pkcs1";
    isValid = verifyRsa(key, { padding, digest, hash, signature });
  } else {
    isValid = verifyInRuntime(certificate, issuerKey, algorithm);
  }
  return { kind: isValid ? "valid" : "wrong" };
}

/** Returns a description of a SubjectPublicKeyInfo if its key is not supported. */
export function describeUnsupportedKey(key: DerValue): string | undefined {
  const parsed = readPublicKey(key);
  return typeof parsed === "string" ? parsed : undefined;
}

function verifyInRuntime(
  { signedBytes, signature }: Certificate,
  issuerKey: DerValue,
  { scheme, digest }: Algorithm,
): boolean {
  const padding = scheme === "pss" && {
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength: getDigestBytes(digest),
  };
  try {
    const der = Buffer.from(issuerKey.encoded);
    const key = createPublicKey({ key: der, format: "der", type: "spki" });
    const name = scheme === "ed25519" ? null : digest;
    return verify(name, signedBytes, { key, ...padding }, signature);
  } catch (error) {
    // The runtime throws for a malformed key or signature.
    if (error instanceof Error) return false;
    throw error;
  }
}

/** Parses a SubjectPublicKeyInfo. Returns a description if it is not supported. */
function readPublicKey({ content }: DerValue): PublicKey | string {
  const [algorithm, bitString] = readDer(content) ?? [];
  const [type = "", parameter = ""] = readOids(algorithm);
  const bytes = bitString?.content.subarray(1) ?? new Uint8Array();
  if (type === ED25519_KEY_OID) return { kind: "ed25519" };
  const curve = CURVES.get(parameter);
  if (curve === "p521") return { kind: curve, point: bytes };
  if (curve !== undefined) return { kind: curve };
  if (type !== RSA_KEY_OID) {
    return "a key other than plain RSA, P-256, P-384, P-521 or Ed25519";
  }
  const [modulus = 0n, exponent = 0n] =
    (unwrapSingle(readDer(bytes), TAG.sequence) ?? [])
      .map((integer) => decodeUnsigned(integer.content));
  const bits = modulus.toString(2).length;
  return bits < RSA_BITS_MIN || bits > RSA_BITS_MAX
    ? `an RSA key of ${bits} bits`
    : { kind: "rsa", bits, modulus, exponent };
}

/** Parses an AlgorithmIdentifier. Returns a description if it is not supported. */
function readAlgorithm(identifier: DerValue): Algorithm | string {
  const [oid = ""] = readOids(identifier);
  if (SHA1_ALGORITHMS.includes(oid)) return "SHA-1";
  if (oid !== PSS_OID) {
    return ALGORITHMS.get(oid) ??
      "a digest other than SHA-256, SHA-384 or SHA-512";
  }
  // RFC 4055 section 3.1: { [0] digest, [1] mask function, [2] salt length }
  const parameters = readDer(identifier.content)?.[1];
  const [hash, , salt] = (parameters && readDer(parameters.content) || [])
    .map((tagged) => readDer(tagged.content)?.[0]);
  const digest = DIGESTS.get(readOids(hash)[0] ?? "");
  const saltBytes = Number(salt && decodeUnsigned(salt.content));
  return digest !== undefined && saltBytes === getDigestBytes(digest)
    ? { scheme: "pss", digest }
    : "RSA-PSS with SHA-1, or with a salt that is not as long as the digest (for OpenSSL, set -sigopt rsa_pss_saltlen:digest)";
}

/** Returns the elements of a sequence as object identifiers. Other elements are "". */
function readOids(sequence: DerValue | undefined): string[] {
  return (sequence && readDer(sequence.content) || []).map(decodeOid);
}

function getDigestBytes(digest: Digest): number {
  return { sha256: 32, sha384: 48, sha512: 64 }[digest];
}

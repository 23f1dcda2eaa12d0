/**
 * Verifies certificate chains (RFC 5280 section 6), in addition to the runtime.
 *
 * The runtime's check is not enough, for two reasons. It runs only in a full handshake,
 * while a chain must be checked again for a resumed session, after a change of CAs and
 * as time passes. And if Deno's `node:tls` cannot parse some certificate that a server
 * sent, it only compares the names in the chain.
 *
 * A chain is trusted if:
 *
 * 1. its leaf has an encoding for which the runtime checks possession of the key, and
 *    a key usage that allows TLS;
 * 2. a path of valid signatures leads from a trusted CA to the leaf;
 * 3. every issuer on the path is a CA whose key usage and path length allow the rest; and
 * 4. every certificate on the path, including the trusted CA, is within its validity period.
 *
 * server_constraints.ts checks that a trusted path is meant for a given server.
 */
import { Buffer } from "node:buffer";
import {
  allowsTls,
  type Certificate,
  EXTENSION,
  maySignCertificates,
  parseCertificate,
  readExtension,
  type Validity,
} from "./certificate.ts";
import { readNames } from "./certificate_identity.ts";
import { decodeUnsigned, TAG } from "./der.ts";
import { decodeCertificates } from "./pem.ts";
import { checkSignature } from "./signature.ts";
import { findEncodingProblem } from "./strict_encoding.ts";

/** Maximum number of certificates that are read from a chain, including its leaf. */
export const CHAIN_LENGTH_MAX = 10;
/**
 * Maximum number of cached paths. Checking a signature takes about a millisecond.
 */
const CACHED_PATHS_MAX = 1_000;
/** The reason for rejecting a chain that has no path from a trusted CA. */
export const NOT_SIGNED_REASON =
  "the certificate is not signed by the given CA";
/** The start of the reason for rejecting a chain that may be genuine. */
export const UNCHECKED_REASON = "the certificate cannot be checked";

/** A verified sequence of certificates, each of which has signed the next. */
export interface TrustedPath {
  /** The certificates, starting with a trusted CA. */
  readonly certificates: readonly Certificate[];
  /** The period in which the whole path is valid. */
  readonly validity: Validity;
  /** The number of intermediate CAs that may follow. */
  readonly intermediatesLeft: number;
}

/** The cause for which a chain is not trusted. */
export interface Rejection {
  /** "unchecked_certificate" is for a chain that may be genuine. */
  readonly kind:
    | "unknown_issuer"
    | "unchecked_certificate"
    | "invalid_certificate";
  readonly reason: string;
}

/** The result of verifying a chain. */
export type Verification =
  | { readonly ok: true; readonly path: TrustedPath }
  | ({ readonly ok: false } & Rejection);

/** The rejection of a certificate that cannot be parsed. */
export const MALFORMED: Rejection = {
  kind: "unchecked_certificate",
  reason: `${UNCHECKED_REASON}: it is malformed`,
};

/** Verifies chains against a fixed set of CAs. */
export class ChainVerifier {
  readonly #trustAnchors: readonly Certificate[];
  /** The paths of verified chains, by the bytes of their leaf. */
  readonly #cache = new Map<string, TrustedPath>();

  /** Creates a verifier that trusts the PEM-encoded CA certificates in `pem`. */
  constructor(pem: string) {
    this.#trustAnchors = decodeCertificates(pem)
      .flatMap((der) => parseCertificate(der) ?? []);
  }

  /**
   * Verifies the DER certificates that the remote end of a connection sent, at the
   * wall-clock time `nowMs`. The leaf comes first, and the others in any order.
   */
  verify(chain: readonly Uint8Array[], nowMs: number): Verification {
    const [leafDer, ...others] = chain.slice(0, CHAIN_LENGTH_MAX);
    if (leafDer === undefined) return reject("no certificate was presented");
    const key = Buffer.from(leafDer).toString("latin1");
    const cached = this.#cache.get(key);
    if (cached !== undefined && !checkValidity(cached.validity, nowMs)) {
      return { ok: true, path: cached };
    }
    const problem = findEncodingProblem(leafDer);
    if (problem !== undefined) return rejectUnchecked(problem);
    const leaf = parseCertificate(leafDer);
    if (leaf === undefined) return rejectUnchecked("has a malformed date");
    const intermediates = others.flatMap((der) => parseCertificate(der) ?? [])
      .filter((certificate) => !this.#isTrustAnchor(certificate));
    const result = this.#findPath(leaf, intermediates, nowMs);
    if (!result.ok) return result;
    if (!allowsTls(leaf)) {
      return reject(
        "the certificate is invalid: its key usage does not allow TLS",
      );
    }
    if (this.#cache.size >= CACHED_PATHS_MAX) this.#cache.clear();
    this.#cache.set(key, result.path);
    return result;
  }

  /**
   * Searches breadth-first from the trusted CAs. In this direction, only keys that are
   * already trusted verify signatures, which bounds the work that a stranger can cause.
   */
  #findPath(
    leaf: Certificate,
    intermediates: readonly Certificate[],
    nowMs: number,
  ): Verification {
    if (leaf.issuer === leaf.subject && this.#isTrustAnchor(leaf)) {
      return requireValidity(startPath(leaf), nowMs);
    }
    const paths = this.#trustAnchors.map(startPath);
    const remaining = new Set([leaf, ...intermediates]);
    let failure: Verification | undefined;
    // The loop also visits the paths that it adds.
    for (const path of paths) {
      for (const certificate of remaining) {
        const result = extendPath(path, certificate, nowMs);
        if (result === undefined) continue;
        if (!result.ok) {
          // The leaf's own problem is the most relevant one.
          if (certificate === leaf || failure === undefined) failure = result;
          continue;
        }
        if (certificate === leaf) return result;
        remaining.delete(certificate);
        paths.push(result.path);
      }
    }
    return failure ?? this.#explainMissingPath(leaf, intermediates);
  }

  /** Returns the failure of a chain in which no signature of a trusted CA is valid. */
  #explainMissingPath(
    leaf: Certificate,
    intermediates: readonly Certificate[],
  ): Verification {
    const isIssuerKnown = [leaf, ...intermediates, ...this.#trustAnchors]
      .some(({ subject }) => subject === leaf.issuer);
    const reason = isIssuerKnown
      ? NOT_SIGNED_REASON
      : `${NOT_SIGNED_REASON}, or its holder must also send the intermediate CA`;
    return { ok: false, kind: "unknown_issuer", reason };
  }

  #isTrustAnchor({ der }: Certificate): boolean {
    return this.#trustAnchors.some((anchor) =>
      Buffer.compare(anchor.der, der) === 0
    );
  }
}

/** Returns the path of a trusted CA alone. */
function startPath(anchor: Certificate): TrustedPath {
  return {
    certificates: [anchor],
    validity: anchor.validity,
    intermediatesLeft: readBasicConstraints(anchor).pathLength,
  };
}

/**
 * Appends a certificate to a path. Returns undefined if the last certificate of the
 * path has not signed it.
 */
function extendPath(
  path: TrustedPath,
  certificate: Certificate,
  nowMs: number,
): Verification | undefined {
  const issuer = path.certificates.at(-1)!;
  if (issuer.subject !== certificate.issuer) return undefined;
  const signature = checkSignature(certificate, issuer.publicKey);
  if (signature.kind === "wrong") return undefined;
  if (signature.kind === "unsupported") {
    return rejectUnchecked(
      `or an intermediate CA is signed with ${signature.what}`,
    );
  }
  // Old root certificates have no basic constraints.
  const { isCa = path.certificates.length === 1 } = readBasicConstraints(
    issuer,
  );
  if (!isCa) {
    return reject("the certificate is invalid: its issuer is not a CA");
  }
  if (!maySignCertificates(issuer)) {
    return reject(
      "the certificate is invalid: the key usage of its issuer lacks keyCertSign",
    );
  }
  if (path.intermediatesLeft < 0) {
    return reject(
      "the certificate is invalid: its chain exceeds the path length of a CA",
    );
  }
  // A CA's certificate for its own new key does not count (RFC 5280 section 6.1.4).
  const step = certificate.issuer === certificate.subject ? 0 : 1;
  return requireValidity({
    certificates: [...path.certificates, certificate],
    validity: intersect(path.validity, certificate.validity),
    intermediatesLeft: Math.min(
      path.intermediatesLeft - step,
      readBasicConstraints(certificate).pathLength,
    ),
  }, nowMs);
}

/** The basic constraints of a certificate (RFC 5280 section 4.2.1.9). */
interface BasicConstraints {
  /** Whether the holder is a CA, or undefined without the extension. */
  readonly isCa: boolean | undefined;
  /** The maximum number of intermediate CAs between this CA and a leaf. */
  readonly pathLength: number;
}

/** Reports whether a DER-encoded certificate is marked as that of a CA. */
export function isCaCertificate(der: Uint8Array): boolean {
  const certificate = parseCertificate(der);
  return certificate !== undefined &&
    readBasicConstraints(certificate).isCa === true;
}

function readBasicConstraints({ tbsFields }: Certificate): BasicConstraints {
  const values = readExtension(EXTENSION.basicConstraints, tbsFields);
  if (values === "missing") return { isCa: undefined, pathLength: Infinity };
  if (values === "malformed") return { isCa: false, pathLength: 0 };
  const flag = values.find(({ tag }) => tag === TAG.boolean);
  const length = values.find(({ tag }) => tag === TAG.integer);
  return {
    isCa: flag !== undefined && decodeUnsigned(flag.content) !== 0n,
    pathLength: length ? Number(decodeUnsigned(length.content)) : Infinity,
  };
}

/** Accepts a path if it is valid now. Otherwise the reason names a CA that is not. */
function requireValidity(path: TrustedPath, nowMs: number): Verification {
  for (const certificate of path.certificates.toReversed()) {
    const problem = checkValidity(certificate.validity, nowMs);
    if (problem === undefined) continue;
    const isLast = certificate === path.certificates.at(-1);
    if (isLast && !readBasicConstraints(certificate).isCa) {
      return reject(`the certificate ${problem}`);
    }
    const [name] = readNames(certificate.der)?.commonNames ?? [];
    const ca = name === undefined ? "a CA" : `the CA ${JSON.stringify(name)}`;
    return reject(`the certificate of ${ca} ${problem}`);
  }
  return { ok: true, path };
}

/** Returns a phrase such as "has expired" if `nowMs` is outside a validity period. */
function checkValidity(
  { fromMs, untilMs }: Validity,
  nowMs: number,
): string | undefined {
  if (nowMs < fromMs) return "is not valid yet";
  return nowMs >= untilMs ? "has expired" : undefined;
}

function intersect(left: Validity, right: Validity): Validity {
  return {
    fromMs: Math.max(left.fromMs, right.fromMs),
    untilMs: Math.min(left.untilMs, right.untilMs),
  };
}

/** Rejects a chain that may be genuine. `problem` continues a sentence after "it". */
function rejectUnchecked(problem: string): Verification {
  const reason = `${UNCHECKED_REASON}: it ${problem}`;
  return { ok: false, kind: "unchecked_certificate", reason };
}

function reject(reason: string): Verification {
  return { ok: false, kind: "invalid_certificate", reason };
}

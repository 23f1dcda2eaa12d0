/**
 * Assembles and validates TLS material from PEM text: a certificate chain, its
 * private key and the trusted CAs.
 */
import { createPrivateKey, type X509Certificate } from "node:crypto";
import {
  allowsTls,
  hasPurpose,
  hasUnknownCriticalExtension,
  parseCertificate,
} from "./certificate.ts";
import { ChainVerifier, type Verification } from "./chain_verifier.ts";
import {
  decodeCertificates,
  formatCertificates,
  hasTruncatedBlock,
  parseCertificates,
  parsePrivateKeys,
  pemError,
  type PemText,
} from "./pem.ts";
import { checkServerConstraints, type Host } from "./server_constraints.ts";
import { checkSignature, describeUnsupportedKey } from "./signature.ts";
import { findEncodingProblem } from "./strict_encoding.ts";
import { PEER_URI, readIdentity } from "./subject.ts";

/**
 * The role in which a certificate is presented. "peer" is for connections
 * between agents.
 */
export type CertificateUse = "server" | "peer" | "client";

/**
 * Validated TLS material, in the form that `tls.createServer`, `tls.connect`
 * and `setSecureContext` accept.
 */
export interface CertificateMaterial {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  /** The expiry time of the leaf certificate. */
  readonly notAfterMs: number;
  /**
   * The certificate in the chain that expires first, which may be an
   * intermediate CA. The whole chain is invalid from then on.
   */
  readonly firstToExpire: { readonly subject: string; readonly atMs: number };
  /**
   * The first to expire among the CAs between the leaf and its root, including a
   * trusted root. It is undefined if the files contain no issuer of the leaf.
   */
  readonly firstCaToExpire: CertificateMaterial["firstToExpire"] | undefined;
  /**
   * The first to expire among the leaf and its CAs, which ends the use of the
   * certificate. Unlike `firstToExpire`, it ignores unrelated certificates in the file.
   */
  readonly expiry: CertificateMaterial["firstToExpire"];
  /** The SHA-256 fingerprints of the trusted CAs. */
  readonly caFingerprints: readonly string[];
  /** The SHA-256 fingerprint of the leaf's last issuer in the files, or "" if it has none. */
  readonly rootFingerprint: string;
  /** The files that end in the middle of a certificate, which is therefore not used. */
  readonly truncatedPaths: readonly string[];
}

/**
 * Parses a certificate chain, its key and the trusted CAs. Throws
 * `invalid_argument` for invalid PEM or a key that does not match.
 */
export function parseMaterial(
  { cert, key, ca }: Readonly<Record<"cert" | "key" | "ca", PemText>>,
): CertificateMaterial {
  const keyPair = findKeyPair({ cert, key });
  const chain = orderChain(keyPair.certificate, parseCertificates(cert));
  const issued = chain.find((other) =>
    !other.ca && isIssuer(keyPair.certificate, other)
  );
  if (keyPair.certificate.ca && issued !== undefined) {
    throw pemError(
      key.path,
      `is the key of a CA in ${cert.path}, not of ${
        formatName(issued.subject)
      }`,
    );
  }
  const trustedCas = parseCertificates(ca);
  const issuers = findIssuers(keyPair.certificate, [...trustedCas, ...chain]);
  return {
    cert: formatCertificates(chain),
    key: keyPair.key,
    ca: formatCertificates(trustedCas),
    notAfterMs: getExpiryMs(keyPair.certificate),
    firstToExpire: findFirstToExpire(chain),
    firstCaToExpire: issuers.length > 0
      ? findFirstToExpire(issuers)
      : undefined,
    expiry: findFirstToExpire([keyPair.certificate, ...issuers]),
    caFingerprints: trustedCas.map(({ fingerprint256 }) => fingerprint256),
    rootFingerprint: issuers.at(-1)?.fingerprint256 ?? "",
    truncatedPaths: [cert, ca].filter(hasTruncatedBlock).map(({ path }) =>
      path
    ),
  };
}

/**
 * Returns the issuers of a certificate up to its root. Of several certificates of one
 * CA, it selects the one that expires last.
 */
export function findIssuers(
  leaf: X509Certificate,
  candidates: readonly X509Certificate[],
): X509Certificate[] {
  const sorted = candidates.toSorted((a, b) => getExpiryMs(b) - getExpiryMs(a));
  const path = new Set([leaf]);
  // The loop also visits the issuers that it adds.
  for (const certificate of path) {
    const issuer = sorted.find((candidate) => isIssuer(candidate, certificate));
    if (issuer !== undefined) path.add(issuer);
  }
  return [...path].slice(1);
}

/**
 * Reports whether `issuer` signed `certificate`. A signature that cannot be checked
 * counts, because other programs may accept it.
 */
function isIssuer(
  issuer: X509Certificate,
  certificate: X509Certificate,
): boolean {
  const signer = parseCertificate(issuer.raw);
  const signed = parseCertificate(certificate.raw);
  if (signer === undefined || signer.subject !== signed?.issuer) return false;
  return checkSignature(signed, signer.publicKey).kind !== "wrong";
}

/**
 * Finds a certificate in `cert` whose private key is in `key`, at any position.
 * Throws `invalid_argument` if there is no such pair.
 */
export function findKeyPair(
  { cert, key }: { readonly cert: PemText; readonly key: PemText },
): { readonly certificate: X509Certificate; readonly key: string } {
  const certificates = parseCertificates(cert);
  for (const text of parsePrivateKeys(key)) {
    const privateKey = parseKey(key, text);
    const certificate = certificates.find((candidate) =>
      candidate.checkPrivateKey(privateKey)
    );
    if (certificate !== undefined) return { certificate, key: text };
  }
  const subjects = certificates.map(({ subject }) => formatName(subject)).join(
    "; ",
  );
  throw pemError(
    key.path,
    `is not the key of ${cert.path}, which has the certificate of ${subjects}`,
  );
}

function parseKey({ path }: PemText, text: string) {
  try {
    return createPrivateKey(text);
  } catch (cause) {
    throw pemError(path, "has a malformed private key", cause);
  }
}

/**
 * Orders a chain as TLS requires: the leaf first, and each certificate followed
 * by its issuer. Unrelated certificates come last.
 */
function orderChain(
  leaf: X509Certificate,
  certificates: readonly X509Certificate[],
): X509Certificate[] {
  const chain = [leaf];
  let remaining = certificates.filter((candidate) =>
    !candidate.raw.equals(leaf.raw)
  );
  for (;;) {
    const issuer = remaining.find(({ subject }) =>
      subject === chain.at(-1)?.issuer
    );
    if (issuer === undefined) return [...chain, ...remaining];
    chain.push(issuer);
    remaining = remaining.filter((candidate) => candidate !== issuer);
  }
}

/**
 * Returns the subject and the expiry time of the certificate that expires
 * first.
 */
export function findFirstToExpire(
  chain: readonly X509Certificate[],
): CertificateMaterial["firstToExpire"] {
  const expiries = chain.map((candidate) => ({
    subject: formatName(candidate.subject),
    atMs: getExpiryMs(candidate),
  }));
  return expiries.reduce((earliest, candidate) =>
    candidate.atMs < earliest.atMs ? candidate : earliest
  );
}

function getExpiryMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/** Formats a distinguished name on one line, as in "O=proglog, CN=alice". */
export function formatName(name: string): string {
  return name.split("\n").join(", ");
}

/**
 * Returns the reason why the remote endpoint would reject a certificate, as a
 * phrase such as "expired on ...". Returns undefined if the certificate is
 * usable.
 */
export function findRejectionReason(
  certificate: X509Certificate,
  { use, nowMs }: { use: CertificateUse; nowMs: number },
): string | undefined {
  const validFromMs = Date.parse(certificate.validFrom);
  const validUntilMs = Date.parse(certificate.validTo);
  if (nowMs >= validUntilMs) {
    return `expired on ${formatIsoTime(validUntilMs)}`;
  }
  if (nowMs < validFromMs) {
    return `is not valid before ${
      formatIsoTime(validFromMs)
    }, so this machine's clock is behind, or the issuer's was ahead and it must be issued again`;
  }
  if (use === "server") return undefined;
  const problem = findEncodingProblem(certificate.raw);
  if (problem !== undefined) return `cannot be checked: it ${problem}`;
  const parsed = parseCertificate(certificate.raw);
  const unsupportedKey = parsed && describeUnsupportedKey(parsed.publicKey);
  if (unsupportedKey) return `cannot be checked: it has ${unsupportedKey}`;
  if (parsed && hasUnknownCriticalExtension(parsed)) {
    return "cannot be checked: it has an unsupported critical extension, such as certificatePolicies";
  }
  if (parsed && !allowsTls(parsed)) {
    return "has a key usage that lacks digitalSignature";
  }
  const identity = readIdentity(certificate);
  if (!identity.ok) return `has no valid identity: ${identity.message}`;
  return use === "peer" && identity.role !== "peer"
    ? `is not a peer certificate: it has no URI ${PEER_URI}, so other agents reject it`
    : undefined;
}

/**
 * Returns the reason why a client that trusts the CAs of `material` would reject its
 * chain, or undefined if it would not.
 */
export function findChainProblem(
  material: Pick<CertificateMaterial, "cert" | "ca">,
  nowMs: number,
): string | undefined {
  const result = verifyChain(material, nowMs);
  return result.ok ? undefined : result.reason;
}

/**
 * Returns the reason why a client would reject the chain of a server, if any. It checks
 * that every CA allows the purpose of a server and, if it is given, the host.
 */
export function findServerProblem(
  material: Pick<CertificateMaterial, "cert" | "ca">,
  { nowMs, host }: { readonly nowMs: number; readonly host?: Host | undefined },
): string | undefined {
  const result = verifyChain(material, nowMs);
  if (!result.ok) return result.reason;
  return checkServerConstraints(result.path, host)?.reason;
}

function verifyChain(
  { cert, ca }: Pick<CertificateMaterial, "cert" | "ca">,
  nowMs: number,
): Verification {
  return new ChainVerifier(ca).verify(decodeCertificates(cert), nowMs);
}

/** Returns a phrase that names the CA of a certificate that has expired, if one has. */
export function describeExpiredCa(
  { firstCaToExpire: ca }: Partial<
    Pick<CertificateMaterial, "firstCaToExpire">
  >,
  nowMs: number,
): string | undefined {
  if (ca === undefined || nowMs < ca.atMs) return undefined;
  return `its CA ${ca.subject} expired on ${formatIsoTime(ca.atMs)}`;
}

/**
 * Returns the reason why an agent that trusts the CAs of `material` would reject its
 * chain as that of a peer, or undefined if it would not.
 */
export function findPeerProblem(
  material: Pick<CertificateMaterial, "cert" | "ca">,
  nowMs: number,
): string | undefined {
  const problem = findPurposeProblem(material.cert, "clientAuth");
  if (problem !== undefined) return problem;
  const result = verifyChain(material, nowMs);
  if (!result.ok) return result.reason;
  // The runtime ignores the purposes of the trusted CA itself.
  const intermediates = result.path.certificates.slice(1, -1);
  return intermediates.every((ca) => hasPurpose(ca, "clientAuth"))
    ? undefined
    : "an intermediate CA lacks the purpose clientAuth";
}

/** Returns a reason if the leaf of a PEM-encoded chain lacks a purpose. */
export function findPurposeProblem(
  cert: string,
  purpose: "serverAuth" | "clientAuth",
): string | undefined {
  const leaf = parseCertificate(decodeCertificates(cert)[0]!);
  if (leaf === undefined || hasPurpose(leaf, purpose)) return undefined;
  return `the certificate lacks the purpose ${purpose}`;
}

function formatIsoTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+Z$/, "Z");
}

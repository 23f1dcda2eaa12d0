/**
 * Applies name constraints to a server that is identified by its common name, on Node.
 * OpenSSL skips them unless that name looks like a domain, which "localhost" does not.
 */
import { X509Certificate } from "node:crypto";
import { parseCertificate } from "../../certs/certificate.ts";
import { readHosts } from "../../certs/certificate_identity.ts";
import {
  MALFORMED,
  NOT_SIGNED_REASON,
  type Rejection,
} from "../../certs/chain_verifier.ts";
import { decodeCertificates } from "../../certs/pem.ts";
import { checkServerConstraints } from "../../certs/server_constraints.ts";

/**
 * Returns a rejection if the CAs of a chain may not issue its common name for a host.
 * The runtime must have verified the chain, against `ca` if that is set.
 */
export function checkCommonNameConstraints(
  chain: readonly Uint8Array[],
  { host, ca }: { readonly host: string; readonly ca: string | undefined },
): Rejection | undefined {
  const [leaf] = chain;
  if (leaf === undefined) return MALFORMED;
  if (readHosts(leaf).names.length > 0) return undefined;
  const path = ca === undefined ? chain : findSignedPath(chain, ca);
  if (path === undefined) {
    return { kind: "unknown_issuer", reason: NOT_SIGNED_REASON };
  }
  const certificates = path.flatMap((der) => parseCertificate(der) ?? []);
  return checkServerConstraints(
    { certificates: certificates.toReversed() },
    host,
  );
}

/**
 * Returns the certificates from the leaf to a trusted CA, if each has signed the previous
 * one. The runtime reports issuers by name, so a server could add one without constraints.
 */
function findSignedPath(
  chain: readonly Uint8Array[],
  ca: string,
): Uint8Array[] | undefined {
  const anchors = decodeCertificates(ca).map((der) => new X509Certificate(der));
  const certificates = chain.map((der) => new X509Certificate(der));
  for (const [index, certificate] of certificates.entries()) {
    const isSigner = (issuer: X509Certificate) =>
      hasSigned(issuer, certificate);
    const path = chain.slice(0, index + 1);
    const anchor = anchors.find(isSigner);
    if (anchor !== undefined) return [...path, anchor.raw];
    if (anchors.some(({ raw }) => raw.equals(certificate.raw))) return path;
    const next = certificates[index + 1];
    if (next === undefined || !isSigner(next)) break;
  }
  return undefined;
}

function hasSigned(
  issuer: X509Certificate,
  certificate: X509Certificate,
): boolean {
  try {
    return issuer.subject === certificate.issuer &&
      certificate.verify(issuer.publicKey);
  } catch {
    // The runtime throws for a key that it cannot decode, and a server chooses its chain.
    return false;
  }
}

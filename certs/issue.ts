/**
 * Issues the certificates of a cluster: a CA, and the server, peer and client
 * certificates that it signs. Importing this file loads node-forge.
 */
import { DAY_MS } from "../core/timing/time.ts";
import { PEER_URI } from "./subject.ts";
import { BACKDATING_MS } from "./validation.ts";
import {
  type CertificatePurpose,
  type CertificateWithKey,
  createCertificate,
  type Issuer,
} from "./x509.ts";

/** Minimum validity period of a CA: ten years. */
const CA_VALIDITY_DAYS_MIN = 3650;

/**
 * Creates a self-signed CA that is valid for `days`, but for at least ten
 * years.
 */
export function createCa(
  { nowMs, days }: { readonly nowMs: number; readonly days: number },
): CertificateWithKey & { readonly notAfterMs: number } {
  const notAfterMs = nowMs + Math.max(days, CA_VALIDITY_DAYS_MIN) * DAY_MS;
  const ca = createCertificate({
    commonName: "proglog CA",
    use: { kind: "ca" },
    hosts: [],
    uris: [],
    notBeforeMs: nowMs - BACKDATING_MS,
    notAfterMs,
  });
  return { ...ca, notAfterMs };
}

/** Describes a leaf certificate to issue. */
export interface LeafRequest {
  /** The common name. */
  readonly name: string;
  /**
   * The purpose of the certificate. Agents use a "peer" certificate to
   * authenticate to each other.
   */
  readonly role: "server" | "peer" | "client";
  /** The DNS names and IP addresses for the subject alternative names. */
  readonly hosts?: readonly string[];
  readonly nowMs: number;
  readonly notAfterMs: number;
}

/**
 * Issues a peer certificate for one command of the CA's holder, which must not store it.
 * Unlike a client certificate, it is accepted whatever the state of the users.
 */
export function issueTemporaryPeer(
  issuer: Issuer,
  nowMs: number,
): { readonly cert: string; readonly key: string } {
  const { certificatePem, keyPem } = issueLeaf(
    { name: "peer", role: "peer", nowMs, notAfterMs: nowMs + DAY_MS },
    issuer,
  );
  return { cert: certificatePem, key: keyPem };
}

/** Issues a server, peer or client certificate with a new key. */
export function issueLeaf(
  request: LeafRequest,
  issuer: Issuer,
): CertificateWithKey {
  const use: CertificatePurpose = {
    kind: "leaf",
    server: request.role !== "client",
    client: request.role !== "server",
  };
  return createCertificate({
    commonName: request.name,
    organizationalUnit: request.role,
    use,
    hosts: request.hosts ?? [],
    uris: request.role === "peer" ? [PEER_URI] : [],
    notBeforeMs: request.nowMs - BACKDATING_MS,
    notAfterMs: request.notAfterMs,
  }, issuer);
}

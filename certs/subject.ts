/**
 * Derives a caller's identity from a verified certificate: the name under which
 * it appears in access rules, and whether it is another agent of the cluster (a
 * peer). Names are read from the DER encoding, because their text forms can be
 * spoofed.
 */
import { createHash, X509Certificate } from "node:crypto";
import { isPlainName, normalizeName, quoteName } from "../core/names.ts";
import type { Validity } from "./certificate.ts";
import { type CertificateNames, readNames } from "./certificate_identity.ts";

/** The subject alternative name that marks a peer certificate. */
export const PEER_URI = "proglog://peer";

/**
 * The subject and role in a certificate, or the reason why it has no valid
 * identity.
 */
export type Identity =
  | {
    readonly ok: true;
    /** The normalized common name. */
    readonly subject: string;
    readonly role: "peer" | "client";
    /** The result of `computeKeyId`. Only `identifyClient` sets it. */
    readonly keyId?: string;
    /** The period in which the certificate is valid. Only `identifyClient` sets it. */
    readonly validity?: Validity;
  }
  | { readonly ok: false; readonly message: string };

/**
 * The certificate of the remote end of a TLS connection, whether a client or an
 * agent, as returned by `TLSSocket.getPeerCertificate()`. It is empty if no
 * certificate was presented.
 */
export interface PeerCertificate {
  readonly raw?: Uint8Array;
}

/**
 * Returns the identity in a verified certificate, which must have exactly one
 * valid common name.
 */
export function readIdentity(certificate: PeerCertificate): Identity {
  if (certificate.raw === undefined) {
    return { ok: false, message: "No certificate was presented" };
  }
  const names = readNames(certificate.raw);
  if (names === undefined) {
    return { ok: false, message: "Cannot read the names in the certificate" };
  }
  const [subject, ...extraNames] = names.commonNames;
  if (subject === undefined || extraNames.length > 0) {
    return {
      ok: false,
      message:
        `A certificate must have one common name, but this one has ${names.commonNames.length}`,
    };
  }
  if (!isPlainName(subject)) {
    return {
      ok: false,
      message: `The common name ${
        quoteName(subject)
      } is empty, too long, or contains invisible characters`,
    };
  }
  return { ok: true, subject: normalizeName(subject), role: inferRole(names) };
}

/** Like `readIdentity`, but includes the validity, and the key ID by which a certificate is revoked. */
export function identifyClient(certificate: PeerCertificate): Identity {
  const identity = readIdentity(certificate);
  if (!identity.ok) return identity;
  const parsed = new X509Certificate(certificate.raw!);
  return {
    ...identity,
    keyId: hashKey(parsed),
    validity: readValidity(parsed),
  };
}

/** Returns the period in which a certificate is valid. */
export function readValidity(certificate: X509Certificate): Validity {
  return {
    fromMs: Date.parse(certificate.validFrom),
    untilMs: Date.parse(certificate.validTo),
  };
}

/** Returns the SHA-256 hash in hex of the SubjectPublicKeyInfo of a DER certificate. */
export function computeKeyId(der: Uint8Array): string {
  return hashKey(new X509Certificate(der));
}

function hashKey({ publicKey }: X509Certificate): string {
  return createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" })).digest("hex");
}

function inferRole(names: CertificateNames): "peer" | "client" {
  return names.uris.includes(PEER_URI) ? "peer" : "client";
}

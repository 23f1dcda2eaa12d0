/**
 * Loads a certificate, its private key and the trusted CAs from files or from
 * PEM text.
 */
import { X509Certificate } from "node:crypto";
import {
  type CertificateMaterial,
  type CertificateUse,
  describeExpiredCa,
  findRejectionReason,
  parseMaterial,
} from "../../certs/material.ts";
import { ProglogError } from "../../core/errors.ts";
import { readPem } from "./pem_file.ts";

/** The paths of the PEM files for mutual TLS. */
export interface CertificateFiles {
  /**
   * The path of the certificate to present, optionally with its intermediate
   * CAs.
   */
  readonly certFile: string;
  /** The path of the certificate's private key, which must not be encrypted. */
  readonly keyFile: string;
  /**
   * The path of the CA certificates against which the remote endpoint is
   * verified.
   */
  readonly caFile: string;
}

/** The PEM text for mutual TLS, for programs that do not keep it in files. */
export interface CertificateTexts {
  /** The certificate to present, optionally with its intermediate CAs. */
  readonly cert: string;
  /** The certificate's private key, which must not be encrypted. */
  readonly key: string;
  /** The CA certificates against which the remote endpoint is verified. */
  readonly ca: string;
}

/**
 * Loads and validates TLS material. Throws `not_found` or `permission_denied`
 * for an unreadable file, and `invalid_argument` for invalid PEM or a key that
 * does not match.
 */
export function readCertificateFiles(
  source: CertificateFiles | CertificateTexts,
): CertificateMaterial {
  return parseMaterial(
    "cert" in source ? labelTexts(source) : readPemFiles(source),
  );
}

function readPemFiles({ certFile, keyFile, caFile }: CertificateFiles) {
  const read = (path: string) =>
    readPem(path, { noun: "certificate file", kind: "certificate" });
  return { cert: read(certFile), key: read(keyFile), ca: read(caFile) };
}

/** Labels each PEM text with its option name, for use in error messages. */
function labelTexts({ cert, key, ca }: CertificateTexts) {
  return {
    cert: { path: "tls.cert", text: cert },
    key: { path: "tls.key", text: key },
    ca: { path: "tls.ca", text: ca },
  };
}

/**
 * Loads TLS material like {@link readCertificateFiles}, and also throws
 * `invalid_argument` if the remote endpoint would reject the certificate.
 * Without this check, the reason would appear only in the remote endpoint's
 * log.
 */
export function readOwnCertificate(
  source: CertificateFiles | CertificateTexts,
  { use, nowMs }: { use: CertificateUse; nowMs: number },
): CertificateMaterial {
  const material = readCertificateFiles(source);
  const certificate = new X509Certificate(material.cert);
  const reason = findRejectionReason(certificate, { use, nowMs });
  // The CA file of a client need not be the one that its servers trust.
  const expiredCa = use === "client"
    ? undefined
    : describeExpiredCa(material, nowMs);
  const problem = reason === undefined ? expiredCa : `it ${reason}`;
  if (problem === undefined) return material;
  const path = "cert" in source ? "tls.cert" : source.certFile;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use the certificate ${path}: ${problem}`,
    { details: { path, kind: "own_certificate" } },
  );
}

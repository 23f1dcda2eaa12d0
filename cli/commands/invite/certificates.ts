/** Compares the certificates of an invitation with those that a machine already has. */
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { findRejectionReason, parseMaterial } from "../../../certs/material.ts";
import { parseCertificates } from "../../../certs/pem.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { CertificateTexts } from "../../../net/auth/certificate_files.ts";
import { readPem } from "../../../net/auth/pem_file.ts";
import { SECURITY_FILES } from "../../../net/auth/security_files.ts";
import { pathExists } from "../../../net/os/files.ts";
import { certificateHosts } from "../../../net/transport/certificate_hosts.ts";

/** Returns the certificates in a file, or none if it does not exist. */
export function readInstalled(path: string): X509Certificate[] {
  if (!pathExists(path)) return [];
  return parseCertificates(
    readPem(path, { noun: "certificate file", kind: "input_file" }),
  );
}

/** Returns the hosts of the server certificate in a directory, if it has one. */
export function readServerHosts(directory: string): Set<string> {
  const [leaf] = readInstalled(
    join(directory, SECURITY_FILES.server.certificate),
  );
  return new Set(leaf && certificateHosts(leaf.raw));
}

/** Validates the PEM texts of an invitation, and returns its certificate. */
export function parseInvited(
  { cert, key, ca }: CertificateTexts,
): X509Certificate {
  const label = (text: string) => ({ path: "the invitation", text });
  const texts = { cert: label(cert), key: label(key), ca: label(ca) };
  return new X509Certificate(parseMaterial(texts).cert);
}

/** Reports whether one of the CAs in a file has signed a certificate. */
export function isSignedBy(
  certificate: X509Certificate,
  caFile: string,
): boolean {
  return readInstalled(caFile).some((ca) => certificate.verify(ca.publicKey));
}

/** Reports whether a file has a certificate that was issued after `certificate`. */
export function isSuperseded(
  certificate: X509Certificate,
  path: string,
): boolean {
  const [installed] = readInstalled(path);
  return installed !== undefined &&
    Date.parse(installed.validFrom) > Date.parse(certificate.validFrom);
}

/** Throws if a certificate has expired or is not valid yet. */
export function checkValidity(certificate: X509Certificate): void {
  const nowMs = Date.now();
  const reason = findRejectionReason(certificate, { use: "server", nowMs });
  if (reason === undefined) return;
  throw acceptError(
    `its certificate ${reason}. Check the clock of this machine, or run \`proglog invite\` again on the machine that has ca-key.pem`,
  );
}

/** Returns the error for an intact invitation that this machine cannot accept. */
export function acceptError(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot accept the invitation: ${reason}`,
  );
}

/**
 * Lists the certificates in a directory, with their subjects, issuers and
 * expiry times.
 */
import { namesIn } from "../os/files.ts";
import type { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { ProglogError } from "../../core/errors.ts";
import { isSystemName } from "../../core/system_files.ts";
import { findFirstToExpire, formatName } from "./certificate_files.ts";
import { hasOnlyOtherBlocks, parseCertificates, readPem } from "./pem.ts";
import { readIdentity } from "../../certs/subject.ts";

const DAY_MS = 86_400_000;
/** Number of remaining days below which a certificate should be renewed. */
export const DAYS_LEFT_WARNING = 30;

/**
 * A summary of one certificate file. Its keys appear in the JSON output of the
 * command line.
 */
export interface CertificateDescription {
  readonly file: string;
  readonly subject: string;
  readonly issuer: string;
  readonly role: "authority" | "peer" | "client" | "server";
  readonly hosts: readonly string[];
  readonly notBefore: string;
  /**
   * The earliest expiry time in the certificate's chain, in ISO 8601 format.
   */
  readonly notAfter: string;
  /** Whole days until `notAfter`; negative if the certificate has expired. */
  readonly daysLeft: number;
  readonly serial: string;
  /**
   * The subject of an intermediate CA that expires before the certificate does,
   * if any.
   */
  readonly endsFirst?: string;
}

/**
 * Describes the `*.pem` certificates in a directory, ordered by file name.
 * Throws `not_found` if there are none.
 */
export function describeCertificates(
  directory: string,
  nowMs: number,
): CertificateDescription[] {
  const descriptions = (namesIn(directory) ?? [])
    .filter((name) =>
      name.endsWith(".pem") && !name.endsWith("-key.pem") && !isSystemName(name)
    )
    .flatMap((name) => describe(directory, name, nowMs));
  if (descriptions.length > 0) return descriptions;
  throw noCertificatesError(directory);
}

function noCertificatesError(directory: string): ProglogError {
  return new ProglogError(
    "not_found",
    `There are no certificates in ${directory}`,
    { details: { path: directory, kind: "certificate" } },
  );
}

/**
 * Describes one file. Returns an empty list if it holds only other PEM blocks,
 * such as a key.
 */
function describe(
  directory: string,
  file: string,
  nowMs: number,
): CertificateDescription[] {
  const path = join(directory, file);
  const pem = readPem(path, { what: "certificate file", kind: "certificate" });
  if (hasOnlyOtherBlocks(pem)) return [];
  const found = parseCertificates(pem);
  const certificate = found.find(({ ca }) => !ca) ?? found[0]!;
  // The CAs in one file are independent: each is trusted until its own expiry.
  const chain = certificate.ca ? [certificate] : [certificate, ...found];
  const { subject, atMs } = findFirstToExpire(chain);
  const own = formatName(certificate.subject);
  return [{
    file,
    subject: own,
    issuer: formatName(certificate.issuer),
    role: inferRole(certificate),
    hosts: parseHosts(certificate.subjectAltName),
    notBefore: new Date(certificate.validFrom).toISOString(),
    notAfter: new Date(atMs).toISOString(),
    daysLeft: Math.floor((atMs - nowMs) / DAY_MS),
    serial: certificate.serialNumber.toLowerCase(),
    ...(subject === own ? {} : { endsFirst: subject }),
  }];
}

function inferRole(
  certificate: X509Certificate,
): CertificateDescription["role"] {
  if (certificate.ca) return "authority";
  const identity = readIdentity(certificate);
  if (identity.ok && identity.role === "peer") return "peer";
  return certificate.subjectAltName === undefined ? "client" : "server";
}

/**
 * Extracts the hosts from a list such as "DNS:localhost, IP Address:127.0.0.1".
 * URIs are omitted.
 */
function parseHosts(alternativeNames: string | undefined): string[] {
  return (alternativeNames ?? "").split(", ")
    .filter((name) => name.startsWith("DNS:") || name.startsWith("IP Address:"))
    .map((name) => name.slice(name.indexOf(":") + 1));
}

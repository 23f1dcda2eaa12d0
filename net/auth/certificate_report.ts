/**
 * What the certificates in a directory say: subject, issuer and end.
 */
import { namesIn } from "../os/files.ts";
import type { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { ProglogError } from "../../core/errors.ts";
import { isSystemName } from "../../core/system_files.ts";
import { endsFirstOf, oneLine } from "./certificate_files.ts";
import { certificatesIn, hasNoCertificate, readPem } from "./pem.ts";
import { identityOf } from "../../certs/subject.ts";

const DAY_MS = 86_400_000;
/** Below this a certificate should be exchanged. */
export const DAYS_LEFT_WARNING = 30;

export interface CertificateDescription {
  readonly file: string;
  readonly subject: string;
  readonly issuer: string;
  readonly role: "authority" | "peer" | "client" | "server";
  readonly hosts: readonly string[];
  readonly notBefore: string;
  /** Of the certificate in the file that ends first, see `endsFirst`. */
  readonly notAfter: string;
  /** Whole days; negative when the certificate has ended. */
  readonly daysLeft: number;
  readonly serial: string;
  /** The subject of an intermediate authority that ends before the certificate. */
  readonly endsFirst?: string;
}

/** All `*.pem` certificates of a directory, by name. Throws `not_found`. */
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
  throw notFound(directory);
}

function notFound(directory: string): ProglogError {
  return new ProglogError(
    "not_found",
    `There are no certificates in ${directory}`,
    { details: { path: directory, kind: "certificate" } },
  );
}

/** Nothing for a key under another name. */
function describe(
  directory: string,
  file: string,
  nowMs: number,
): CertificateDescription[] {
  const path = join(directory, file);
  const pem = readPem(path, { what: "certificate file", kind: "certificate" });
  if (hasNoCertificate(pem)) return [];
  const found = certificatesIn(pem);
  const certificate = found.find(({ ca }) => !ca) ?? found[0]!;
  // Authorities in one file stand beside each other: each is trusted until its end.
  const chain = certificate.ca ? [certificate] : [certificate, ...found];
  const { subject, atMs } = endsFirstOf(chain);
  const own = oneLine(certificate.subject);
  return [{
    file,
    subject: own,
    issuer: oneLine(certificate.issuer),
    role: roleOf(certificate),
    hosts: hostsOf(certificate.subjectAltName),
    notBefore: new Date(certificate.validFrom).toISOString(),
    notAfter: new Date(atMs).toISOString(),
    daysLeft: Math.floor((atMs - nowMs) / DAY_MS),
    serial: certificate.serialNumber.toLowerCase(),
    ...(subject === own ? {} : { endsFirst: subject }),
  }];
}

function roleOf(certificate: X509Certificate): CertificateDescription["role"] {
  if (certificate.ca) return "authority";
  const identity = identityOf(certificate);
  if (identity.ok && identity.role === "peer") return "peer";
  return certificate.subjectAltName === undefined ? "client" : "server";
}

/** "DNS:localhost, IP Address:127.0.0.1" without the kinds and without URIs. */
function hostsOf(alternativeNames: string | undefined): string[] {
  return (alternativeNames ?? "").split(", ")
    .filter((name) => name.startsWith("DNS:") || name.startsWith("IP Address:"))
    .map((name) => name.slice(name.indexOf(":") + 1));
}

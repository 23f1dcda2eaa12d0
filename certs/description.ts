/** Summarizes a certificate for display: its subject, issuer, role and expiry. */
import type { X509Certificate } from "node:crypto";
import { DAY_MS } from "../core/timing/time.ts";
import { findFirstToExpire, findIssuers, formatName } from "./material.ts";
import {
  hasOnlyNonCertificateBlocks,
  parseCertificates,
  type PemText,
} from "./pem.ts";
import { readIdentity } from "./subject.ts";

/**
 * A summary of one certificate file. The field names are part of the CLI's JSON
 * output.
 */
export interface CertificateDescription {
  readonly file: string;
  readonly subject: string;
  readonly issuer: string;
  /**
   * The purpose of the certificate. "authority" means a CA, and "peer" a
   * certificate with which agents authenticate to each other.
   */
  readonly role: "authority" | "peer" | "client" | "server";
  readonly hosts: readonly string[];
  readonly notBefore: string;
  /**
   * The earliest expiry time in the certificate's chain, in ISO 8601 format.
   */
  readonly notAfter: string;
  /** Whole days until `notAfter`; negative if the certificate has expired. */
  readonly daysLeft: number;
  /** The serial number in hexadecimal. */
  readonly serial: string;
  /**
   * The subject of the CA that expires first, if it expires before the certificate
   * does.
   */
  readonly endsFirst?: string;
  /** Set if the files beside the certificate have CAs, and none of them issued it. */
  readonly isUntrusted?: true;
}

/**
 * Describes the leaf certificate in a PEM file, or one of its CAs if it has no
 * leaf. Returns undefined if the file holds only other blocks, such as a key.
 * `neighbors` are the certificates of the files beside it.
 */
export function describeCertificate(
  pem: PemText,
  { file, nowMs, neighbors = [] }: {
    readonly file: string;
    readonly nowMs: number;
    readonly neighbors?: readonly X509Certificate[];
  },
): CertificateDescription | undefined {
  if (hasOnlyNonCertificateBlocks(pem)) return undefined;
  const certificates = parseCertificates(pem);
  const certificate = certificates.find(({ ca }) => !ca) ??
    selectCa(certificates, neighbors);
  // The CAs in one file are independent: each is trusted until its own expiry.
  const chain = certificate.ca ? [certificate] : [
    certificate,
    ...certificates,
    ...findIssuers(certificate, [...certificates, ...neighbors]),
  ];
  const cas = neighbors.filter(({ ca }) => ca);
  // The neighbors include this file, whose own CAs do not make it trusted.
  const isTrusted = certificate.ca || cas.length === 0 ||
    findIssuers(certificate, [...certificates, ...cas]).some((issuer) =>
      countCopies(issuer, cas) > countCopies(issuer, certificates)
    );
  const { subject, atMs } = findFirstToExpire(chain);
  const certificateSubject = formatName(certificate.subject);
  return {
    file,
    subject: certificateSubject,
    issuer: formatName(certificate.issuer),
    role: inferRole(certificate),
    hosts: parseHosts(certificate.subjectAltName),
    notBefore: new Date(certificate.validFrom).toISOString(),
    notAfter: new Date(atMs).toISOString(),
    daysLeft: Math.floor((atMs - nowMs) / DAY_MS),
    serial: certificate.serialNumber.toLowerCase(),
    ...(subject === certificateSubject ? {} : { endsFirst: subject }),
    ...(isTrusted ? {} : { isUntrusted: true }),
  };
}

function countCopies(
  certificate: X509Certificate,
  list: readonly X509Certificate[],
): number {
  return list.filter((other) =>
    other.fingerprint256 === certificate.fingerprint256
  ).length;
}

/**
 * Selects the CA of a bundle whose expiry matters: the first to expire among the roots
 * of the neighboring leaves. If it has none of them, it is the last to expire.
 */
function selectCa(
  bundle: readonly X509Certificate[],
  neighbors: readonly X509Certificate[],
): X509Certificate {
  const inUse = neighbors.filter(({ ca }) => !ca)
    .map((leaf) => findIssuers(leaf, [...bundle, ...neighbors]).at(-1));
  const sorted = bundle.toSorted((a, b) =>
    Date.parse(a.validTo) - Date.parse(b.validTo)
  );
  return sorted.find((ca) => inUse.includes(ca)) ?? sorted.at(-1)!;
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

/** Reports whether a distinguished name is that of a CA that `proglog certs` creates. */
export function isGeneratedCa(name: string): boolean {
  return /^CN=proglog CA$/m.test(name);
}

/**
 * A certificate, its key and the authority that the other side is checked
 * against, from files or given as texts, as a whole that fits together.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { ProglogError } from "../../core/errors.ts";
import {
  certificatesIn,
  invalid,
  pemOf,
  type PemText,
  privateKeysIn,
  readPem,
} from "./pem.ts";
import { identityOf, PEER_URI } from "../../certs/subject.ts";

/** What the owner of a certificate is to the other side. */
export type CertificateUse = "server" | "peer" | "client";

/** Paths of PEM files. */
export interface CertificateFiles {
  /** The certificate that is shown to the other side. */
  readonly certFile: string;
  /** Its private key. */
  readonly keyFile: string;
  /** The authority that the other side's certificate must come from. */
  readonly caFile: string;
}

/** The same as PEM texts, for programs that keep them elsewhere. */
export interface CertificateTexts {
  /** The certificate that is shown to the other side. */
  readonly cert: string;
  /** Its private key. */
  readonly key: string;
  /** The authority that the other side's certificate must come from. */
  readonly ca: string;
}

/** As `tls.createServer`, `tls.connect` and `setSecureContext` take them. */
export interface CertificateMaterial {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  /** The end of the certificate itself. */
  readonly notAfterMs: number;
  /**
   * The certificate of the chain that ends first, which may be an intermediate
   * authority's: from then on others refuse the whole chain.
   */
  readonly endsFirst: { readonly subject: string; readonly atMs: number };
}

/**
 * Throws `not_found` or `permission_denied` for a file that cannot be read,
 * `invalid_argument` for a file that is no PEM, or a key of another certificate.
 */
export function readCertificateFiles(
  from: CertificateFiles | CertificateTexts,
): CertificateMaterial {
  const { cert, key, ca } = "cert" in from ? given(from) : readAll(from);
  const own = pairIn({ cert, key });
  const chain = fromBelow(own.certificate, certificatesIn(cert));
  const authorities = certificatesIn(ca);
  return {
    cert: pemOf(chain),
    key: own.key,
    ca: pemOf(authorities),
    notAfterMs: endOf(own.certificate),
    endsFirst: endsFirstOf(chain),
  };
}

/**
 * A certificate of `cert` with its private key from `key`, wherever they are in their
 * files. Throws `invalid_argument` where none fits.
 */
export function pairIn(
  { cert, key }: { readonly cert: PemText; readonly key: PemText },
): { readonly certificate: X509Certificate; readonly key: string } {
  const found = certificatesIn(cert);
  for (const text of privateKeysIn(key)) {
    const privateKey = parseKey(key, text);
    const certificate = found.find((one) => one.checkPrivateKey(privateKey));
    if (certificate !== undefined) return { certificate, key: text };
  }
  const subjects = found.map(({ subject }) => oneLine(subject)).join("; ");
  throw invalid(
    key.path,
    `is not the key of ${cert.path}, which has the certificate of ${subjects}`,
  );
}

function parseKey({ path }: PemText, text: string) {
  try {
    return createPrivateKey(text);
  } catch (cause) {
    throw invalid(path, "has a private key that is damaged", cause);
  }
}

/** As TLS sends them: each is signed by the next. What is not on the way up stays last. */
function fromBelow(
  own: X509Certificate,
  found: readonly X509Certificate[],
): X509Certificate[] {
  const chain = [own];
  let others = found.filter((one) => !one.raw.equals(own.raw));
  for (;;) {
    const issuer = others.find(({ subject }) =>
      subject === chain.at(-1)?.issuer
    );
    if (issuer === undefined) return [...chain, ...others];
    chain.push(issuer);
    others = others.filter((one) => one !== issuer);
  }
}

export function endsFirstOf(
  chain: readonly X509Certificate[],
): CertificateMaterial["endsFirst"] {
  const ends = chain.map((one) => ({
    subject: oneLine(one.subject),
    atMs: endOf(one),
  }));
  return ends.reduce((first, one) => one.atMs < first.atMs ? one : first);
}

function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/** "O=proglog, CN=alice" */
export function oneLine(name: string): string {
  return name.split("\n").join(", ");
}

function readAll({ certFile, keyFile, caFile }: CertificateFiles) {
  const read = (path: string) =>
    readPem(path, { what: "certificate file", kind: "certificate" });
  return { cert: read(certFile), key: read(keyFile), ca: read(caFile) };
}

function given({ cert, key, ca }: CertificateTexts) {
  return {
    cert: { path: "tls.cert", text: cert },
    key: { path: "tls.key", text: key },
    ca: { path: "tls.ca", text: ca },
  };
}

/**
 * As readCertificateFiles, and throws `invalid_argument` as well for what the
 * other side would refuse: it says so to nobody but its own log.
 */
export function readOwnCertificate(
  from: CertificateFiles | CertificateTexts,
  { use, nowMs }: { use: CertificateUse; nowMs: number },
): CertificateMaterial {
  const material = readCertificateFiles(from);
  const certificate = new X509Certificate(material.cert);
  const reason = whyRefused(certificate, { use, nowMs });
  if (reason === undefined) return material;
  const path = "cert" in from ? "tls.cert" : from.certFile;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use the certificate ${path}: it ${reason}`,
    { details: { path, kind: "own_certificate" } },
  );
}

function whyRefused(
  certificate: X509Certificate,
  { use, nowMs }: { use: CertificateUse; nowMs: number },
): string | undefined {
  const fromMs = Date.parse(certificate.validFrom);
  const untilMs = Date.parse(certificate.validTo);
  if (nowMs >= untilMs) return `has expired on ${isoTime(untilMs)}`;
  if (nowMs < fromMs) return `is not valid before ${isoTime(fromMs)}`;
  if (use === "server") return undefined;
  const identity = identityOf(certificate);
  if (!identity.ok) return `names nobody: ${identity.message}`;
  return use === "peer" && identity.role !== "peer"
    ? `is not that of a peer: it has no URI ${PEER_URI}, and other agents refuse it`
    : undefined;
}

function isoTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+Z$/, "Z");
}

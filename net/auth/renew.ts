/**
 * Renews the certificates in a directory with the same CA and the same names.
 * Running agents reload the renewed files automatically; see
 * certificate_watch.ts.
 */
import type { CertificateDescription } from "../../certs/description.ts";
import { issueLeaf } from "../../certs/issue.ts";
import {
  checkDays,
  checkHosts,
  VALIDITY_DAYS_DEFAULT,
} from "../../certs/validation.ts";
import type { Issuer } from "../../certs/x509.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { describeCertificates } from "./certificate_report.ts";
import { planKeyPairFiles, readCa } from "./pki.ts";
import type { PlannedFile } from "./security_files.ts";

/** The options of {@link planRenewal}. */
export interface RenewOptions {
  readonly directory: string;
  /**
   * Host names and IP addresses to add to those already in the certificates.
   */
  readonly hosts?: readonly string[];
  readonly validityDays?: number;
  readonly nowMs?: number;
  /** The signing CA. Defaults to that of the directory. */
  readonly issuer?: Issuer;
}

const CLIENT_FILE_PATTERN = /^(.+)-client\.pem$/;

/**
 * Returns replacements, with new keys, for server.pem, peer.pem and all client certificates.
 * Throws `not_found` if there are no certificates or the CA key is missing.
 */
export function planRenewal(options: RenewOptions): PlannedFile[] {
  const nowMs = options.nowMs ?? Date.now();
  const days = checkDays(options.validityDays ?? VALIDITY_DAYS_DEFAULT);
  checkHosts(options.hosts ?? []);
  const issuer = options.issuer ?? readCa(options.directory);
  const notAfterMs = nowMs + days * DAY_MS;
  return describeCertificates(options.directory, nowMs)
    .flatMap((current): PlannedFile[] => {
      const request = toRenewalRequest(current, options.hosts ?? []);
      if (request === undefined) return [];
      const pair = issueLeaf({ ...request, nowMs, notAfterMs }, issuer);
      const key = current.file.replace(/\.pem$/, "-key.pem");
      return planKeyPairFiles(
        options.directory,
        { certificate: current.file, key },
        {
          pair,
          notAfterMs,
        },
      );
    });
}

/**
 * Returns the name, role and hosts with which to renew a certificate. Returns
 * undefined for the CA and for files that do not follow proglog's naming
 * scheme.
 */
function toRenewalRequest(
  current: CertificateDescription,
  extraHosts: readonly string[],
) {
  const hosts = [...new Set([...current.hosts, ...extraHosts])];
  const { role } = current;
  const clientName = CLIENT_FILE_PATTERN.exec(current.file)?.[1];
  if (role === "client" && clientName !== undefined) {
    return { name: clientName, role };
  }
  const hasStandardName = current.file === `${role}.pem`;
  return hasStandardName && (role === "server" || role === "peer")
    ? { name: role, role, hosts }
    : undefined;
}

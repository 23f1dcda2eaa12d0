/**
 * Validates the host names, client names and validity periods of certificates
 * before they are issued.
 */
import { isIP } from "node:net";
import { ProglogError } from "../core/errors.ts";

/** Default validity period of a certificate. */
export const VALIDITY_DAYS_DEFAULT = 365;
/** Maximum validity period of a certificate: about 100 years. */
export const VALIDITY_DAYS_MAX = 36_500;

/**
 * How far certificates are backdated, so that machines with a slow clock accept
 * them immediately.
 */
export const BACKDATING_MS = 5 * 60_000;

/**
 * Throws `invalid_argument` unless every host is a valid host name or IP
 * address.
 */
export function checkHosts(hosts: readonly string[]): void {
  for (const host of hosts) checkHost(host);
}

function checkHost(host: string): void {
  if (isValidHost(host)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot put "${host}" into a certificate: it is neither a host name nor an IP address`,
    { details: { host } },
  );
}

/**
 * Reports whether `host` is an IP address or an RFC 1123 name. The first label
 * may be a wildcard.
 */
export function isValidHost(host: string): boolean {
  const labelPattern = "[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9])?";
  const namePattern = new RegExp(
    `^(\\*\\.)?${labelPattern}(\\.${labelPattern})*$`,
    "i",
  );
  return isIP(host) !== 0 || (host.length <= 253 && namePattern.test(host));
}

/**
 * Throws `invalid_argument` unless `name` is a valid name for a client
 * certificate.
 */
export function checkClientName(name: string): void {
  // The name becomes part of a file name, and "*" would be a wildcard in the
  // policy.
  if (/^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}$/.test(name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot issue a certificate for "${name}": a name is 1 to 63 letters, digits, ".", "_", "@" or "-"`,
    { details: { name } },
  );
}

/**
 * Returns `days` if it is a valid validity period. Throws `invalid_argument`
 * otherwise.
 */
export function checkDays(days: number): number {
  if (Number.isInteger(days) && days >= 1 && days <= VALIDITY_DAYS_MAX) {
    return days;
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot make a certificate valid for ${days} days: the number must be from 1 to ${VALIDITY_DAYS_MAX}`,
  );
}

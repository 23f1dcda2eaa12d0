/**
 * Matches a host against the names and IP addresses in a certificate. The runtime
 * checks only DNS names.
 */
import { Buffer } from "node:buffer";
import { isIP } from "node:net";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import { readHosts } from "../../certs/certificate_identity.ts";

/** The code of node:tls for a certificate that is not valid for the host. */
export const HOST_MISMATCH_CODE = "ERR_TLS_CERT_ALTNAME_INVALID";

/**
 * Checks that a certificate is valid for `host` (RFC 9525 section 6), and
 * returns an error if it is not. The names are parsed from the DER bytes,
 * because in the runtime's text form a name with a comma looks like two names.
 */
export function checkCertificateHost(
  host: string,
  { subject, raw }: Pick<PeerCertificate, "subject" | "raw">,
): Error | undefined {
  if (namesHost(host, { subject, raw })) return undefined;
  const hosts = certificateHosts(raw);
  const others = hosts.length === 0 ? "" : `, only ${hosts.join(", ")}`;
  const error = new Error(
    hosts.includes(host)
      ? `the server's certificate does not name ${host} as an IP address, only as a DNS name`
      : `the server's certificate does not name ${host}${others}`,
  );
  return Object.assign(error, { code: HOST_MISMATCH_CODE });
}

function namesHost(
  host: string,
  { subject, raw }: Pick<PeerCertificate, "subject" | "raw">,
): boolean {
  const { names, addresses } = readHosts(raw);
  if (isIP(host) !== 0) {
    const wanted = parseAddress(host);
    return addresses.some((address) => wanted.equals(address));
  }
  const validNames = names.filter((name) => HOST_NAME.test(name));
  // The common name counts only if there are no DNS names.
  return checkServerIdentity(host, {
    subject: names.length === 0 ? subject : {},
    subjectaltname: validNames.map((name) => `DNS:${name}`).join(", "),
  } as PeerCertificate) === undefined;
}

/**
 * Returns the DNS names and then the IP addresses of a DER-encoded certificate.
 */
export function certificateHosts(raw: Uint8Array): string[] {
  const { names, addresses } = readHosts(raw);
  return [...names, ...addresses.map(formatAddress)];
}

/** A DNS name, which may contain a wildcard. */
const HOST_NAME = /^[\w.*-]+$/;

function formatAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join(".");
  const { buffer, byteOffset, length } = bytes;
  return Buffer.from(buffer, byteOffset, length).toString("hex")
    .replace(/.{4}(?!$)/g, "$&:");
}

/** Returns the 4 or 16 bytes of a valid IP address. */
export function parseAddress(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split(".").map(Number));
  // A URL spells all groups in hex. It cannot contain a zone, such as "%eth0".
  const { hostname } = new URL(`http://[${address.split("%")[0]}]`);
  const [head = "", tail = ""] = hostname.slice(1, -1).split("::").map((part) =>
    part.split(":").map((group) => group.padStart(4, "0")).join("")
  );
  return Buffer.from(head.padEnd(32 - tail.length, "0") + tail, "hex");
}

/**
 * Parses and formats network addresses such as "127.0.0.1:8400",
 * "log.example.net:8400" and "[::1]:8400". Host names are not resolved.
 */
import { ProglogError } from "./errors.ts";

/** A host and a port. */
export interface Endpoint {
  /** A host name or an IP address, without brackets. */
  readonly host: string;
  /** The port, from 0 to 65535. Port 0 lets the operating system choose one. */
  readonly port: number;
}

const ENDPOINT_PATTERN =
  /^(?:\[([\da-fA-F:.]+(?:%[\w.-]+)?)\]|([^\s\0:/[\]]+)):(\d{1,5})$/;

/** Formats an endpoint as `host:port`, with brackets around an IPv6 address. */
export function formatEndpoint({ host, port }: Endpoint): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Parses `host:port`. Returns undefined if `text` is malformed. */
export function parseEndpoint(text: string): Endpoint | undefined {
  const match = ENDPOINT_PATTERN.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  return host === undefined || port > 65_535 ? undefined : { host, port };
}

/**
 * Parses `host:port`, or a bare host if `defaultPort` is given.
 *
 * @throws ProglogError `invalid_argument` if `text` is malformed.
 */
export function requireEndpoint(text: string, defaultPort?: number): Endpoint {
  const endpoint = parseEndpoint(text) ??
    (defaultPort === undefined
      ? undefined
      : parseEndpoint(`${text}:${defaultPort}`));
  if (endpoint !== undefined) return endpoint;
  throw new ProglogError(
    "invalid_argument",
    `Invalid address "${text}": expected host:port`,
  );
}

/** Reports whether `text` is a valid address with a non-zero port. */
export function isDialable(text: string): boolean {
  const endpoint = parseEndpoint(text);
  return endpoint !== undefined && endpoint.port > 0;
}

/**
 * Returns the key by which addresses are grouped: an IPv4 address, or the /64
 * prefix of an IPv6 address, since one site controls all of it.
 */
export function toNetworkKey(address: string): string {
  const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(address)?.[1];
  if (mapped !== undefined) return mapped;
  if (!address.includes(":")) return address;
  const [head = "", tail] = address.split("::");
  const groups = head === "" ? [] : head.split(":");
  if (tail !== undefined) {
    const tailGroupCount = tail === "" ? 0 : tail.split(":").length;
    while (groups.length < 8 - tailGroupCount) groups.push("0");
  }
  return groups.slice(0, 4).join(":");
}

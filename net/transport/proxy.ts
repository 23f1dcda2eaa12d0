/** Selects the HTTP proxy for a server, by the conventions of HTTPS_PROXY and NO_PROXY. */
import { Buffer } from "node:buffer";
import { BlockList, isIPv4 } from "node:net";
import { unescape } from "node:querystring";
import type { Endpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import { parseAddress } from "./certificate_hosts.ts";

/** An HTTP proxy. */
export interface Proxy extends Endpoint {
  /** Whether the connection to the proxy itself uses TLS. */
  readonly isSecure: boolean;
  /** The value of the Proxy-Authorization header, if the URL has a user. */
  readonly authorization: string | undefined;
  /** The entries of NO_PROXY, which name the servers that are reached directly. */
  readonly exceptions: readonly string[];
}

/** The variables that configure a proxy. */
export interface ProxyVariables {
  /** The name of the variable that holds `url`, for error messages. */
  readonly name: string;
  readonly url: string | undefined;
  /** The value of NO_PROXY. */
  readonly exceptions: string | undefined;
}

/**
 * Returns the configured proxy, or undefined without a URL. Throws `invalid_argument`
 * for an invalid URL, without quoting it: it may contain a password.
 */
export function parseProxy(variables: ProxyVariables): Proxy | undefined {
  const { name, url: text, exceptions = "" } = variables;
  if (text === undefined) return undefined;
  // By convention, a proxy without a scheme uses HTTP.
  const url = URL.parse(text.includes("://") ? text : `http://${text}`);
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new ProglogError(
      "invalid_argument",
      `${name} is not an http:// or https:// URL`,
    );
  }
  const isSecure = url.protocol === "https:";
  const login = unescape(`${url.username}:${url.password}`);
  return {
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || (isSecure ? 443 : 80)),
    isSecure,
    authorization: url.username === ""
      ? undefined
      : `Basic ${Buffer.from(login).toString("base64")}`,
    exceptions: exceptions.toLowerCase().split(",")
      .map((entry) => entry.trim()).filter((entry) => entry !== ""),
  };
}

/** Reports whether connections to a server go through the proxy. */
export function isProxied({ exceptions }: Proxy, server: Endpoint): boolean {
  return !exceptions.some((entry) => matchesException(entry, server));
}

/** An exception with a port: "[::1]:9000" or "host:9000". */
const HOST_AND_PORT = /^(\[.*\]|[^:]*):(\d+)$/;

/**
 * Reports whether an entry of NO_PROXY covers a server. An entry is "*", a domain with
 * its subdomains, an IP address, or IPv4 addresses as "A/BITS" or "A-B".
 */
function matchesException(entry: string, server: Endpoint): boolean {
  const [, pattern = entry, port] = HOST_AND_PORT.exec(entry) ?? [];
  if (port !== undefined && Number(port) !== server.port) return false;
  const host = server.host.toLowerCase();
  const domain = pattern.replace(/^\*?\.|^\[|\]$/g, "");
  if (domain === "*" || domain === "") return true;
  if (host === domain || host.endsWith(`.${domain}`)) return true;
  return isIPv4(host) && parseAddressRange(pattern).check(host);
}

/** Parses "A/BITS" or "A-B". Any other text gives an empty list. */
function parseAddressRange(text: string): BlockList {
  const list = new BlockList();
  const [first = "", separator, last = ""] = text.split(/([/-])/);
  if (!isIPv4(first)) return list;
  if (separator === "/" && /^([12]?\d|3[012])$/.test(last)) {
    list.addSubnet(first, Number(last));
  } else if (separator === "-" && isIPv4(last)) {
    const isOrdered = parseAddress(first).compare(parseAddress(last)) <= 0;
    if (isOrdered) list.addRange(first, last);
  }
  return list;
}

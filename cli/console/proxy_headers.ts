/** Reads what the proxies in front of a console report about a visitor. */
import { isIP } from "node:net";
import { parseEndpoint } from "../../core/address.ts";
import { getHeader } from "../../net/protocol/http/response.ts";
import type { HttpHead } from "../../net/protocol/http/types.ts";

/** The proxies that end TLS for a console. */
export interface ProxyChain {
  /** The address that browsers open. Its path ends in a slash. */
  readonly url: URL;
  /** The number of items that the proxies append to `X-Forwarded-For`. */
  readonly hopCount: number;
}

/** The IP address of a visitor, and how it is known. */
export interface VisitorAddress {
  readonly host: string;
  /** The origin of `host`, as a phrase for messages. Empty without a proxy. */
  readonly source: string;
}

/**
 * Returns the visitor's address. Behind proxies it is the first item that they have
 * appended to `X-Forwarded-For`, because the visitor can forge the items before it.
 */
export function findVisitorAddress(
  { headers, peer }: HttpHead,
  proxies: ProxyChain | undefined,
): VisitorAddress {
  const peerHost = removePort(peer.address);
  if (proxies === undefined) return { host: peerHost, source: "" };
  const { hopCount } = proxies;
  const item = headers.filter(([name]) => name === "x-forwarded-for")
    .flatMap(([, value]) => value.split(",")).at(-hopCount);
  const host = removePort(item?.trim() ?? "");
  const place = `at position ${hopCount} from its end (--proxy-hops)`;
  return isIP(host) ? { host, source: `X-Forwarded-For has it ${place}` } : {
    host: peerHost,
    source: `X-Forwarded-For has no address ${place}`,
  };
}

/**
 * Reports whether the visitor's browser has connected without TLS. An inner proxy may
 * overwrite `X-Forwarded-Proto` with the protocol of its own hop, so the browser's word
 * counts for more: it sends `Sec-Fetch-Site` only over TLS.
 */
export function lacksTls(head: HttpHead): boolean {
  return /^http\b/i.test(getHeader(head, "x-forwarded-proto") ?? "") &&
    getHeader(head, "sec-fetch-site") === undefined;
}

function removePort(address: string): string {
  if (isIP(address)) return address;
  return parseEndpoint(address)?.host ?? address.replace(/^\[(.*)\]$/, "$1");
}

/**
 * Authenticates requests to the console. The console acts with the user's
 * certificate, so it must reject other programs and other web pages.
 *
 * A browser exchanges the token in the login link for a session cookie. The
 * link works only once, except on a read-only console, which several people may
 * share.
 */
import { formatEndpoint } from "../../core/address.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { createToken, isSameToken } from "../../net/auth/tokens.ts";
import { headerOf } from "../../net/protocol/http/answer.ts";
import type { HttpHead } from "../../net/protocol/http/types.ts";

/** The result of authenticating a request. */
export type Entry =
  | { readonly kind: "inside" }
  /** The request has a valid login token. The response must set this cookie. */
  | { readonly kind: "enters"; readonly cookie: string }
  | { readonly kind: "refused"; readonly reason: string };

/** The address and mode of the console. */
export interface Place {
  readonly host: string;
  readonly port: number;
  readonly isReadOnly: boolean;
}

/** Checks the host, origin, login token and session cookie of each request. */
export class Entrance {
  /** The token in the login link. */
  readonly token = createToken();
  readonly #session = createToken();
  readonly #isReadOnly: boolean;
  /**
   * The accepted Host values. It is undefined on a non-loopback address, where
   * clients may use any name for this machine.
   */
  readonly #hosts: readonly string[] | undefined;
  /**
   * The cookie name. It includes the port, because browsers share cookies
   * between the ports of a host.
   */
  readonly #cookie: string;
  #isLinkUsed = false;

  constructor({ host, port, isReadOnly }: Place) {
    this.#isReadOnly = isReadOnly;
    this.#cookie = `proglog-console-${port}`;
    if (isLoopback(host)) {
      this.#hosts = ["127.0.0.1", "localhost", host]
        .map((host) => formatEndpoint({ host, port }));
    }
  }

  /**
   * Authenticates a request. A valid login token is consumed unless the console
   * is read-only.
   */
  check(head: HttpHead): Entry {
    const host = headerOf(head, ":authority") ?? "";
    // Prevent DNS rebinding, in which an attacker's domain resolves to this
    // machine.
    if (this.#hosts !== undefined && !this.#hosts.includes(host)) {
      return refused("the Host header is not allowed");
    }
    const origin = headerOf(head, "origin");
    if (origin !== undefined && !isOriginOf(origin, host)) {
      return refused("cross-origin requests are not allowed");
    }
    const link = new URLSearchParams(head.query).get("token");
    if (link !== null) return this.#enter(link);
    const session = cookieIn(headerOf(head, "cookie") ?? "", this.#cookie);
    return isSameToken(session, this.#session)
      ? { kind: "inside" }
      : refused("open the link that `proglog console` printed last");
  }

  #enter(link: string): Entry {
    if (!isSameToken(link, this.token)) {
      return refused("the link is incomplete or belongs to another console");
    }
    if (this.#isLinkUsed && !this.#isReadOnly) {
      return refused(
        "the link has already been used: start `proglog console` again",
      );
    }
    this.#isLinkUsed = true;
    return {
      kind: "enters",
      cookie:
        `${this.#cookie}=${this.#session}; HttpOnly; SameSite=Strict; Path=/`,
    };
  }
}

/**
 * Reports whether an origin matches the host. HTTPS is accepted because a proxy
 * may terminate TLS.
 */
function isOriginOf(origin: string, host: string): boolean {
  return origin === `http://${host}` || origin === `https://${host}`;
}

function cookieIn(header: string, cookie: string): string {
  const pairs = header.split(";").map((pair) => pair.trim().split("="));
  return pairs.find(([name]) => name === cookie)?.[1] ?? "";
}

function refused(reason: string): Entry {
  return { kind: "refused", reason };
}

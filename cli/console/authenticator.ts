/**
 * Authenticates requests to a console without logins. That console acts with the
 * user's certificate, so it must reject other programs and other web pages.
 *
 * A browser exchanges the token in the login link for a session cookie. The
 * link works only once, except on a read-only console, which several people may
 * share.
 */
import { formatEndpoint } from "../../core/address.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { createToken, isSameToken } from "../../net/auth/tokens.ts";
import { getHeader } from "../../net/protocol/http/response.ts";
import type { HttpHead } from "../../net/protocol/http/types.ts";
import { findCookie, isSameOrigin } from "./http.ts";

/** The result of authenticating a request. */
export type AuthResult =
  | { readonly kind: "authenticated" }
  /** The request has a valid login token. The response must set this cookie. */
  | { readonly kind: "login"; readonly cookie: string }
  | { readonly kind: "rejected"; readonly reason: string };

/** The address and mode of the console. */
export interface AuthenticatorOptions {
  readonly host: string;
  readonly port: number;
  readonly isReadOnly: boolean;
}

/** Checks the host, origin, login token and session cookie of each request. */
export class Authenticator {
  /**
   * The token in the login link. It is distinct from the token in the session
   * cookie.
   */
  readonly token = createToken();
  readonly #sessionToken = createToken();
  readonly #isReadOnly: boolean;
  /**
   * The accepted values of the Host header, or undefined on a non-loopback
   * address, where clients may use any name for this machine.
   */
  readonly #allowedHosts: readonly string[] | undefined;
  /**
   * The cookie name. It includes the port, because browsers share cookies
   * between the ports of a host.
   */
  readonly #cookieName: string;
  #isLinkUsed = false;

  constructor({ host, port, isReadOnly }: AuthenticatorOptions) {
    this.#isReadOnly = isReadOnly;
    this.#cookieName = `proglog-console-${port}`;
    if (isLoopback(host)) {
      this.#allowedHosts = ["127.0.0.1", "localhost", host]
        .map((host) => formatEndpoint({ host, port }));
    }
  }

  /**
   * Authenticates a request. A valid login token is consumed unless the console
   * is read-only.
   */
  check(head: HttpHead): AuthResult {
    const host = getHeader(head, ":authority") ?? "";
    // Prevent DNS rebinding, in which an attacker's domain resolves to this
    // machine.
    if (
      this.#allowedHosts !== undefined && !this.#allowedHosts.includes(host)
    ) {
      return rejectedResult("the Host header is not allowed");
    }
    const origin = getHeader(head, "origin");
    if (origin !== undefined && !isSameOrigin(origin, host)) {
      return rejectedResult("cross-origin requests are not allowed");
    }
    const loginToken = new URLSearchParams(head.query).get("token");
    if (loginToken !== null) return this.#logIn(loginToken);
    const session = findCookie(head, this.#cookieName);
    return isSameToken(session, this.#sessionToken)
      ? { kind: "authenticated" }
      : rejectedResult("open the link that `proglog console` printed last");
  }

  #logIn(loginToken: string): AuthResult {
    if (!isSameToken(loginToken, this.token)) {
      return rejectedResult(
        "the link is incomplete or belongs to another console",
      );
    }
    if (this.#isLinkUsed && !this.#isReadOnly) {
      return rejectedResult(
        "the link has already been used: start `proglog console` again",
      );
    }
    this.#isLinkUsed = true;
    return {
      kind: "login",
      cookie:
        `${this.#cookieName}=${this.#sessionToken}; HttpOnly; SameSite=Strict; Path=/`,
    };
  }
}

function rejectedResult(reason: string): AuthResult {
  return { kind: "rejected", reason };
}

/**
 * Admits a browser that opens the link. The page acts with the user's certificate,
 * so no other program and no other page may speak to it. The link is good once; a
 * read-only one is good until the console ends, because several people may use it.
 */
import { formatEndpoint } from "../../core/address.ts";
import { isLoopback } from "../../net/auth/loopback.ts";
import { createToken, isSameToken } from "../../net/auth/tokens.ts";
import { headerOf } from "../../net/protocol/http/answer.ts";
import type { HttpHead } from "../../net/protocol/http/types.ts";

export type Entry =
  | { readonly kind: "inside" }
  /** The link: answered with a cookie. */
  | { readonly kind: "enters"; readonly cookie: string }
  | { readonly kind: "refused"; readonly reason: string };

export interface Place {
  readonly host: string;
  readonly port: number;
  readonly isReadOnly: boolean;
}

export class Entrance {
  /** Of the link. */
  readonly token = createToken();
  readonly #session = createToken();
  readonly #isReadOnly: boolean;
  /** Undefined: other machines have their own names for this one. */
  readonly #hosts: readonly string[] | undefined;
  /** Browsers know no ports of cookies: two consoles must not take each other's. */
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

  check(head: HttpHead): Entry {
    const host = headerOf(head, ":authority") ?? "";
    // A foreign page can have a name that leads to this machine.
    if (this.#hosts !== undefined && !this.#hosts.includes(host)) {
      return refused("the request names another host");
    }
    const origin = headerOf(head, "origin");
    if (origin !== undefined && !isOriginOf(origin, host)) {
      return refused("the request comes from another page");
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
      return refused("the link is incomplete, or of another console");
    }
    if (this.#isLinkUsed && !this.#isReadOnly) {
      return refused("the link was used before: start `proglog console` again");
    }
    this.#isLinkUsed = true;
    return {
      kind: "enters",
      cookie:
        `${this.#cookie}=${this.#session}; HttpOnly; SameSite=Strict; Path=/`,
    };
  }
}

/** A proxy may speak TLS to the browser. */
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

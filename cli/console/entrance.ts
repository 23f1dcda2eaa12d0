/**
 * The entrance of a console decides who may visit it, and with whose rights a call runs.
 * This file has the two entrances whose visitors share one identity.
 */
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { getHostName } from "../../net/os/process.ts";
import { getHeader, textRoute } from "../../net/protocol/http/response.ts";
import type { HttpHead, HttpRoute } from "../../net/protocol/http/types.ts";
import type { ClientOptions } from "../options/options.ts";
import { Authenticator } from "./authenticator.ts";
import { ClientPool } from "./client_pool.ts";
import { isCrossOriginFetch, isSameOrigin } from "./http.ts";

/** Admits the requests of a console. */
export interface Entrance {
  /** The address to open in a browser. */
  readonly url: string;
  /** Returns a rejection or one of the entrance's own routes, or undefined to admit a request. */
  route(head: HttpHead): HttpRoute | undefined;
  /** Returns the session of a request's visitor, or an empty string if there is none. */
  findSession(head: HttpHead): string;
  /**
   * Runs `use` with the clients of a session. Rejects with `unauthenticated` if the
   * visitor must log in.
   */
  useClients<T>(
    session: string,
    use: (clients: ClientPool) => Promise<T>,
  ): Promise<T>;
  close(): Promise<void>;
}

/** The settings that every entrance needs. */
export interface EntranceOptions extends Endpoint {
  readonly connection: ClientOptions;
  readonly isReadOnly: boolean;
}

/** Returns an entrance whose link gives a browser the credential of the console. */
export function createLinkEntrance(options: EntranceOptions): Entrance {
  const authenticator = new Authenticator(options);
  const address = formatBrowserAddress(options);
  return {
    ...shareClients(options.connection),
    url: `http://${address}/?token=${authenticator.token}`,
    route(head) {
      const auth = authenticator.check(head);
      if (auth.kind === "authenticated") return undefined;
      if (auth.kind === "rejected") return rejectionRoute(auth.reason);
      return textRoute(303, "See /", [
        ["location", "/"],
        ["set-cookie", auth.cookie],
      ]);
    },
  };
}

/**
 * Returns an entrance that gives everyone the rights of the anonymous subject. It accepts
 * only host names that no other site can own, and `hosts`, to prevent DNS rebinding.
 */
export function createAnonymousEntrance(
  options: EntranceOptions,
  hosts: readonly string[],
): Entrance {
  const allowedNames = new Set(hosts.map((host) => host.toLowerCase()));
  return {
    ...shareClients({ ...options.connection, isAnonymous: true }),
    url: `http://${formatBrowserAddress(options)}/`,
    route(head) {
      const host = getHeader(head, ":authority") ?? "";
      const name = host.toLowerCase().replace(/:\d+$|[[\]]/g, "");
      if (name.includes(".") && !isIP(name) && !allowedNames.has(name)) {
        return rejectionRoute(
          "without logins, it must be opened by IP address, as localhost, by a name without a dot, or by the host of an advertised Kafka listener",
        );
      }
      const origin = getHeader(head, "origin");
      const isForeign = origin !== undefined && !isSameOrigin(origin, host);
      return isForeign || isCrossOriginFetch(head)
        ? rejectionRoute("cross-origin requests are not allowed")
        : undefined;
    },
  };
}

/** Returns the route of a request that an entrance does not admit. */
export function rejectionRoute(reason: string): HttpRoute {
  return textRoute(403, `Cannot open the console: ${reason}`);
}

/**
 * Returns the address for a link. A browser cannot connect to a wildcard address, so
 * the host name is used in its place, or else a name that the certificate has.
 */
export function formatBrowserAddress(
  { host, port }: Endpoint,
  certificate?: X509Certificate,
): string {
  if (host !== "0.0.0.0" && host !== "::") {
    return formatEndpoint({ host, port });
  }
  const hostName = getHostName();
  const [, certified = hostName] =
    /DNS:([\w.-]+)/.exec(certificate?.subjectAltName ?? "") ?? [];
  return formatEndpoint({
    host: certificate?.checkHost(hostName) ? hostName : certified,
    port,
  });
}

function shareClients(
  connection: ClientOptions,
): Pick<Entrance, "findSession" | "useClients" | "close"> {
  const clients = new ClientPool(connection);
  return {
    findSession: () => "",
    useClients: (_, use) => use(clients),
    close: () => clients.close(),
  };
}

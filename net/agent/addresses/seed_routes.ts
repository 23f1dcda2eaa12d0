/**
 * Resolves seeds (the addresses of the nodes to join), and finds the local
 * address from which each one is reached.
 */
import type { Endpoint } from "../../../core/address.ts";
import { isLoopback } from "../../auth/loopback.ts";
import { resolveSeed } from "../../gossip/join.ts";
import type { Resolver } from "../../gossip/types.ts";

/** The machine's view of the network. */
export interface Network {
  readonly resolver: Resolver;
  /** Returns the source address of the route to an IP address, if there is a route. */
  sourceAddress(destination: string): string | undefined;
  /** Reports whether an endpoint accepts a TCP connection. */
  acceptsConnection(endpoint: Endpoint): Promise<boolean>;
}

/** The route to one address of a seed. */
export interface SeedRoute {
  /** The seed as the user configured it. */
  readonly seed: string;
  readonly destination: Endpoint;
  /** The local IP address from which `destination` is reached. */
  readonly source: string;
}

/** The result of resolving a list of seeds. */
export interface SeedRoutes {
  /** The usable routes, in the order of the seeds. */
  readonly routes: readonly SeedRoute[];
  /** One message for each seed without a route. */
  readonly failures: readonly string[];
}

/**
 * Matches link-local IPv6 addresses. Gossip carries no zone ID, so other nodes
 * could not use them.
 */
const LINK_LOCAL_IPV6 = /^fe[89ab][\da-f]:/i;

/** Resolves all seeds once. `defaultPort` applies to a seed without a port. */
export async function findRoutes(
  seeds: readonly string[],
  { network, defaultPort }: {
    readonly network: Network;
    readonly defaultPort: number;
  },
): Promise<SeedRoutes> {
  const failures: string[] = [];
  const routes = await Promise.all(seeds.map(async (seed) => {
    try {
      const endpoints = await resolveSeed(seed, { ...network, defaultPort });
      const usableRoutes = endpoints.flatMap((destination) => {
        const source = isLoopback(destination.host)
          ? destination.host
          : network.sourceAddress(destination.host);
        const isUsable = source !== undefined && !LINK_LOCAL_IPV6.test(source);
        return isUsable ? [{ seed, destination, source }] : [];
      });
      if (usableRoutes.length === 0) failures.push(`${seed}: no usable route`);
      return usableRoutes;
    } catch (error) {
      failures.push(
        `${seed}: ${error instanceof Error ? error.message : error}`,
      );
      return [];
    }
  }));
  return { routes: routes.flat(), failures };
}

/** Reports whether a route leads to another machine. */
export function isRemote({ destination, source }: SeedRoute): boolean {
  return destination.host !== source;
}

/**
 * Chooses among routes that do not use loopback. If they have different source
 * addresses, it prefers a seed that is up, then another machine, then IPv4.
 */
export async function chooseBestRoute(
  candidates: readonly SeedRoute[],
  network: Network,
): Promise<SeedRoute | undefined> {
  const rank = (route: SeedRoute) =>
    (isRemote(route) ? 0 : 2) + (route.source.includes(":") ? 1 : 0);
  const routes = candidates.filter(({ source }) => !isLoopback(source))
    .toSorted((left, right) => rank(left) - rank(right));
  if (new Set(routes.map(({ source }) => source)).size <= 1) return routes[0];
  const isUp = await Promise.all(
    routes.map(({ destination }) => network.acceptsConnection(destination)),
  );
  return routes.find((_, index) => isUp[index]) ?? routes[0];
}

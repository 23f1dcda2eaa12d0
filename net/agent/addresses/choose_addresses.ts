/**
 * Chooses the addresses of an agent before it starts. The default is loopback,
 * which other machines cannot reach. If TLS is enabled and the seeds (the nodes
 * to join) or former peers are on other machines, the agent instead binds the
 * local address that routes to them.
 */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import {
  type Endpoint,
  formatEndpoint,
  parseEndpoint,
} from "../../../core/address.ts";
import { type Backoff, backoffMs } from "../../../core/timing/backoff.ts";
import { ProglogError } from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";
import { readCertificateFiles } from "../../auth/certificate_files.ts";
import { isLoopback } from "../../auth/loopback.ts";
import { resolveSeed } from "../../gossip/join.ts";
import type { Resolver } from "../../gossip/types.ts";
import {
  certificateHosts,
  checkCertificateHost,
} from "../../transport/certificate_hosts.ts";
import type { AgentOptions } from "../agent_config.ts";
import { KnownPeers } from "../cluster/known_peers.ts";
import type { Host } from "../host.ts";

const BACKOFF: Backoff = {
  initialMs: 1_000,
  maxMs: 10_000,
  jitterFraction: 0.25,
};

/** The dependencies of `chooseAddresses`. */
export interface AddressContext {
  readonly host: Host;
  readonly network: Network;
  /** Whether the gossip (`bind`) and RPC addresses use their default host. */
  readonly isDefault: { readonly bind: boolean; readonly rpc: boolean };
}

/**
 * Returns the options with their final addresses. Waits up to the join timeout
 * for a route to a seed. Throws `invalid_argument` if the seeds could never
 * reach the agent.
 */
export async function chooseAddresses(
  options: AgentOptions,
  context: AddressContext,
): Promise<AgentOptions> {
  const shouldChooseAddress = context.isDefault.bind &&
    options.security.kind === "tls";
  const routedOptions = shouldChooseAddress
    ? await withRoutedAddress(options, context)
    : options;
  await rejectLoopbackForRemoteSeeds(routedOptions, context.network);
  return await withCertificateHostName(routedOptions, context);
}

async function withRoutedAddress(
  options: AgentOptions,
  context: AddressContext,
): Promise<AgentOptions> {
  const route = await waitForRoute(options, context);
  if (route === undefined) return options;
  const { source: host, seed } = route;
  context.host.logger.info("chose the address that routes to a seed", {
    host,
    seed,
  });
  return {
    ...options,
    bindAddress: { ...options.bindAddress, host },
    rpcAddress: context.isDefault.rpc
      ? { ...options.rpcAddress, host }
      : options.rpcAddress,
  };
}

/**
 * Waits until a seed has a route and returns the best one. Returns undefined if
 * the agent should stay on loopback.
 */
async function waitForRoute(
  { joinSeeds, joinTimeoutMs = Infinity, bindAddress, dataDirectory }:
    AgentOptions,
  { host, network }: AddressContext,
): Promise<SeedRoute | undefined> {
  const peers = new KnownPeers(host, dataDirectory).addresses;
  const seeds = [...new Set([...joinSeeds, ...peers])];
  // Only an explicit loopback address shows that the cluster is on this machine. A name
  // may be this machine's own, which many systems resolve to 127.0.1.1.
  const isLocalCluster = seeds.some((seed) =>
    isLoopback(parseEndpoint(seed)?.host ?? "")
  );
  const deadlineMs = host.clock.monotonicMs() + joinTimeoutMs;
  for (let attempt = 0;; attempt++) {
    const { routes, failures } = await findRoutes(seeds, {
      network,
      defaultPort: bindAddress.port,
    });
    const route = await chooseBestRoute(routes, network);
    if (route !== undefined || failures.length === 0 || isLocalCluster) {
      return route;
    }
    const reason = failures.join("; ");
    const remainingMs = deadlineMs - host.clock.monotonicMs();
    if (remainingMs <= 0) {
      throw new ProglogError(
        "unavailable",
        `Cannot join: no seed had a route in ${joinTimeoutMs} ms (${reason})`,
        { details: { kind: "join_route" } },
      );
    }
    host.logger.warn(
      "waiting for a route to a seed; --bind-addr starts the agent without one",
      { reason },
    );
    const delayMs = Math.min(
      remainingMs,
      backoffMs(attempt, host.random, BACKOFF),
    );
    await sleep(host.scheduler, delayMs);
  }
}

/** Throws if the agent would advertise loopback although all seeds are on other machines. */
async function rejectLoopbackForRemoteSeeds(
  options: AgentOptions,
  network: Network,
): Promise<void> {
  const { joinSeeds, bindAddress, rpcAddress, security } = options;
  if (joinSeeds.length === 0) return;
  const advertised = [
    options.advertiseAddress ?? bindAddress,
    options.advertiseRpcAddress ?? rpcAddress,
  ];
  const addresses = await Promise.all(
    advertised.map(({ host }) => tryResolve(host, network)),
  );
  const loopbackIndex = addresses.findIndex(([first = ""]) =>
    isLoopback(first)
  );
  if (loopbackIndex < 0) return;
  const { routes } = await findRoutes(joinSeeds, {
    network,
    defaultPort: bindAddress.port,
  });
  const [route] = routes;
  if (route === undefined || !routes.every(isRemote)) return;
  const { seed, destination, source } = route;
  const messagePrefix = `Cannot join ${seed}, which is on another machine`;
  if (security.kind === "insecure") {
    throw new ProglogError(
      "invalid_argument",
      `${messagePrefix}: --insecure is for one machine only. On ${destination.host}, run \`proglog certs init\`, restart the agent without --insecure, and run \`proglog invite node ${source}\``,
      { details: { kind: "join_insecure" } },
    );
  }
  const [advertiseOption, advertiseFlag, bindFlag] = loopbackIndex === 0
    ? [options.advertiseAddress, "--advertise-addr", "--bind-addr"] as const
    : [
      options.advertiseRpcAddress,
      "--advertise-rpc-addr",
      "--rpc-addr",
    ] as const;
  const flag = advertiseOption === undefined ? bindFlag : advertiseFlag;
  const { host, port } = advertised[loopbackIndex]!;
  throw new ProglogError(
    "invalid_argument",
    `${messagePrefix}: ${host} is a loopback address, which that machine cannot reach. Use ${flag} ${
      formatEndpoint({ host: source, port })
    }`,
  );
}

/**
 * Returns options that advertise a host name from the server certificate, if
 * the certificate lacks the agent's IP address and the name resolves to that
 * address. Peers verify the certificate against the advertised host.
 */
async function withCertificateHostName(
  options: AgentOptions,
  { host, network }: AddressContext,
): Promise<AgentOptions> {
  const { security, rpcAddress, advertiseRpcAddress } = options;
  const address = rpcAddress.host;
  if (security.kind !== "tls" || advertiseRpcAddress !== undefined) {
    return options;
  }
  if (isIP(address) === 0 || isLoopback(address)) return options;
  const certificate = new X509Certificate(
    readCertificateFiles(security.server).cert,
  );
  const { raw } = certificate;
  const { subject } = certificate.toLegacyObject();
  if (checkCertificateHost(address, { subject, raw }) === undefined) {
    return options;
  }
  const names = certificateHosts(raw).filter((name) =>
    isIP(name) === 0 && !name.startsWith("*")
  );
  const resolved = await Promise.all(
    names.map((name) => tryResolve(name, network)),
  );
  // A name that resolves to several machines, such as that of a load balancer,
  // does not identify this machine.
  const resolvesOnlyToThisHost = (addresses: readonly string[]) =>
    addresses.includes(address) &&
    addresses.every((other) =>
      other === address || isIP(other) !== isIP(address)
    );
  const name = names.find((_, index) =>
    resolvesOnlyToThisHost(resolved[index]!)
  );
  if (name === undefined) return options;
  host.logger.info("advertising a name from the certificate", {
    name,
    address,
  });
  return { ...options, advertiseRpcAddress: { ...rpcAddress, host: name } };
}

/** Resolves a name. Returns an empty list if the lookup fails. */
function tryResolve(
  name: string,
  network: Network,
): Promise<readonly string[]> {
  return network.resolver.addresses(name).catch(() => []);
}

/** The machine's view of the network. */
interface Network {
  readonly resolver: Resolver;
  /** Returns the source address of the route to an IP address, if there is a route. */
  sourceAddress(destination: string): string | undefined;
  /** Reports whether an endpoint accepts a TCP connection. */
  acceptsConnection(endpoint: Endpoint): Promise<boolean>;
}

/** The route to one address of a seed. */
interface SeedRoute {
  /** The seed as the user configured it. */
  readonly seed: string;
  readonly destination: Endpoint;
  /** The local IP address from which `destination` is reached. */
  readonly source: string;
}

/** The result of resolving a list of seeds. */
interface SeedRoutes {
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

/**
 * Resolves all seeds once, and finds the local address from which each one is
 * reached. `defaultPort` applies to a seed without a port.
 */
async function findRoutes(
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
function isRemote({ destination, source }: SeedRoute): boolean {
  return destination.host !== source;
}

/**
 * Chooses among routes that do not use loopback. If they have different source
 * addresses, it prefers a seed that is up, then another machine, then IPv4.
 */
async function chooseBestRoute(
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

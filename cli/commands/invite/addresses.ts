/**
 * Chooses the addresses at which an invited machine and the cluster reach each other,
 * and the restarts that move agents from loopback to those addresses.
 */
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { checkHosts } from "../../../certs/validation.ts";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import { formatIp, parseIp } from "../../../core/swim/wire/ip.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import { dnsResolver } from "../../../net/gossip/dns_resolver.ts";
import { getHostName } from "../../../net/os/process.ts";
import { findSourceAddress } from "../../../net/os/routes.ts";
import { printNotice } from "../../terminal/output.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { UnsavedSettings } from "./node_settings.ts";
import { RESTART_SERVICE, SERVICE_PATHS } from "./service.ts";
import { inviteError, type Survey, type SurveyedNode } from "./survey.ts";

/** Matches wildcard and link-local addresses, which a node cannot advertise. */
const UNUSABLE_ADDRESS = /^(0\.0\.0\.0$|::$|fe[89ab][\da-f]:)/i;

/** A command that remains to be run. */
export interface Step {
  readonly machine: string;
  /** A phrase that follows "On MACHINE,". */
  readonly action: string;
  readonly command: string;
}

/**
 * Returns the IP addresses of a machine. Given addresses take precedence over DNS, and
 * resolved IPv4 addresses precede IPv6. Throws if there is none.
 */
export async function resolveMachine(
  hosts: readonly string[],
): Promise<string[]> {
  checkHosts(hosts);
  const literals = hosts.filter((host) => isIP(host) !== 0);
  const found = literals.length > 0 ? literals : await resolveNames(hosts);
  const addresses = found.flatMap((address) => {
    const ip = parseIp(address);
    return (ip && formatIp(ip)) ?? [];
  }).filter((address) => !UNUSABLE_ADDRESS.test(address));
  if (addresses.length === 0) {
    throw inviteError(
      `${
        hosts[0]
      } does not resolve to an address of another machine. Specify the address too, as in \`proglog invite node log2 10.0.0.2\``,
    );
  }
  return [...new Set(addresses)];
}

async function resolveNames(names: readonly string[]): Promise<string[]> {
  const results = await Promise.allSettled(names.map(dnsResolver.addresses));
  return results.flatMap((result) => "value" in result ? result.value : [])
    .filter((address) => !isLoopback(address))
    .sort((left, right) => isIP(left) - isIP(right));
}

/**
 * Returns the address at which the invited machine reaches this one: `via`, the source
 * of the route to one of `destinations`, or else this machine's only address.
 */
function chooseLocalAddress(
  via: string | undefined,
  destinations: readonly string[],
): string {
  const isUsable = (address: string): boolean =>
    !UNUSABLE_ADDRESS.test(address);
  const own = Object.values(networkInterfaces()).flat()
    .flatMap((entry) => entry?.address ?? [])
    .filter((address) => isUsable(address) && !isLoopback(address));
  const choices = own.join(", ") || "none";
  if (via !== undefined) {
    if (findSourceAddress(via) === via && isUsable(via)) return via;
    throw inviteError(
      `--via ${via} is not an address of this machine, which has ${choices}`,
    );
  }
  const routed = destinations.flatMap((host) => findSourceAddress(host) ?? [])
    .find(isUsable);
  if (routed !== undefined) return routed;
  if (destinations.length > 0) {
    throw inviteError(
      `this machine has no route to ${destinations.join(", ")}`,
    );
  }
  const ipv4 = own.filter((address) => isIP(address) === 4);
  const [only, another] = ipv4.length > 0 ? ipv4 : own;
  if (only !== undefined && another === undefined) return only;
  throw inviteError(
    `the agent listens only on loopback. Use --via to choose an address of this machine, which has ${choices}; for a client on this machine, use --via 127.0.0.1`,
  );
}

/**
 * Returns the live nodes with the addresses that they have after the returned steps,
 * and the settings with which this machine's node must start from now on.
 * `destinations` are the addresses of the invited machine, if they are known.
 */
export function planRestarts(
  { nodes, local, connection }: Pick<Survey, "nodes" | "local" | "connection">,
  { via, destinations }: {
    readonly via: string | undefined;
    readonly destinations: readonly string[];
  },
): {
  readonly nodes: SurveyedNode[];
  readonly steps: Step[];
  readonly unsaved: UnsavedSettings | undefined;
} {
  const steps: Step[] = [];
  let unsaved: UnsavedSettings | undefined;
  const moved = nodes.filter(({ isAlive }) => isAlive).map((node) => {
    const routable = [node.gossip, node.rpc].find(({ host }) =>
      !isLoopback(host)
    );
    const host = routable?.host ?? chooseLocalAddress(via, destinations);
    const move = (endpoint: Endpoint): Endpoint =>
      isLoopback(endpoint.host) && !isLoopback(host)
        ? { ...endpoint, host }
        : endpoint;
    const [gossip, rpc] = [move(node.gossip), move(node.rpc)];
    const kafka = node.kafka && move(node.kafka);
    const flags: Record<string, string> = {};
    if (gossip !== node.gossip) flags["bind-addr"] = formatEndpoint(gossip);
    // If both addresses move, the new --bind-addr also sets the RPC host.
    if (routable && rpc !== node.rpc) flags["rpc-addr"] = formatEndpoint(rpc);
    if (kafka && kafka !== node.kafka) {
      const address = formatWildcard(kafka);
      if (!node.hasKafkaList) flags["kafka-addr"] = address;
      else {
        printNotice(
          `in --kafka-addr of ${node.name}, move the ssl listener to ${address}`,
        );
      }
    }
    const isLocal = node.name === local?.name;
    if (isLocal && !isLoopback(host)) {
      unsaved = { ...local, settings: { ...local.settings, ...flags } };
    }
    const machine = routable?.host ?? getHostName();
    const isMoved = Object.keys(flags).length > 0;
    if (isMoved && isLocal && local.configFile === SERVICE_PATHS.configFile) {
      const action = "as root, restart the service, which listens on loopback";
      steps.push({ machine, action, command: RESTART_SERVICE });
    } else if (isMoved || connection === undefined) {
      steps.push({
        machine,
        action: connection === undefined
          ? "start the agent, keeping its other flags"
          : `stop the agent ${node.name}, which listens on loopback, and restart it, keeping its other flags`,
        command: formatCommand("agent", [], flags),
      });
    }
    return { ...node, gossip, rpc, kafka };
  });
  if (via !== undefined && !moved.some(({ rpc }) => rpc.host === via)) {
    throw inviteError(
      "--via has no effect, because the nodes keep their addresses: omit it",
    );
  }
  return { nodes: moved, steps, unsaved };
}

/** Returns the listen address for all interfaces of an endpoint's IP version. */
export function formatWildcard({ host, port }: Endpoint): string {
  return formatEndpoint({ host: isIP(host) === 6 ? "::" : "0.0.0.0", port });
}

/**
 * Chooses the addresses of `proglog agent`, and selects hints for common
 * start-up errors.
 */
import { optionSource } from "../../options/commander.ts";
import { formatEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { chooseAddresses } from "../../../net/agent/addresses/choose_addresses.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { createHost } from "../../../net/agent/host.ts";
import { findSourceAddress } from "../../../net/os/routes.ts";
import { getSystemCode } from "../../../net/os/system_error.ts";
import type { Logger } from "../../../net/telemetry/logger.ts";
import { dnsResolver } from "../../../net/gossip/dns_resolver.ts";
import type { AgentCommand } from "./agent_options.ts";
import { probeAddress } from "../../../net/settings/probe.ts";

/** The offset added to the ports that are suggested for a second agent. */
const PORT_STEP = 10;

/** Returns the options with the addresses that the agent will use on this machine. */
export function resolveAgentAddresses(
  options: AgentOptions,
  { command, logger }: {
    readonly command: AgentCommand;
    readonly logger: Logger;
  },
): Promise<AgentOptions> {
  const rethrow = (cause: unknown) => {
    throw cause;
  };
  return chooseAddresses(options, {
    host: createHost(logger, rethrow),
    network: {
      resolver: dnsResolver,
      sourceAddress: findSourceAddress,
      acceptsConnection: async (endpoint) =>
        await probeAddress(endpoint) === undefined,
    },
    isDefault: {
      bind: optionSource(command, "bindAddr") === "default",
      rpc: command.opts().rpcAddr === undefined,
    },
  }).catch((error) => {
    throw withStartHint(error, options);
  });
}

/**
 * Sets the `kind` detail of a common start-up error. The CLI uses it to select
 * the hint that follows the error message. Other errors are returned unchanged.
 */
export function withStartHint(error: unknown, options: AgentOptions): unknown {
  if (!isProglogError(error)) return error;
  const { code, message, details, cause } = error;
  const withDetails = (extraDetails: Record<string, string>) =>
    new ProglogError(code, message, {
      details: { ...details, ...extraDetails },
      cause,
    });
  const systemCode = details["kind"] === "listen"
    ? findRootCauseCode(error)
    : "";
  // The runtime reports EINVAL for an address that this machine does not have.
  if (/^(EADDRNOTAVAIL|EINVAL)$/.test(systemCode)) {
    return withDetails({ kind: "foreign_address" });
  }
  if (/^(ENOTFOUND|EAI_)/.test(systemCode)) {
    return withDetails({ kind: "listen_name" });
  }
  if (options.joinSeeds.length === 0) return error;
  // A joining node needs its own hint: the usual one, to run `certs init`,
  // would create a CA that the cluster does not trust.
  if (
    code === "not_found" &&
    /^(certificate|gossip_key)$/.test(`${details["kind"]}`)
  ) {
    return withDetails({ kind: "join_certificate" });
  }
  if (code !== "locked" && systemCode !== "EADDRINUSE") return error;
  const { bindAddress: { host, port }, rpcAddress } = options;
  const gossipAddress = formatEndpoint({ host, port: port + PORT_STEP });
  const flags = `--bind-addr ${gossipAddress} --rpc-port ${
    rpcAddress.port + PORT_STEP
  }`;
  return withDetails({ kind: "second_agent", flags });
}

/**
 * Returns the system error code, such as "EADDRINUSE", of the innermost cause.
 */
function findRootCauseCode(error: Error): string {
  return error.cause instanceof Error
    ? findRootCauseCode(error.cause)
    : getSystemCode(error);
}

/** Points a command at the local agents if no address is configured. */
import { formatEndpoint } from "../../core/address.ts";
import { isProglogError } from "../../core/errors.ts";
import { configDirectory } from "../../net/auth/security_files.ts";
import {
  findAgentCertificates,
  findLocalTarget,
  type LocalAgent,
} from "../../net/settings/local_agent.ts";
import type { Environment } from "../../net/settings/sources.ts";
import { optionSource, setOption } from "../options/commander.ts";
import type { ClientCommand } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";

/** The commands that act on the one agent at --addr, and not on its cluster. */
const SINGLE_AGENT_COMMANDS: readonly string[] = [
  "drain",
  "leave",
  "log-level",
];

/**
 * Sets the command's addresses and certificates to those of the local agents.
 * Exits with a usage error if it cannot tell which agents to use.
 */
export async function useLocalAgent(
  command: ClientCommand,
  env: Environment,
): Promise<void> {
  const [defaultAddress] = command.opts().addr;
  if (optionSource(command, "addr") !== "default" || !defaultAddress) return;
  const local = await findLocalTarget(defaultAddress, env, {
    settingName: "--addr",
    scope: SINGLE_AGENT_COMMANDS.includes(command.name()) ? "agent" : "cluster",
  }).catch((error) => {
    if (!isProglogError(error, "invalid_argument")) throw error;
    return command.error(error.message);
  });
  if (local === undefined) return;
  const { agent, addresses } = local;
  if (addresses.some((address) => address !== defaultAddress)) {
    setOption(command, "addr", { value: [...addresses], source: "agent" });
  }
  useCertificates(command, agent, env);
}

/**
 * Sets the command's TLS files to the local agent's client certificate files,
 * unless the user has set any of those options.
 */
function useCertificates(
  command: ClientCommand,
  agent: LocalAgent,
  env: Environment,
): void {
  const keys = ["tlsCertFile", "tlsKeyFile", "tlsCaFile"] as const;
  if (keys.some((key) => optionSource(command, key) !== "default")) return;
  const certificates = findAgentCertificates(agent, command.opts().as, env);
  if (certificates === undefined) return;
  const { files, isComplete, overridesUserCa } = certificates;
  // If files are missing, mark the paths as defaults, so that the usual error
  // about missing certificates is reported later.
  const source = isComplete ? "agent" : "default";
  setOption(command, "tlsCertFile", { value: files.certFile, source });
  setOption(command, "tlsKeyFile", { value: files.keyFile, source });
  setOption(command, "tlsCaFile", { value: files.caFile, source });
  if (!overridesUserCa) return;
  printNotice(
    `using the agent ${agent.name} at ${
      formatEndpoint(agent.address)
    } and the certificates in ${agent.configDirectory}: those in ${
      configDirectory(env)
    } are from a different CA`,
  );
}

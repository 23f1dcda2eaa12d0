/** Points a command at the local agent if no address is configured. */
import { formatEndpoint } from "../../core/address.ts";
import { isProglogError } from "../../core/errors.ts";
import { configDirectory } from "../../net/auth/security_files.ts";
import {
  agentCertificates,
  findLocalAgent,
  type LocalAgent,
} from "../../net/settings/local_agent.ts";
import type { Environment } from "../../net/settings/sources.ts";
import { optionSource, setOption } from "../options/commander.ts";
import type { ClientCommand } from "../options/options.ts";
import { printNotice } from "../terminal/output.ts";

/**
 * Sets the address and the certificates of the local agent. Ends with a usage error
 * if several agents run and none has the default address.
 */
export async function useLocalAgent(
  command: ClientCommand,
  env: Environment,
): Promise<void> {
  const [defaultAddress] = command.opts().addr;
  if (optionSource(command, "addr") !== "default" || !defaultAddress) return;
  const found = await findLocalAgent(defaultAddress, env, "--addr").catch(
    (error) => {
      if (!isProglogError(error, "invalid_argument")) throw error;
      return command.error(error.message);
    },
  );
  if (found === undefined) return;
  const { agent, address } = found;
  if (address !== defaultAddress) {
    setOption(command, "addr", { value: [address], source: "agent" });
  }
  useCertificates(command, agent, env);
}

function useCertificates(
  command: ClientCommand,
  agent: LocalAgent,
  env: Environment,
): void {
  const keys = ["tlsCertFile", "tlsKeyFile", "tlsCaFile"] as const;
  if (keys.some((key) => optionSource(command, key) !== "default")) return;
  const found = agentCertificates(agent, command.opts().as, env);
  if (found === undefined) return;
  const { files, isComplete, overridesOwn } = found;
  // readClientOptions reports what is missing from a directory of default files.
  const source = isComplete ? "agent" : "default";
  setOption(command, "tlsCertFile", { value: files.certFile, source });
  setOption(command, "tlsKeyFile", { value: files.keyFile, source });
  setOption(command, "tlsCaFile", { value: files.caFile, source });
  if (!overridesOwn) return;
  printNotice(
    `using the agent ${agent.name} at ${
      formatEndpoint(agent.address)
    } and the certificates in ${agent.configDirectory}: those in ${
      configDirectory(env)
    } are from a different CA`,
  );
}

/** `proglog agent --join FILE`: installs an invitation before the agent starts. */
import { join, resolve } from "node:path";
import { formatEndpoint, requireEndpoint } from "../../../core/address.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { pathExists } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { readConfigOrEmpty } from "../../../net/settings/config_writer.ts";
import { defaultConfigFile } from "../../../net/settings/sources.ts";
import type { Logger } from "../../../net/telemetry/logger.ts";
import { optionSource, setOption } from "../../options/commander.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { AgentCommand } from "../agent/agent_options.ts";
import { acceptNode, readSavedSeeds } from "./accept_node.ts";
import { acceptError } from "./certificates.ts";
import { isInvitationPath, readInvitation } from "./invitation.ts";

/**
 * Installs the invitation in --join, if there is one, and replaces it with its seeds.
 * Once it is installed, the same command line works without the file.
 */
export async function joinByInvitation(
  command: AgentCommand,
  { dataDirectory, logger }: {
    readonly dataDirectory: string;
    readonly logger: Logger;
  },
): Promise<void> {
  const values = command.opts();
  const given = [...values.join, ...values.startJoinAddrs];
  const [file, another] = given.filter(isInvitationPath);
  if (file === undefined) return;
  if (another !== undefined) command.error("--join takes only one invitation");
  const directory = configDirectory(getEnv);
  const certFile = join(directory, SECURITY_FILES.server.certificate);
  rejectConflicts(command, certFile);
  const configFile = values.configFile ?? defaultConfigFile(getEnv);
  const seeds = given.filter((seed) => seed !== file);
  const isInstalled = pathExists(certFile) &&
    readSavedSeeds(configFile).length > 0;
  if (isInstalled && !pathExists(file)) {
    logger.info("the invitation does not exist: using the saved seeds", {
      file,
    });
  } else {
    const invitation = readInvitation(file);
    if (invitation.kind !== "node") {
      throw acceptError(
        `it is for the client ${invitation.name}. On this machine, run \`${
          formatCommand("invite accept", [file])
        }\``,
      );
    }
    const result = await acceptNode(invitation, {
      configDirectory: directory,
      configFile,
      dataDirectory,
      settings: readOverrides(command),
    });
    seeds.push(...invitation.seeds);
    logger.info("accepted the invitation: delete the file, which is a secret", {
      file,
      certificates: result,
    });
  }
  const value = [...new Set([...seeds, ...readSavedSeeds(configFile)])];
  setOption(command, "join", { value, source: "cli" });
  setOption(command, "startJoinAddrs", { value: [], source: "cli" });
  applySavedSettings(command, configFile);
}

function rejectConflicts(command: AgentCommand, certFile: string): void {
  const values = command.opts();
  const conflicts = {
    "--insecure": values.insecure,
    "--bootstrap": values.bootstrap,
    "--bootstrap-expect 1": values.bootstrapExpect === 1,
    "--server-tls-cert-file":
      resolve(values.serverTlsCertFile) !== resolve(certFile),
  };
  for (const [flag, isSet] of Object.entries(conflicts)) {
    if (isSet) command.error(`${flag} cannot be used with an invitation`);
  }
}

/** Returns the name and addresses that the user has chosen for the node. */
function readOverrides(command: AgentCommand): Record<string, string> {
  const { nodeName, bindAddr, advertiseAddr, kafkaAddr } = command.opts();
  return {
    ...(optionSource(command, "nodeName") !== "default" &&
      { "node-name": nodeName }),
    ...(optionSource(command, "kafkaAddr") !== "default" && {
      "kafka-addr": kafkaAddr === "none"
        ? kafkaAddr
        : formatEndpoint(kafkaAddr),
    }),
    ...(advertiseAddr && { "advertise-addr": formatEndpoint(advertiseAddr) }),
    ...(optionSource(command, "bindAddr") !== "default" &&
      { "bind-addr": formatEndpoint(bindAddr) }),
  };
}

/** Applies the settings that were saved after the command had read its config file. */
function applySavedSettings(command: AgentCommand, configFile: string): void {
  const { values } = readConfigOrEmpty(configFile);
  const source = "config";
  const name = values.get("node-name");
  if (name !== undefined && optionSource(command, "nodeName") === "default") {
    setOption(command, "nodeName", { value: `${name}`, source });
  }
  for (const prefix of ["bind", "kafka"] as const) {
    const key = `${prefix}Addr` as const;
    const text = values.get(`${prefix}-addr`)?.toString();
    if (!text || optionSource(command, key) !== "default") continue;
    setOption(command, key, { value: requireEndpoint(text), source });
  }
}

/**
 * Applies invitations to an agent: `--join FILE` installs one before the agent starts,
 * and an invitation saves the settings that the agent was started with.
 */
import { join, resolve } from "node:path";
import { parseEndpoint, requireEndpoint } from "../../../core/address.ts";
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
import { formatKafkaAddresses } from "../../options/kafka_addresses.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { AgentCommand } from "./agent_options.ts";
import { acceptNode, readSavedSeeds } from "../invite/accept_node.ts";
import { acceptError } from "../invite/certificates.ts";
import { isInvitationPath, readInvitation } from "../invite/invitation.ts";
import { GOSSIP_PORT_DEFAULT } from "../../../net/settings/connection.ts";
import { SERVICE_PATHS } from "../invite/service.ts";
import { NODE_OPTIONS } from "../invite/node_settings.ts";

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
  if (!given.some(isInvitationPath)) return;
  const configFile = values.configFile ?? defaultConfigFile(getEnv);
  const [file, another] = given.filter((seed) =>
    isInvitationPath(seed) && !isHostName(seed, command, configFile)
  );
  const seeds = given.filter((seed) => seed !== file).map((seed) =>
    isInvitationPath(seed) ? `${seed}:${GOSSIP_PORT_DEFAULT}` : seed
  );
  if (file === undefined) return setSeeds(command, seeds);
  if (another !== undefined) command.error("--join takes only one invitation");
  const directory = configDirectory(getEnv);
  const certFile = join(directory, SECURITY_FILES.server.certificate);
  rejectConflicts(command, certFile);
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
      settings: readNodeSettings(command),
    });
    seeds.push(...invitation.seeds);
    logger.info("accepted the invitation: delete the file, which is a secret", {
      file,
      certificates: result,
    });
  }
  setSeeds(command, [...seeds, ...readSavedSeeds(configFile)]);
  applySavedSettings(command, configFile);
}

/**
 * Reports whether a value such as "log.invite" names a host: there is no such file, and
 * the agent neither needs an invitation nor has the settings that one saves.
 */
function isHostName(
  seed: string,
  command: AgentCommand,
  configFile: string,
): boolean {
  if (pathExists(seed) || !parseEndpoint(`${seed}:${GOSSIP_PORT_DEFAULT}`)) {
    return false;
  }
  const { insecure, serverTlsCertFile } = command.opts();
  if (insecure) return true;
  if (!pathExists(serverTlsCertFile)) return false;
  return optionSource(command, "join") === "config" ||
    !readConfigOrEmpty(configFile).values.has("node-name") ||
    readSavedSeeds(configFile).length === 0;
}

function setSeeds(command: AgentCommand, seeds: readonly string[]): void {
  setOption(command, "join", { value: [...new Set(seeds)], source: "cli" });
  setOption(command, "startJoinAddrs", { value: [], source: "cli" });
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

/** Returns the name, data directory and addresses that flags or variables have set. */
export function readNodeSettings(
  command: AgentCommand,
): Record<string, string> {
  const settings: Record<string, string> = {};
  for (const [key, option] of Object.entries(NODE_OPTIONS)) {
    const value = command.opts()[option];
    const source = optionSource(command, option);
    if (value === undefined || source === "default" || source === "config") {
      continue;
    }
    const text = typeof value === "object"
      ? formatKafkaAddresses([value].flat())
      : `${value}`;
    settings[key] = key === "data-dir" ? resolve(text) : text;
  }
  // The unit sets the directory of the service.
  if (settings["data-dir"] === SERVICE_PATHS.dataDirectory) {
    delete settings["data-dir"];
  }
  return settings;
}

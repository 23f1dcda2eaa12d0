/**
 * Saves the settings that identify a node in its config file, so that a plain
 * `proglog agent` restarts it as it was when it sent or accepted an invitation.
 */
import { dirname, resolve } from "node:path";
import { isProglogError } from "../../../core/errors.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { changeContexts } from "../../../net/settings/config_writer.ts";
import { SERVICE_PATHS } from "./service.ts";

/** The options that identify a node, by config key. */
export const NODE_OPTIONS = {
  "node-name": "nodeName",
  "data-dir": "dataDir",
  "bind-addr": "bindAddr",
  "rpc-port": "rpcPort",
  "rpc-addr": "rpcAddr",
  "kafka-addr": "kafkaAddr",
  "advertise-addr": "advertiseAddr",
  "advertise-rpc-addr": "advertiseRpcAddr",
  "advertise-kafka-addr": "advertiseKafkaAddr",
} as const;

/** The settings that an agent's config file lacks. */
export interface UnsavedSettings {
  readonly configFile: string;
  /** The values by config key. */
  readonly settings: Readonly<Record<string, string>>;
}

/**
 * Saves the settings of the inviting machine's agent, and returns notes for the user.
 * Another user may have written the agent's record, from which they come, so this
 * changes only known keys, and only a file of this user or of the service.
 */
export async function saveNodeSettings(
  { configFile: path, settings }: UnsavedSettings,
): Promise<string[]> {
  const entries = Object.entries(settings).filter(([key]) =>
    Object.hasOwn(NODE_OPTIONS, key)
  );
  if (entries.length === 0) return [];
  const text = entries.map(([key, value]) => `\`${key}: ${value}\``).join(", ");
  const advice =
    `Add ${text} to ${path} before you restart this machine's agent`;
  const isService = path === SERVICE_PATHS.configFile;
  if (!isService && dirname(path) !== resolve(configDirectory(getEnv))) {
    return [`${advice} without its flags.`];
  }
  try {
    const hasChanged = await changeContexts(
      path,
      () =>
        entries.map(([key, value]) => ({ kind: "set_top_level", key, value })),
    );
    if (!hasChanged) return [];
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [`${advice}. ${error.message}.`];
  }
  return [
    `Saved ${text} in ${path}, for every later start of this machine's agent.`,
  ];
}

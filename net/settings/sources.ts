/**
 * The sources of settings that the command line and the client library share:
 * environment variables and the config file. A config file can have contexts,
 * which are named groups of settings.
 */
import { isAbsolute, join } from "node:path";
import { ProglogError } from "../../core/errors.ts";
import { configDirectory } from "../auth/security_files.ts";
import type { ConfigFile, ConfigValues } from "./config_file.ts";

/** Returns the value of an environment variable. */
export type Environment = (name: string) => string | undefined;

/** The prefix of the environment variables that are settings. */
export const VARIABLE_PREFIX = "PROGLOG_";

/**
 * Returns the environment variable for a setting, such as PROGLOG_TLS_CA_FILE
 * for "tls-ca-file".
 */
export function toVariableName(setting: string): string {
  return `${VARIABLE_PREFIX}${setting.toUpperCase().replaceAll("-", "_")}`;
}

/** Returns the path of the default config file. */
export function defaultConfigFile(env: Environment): string {
  return join(configDirectory(env), "config.yaml");
}

/** Returns the user's XDG state directory. */
export function stateDirectory(env: Environment): string {
  const configuredDirectory = env("XDG_STATE_HOME");
  if (configuredDirectory !== undefined && isAbsolute(configuredDirectory)) {
    return configuredDirectory;
  }
  return join(env("HOME") || "/", ".local", "state");
}

/**
 * Returns the settings of the context `contextName`, or else of the file's default
 * context, if it has one. `file` is undefined if there is no config file. Throws
 * `invalid_argument` if a named context is not found.
 */
export function selectContext(
  file: ConfigFile | undefined,
  contextName: string | undefined,
  env: Environment,
): ConfigValues {
  const name = contextName ?? file?.values.get("context");
  if (name === undefined) return new Map();
  if (file === undefined) {
    throw new ProglogError(
      "invalid_argument",
      `there is no context "${name}", because the config file ${
        defaultConfigFile(env)
      } was not found`,
    );
  }
  const context = file.contexts.get(`${name}`);
  if (context !== undefined) return context;
  const knownNames = [...file.contexts.keys()].join(", ") || "none";
  throw new ProglogError(
    "invalid_argument",
    `there is no context "${name}" in ${file.path}, which has ${knownNames}`,
  );
}

/** Parses a boolean setting. Returns undefined if it is not valid. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(true|yes|1)$/i.test(text)) return true;
  return /^(false|no|0)$/i.test(text) ? false : undefined;
}

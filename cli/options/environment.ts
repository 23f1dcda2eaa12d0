/**
 * Maps options to environment variables (--addr is PROGLOG_ADDR), and
 * classifies other variables with the same prefix: those injected by
 * Kubernetes, and misspellings.
 */
import type { Option } from "./commander.ts";
import { findClosestMatch } from "../../core/text/closest_match.ts";
import {
  toVariableName,
  VARIABLE_PREFIX as PREFIX,
} from "../../net/settings/sources.ts";
import { GUESSED_VARIABLES } from "../../net/settings/token.ts";

/**
 * Known variables that do not correspond to an option: directories, the token, and the
 * variables passed to `--exec` commands.
 */
const NON_OPTION_VARIABLES: readonly string[] = [
  "PROGLOG_AUTH_TOKEN",
  "PROGLOG_CACHE_DIR",
  "PROGLOG_CONFIG_DIR",
  "PROGLOG_RECORD_ATTEMPT",
  "PROGLOG_RECORD_COUNT",
  "PROGLOG_RECORD_JOB_ID",
  "PROGLOG_RECORD_KEY",
  "PROGLOG_RECORD_OFFSET",
  "PROGLOG_RECORD_PARTITION",
  "PROGLOG_RECORD_TOMBSTONE",
  "PROGLOG_RECORD_TOPIC",
  "PROGLOG_RUNTIME_DIR",
];

/**
 * Variables for machine-wide directories, which do not depend on the cluster.
 */
const DIRECTORY_VARIABLES = ["PROGLOG_CACHE_DIR", "PROGLOG_RUNTIME_DIR"];

/**
 * Returns the environment variable of an option, such as PROGLOG_TLS_CERT_FILE
 * for --tls-cert-file.
 */
export function environmentVariableName(option: Pick<Option, "name">): string {
  return toVariableName(option.name());
}

/**
 * Reports whether Kubernetes injected this variable for a Service. For a
 * Service named "proglog-rpc", for example,
 * PROGLOG_RPC_PORT=tcp://10.0.0.1:8400 collides with the name of an option.
 */
export function isKubernetesServiceVariable(
  name: string,
  value: string,
): boolean {
  return /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_\w+)?$/
    .test(name) ||
    (name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value));
}

/**
 * Returns overrides that set every proglog and Kafka setting in `variables` to "", which
 * counts as unset. They prevent child agents, which are configured entirely by
 * flags, from inheriting the user's settings.
 */
export function blankSettings(
  variables: Readonly<Record<string, string>>,
): Record<string, string> {
  const settings = Object.keys(variables).filter((name) =>
    name.startsWith("KAFKA_") ||
    (name.startsWith(PREFIX) && !DIRECTORY_VARIABLES.includes(name))
  );
  return Object.fromEntries(settings.map((name) => [name, ""]));
}

/**
 * Returns the unknown PROGLOG_ variables that resemble a known one, each with
 * the name that was probably intended.
 */
export function findMisspelledVariables(
  variables: Readonly<Record<string, string>>,
  knownOptions: Iterable<string>,
): { readonly name: string; readonly intended: string }[] {
  const known = new Set(
    [...knownOptions].map(toVariableName).concat(NON_OPTION_VARIABLES),
  );
  // Compare without the common prefix, which would make all names look similar.
  const normalize = (name: string) =>
    name.slice(PREFIX.length).replaceAll("_", "");
  const byNormalizedName = new Map(
    [...known].map((name) => [normalize(name), name]),
  );
  return Object.entries(variables).flatMap(([name, value]) => {
    if (!name.startsWith(PREFIX) || known.has(name)) return [];
    if (value === "" || isKubernetesServiceVariable(name, value)) return [];
    const intended = byNormalizedName.get(
      findClosestMatch(normalize(name), byNormalizedName.keys()) ?? "",
    ) ??
      // Ignoring a guessed credential would select a certificate, usually root's.
      (GUESSED_VARIABLES.includes(name) ? "PROGLOG_AUTH_TOKEN" : undefined);
    return intended === undefined ? [] : [{ name, intended }];
  });
}

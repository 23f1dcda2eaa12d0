/**
 * The variables of the environment that are settings: PROGLOG_ADDR for --addr. Others
 * begin with the same letters: those that Kubernetes sets, and misspelt ones.
 */
import type { Option } from "./commander.ts";
import { nearest } from "../../core/nearest.ts";
import {
  VARIABLE_PREFIX as PREFIX,
  variableOf,
} from "../../net/settings/sources.ts";

/** Not of an option: directories, and what `consume --exec` gives its command. */
const OTHERS: readonly string[] = [
  "PROGLOG_CACHE_DIR",
  "PROGLOG_CONFIG_DIR",
  "PROGLOG_RECORD_ATTEMPT",
  "PROGLOG_RECORD_COUNT",
  "PROGLOG_RECORD_KEY",
  "PROGLOG_RECORD_OFFSET",
  "PROGLOG_RUNTIME_DIR",
];

/** Of the machine, whatever the cluster. */
const DIRECTORIES = ["PROGLOG_CACHE_DIR", "PROGLOG_RUNTIME_DIR"];

/** "--tls-cert-file" is PROGLOG_TLS_CERT_FILE. */
export function environmentNameOf(option: Pick<Option, "name">): string {
  return variableOf(option.name());
}

/**
 * Each container beside a Service named "proglog" or "proglog-rpc" has such variables,
 * of which PROGLOG_PORT=tcp://10.0.0.1:8400 has the name of a setting.
 */
export function isOfService(name: string, value: string): boolean {
  return /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_\w+)?$/
    .test(name) ||
    (name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value));
}

/**
 * For agents that get all their settings on the command line: those of the user's own
 * agents and clusters count as not set.
 */
export function withoutSettings(
  variables: Readonly<Record<string, string>>,
): Record<string, string> {
  const settings = Object.keys(variables).filter((name) =>
    name.startsWith(PREFIX) && !DIRECTORIES.includes(name)
  );
  return Object.fromEntries(settings.map((name) => [name, ""]));
}

/** Variables that no verb reads and that look like one of a known option. */
export function misspeltVariables(
  variables: Readonly<Record<string, string>>,
  knownOptions: Iterable<string>,
): { readonly name: string; readonly meant: string }[] {
  const known = new Set([...knownOptions].map(variableOf).concat(OTHERS));
  // The letters that all have would make any two of them look alike.
  const bare = (name: string) => name.slice(PREFIX.length).replaceAll("_", "");
  const byBareName = new Map([...known].map((name) => [bare(name), name]));
  return Object.entries(variables).flatMap(([name, value]) => {
    if (!name.startsWith(PREFIX) || known.has(name)) return [];
    if (isOfService(name, value)) return [];
    const meant = byBareName.get(nearest(bare(name), byBareName.keys()) ?? "");
    return meant === undefined ? [] : [{ name, meant }];
  });
}

/** The warnings about misspelt variables, which main.ts passes to the agent command. */
export type StartupWarnings = { remarks?: readonly string[] };

/**
 * Adds connection flags to the commands that a message suggests. Without them, a pasted
 * command would run on the default cluster, and could delete a topic of the same name there.
 */
import { formatEndpoint } from "../../core/address.ts";
import { optionSource } from "../options/commander.ts";
import type { ClientCommand, ClientValues } from "../options/options.ts";
import { toSnakeCase } from "../terminal/output.ts";
import { quoteForShell } from "../text/command_line.ts";

/** The flags with which another command reaches the target, each with a leading space. */
export interface TargetFlags {
  /** The flags that select the cluster. */
  readonly cluster: string;
  /** The flags that select the credentials. */
  readonly identity: string;
}

/** The patterns of the commands that read or change the data or the members of a cluster. */
const PATHS = [
  "copy|consume|produce",
  "(?:groups|queues|topics|cluster feature-level|users cert) [a-z][a-z-]*",
  "access (?:grants-only|grant|revoke|quotas set)",
  "cluster remove|users delete",
];
/** The start of each suggested command, up to its arguments. */
const COMMAND = new RegExp(
  `(?<=\`|\\| )proglog (?:${PATHS.join("|")})\\b`,
  "g",
);
/** The advice of an error that denies a request. */
const DENIAL_ADVICE =
  /(?:To allow it|As an administrator), run `proglog access grant /;

/**
 * Returns the flags for the target, which is at `addrs`. They repeat what the command line has
 * selected, and an address or context from the environment, which the next command may lack.
 */
export function readTargetFlags(
  command: ClientCommand,
  { to, addrs }: {
    readonly to: string | undefined;
    readonly addrs: readonly string[];
  },
): TargetFlags {
  const values = command.opts();
  const isFrom = (key: keyof ClientValues, ...sources: string[]): boolean =>
    sources.includes(optionSource(command, key) ?? "");
  const repeat = (key: keyof ClientValues): string =>
    isFrom(key, "cli") ? formatFlag(key, values[key]) : "";
  const isAddress = to?.includes(":") ?? false;
  // The variable of an address takes precedence over a context.
  const address = isAddress || isFrom("addr", "cli", "env")
    ? formatFlag("addr", addrs.join(","))
    : "";
  if (to !== undefined && !isAddress) {
    // The other connection flags do not apply to the context in --to.
    const context = repeat("configFile") + formatFlag("context", to);
    return { cluster: context + address, identity: "" };
  }
  const context = isFrom("context", "cli", "env")
    ? formatFlag("context", values.context)
    : "";
  return {
    cluster: repeat("configFile") + context + address + repeat("clusterId") +
      repeat("insecure") + repeat("tlsCaFile"),
    identity: repeat("as") + repeat("tokenFile") + repeat("tlsCertFile") +
      repeat("tlsKeyFile"),
  };
}

/**
 * Adds the flags to each command in a message. An `access` command gets no credentials,
 * because an administrator must run it.
 */
export function addTargetFlags(message: string, flags: TargetFlags): string {
  return message.replace(
    COMMAND,
    (start) =>
      start + flags.cluster +
      (start.startsWith("proglog access") ? "" : flags.identity),
  );
}

/** Like `addTargetFlags`, for a command whose own command line may have selected a cluster. */
export function addOwnFlags(message: string, command: ClientCommand): string {
  const keys = ["addr", "context", "configFile"] as const;
  if (!keys.some((key) => optionSource(command, key) === "cli")) return message;
  const addrs = command.opts().addr.map(formatEndpoint);
  const flags = readTargetFlags(command, { to: undefined, addrs });
  // The context has the credentials of the denied user, which cannot make the grant.
  const usesContext = flags.identity === "" &&
    flags.cluster.includes(" --context ");
  if (usesContext && DENIAL_ADVICE.test(message)) {
    const cluster = formatFlag("addr", addrs.join(","));
    return addTargetFlags(message, { cluster, identity: "" });
  }
  return addTargetFlags(message, flags);
}

/** Formats the flag of an option, given its name in camel case. */
function formatFlag(key: string, value: unknown): string {
  const name = toSnakeCase(key).replaceAll("_", "-");
  if (value === true) return ` --${name}`;
  const text = `${value}`;
  // A shell takes a list of addresses as one word.
  return ` --${name} ${/^[\w.:,-]+$/.test(text) ? text : quoteForShell(text)}`;
}

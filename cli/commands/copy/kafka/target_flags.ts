/**
 * Makes the commands of a remedy name the target of the copy. Without its flags, they would
 * run on the default cluster, and could delete a topic of the same name there.
 */
import { optionSource } from "../../../options/commander.ts";
import type { ClientCommand, ClientValues } from "../../../options/options.ts";
import { quoteForShell } from "../../../text/command_line.ts";

/** The flags with which another command reaches the target, each with a leading space. */
export interface TargetFlags {
  /** The flags that select the cluster. */
  readonly cluster: string;
  /** The flags that select the credentials of the copy. */
  readonly identity: string;
}

/** The start of each suggested command that acts on the target, and the word after "proglog". */
const COMMAND =
  /(?<=`|\| )proglog (?:copy|consume|produce|(access|groups|topics|cluster feature-level) [a-z-]+)/g;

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

/** Adds the flags to each command in a message. An administrator runs those of `access`. */
export function addTargetFlags(message: string, flags: TargetFlags): string {
  return message.replace(
    COMMAND,
    (start, group) =>
      start + flags.cluster + (group === "access" ? "" : flags.identity),
  );
}

/** Formats the flag of an option, given its name in camel case. */
function formatFlag(key: string, value: unknown): string {
  const name = key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  if (value === true) return ` --${name}`;
  const text = `${value}`;
  // A shell takes a list of addresses as one word.
  return ` --${name} ${/^[\w.:,-]+$/.test(text) ? text : quoteForShell(text)}`;
}

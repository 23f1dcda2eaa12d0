/** Explains an unknown option with the options that the user may have meant. */
import { isTypo } from "../../core/text/closest_match.ts";
import { type AnyCommand, Command } from "./commander.ts";
import {
  addClientOptions,
  commandPath,
  findOption,
  visibleCommands,
} from "./options.ts";

/** The maximum number of options that a message lists. */
const LISTED_OPTIONS_MAX = 12;

/** Removes the value, which may be a secret, from a usage error about an unknown option. */
export function omitOptionValue(message: string): string {
  return message.replace(
    /^(unknown option '(?:--[^=']*(?==)|-[^-])).*'/,
    "$1'",
  );
}

/** Adds advice to a usage error about an unknown long option. Other errors stay as they are. */
export function explainUnknownOption(
  command: AnyCommand,
  message: string,
): string {
  const [, name, similar] =
    /^unknown option '--([^']+)'(?: \(Did you mean (?:one of )?(.*)\?\))?$/
      .exec(message) ?? [];
  if (name === undefined) return message;
  const names = command.options.filter(({ hidden }) => !hidden)
    .map((option) => option.name());
  const sharing = findByWords(name, names);
  // Several options may share the first word, and the closest spelling may be the wrong one.
  const related = sharing.length > 0
    ? sharing
    : names.filter((other) => other.startsWith(`${name.split("-")[0]}-`));
  const meant = related.length > 0
    ? formatFlags(related, " or ")
    : similar === "--help"
    ? undefined
    : similar;
  const variable = sharing.includes("token-file")
    ? ", or the variable PROGLOG_AUTH_TOKEN"
    : "";
  return [
    `unknown option '--${name}'`,
    ...nameOwners(command, name),
    ...meant ? [`Did you mean ${meant}${variable}?`] : listOwnOptions(names),
  ].join(". ");
}

/** Returns the names that have all the words of `name`, in any order and despite a typo. */
function findByWords(name: string, names: readonly string[]): string[] {
  return names.filter((candidate) =>
    name.split("-").every((word) =>
      candidate.split("-").some((other) => isTypo(word, other))
    )
  );
}

/** Returns a sentence that names the commands of the same group that have an option, if any. */
function nameOwners({ parent }: AnyCommand, name: string): string[] {
  const owners = (parent?.parent ? visibleCommands(parent) : [])
    .filter((sibling) => findOption(sibling, name))
    .map((sibling) => `\`proglog ${commandPath(sibling)}\``);
  return owners.length === 0 ? [] : [`It belongs to ${owners.join(", ")}`];
}

/** Returns a sentence that lists the options besides those of every client, if they are few. */
function listOwnOptions(names: readonly string[]): string[] {
  const client = addClientOptions(new Command());
  const own = names.filter((name) => !findOption(client, name));
  if (own.length === 0 || own.length > LISTED_OPTIONS_MAX) return [];
  return [`The command's own options are: ${formatFlags(own, ", ")}`];
}

function formatFlags(names: readonly string[], separator: string): string {
  return names.map((name) => `--${name}`).join(separator);
}

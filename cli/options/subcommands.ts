/**
 * Explains a word that was probably meant as a subcommand, or as the name of a log.
 * Commander passes an unknown word to the default subcommand, so `topics ls` means
 * `topics list ls`.
 */
import { findClosestMatch } from "../../core/text/closest_match.ts";
import type { AnyCommand } from "./commander.ts";
import { commandPath, findOption, visibleCommands } from "./options.ts";

/** Groups of verbs that command-line tools use for the same operation. */
const SYNONYMS: readonly (readonly string[])[] = [
  ["list", "ls"],
  ["describe", "show", "status", "info", "get", "inspect"],
  ["create", "add", "new", "issue", "take"],
  ["delete", "remove", "rm", "del", "drop", "revoke", "discard"],
  ["set", "alter", "edit", "update"],
  ["rename", "mv", "move"],
  ["reset", "seek"],
  ["verify", "check"],
  ["restore"],
  ["help"],
];

/** Returns a message if a default subcommand took a verb as its argument. */
export function findMisreadSubcommand(command: AnyCommand): string[] {
  const parent = findDefaultingParent(command);
  const [word] = command.args;
  const [argument] = command.registeredArguments;
  if (!parent || !word || !argument || !isVerb(parent, word)) return [];
  return [
    `"${word}" looks like a command. To use it as the ${argument.name()}, write \`proglog ${
      commandPath(command)
    } ${word}\`. ${formatAdvice(parent, word)}`,
  ];
}

/**
 * Returns the group and a better message for a usage error that an unknown subcommand
 * caused, or undefined if the error has another cause.
 */
export function explainUnknownSubcommand(
  command: AnyCommand,
  message: string,
): { readonly command: AnyCommand; readonly message: string } | undefined {
  const parent = command.commands.length > 0
    ? command
    : findDefaultingParent(command);
  const [word] = command.args;
  if (!parent || !word || word.startsWith("-")) return undefined;
  if (!parent.parent) return explainMissingGroup(parent, word, message);
  const isCause = message.startsWith("unknown option")
    ? command.registeredArguments.length === 0 || isVerb(parent, word)
    : /^(unknown command|too many arguments)/.test(message);
  if (!isCause) return undefined;
  const problem = listNames(parent).includes(word) ? "misplaced" : "unknown";
  return {
    command: parent,
    message: `${problem} command '${word}'. ${formatAdvice(parent, word)}`,
  };
}

/** Returns a better message if an unknown command of the program is one of some groups. */
function explainMissingGroup(
  program: AnyCommand,
  word: string,
  message: string,
): { readonly command: AnyCommand; readonly message: string } | undefined {
  const paths = visibleCommands(program)
    .filter((group) => listNames(group).includes(word))
    .map((group) => `\`proglog ${group.name()} ${word}\``);
  if (paths.length === 0 || !message.startsWith("unknown command")) return;
  return {
    command: program,
    message: `unknown command '${word}'. Did you mean ${paths.join(" or ")}?`,
  };
}

/**
 * Adds advice to a usage error if the name of a log or a topic is an argument where the
 * command expects an option, or the reverse.
 */
export function explainMisplacedName(
  command: AnyCommand,
  message: string,
): string {
  const argument = command.registeredArguments[0]?.name();
  const flag = /^unknown option '--(log|topic|group|cursor)['=]/.exec(message)
    ?.[1];
  if (flag !== undefined && (argument === flag || argument === "name")) {
    return `unknown option '--${flag}'. Pass the name as an argument`;
  }
  const isName = message.startsWith("too many arguments") &&
    command.args.length === 1 && findOption(command, "topic");
  return isName
    ? `${message}. Did you mean --topic ${command.args[0]}?`
    : message;
}

/** Returns the parent of a command that runs as its default, without being named. */
function findDefaultingParent(command: AnyCommand): AnyCommand | undefined {
  const { parent } = command;
  const names = [command.name(), ...command.aliases()];
  return parent === null || names.includes(parent.args[0] ?? "")
    ? undefined
    : parent;
}

function isVerb(parent: AnyCommand, word: string): boolean {
  return SYNONYMS.flat().includes(word) ||
    findIntended(parent, word) !== undefined;
}

function findIntended(parent: AnyCommand, word: string): string | undefined {
  const names = listNames(parent);
  const synonyms = SYNONYMS.find((group) => group.includes(word));
  if (synonyms !== undefined) {
    return synonyms.find((name) => names.includes(name));
  }
  // In a short word, two swapped letters exceed the edit distance of a match.
  const sortLetters = (text: string): string => [...text].sort().join("");
  return findClosestMatch(word, names) ??
    names.find((name) => sortLetters(name) === sortLetters(word));
}

function formatAdvice(parent: AnyCommand, word: string): string {
  const names = listNames(parent);
  if (names.includes(word)) return "Put the command before the options";
  const intended = findIntended(parent, word);
  return intended === undefined
    ? `The commands are: ${names.join(", ")}`
    : `Did you mean \`proglog ${commandPath(parent)} ${intended}\`?`;
}

function listNames(parent: AnyCommand): string[] {
  return visibleCommands(parent).map((child) => child.name());
}

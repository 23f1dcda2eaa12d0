/**
 * `proglog completion SHELL`: generates a shell completion script from the
 * command tree.
 */
import { type AnyCommand, Argument, Option } from "../../options/commander.ts";
import { hasDynamicValues, listValues } from "./completion_values.ts";
import {
  defineCommand,
  rootCommand,
  visibleCommands,
} from "../../options/options.ts";
import { printEscaped, writeOut } from "../../terminal/output.ts";

/** Creates the `proglog completion` command. */
export function completionCommand(): AnyCommand {
  return defineCommand("completion", {
    summary: "print a completion script for bash, zsh or fish",
    examples: [
      "source <(proglog completion bash)",
      'proglog completion zsh > "${fpath[1]}/_proglog"',
      "proglog completion fish > ~/.config/fish/completions/proglog.fish",
    ],
  })
    .addArgument(
      new Argument("<shell>", "shell to generate the script for").choices([
        "bash",
        "zsh",
        "fish",
      ]),
    )
    .addOption(
      new Option(
        "--values <option>",
        "print the current candidates for an option (used by the completion scripts)",
      ).hideHelp(),
    )
    .action(async (shell, { values }, command) => {
      const root = rootCommand(command);
      if (values === undefined) {
        return writeOut(completionScript(root, shell));
      }
      for (const value of await listValues(values, root)) printEscaped(value);
    });
}

/** A shell for which a completion script can be generated. */
export type Shell = "bash" | "zsh" | "fish";

/** Returns the completion script for `program`. */
export function completionScript(program: AnyCommand, shell: Shell): string {
  const commands = collectCandidates(program);
  switch (shell) {
    case "bash":
      return generateBashScript(commands);
    case "zsh":
      return `#compdef proglog\nautoload -U +X bashcompinit && bashcompinit\n${
        generateBashScript(commands)
      }`;
    case "fish":
      return generateFishScript(commands);
  }
}

/**
 * The words that can follow a command. `path` is "" for the root, or a command
 * such as "certs init".
 */
interface CommandCandidates {
  readonly path: string;
  readonly subcommands: readonly Candidate[];
  readonly options: readonly Candidate[];
  /** The name of the first argument, if its values are looked up at completion time. */
  readonly dynamicArgument: string | undefined;
}

interface Candidate {
  readonly word: string;
  readonly description: string;
  /** The allowed values of an option; undefined if it accepts any text. */
  readonly values?: readonly string[] | undefined;
}

function collectCandidates(
  command: AnyCommand,
  path: readonly string[] = [],
): CommandCandidates[] {
  const subcommands = visibleCommands(command).map((child) => ({
    word: child.name(),
    description: child.description(),
  }));
  const options = command.options.filter(({ hidden }) => !hidden).flatMap(
    ({ long, description, argChoices: values }) =>
      typeof long === "string" ? [{ word: long, description, values }] : [],
  );
  const help = { word: "--help", description: "show help" };
  const argumentChoices = command.registeredArguments.flatMap((
    { argChoices },
  ) => (argChoices ?? []).map((word) => ({ word, description: "" })));
  const [argument] = command.registeredArguments;
  const name = argument?.name() ?? "";
  // The topic of a queue may also be the stored name of one partition.
  const lookup = name === "queue-topic" ? "log" : name;
  const isDynamic = argument?.argChoices === undefined &&
    hasDynamicValues(lookup);
  const current = {
    path: path.join(" "),
    subcommands: [...subcommands, ...argumentChoices],
    options: [...options, help],
    dynamicArgument: isDynamic ? lookup : undefined,
  };
  const nested = visibleCommands(command).flatMap((child) =>
    collectCandidates(child, [...path, child.name()])
  );
  return [current, ...nested];
}

function generateBashScript(commands: readonly CommandCandidates[]): string {
  const commandCases = commands.map(
    ({ path, subcommands, options, dynamicArgument }) => {
      const words = [
        ...[...subcommands, ...options].map(({ word }) => word),
        ...dynamicArgument
          ? [formatLookupCommand(dynamicArgument, "bash")]
          : [],
      ].join(" ");
      return `    "${path}") candidates="${words}" ;;`;
    },
  );
  const values = commands.flatMap(({ path, options }) =>
    options.flatMap(({ word, values }) => {
      const name = word.slice(2);
      const candidates = values?.join(" ") ??
        (hasDynamicValues(name)
          ? formatLookupCommand(name, "bash")
          : undefined);
      return candidates === undefined
        ? []
        : [`    "${path} ${word}") candidates="${candidates}" ;;`];
    })
  );
  const paths = commands.map(({ path }) => `"${path}"`).join("|");
  return `_proglog() {
  local current="\${COMP_WORDS[COMP_CWORD]}" path="" candidates="" longer word
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    longer="\${path:+$path }$word"
    case "$longer" in ${paths}) path="$longer" ;; esac
  done
  case "$path" in
${commandCases.join("\n")}
  esac
  case "$path \${COMP_WORDS[COMP_CWORD-1]}" in
${values.join("\n")}
  esac
  COMPREPLY=($(compgen -W "$candidates" -- "$current"))
  if [[ \${#COMPREPLY[@]} -eq 0 ]]; then COMPREPLY=($(compgen -f -- "$current")); fi
}
complete -F _proglog proglog
`;
}

/**
 * Returns a command substitution that fetches the current values of an option
 * each time the user presses Tab.
 */
function formatLookupCommand(option: string, shell: Shell): string {
  return `$(proglog completion ${shell} --values ${option} 2>/dev/null)`;
}

function generateFishScript(commands: readonly CommandCandidates[]): string {
  return commands.flatMap(({ path, subcommands, options, dynamicArgument }) => {
    const conditions = path.split(" ").filter((word) => word !== "")
      .map((word) => `__fish_seen_subcommand_from ${word}`);
    const condition = conditions.length === 0
      ? "__fish_use_subcommand"
      : conditions.join("; and ");
    const linePrefix = `complete -c proglog -n '${condition}'`;
    return [
      ...subcommands.map((subcommand) =>
        `${linePrefix} -f -a ${subcommand.word} -d ${
          quoteForFish(subcommand.description)
        }`
      ),
      ...dynamicArgument
        ? [`${linePrefix} -f -a ${quoteFishLookup(dynamicArgument)}`]
        : [],
      ...options.map((option) =>
        `${linePrefix} -l ${option.word.slice(2)} -d ${
          quoteForFish(option.description)
        }${formatFishValues(option)}`
      ),
    ];
  }).join("\n") + "\n";
}

function formatFishValues({ word, values }: Candidate): string {
  if (values !== undefined) return ` -x -a ${quoteForFish(values.join(" "))}`;
  const name = word.slice(2);
  return hasDynamicValues(name) ? ` -x -a ${quoteFishLookup(name)}` : "";
}

/** Returns a lookup in single quotes, which make fish run it at completion time. */
function quoteFishLookup(name: string): string {
  return quoteForFish(formatLookupCommand(name, "fish").slice(1));
}

function quoteForFish(text: string): string {
  return `'${text.replaceAll("'", "\\'")}'`;
}

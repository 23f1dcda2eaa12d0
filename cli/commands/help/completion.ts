/**
 * `proglog completion SHELL`: generates a shell completion script from the
 * command tree.
 */
import { type AnyCommand, Argument, Option } from "../../options/commander.ts";
import { isKnownByCluster, valuesOf } from "./completion_values.ts";
import { rootOf, verb } from "../../options/options.ts";
import { printNames, writeOut } from "../../terminal/output.ts";

/** Creates the `proglog completion` command. */
export function completionCommand(): AnyCommand {
  return verb("completion", {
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
      const root = rootOf(command);
      if (values === undefined) {
        return writeOut(completionScript(root, shell));
      }
      for (const value of await valuesOf(values, root)) printNames(value);
    });
}

/** A shell for which a completion script can be generated. */
export type Shell = "bash" | "zsh" | "fish";

/** Returns the completion script for `program`. */
export function completionScript(program: AnyCommand, shell: Shell): string {
  const words = wordsOf(program);
  switch (shell) {
    case "bash":
      return bashScript(words);
    case "zsh":
      return `#compdef proglog\nautoload -U +X bashcompinit && bashcompinit\n${
        bashScript(words)
      }`;
    case "fish":
      return fishScript(words);
  }
}

/**
 * The completion candidates after a command. `path` is "" for the root, or a
 * command such as "certs init".
 */
interface Words {
  readonly path: string;
  readonly verbs: readonly Word[];
  readonly options: readonly Word[];
}

interface Word {
  readonly word: string;
  readonly description: string;
  /** The allowed values of an option; undefined if it accepts any text. */
  readonly values?: readonly string[] | undefined;
}

function wordsOf(command: AnyCommand, path: readonly string[] = []): Words[] {
  const verbs = command.commands.map((child) => ({
    word: child.name(),
    description: child.description(),
  }));
  const options = command.options.flatMap(
    ({ long, description, argChoices: values }) =>
      typeof long === "string" ? [{ word: long, description, values }] : [],
  );
  const help = { word: "--help", description: "show help" };
  const arguments_ = command.registeredArguments.flatMap(({ argChoices }) =>
    (argChoices ?? []).map((word) => ({ word, description: "" }))
  );
  const own = {
    path: path.join(" "),
    verbs: [...verbs, ...arguments_],
    options: [...options, help],
  };
  const below = command.commands.flatMap((child) =>
    wordsOf(child, [...path, child.name()])
  );
  return [own, ...below];
}

function bashScript(words: readonly Words[]): string {
  const cases = words.map(({ path, verbs, options }) => {
    const all = [...verbs, ...options].map(({ word }) => word).join(" ");
    return `    "${path}") candidates="${all}" ;;`;
  });
  const values = words.flatMap(({ path, options }) =>
    options.flatMap(({ word, values }) => {
      const name = word.slice(2);
      const found = values?.join(" ") ??
        (isKnownByCluster(name) ? askFor(name, "bash") : undefined);
      return found === undefined
        ? []
        : [`    "${path} ${word}") candidates="${found}" ;;`];
    })
  );
  const paths = words.map(({ path }) => `"${path}"`).join("|");
  return `_proglog() {
  local current="\${COMP_WORDS[COMP_CWORD]}" path="" candidates="" longer word
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    longer="\${path:+$path }$word"
    case "$longer" in ${paths}) path="$longer" ;; esac
  done
  case "$path" in
${cases.join("\n")}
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
function askFor(option: string, shell: Shell): string {
  return `$(proglog completion ${shell} --values ${option} 2>/dev/null)`;
}

function fishScript(words: readonly Words[]): string {
  return words.flatMap(({ path, verbs, options }) => {
    const seen = path.split(" ").filter((word) => word !== "")
      .map((word) => `__fish_seen_subcommand_from ${word}`);
    const when = seen.length === 0
      ? "__fish_use_subcommand"
      : seen.join("; and ");
    const head = `complete -c proglog -n '${when}'`;
    return [
      ...verbs.map((verb) =>
        `${head} -f -a ${verb.word} -d ${quoted(verb.description)}`
      ),
      ...options.map((option) =>
        `${head} -l ${option.word.slice(2)} -d ${quoted(option.description)}${
          fishValues(option)
        }`
      ),
    ];
  }).join("\n") + "\n";
}

function fishValues({ word, values }: Word): string {
  if (values !== undefined) return ` -x -a ${quoted(values.join(" "))}`;
  const name = word.slice(2);
  // Single quotes make fish run the command at completion time.
  return isKnownByCluster(name)
    ? ` -x -a ${quoted(askFor(name, "fish").slice(1))}`
    : "";
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "\\'")}'`;
}

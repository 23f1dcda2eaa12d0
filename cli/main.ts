/**
 * The entry point of the CLI. Builds the command tree, applies settings from
 * the environment and the config file, and converts every outcome to a message
 * and an exit code (0 success, 1 failure, 2 usage error). Where possible, only
 * the requested command is loaded (see commands.ts).
 */
import { isOfflineRestore } from "./shared/archive_restore.ts";
import { setWarningHandler } from "../net/os/options.ts";
import {
  exitProcess,
  getAllVariables,
  getEnv,
  getProgramArguments,
} from "../net/os/process.ts";
import { seedTlsRandom } from "../net/os/random.ts";
import { tryWriteStderr, writeStream } from "../net/os/terminal.ts";
import {
  type AnyCommand,
  Command,
  CommanderError,
  Help,
  setOption,
} from "./options/commander.ts";
import { VERSION } from "../net/version.ts";
import {
  describeFailure,
  EXIT,
  ExitError,
  printError,
  printNotice,
} from "./terminal/output.ts";
import { applySettings } from "./options/settings.ts";
import { SETTING_NAMES } from "./options/setting_names.ts";
import { HELP_CONFIGURATION } from "./options/help_format.ts";
import { TOPICS } from "./commands/help/topics.ts";
import { CONSOLE_CHILD_ARGUMENT } from "./shared/console_child.ts";
import { addOwnFlags } from "./shared/target_flags.ts";
import { useLocalAgent } from "./shared/local_agent.ts";
import {
  type ClientCommand,
  commandPath,
  isClientCommand,
} from "./options/options.ts";
import { InputCheck } from "./options/input_check.ts";
import {
  explainMisplacedName,
  explainUnknownSubcommand,
} from "./options/subcommands.ts";
import {
  explainUnknownOption,
  omitOptionValue,
} from "./options/unknown_option.ts";
import type { CommandTrace } from "./shared/command_trace.ts";
import { addCommands, isCommandName } from "./commands.ts";
import { hideUrlCredentials } from "./text/url_credentials.ts";
import { resolveRelativeTimes } from "./shared/time_options.ts";

/**
 * Commands that inspect other commands, and therefore need all of them loaded.
 */
const INTROSPECTING_COMMANDS = ["completion", "config"];
/**
 * The name of the only client command that takes its addresses from --from and
 * --to, and so never defaults to the local agent.
 */
const COPY_COMMAND = "copy";
const HELP_FOOTER =
  `Run \`proglog help COMMAND\`, or \`proglog help TOPIC\` for one of: ${
    [...TOPICS.keys()].join(", ")
  }`;

/**
 * Builds the command tree. If `commandName` is given, the tree contains only
 * that command, or no command if the name is unknown. If `args`, the words after
 * the name, are given too, subcommands that they do not select may be empty.
 */
export async function buildProgram(
  commandName?: string,
  args?: readonly string[],
): Promise<AnyCommand> {
  const program = new Command("proglog")
    .description("a distributed commit log in one executable")
    .version(VERSION, "-v, --version", "print the version")
    .usage("[--version] [--help] <command>")
    .addHelpText("after", `\n${new Help().boxWrap(HELP_FOOTER, 80)}`);
  await addCommands(program, commandName, args);
  program.hook(
    "preAction",
    (_, command) =>
      applySettings(command, { env: getEnv, knownKeys: SETTING_NAMES }),
  );
  configureCommand(program);
  return program;
}

/**
 * Configures a command and its subcommands to use our output streams and help
 * format, and to throw instead of exiting.
 */
function configureCommand(command: AnyCommand): void {
  command.exitOverride().helpCommand(false).configureOutput({
    writeOut: (text) => void writeStream("stdout", text),
    writeErr: tryWriteStderr,
    outputError: (text, write) => write(formatUsageError(command, text)),
  }).configureHelp(HELP_CONFIGURATION);
  for (const child of command.commands) configureCommand(child);
}

/**
 * Runs a command line and returns the exit code. Errors are printed, not
 * thrown. Tests pass `build` to replace the actions of the commands.
 */
export async function run(
  args: readonly string[],
  build: typeof buildProgram = buildProgram,
): Promise<number> {
  let trace: CommandTrace | undefined;
  const exitCode = await runCommand(args, build, async (command) => {
    if (!isClientCommand(command)) return;
    trace = await startTrace(command);
    setOption(command, "trace", { value: trace?.span });
  });
  await trace?.end(exitCode);
  return exitCode;
}

/** Starts the trace of a client command, if --otlp-endpoint is set. */
async function startTrace(
  command: ClientCommand,
): Promise<CommandTrace | undefined> {
  const { otlpEndpoint: endpoint } = command.opts();
  if (endpoint === undefined) return undefined;
  const { CommandTrace } = await import("./shared/command_trace.ts");
  return new CommandTrace({ endpoint, name: fullName(command) });
}

/**
 * Parses `args`, runs the command and returns its exit code. `beforeAction` is
 * called before the command's action.
 */
async function runCommand(
  args: readonly string[],
  build: typeof buildProgram,
  beforeAction: (command: AnyCommand) => Promise<void>,
): Promise<number> {
  let parsedInput: InputCheck | undefined;
  // Hints depend on the command. An error may occur before it is known.
  let path = args[0];
  let client: ClientCommand | undefined;
  try {
    const argv = expandShorthand(args);
    const name = selectCommandToLoad(argv);
    const program = await build(
      name,
      name === undefined ? undefined : argv.slice(1),
    );
    const input = new InputCheck(program, argv);
    parsedInput = input;
    program.hook("preAction", (_, command) => {
      path = commandPath(command);
      // A shell passes unfinished words to `completion`.
      if (path !== "completion") input.run(command, getAllVariables());
    });
    program.hook("preAction", async (_, command) => {
      if (!isClientCommand(command) || command.name() === COPY_COMMAND) {
        return;
      }
      if (isOfflineRestore(command)) return;
      client = command;
      await useLocalAgent(command, getEnv);
    });
    program.hook("preAction", (_, command) => beforeAction(command));
    program.hook("preAction", () => client && resolveRelativeTimes(client));
    await program.parseAsync(argv, { from: "user" });
    return EXIT.ok;
  } catch (error) {
    if (error instanceof ExitError) return error.exitCode;
    if (error instanceof CommanderError) {
      parsedInput?.explainParseError().forEach(printNotice);
      if (error.code === "commander.version" && isCommandName(args[0])) {
        printNotice(
          `${args[0]} did not run: -v and --version only print the version`,
        );
      }
      return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    }
    const failure = describeFailure(error, path);
    printError(client ? addOwnFlags(failure.text, client) : failure.text);
    return failure.exitCode;
  }
}

/**
 * Returns the argument for `buildProgram`: the only command that must be
 * loaded, or undefined to load all. All are needed for the top-level help and
 * for an unknown command.
 */
function selectCommandToLoad(argv: readonly string[]): string | undefined {
  const [firstArg] = argv;
  if (firstArg === "--version" || firstArg === "-v") return firstArg;
  const isSelfContained = isCommandName(firstArg) &&
    !INTROSPECTING_COMMANDS.includes(firstArg);
  return isSelfContained ? firstArg : undefined;
}

/**
 * Expands shorthand forms: `help COMMAND` becomes `COMMAND --help`, `version`
 * becomes `--version`, and a leading `--config-file` starts an agent.
 */
function expandShorthand(args: readonly string[]): readonly string[] {
  const [firstArg, ...rest] = args;
  if (firstArg === "help") {
    const isCommandHelp = rest[0] === undefined || isCommandName(rest[0]);
    return isCommandHelp ? [...rest, "--help"] : args;
  }
  if (firstArg?.startsWith("--config-file")) return ["agent", ...args];
  return firstArg === "version" ? ["--version", ...rest] : args;
}

/**
 * Reformats a usage error from Commander as one line that points to the
 * command's help.
 */
function formatUsageError(failed: AnyCommand, text: string): string {
  const line = hideUrlCredentials(text).trim().replace(/^error: /, "")
    .replace(/\s+/g, " ")
    .replace(/\.$/, "")
    .replace(
      /^command-argument value ('.*?') is invalid for argument '(.*?)'/,
      "$1 is not a valid $2",
    );
  const original = omitOptionValue(line);
  const { command, message } = explainUnknownSubcommand(failed, original) ??
    {
      command: failed,
      message: explainUnknownOption(
        failed,
        explainMisplacedName(failed, original),
      ),
    };
  const punctuation = message.endsWith("?") ? "" : ".";
  return `proglog: ${message}${punctuation} See \`${
    fullName(command)
  } --help\`\n`;
}

function fullName(command: AnyCommand): string {
  return `proglog ${commandPath(command)}`.trimEnd();
}

if (import.meta.main) {
  setWarningHandler(printNotice);
  const args = getProgramArguments();
  const mayUseTls = isCommandName(args[0]) && !args.includes("--insecure");
  // The seeding overlaps with loading the command's code.
  const seeding = mayUseTls ? seedTlsRandom() : undefined;
  const exitCode = args[0] === CONSOLE_CHILD_ARGUMENT
    ? await (await import("./console/child_main.ts")).runConsoleChild()
    : await run(args);
  await seeding;
  exitProcess(exitCode);
}

/**
 * Passes missing, empty, repeated, misspelled and malformed input to every argument
 * and option of every command. The cases are generated from the command tree, and the
 * actions are replaced, so no command runs.
 */
import assert from "node:assert/strict";
import type { Argument, Command, Option } from "commander";
import { buildProgram } from "../../../cli/main.ts";
import { CONNECTION_HEADING } from "../../../cli/options/help_format.ts";
import { INEFFECTIVE_RULES } from "../../../cli/options/option_effects.ts";
import {
  commandPath,
  findOption,
  isClientCommand,
  isCommandLineOnly,
  isRepeatable,
  readClientOptions,
  visibleCommands,
} from "../../../cli/options/options.ts";
import { collectOptionNames } from "../../../cli/options/settings.ts";
import { toVariableName } from "../../../net/settings/sources.ts";
import { proglog } from "../support/proglog.ts";

/** Candidates for valid values. Add two if a new parser accepts none of them. */
const SAMPLES = [
  "1",
  "2",
  "3",
  "2000",
  "3000",
  "1h",
  "2h",
  "5s",
  "4s",
  "2MiB",
  "3MiB",
  "1GiB",
  "2GiB",
  "a=1",
  "b=2",
  "127.0.0.1:1",
  "127.0.0.1:2",
  "192.0.2.1",
  "192.0.2.2",
  "2099-01-01T00:00Z",
  "2099-01-02T00:00Z",
  "https://a.test",
  "https://b.test",
  "always",
  "never",
  "consume:a",
  "consume:b",
  "logs=1",
  "logs=2",
  "a:logs=1",
  "b:logs=2",
  "http://127.0.0.1:1",
  "http://127.0.0.1:2",
];
/** The placeholders of values that may be any text, or that the action validates. */
const TEXT_PLACEHOLDER =
  /<(text|command|path|dir|file|url|addr|id|key|name.*|log|topic|source|target|node|subject|user|pattern|option|expression|schema)>/;

const PROGRAM = await buildProgram();
const COMMANDS = listCommands(PROGRAM);
// `completion` checks no input, because a shell runs it. `help` is a shorthand.
const LEAVES = COMMANDS.filter((command) =>
  hasAction(command) &&
  !["completion", "help"].includes(command.name())
);

function hasAction(command: Command): boolean {
  return command.commands.length === 0 || command.name() === "doctor";
}

function listCommands(command: Command): Command[] {
  return command.commands.flatMap((child) => [child, ...listCommands(child)]);
}

/** Returns the options of a command. Two commands stand for the connection options. */
function listOptions(command: Command): Option[] {
  return command.options.filter((option) =>
    option.helpGroupHeading !== CONNECTION_HEADING ||
    ["trim", "servers"].includes(command.name())
  );
}

function findSamples(input: Option | Argument): string[] {
  const samples = input.argChoices ?? SAMPLES.filter((text) => {
    try {
      input.parseArg?.(text, undefined);
      return true;
    } catch {
      return false;
    }
  });
  assert.ok(samples.length >= 2, `SAMPLES lacks values for ${input.name()}`);
  return samples;
}

function toWords(option: Option): string[] {
  return option.required
    ? [option.long, findSamples(option)[0]]
    : [option.long];
}

/** Returns a valid command line, followed by `words`. */
function toLine(
  command: Command,
  words: string[],
  operands = command.registeredArguments.filter(({ required }) => required).map(
    (argument) => findSamples(argument)[0],
  ),
): string[] {
  const mandatory = command.options.filter((option) =>
    option.mandatory && !words.includes(option.long)
  );
  return [
    ...commandPath(command).split(" "),
    ...operands,
    ...mandatory.flatMap(toWords),
    ...words,
  ];
}

type Outcome = "used" | "refused";

/** Parses a command line, and returns how it was handled. */
async function parse(args: string[], env: Record<string, string>) {
  let hasRun = false;
  let parsed: Command | undefined;
  const build = async () => {
    const program = await buildProgram(args[0], args.slice(1));
    for (const command of listCommands(program)) {
      if (!hasAction(command)) continue;
      command.action(() => void (hasRun = true));
    }
    // Send no trace.
    return program.hook("preAction", (_, command) => {
      parsed = command;
      if (command.opts().otlpEndpoint) command.opts().otlpEndpoint = undefined;
    });
  };
  const { code, err } = await proglog(args, {
    build,
    env: {
      PROGLOG_CONFIG_DIR: "/nonexistent",
      PROGLOG_ADDR: "127.0.0.1:1",
      ...env,
    },
  });
  assert.equal(code === 0, hasRun, args.join(" "));
  assert.doesNotMatch(err, /bug in proglog/, args.join(" "));
  if (hasRun) assert.equal(err, "", args.join(" "));
  const outcome: Outcome = hasRun ? "used" : "refused";
  return { outcome, text: err, parsed };
}

/** A command line, its outcome, and the text that its message must have. */
type Case = [
  args: string[],
  outcome: Outcome,
  text: string,
  env?: Record<string, string>,
];

function testEach(
  name: string,
  generate: (command: Command) => Iterable<Case>,
  commands = LEAVES,
): void {
  Deno.test(name, async () => {
    const cases = commands.flatMap((command) => [...generate(command)]);
    assert.notEqual(cases.length, 0);
    const failures: string[] = [];
    for (const [args, expectedOutcome, expected, env = {}] of cases) {
      const { outcome, text } = await parse(args, env);
      if (outcome === expectedOutcome && text.includes(expected)) continue;
      failures.push(
        `${args.join(" ")} ${JSON.stringify(env)}: ${outcome}: ${text}`,
      );
    }
    assert.equal(failures.length, 0, failures.join("\n"));
  });
}

/** Returns the options that take a value and can be parsed without a config file. */
function listValueOptions(command: Command): Option[] {
  return listOptions(command).filter(({ required, long }) =>
    required && !["--context", "--config-file"].includes(long)
  );
}

testEach(
  "every command accepts valid input without a warning",
  function* (command) {
    yield [toLine(command, []), "used", ""];
  },
);

testEach(
  "every command refuses a missing value or argument",
  function* (command) {
    for (
      const { long } of listOptions(command).filter(({ required }) => required)
    ) {
      yield [toLine(command, [long]), "refused", long];
    }
    const [first] = command.registeredArguments;
    if (first?.required) {
      yield [
        toLine(command, [], []),
        "refused",
        first.name(),
      ];
    }
  },
);

testEach(
  "every command refuses a misspelled option and an extra argument",
  function* (command) {
    for (const { long } of listOptions(command)) {
      yield [toLine(command, [`${long}x`]), "refused", `${long}x`];
    }
    const declared = command.registeredArguments;
    if (declared.at(-1)?.variadic) return;
    const operands = [
      ...declared.map((argument) => findSamples(argument)[0]),
      "extra",
    ];
    yield [toLine(command, [], operands), "refused", "extra"];
  },
);

testEach(
  "every command refuses a malformed flag or variable",
  function* (command) {
    for (const option of listOptions(command)) {
      if (TEXT_PLACEHOLDER.test(option.flags)) continue;
      yield [
        toLine(command, [`${option.long}=?!:x`]),
        "refused",
        option.long,
      ];
      if (isCommandLineOnly(option) || option.mandatory) continue;
      const name = toVariableName(option.name());
      // Without --check, `status` does not read the variables of the check.
      const mode = findOption(command, "check") ? ["--check"] : [];
      yield [toLine(command, mode), "refused", name, { [name]: "?!:x" }];
    }
  },
);

testEach("every command refuses an empty value", function* (command) {
  for (const { long } of listValueOptions(command)) {
    yield [toLine(command, [long, ""]), "refused", long];
  }
  for (const argument of command.registeredArguments) {
    const operands = command.registeredArguments.map((other) =>
      other === argument ? "" : findSamples(other)[0]
    );
    const line = toLine(command, [], operands);
    if (commandPath(command) === "produce") yield [line, "used", ""];
    else yield [line, "refused", argument.name()];
  }
  if (isClientCommand(command)) {
    const env = { PROGLOG_ADDR: "" };
    yield [toLine(command, []), "refused", "PROGLOG_ADDR is empty", env];
  }
});

testEach(
  "every command refuses two values of an option that is not a list",
  function* (command) {
    for (const option of listValueOptions(command)) {
      if (isRepeatable(option)) continue;
      const [first, second] = findSamples(option);
      const line = toLine(command, [option.long, first, option.long, second]);
      yield [line, "refused", `${option.long} "${first}" conflicts with`];
    }
  },
);

testEach(
  "every command refuses an option that takes the next flag as its value",
  function* (command) {
    const flag = (findOption(command, "json") ?? command.options[0])?.long;
    for (const { long } of listValueOptions(command)) {
      yield [toLine(command, [long, flag]), "refused", long];
    }
  },
);

testEach(
  "every command accepts the variables of Kubernetes and of other programs",
  function* (command) {
    yield [toLine(command, []), "used", "", {
      PROGLOG_PORT: "tcp://10.0.0.1:8400",
      PROGLOG_PORT_8400_TCP: "tcp://10.0.0.1:8400",
      PROGLOG_PORT_8400_TCP_ADDR: "10.0.0.1",
      PROGLOG_RPC_PORT: "tcp://10.0.0.2:8400",
      PROGLOG_SERVICE_HOST: "10.0.0.1",
      PROGLOG_SERVICE_PORT_RPC: "8400",
      PROGLOG_RECORD_TOPIC: "orders",
      PROGLOG_VERSION: "1",
      ...!findOption(command, "fsync") && { PROGLOG_FSYNK: "never" },
    }];
  },
);

testEach("every command with --log also has --topic", function* (command) {
  if (findOption(command, "log") === undefined) return;
  yield [toLine(command, ["--topic", "a"]), "used", ""];
});

const CONFIGURABLE = collectOptionNames(PROGRAM);

testEach(
  "every command refuses the variable of a command-line-only option",
  function* (command) {
    for (const option of command.options) {
      if (CONFIGURABLE.has(option.name()) || option.mandatory) continue;
      // The argument already names the topic.
      if (command.registeredArguments[0]?.name() === "log") continue;
      const name = toVariableName(option.name());
      yield [
        toLine(command, []),
        "refused",
        `${name} has no effect`,
        { [name]: "1" },
      ];
    }
  },
);

/** Returns the words of an option, and of the options without which it has no effect. */
function toEffectiveWords(command: Command, name: string): string[] {
  const rule = INEFFECTIVE_RULES.find(({ command: path, options, when }) =>
    path === commandPath(command) && when === "without" &&
    options.includes(name)
  );
  return [
    ...toWords(findOption(command, name)),
    ...rule ? toEffectiveWords(command, rule.others[0]) : [],
  ];
}

testEach(
  "every command refuses options that have no effect in combination",
  function* (command) {
    for (
      const { command: path = "cluster servers", options, when, others }
        of INEFFECTIVE_RULES
    ) {
      if (path !== commandPath(command)) continue;
      const other = toEffectiveWords(command, others[0]);
      for (const name of options) {
        const alone = toWords(findOption(command, name));
        const isConflict = findOption(command, name).conflictsWith.includes(
          others[0],
        );
        const env = isConflict ? { [toVariableName(others[0])]: "1" } : {};
        const combined = toLine(
          command,
          isConflict ? alone : [...alone, ...other],
        );
        const refused = ["refused", `--${name} has no effect ${when}`];
        const used = ["used", ""];
        yield [combined, ...when === "with" ? refused : used, env];
        yield [toLine(command, alone), ...when === "with" ? used : refused];
      }
    }
  },
);

testEach(
  "every group of commands names the subcommand that was misspelled",
  function* (group) {
    const path = commandPath(group).split(" ");
    for (const child of visibleCommands(group)) {
      const advice = `Did you mean \`proglog ${commandPath(child)}\`?`;
      yield [[...path, `${child.name()}x`], "refused", advice];
    }
    yield [
      [...path, "frobnicate", "x"],
      "refused",
      "unknown command 'frobnicate'. The commands are",
    ];
  },
  COMMANDS.filter((command) => command.commands.length > 0),
);

Deno.test("INEFFECTIVE_RULES names existing commands and options", () => {
  const rows = INEFFECTIVE_RULES.map((
    { command = "cluster servers", options, others },
  ) => [command, [...options, ...others]]);
  for (const [path, names] of rows) {
    const command = LEAVES.find((leaf) => commandPath(leaf) === path);
    assert.ok(command, path);
    for (const name of names) {
      assert.ok(findOption(command, name), `${path} --${name}`);
    }
  }
});

Deno.test("topics trim refuses an empty address in a variable or in the config file", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  try {
    Deno.writeTextFileSync(file, 'addr: ""');
    for (const PROGLOG_ADDR of ["", "127.0.0.1:1,"]) {
      const { outcome, text } = await parse([
        "topics",
        "trim",
        "default",
        "--before",
        "1",
        "--config-file",
        file,
      ], { PROGLOG_ADDR });
      assert.equal(outcome, "refused");
      assert.match(text, /has an empty address/);
    }
  } finally {
    Deno.removeSync(file);
  }
});

Deno.test("a command refuses a context with an empty address", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  const flags = ["--config-file", file, "--context", "a"];
  try {
    for (const addr of ["", '""', "[]"]) {
      Deno.writeTextFileSync(file, `contexts: { a: { addr: ${addr} } }`);
      const consume = await parse(["consume", ...flags], { PROGLOG_ADDR: "" });
      assert.equal(consume.outcome, "refused");
      assert.match(consume.text, /has an empty address/);
    }
  } finally {
    Deno.removeSync(file);
  }
});

Deno.test("every client command uses a token instead of a certificate", async () => {
  for (const command of LEAVES.filter(isClientCommand)) {
    const read = async (words: string[], env: Record<string, string>) =>
      readClientOptions((await parse(toLine(command, words), env)).parsed);
    const env = { PROGLOG_AUTH_TOKEN: "secret" };
    const { bearer, tls } = await read([], env);
    assert.deepEqual(
      [bearer, Object.keys(tls)],
      [{ token: "secret" }, [
        "caFile",
      ]],
      commandPath(command),
    );
    assert.deepEqual((await read(["--token-file", "f"], env)).bearer, {
      tokenFile: "f",
    });
    assert.equal((await read(["--as", "alice"], env)).bearer, undefined);
  }
});

/**
 * Passes missing, empty, repeated, misspelled and malformed input to every argument
 * and option of every command. The cases are generated from the command tree, and the
 * actions are replaced, so no command runs.
 */
import assert from "node:assert/strict";
import type { Argument, Command, Option } from "commander";
import { buildProgram } from "../../../cli/main.ts";
import { resolveAlias } from "../../../cli/options/former_commands.ts";
import { CONNECTION_HEADING } from "../../../cli/options/help_format.ts";
import {
  DESTRUCTIVE_OPTIONS,
  INEFFECTIVE_RULES,
} from "../../../cli/options/option_effects.ts";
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
/** The options for which the empty string is an ordinary value. */
const MAY_BE_EMPTY = ["--key", "--reason", "--kafka-rack"];
/** The commands that always delete, recognized independently of their options. */
const DELETING_VERB =
  /\b(delete|trim|discard|reset|abort|accept-loss|release)$|^(cluster )?(remove|leave)$/;
const TARGET_FLAG =
  /^--(log|topic|prefix|owner|context|addr|cluster-id|config-file)$/;

const PROGRAM = await buildProgram();
const COMMANDS = listCommands(PROGRAM);
// `completion` prints no warnings, because a shell runs it. `help` is a shorthand.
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

type Outcome = "used" | "warned" | "refused";

/** Parses a command line, and returns how it was handled. */
async function parse(args: string[], env: Record<string, string>) {
  let logged: string[] | undefined;
  let parsed: Command | undefined;
  const build = async () => {
    const program = await buildProgram(args[0], args.slice(1));
    for (const command of listCommands(program)) {
      if (!hasAction(command)) continue;
      command.action(() =>
        void (logged = command.opts().startupWarnings ?? [])
      );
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
  assert.equal(code === 0, logged !== undefined, args.join(" "));
  assert.doesNotMatch(err, /bug in proglog/, args.join(" "));
  const text = err + (logged ?? []).join("\n");
  const outcome: Outcome = code !== 0 ? "refused" : text ? "warned" : "used";
  return { outcome, text, parsed };
}

/** A command line, its allowed outcomes, and the text that its message must have. */
type Case = [
  args: string[],
  outcomes: Outcome[],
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
    for (const [args, outcomes, expected, env = {}] of cases) {
      const { outcome, text } = await parse(args, env);
      if (outcomes.includes(outcome) && text.includes(expected)) continue;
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
    yield [toLine(command, []), ["used"], ""];
  },
);

testEach(
  "every command refuses a missing value or argument",
  function* (command) {
    for (
      const { long } of listOptions(command).filter(({ required }) => required)
    ) {
      yield [toLine(command, [long]), ["refused"], long];
    }
    const [first] = command.registeredArguments;
    if (first?.required) {
      yield [
        toLine(command, [], []),
        ["refused"],
        first.name(),
      ];
    }
  },
);

testEach(
  "every command refuses a misspelled option and an extra argument",
  function* (command) {
    for (const { long } of listOptions(command)) {
      yield [toLine(command, [`${long}x`]), ["refused"], `${long}x`];
    }
    const declared = command.registeredArguments;
    if (declared.at(-1)?.variadic) return;
    const operands = [
      ...declared.map((argument) => findSamples(argument)[0]),
      "extra",
    ];
    yield [toLine(command, [], operands), ["refused"], "extra"];
  },
);

testEach(
  "every command refuses a malformed flag or variable",
  function* (command) {
    for (const option of listOptions(command)) {
      if (TEXT_PLACEHOLDER.test(option.flags)) continue;
      yield [
        toLine(command, [`${option.long}=?!:x`]),
        ["refused"],
        option.long,
      ];
      if (isCommandLineOnly(option) || option.mandatory) continue;
      const name = toVariableName(option.name());
      // Without --check, `status` does not read the variables of the check.
      const mode = findOption(command, "check") ? ["--check"] : [];
      yield [toLine(command, mode), ["refused"], name, { [name]: "?!:x" }];
    }
  },
);

testEach("every command reports an empty value", function* (command) {
  for (const { long } of listValueOptions(command)) {
    if (MAY_BE_EMPTY.includes(long)) continue;
    yield [toLine(command, [long, ""]), ["warned", "refused"], long];
  }
  for (const argument of command.registeredArguments) {
    if (["key", "value", "prefix"].includes(argument.name())) continue;
    const operands = command.registeredArguments.map((other) =>
      other === argument ? "" : findSamples(other)[0]
    );
    const outcomes: Outcome[] = DELETING_VERB.test(commandPath(command))
      ? ["refused"]
      : ["warned", "refused"];
    yield [toLine(command, [], operands), outcomes, argument.name()];
  }
});

testEach(
  "every command that deletes refuses an empty target",
  function* (command) {
    if (!DELETING_VERB.test(commandPath(command))) return;
    for (const { long, required } of command.options) {
      if (required && TARGET_FLAG.test(long)) {
        yield [
          toLine(command, [long, ""]),
          ["refused"],
          long.slice(2),
        ];
      }
    }
    if (findOption(command, "addr") === undefined) return;
    yield [toLine(command, []), ["refused"], "PROGLOG_ADDR is empty", {
      PROGLOG_ADDR: "",
    }];
  },
);

testEach(
  "every command warns about a value that a repeated option replaces",
  function* (command) {
    for (const option of listValueOptions(command)) {
      if (isRepeatable(option)) continue;
      const [first, second] = findSamples(option);
      const line = toLine(command, [option.long, first, option.long, second]);
      yield [line, ["warned"], `${option.long} "${first}" is ignored`];
    }
  },
);

testEach(
  "every command reports an option that takes the next flag as its value",
  function* (command) {
    const flag =
      (findOption(command, "dry-run") ?? findOption(command, "json") ??
        command.options[0])?.long;
    const outcomes: Outcome[] = DELETING_VERB.test(commandPath(command))
      ? ["refused"]
      : ["warned", "refused"];
    for (const { long } of listValueOptions(command)) {
      yield [toLine(command, [long, flag]), outcomes, long];
    }
  },
);

const CONFIGURABLE = collectOptionNames(PROGRAM);

testEach(
  "every command reports the variable of a command-line-only option",
  function* (command) {
    for (const option of command.options) {
      if (CONFIGURABLE.has(option.name()) || option.mandatory) continue;
      const name = toVariableName(option.name());
      yield [
        toLine(command, []),
        ["warned", "refused"],
        `${name} has no effect`,
        { [name]: "1" },
      ];
    }
  },
);

testEach(
  "every command warns about options that have no effect in combination",
  function* (command) {
    for (
      const { command: path = "servers", options, when, others }
        of INEFFECTIVE_RULES
    ) {
      if (resolveAlias(path) !== resolveAlias(commandPath(command))) continue;
      const [other] = others.map((name) => toWords(findOption(command, name)));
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
        const warned = [["warned"], `--${name} has no effect ${when}`];
        const used = [["used"], ""];
        yield [combined, ...when === "with" ? warned : used, env];
        yield [toLine(command, alone), ...when === "with" ? used : warned];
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
      yield [[...path, `${child.name()}x`], ["warned", "refused"], advice];
    }
    yield [
      [...path, "frobnicate", "x"],
      ["refused"],
      "unknown command 'frobnicate'. The commands are",
    ];
  },
  COMMANDS.filter((command) => command.commands.length > 0),
);

Deno.test("the tables of option effects name existing commands and options", () => {
  const rows = INEFFECTIVE_RULES.map((
    { command = "servers", options, others },
  ) => [command, [...options, ...others]]);
  for (const [path, names] of [...rows, ...DESTRUCTIVE_OPTIONS]) {
    const command = LEAVES.find((leaf) => commandPath(leaf) === path);
    assert.ok(command, path);
    for (const name of names) {
      assert.ok(findOption(command, name), `${path} --${name}`);
    }
  }
});

Deno.test("trim refuses an empty address in a variable or in the config file", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  try {
    Deno.writeTextFileSync(file, 'addr: ""');
    for (const PROGLOG_ADDR of ["", "127.0.0.1:1,"]) {
      const { outcome, text } = await parse([
        "trim",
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

Deno.test("only a command that deletes refuses a context with an empty address", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  const flags = ["--config-file", file, "--context", "a"];
  try {
    for (const addr of ["", '""', "[]"]) {
      Deno.writeTextFileSync(file, `contexts: { a: { addr: ${addr} } }`);
      const trim = await parse(["trim", "--before", "1", ...flags], {
        PROGLOG_ADDR: "",
      });
      assert.equal(trim.outcome, "refused");
      const consume = await parse(["consume", ...flags], { PROGLOG_ADDR: "" });
      assert.equal(consume.outcome, "warned");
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
    assert.deepEqual([bearer, Object.keys(tls)], [{ token: "secret" }, [
      "caFile",
    ]], commandPath(command));
    assert.deepEqual((await read(["--token-file", "f"], env)).bearer, {
      tokenFile: "f",
    });
    assert.equal((await read(["--as", "alice"], env)).bearer, undefined);
  }
});

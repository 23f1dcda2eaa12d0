/**
 * Checks that the commands and options mentioned in the documentation, the
 * alerts and the Helm chart exist.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildProgram } from "../../cli/main.ts";
import { listPages } from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const FILES = [
  "deploy/prometheus/alerts.yaml",
  "deploy/helm/proglog/templates/NOTES.txt",
  ...listPages(),
];

type Command = Awaited<ReturnType<typeof buildProgram>>;

Deno.test("every documented command exists and accepts the options shown", async () => {
  const program = await buildProgram();
  const all = FILES.flatMap((file) =>
    findCommands(readFileSync(join(ROOT, file), "utf8"))
      .map((args) => ({ file, args }))
  );
  assert.ok(all.length > 100, `${all.length} commands`);
  const wrong = all.map(({ file, args }) => {
    const problem = validateCommand(program, args);
    return problem && `${file}: proglog ${args.join(" ")}: ${problem}`;
  }).filter((problem) => problem !== undefined);
  assert.deepEqual(wrong, []);
});

/**
 * Returns the arguments of each `proglog` command in inline code and code
 * blocks.
 */
function findCommands(text: string): string[][] {
  const joined = text.replace(/\\\n/g, " ");
  const blocks = [...joined.matchAll(/^```.*\n([^]*?)^```$/gm)]
    .flatMap(([, block = ""]) => block.split("\n"))
    .map((line) => /(?:^|[|&;=] ?|\$ |-- )proglog (.*)/.exec(line)?.[1]);
  const inline = [
    ...joined.replace(/```[^]*?```/g, "")
      .matchAll(/`proglog\s+([^`]*)`/g),
  ].map(([, args]) => args);
  return [...blocks, ...inline].filter((args) => args !== undefined)
    // A quoted argument may be another program's command line.
    .map((args) => args.replace(/ '[^']*'/g, " QUOTED"))
    .map((args) => args.replace(/ #.*| [|<>&;].*/s, "").trim().split(/\s+/));
}

/** Returns why a command line is invalid, or undefined if it is valid. */
function validateCommand(
  program: Command,
  args: readonly string[],
): string | undefined {
  let command = program;
  for (const arg of args) {
    const next = command.commands.find((child) =>
      child.name() === arg || child.aliases().includes(arg)
    );
    if (next === undefined) break;
    command = next;
  }
  if (command === program) {
    const [first = ""] = args;
    const isExempt = first.startsWith("-") || !/^[a-z]/.test(first) ||
      ["help", "version"].includes(first);
    return isExempt ? undefined : "unknown command";
  }
  const unknown = args.filter((arg) => /^--?[a-z]/.test(arg))
    .map((arg) => arg.replace(/=.*/, ""))
    .filter((flag) =>
      !["--help", "-h"].includes(flag) &&
      !acceptedOptions(command).some(({ long, short }) =>
        flag === long || flag === short
      )
    );
  return unknown.length === 0 ? undefined : `no option ${unknown.join(", ")}`;
}

/**
 * Returns the options of a command and its subcommands, because a subcommand
 * can be implicit: `backup FILE` means `backup take FILE`.
 */
function acceptedOptions(command: Command): Command["options"][number][] {
  return [command, ...command.commands].flatMap(({ options }) => options);
}

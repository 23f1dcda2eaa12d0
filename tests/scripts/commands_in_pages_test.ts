/**
 * Checks that the commands and options mentioned in the documentation, the
 * alerts and the Helm chart exist.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildProgram } from "../../cli/main.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const FILES = [
  "README.md",
  "deploy/prometheus/alerts.yaml",
  "deploy/helm/proglog/templates/NOTES.txt",
  ...readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name}`),
];

type Command = Awaited<ReturnType<typeof buildProgram>>;

Deno.test("every documented command exists and accepts the options shown", async () => {
  const program = await buildProgram();
  const all = FILES.flatMap((file) =>
    commandsIn(readFileSync(join(ROOT, file), "utf8"))
      .map((words) => ({ file, words }))
  );
  assert.ok(all.length > 100, `${all.length} commands`);
  const wrong = all.map(({ file, words }) => {
    const problem = problemOf(program, words);
    return problem && `${file}: proglog ${words.join(" ")}: ${problem}`;
  }).filter((problem) => problem !== undefined);
  assert.deepEqual(wrong, []);
});

/**
 * Returns the arguments of each `proglog` command in inline code and code
 * blocks.
 */
function commandsIn(text: string): string[][] {
  const joined = text.replace(/\\\n/g, " ");
  const blocks = [...joined.matchAll(/```(?:sh|console)?\n([^]*?)```/g)]
    .flatMap(([, block = ""]) => block.split("\n"))
    .map((line) => /(?:^|[|&;=] ?|\$ |-- )proglog (.*)/.exec(line)?.[1]);
  const inline = [
    ...joined.replace(/```[^]*?```/g, "")
      .matchAll(/`proglog\s+([^`]*)`/g),
  ].map(([, words]) => words);
  return [...blocks, ...inline].filter((words) => words !== undefined)
    .map((words) => words.replace(/ #.*| [|<>&;].*/s, "").trim().split(/\s+/));
}

/** Returns why a command line is invalid, or undefined if it is valid. */
function problemOf(
  program: Command,
  words: readonly string[],
): string | undefined {
  let command = program;
  for (const word of words) {
    const next = command.commands.find((one) =>
      one.name() === word || one.aliases().includes(word)
    );
    if (next === undefined) break;
    command = next;
  }
  if (command === program) {
    const [first = ""] = words;
    const isFree = first.startsWith("-") || !/^[a-z]/.test(first) ||
      ["help", "version"].includes(first);
    return isFree ? undefined : "unknown command";
  }
  const unknown = words.filter((word) => /^--?[a-z]/.test(word))
    .map((word) => word.replace(/=.*/, ""))
    .filter((flag) =>
      !["--help", "-h"].includes(flag) &&
      !optionsOf(command).some(({ long, short }) =>
        flag === long || flag === short
      )
    );
  return unknown.length === 0 ? undefined : `no option ${unknown.join(", ")}`;
}

/**
 * Returns the options of a command and its subcommands, because a subcommand
 * can be implicit: `backup FILE` means `backup take FILE`.
 */
function optionsOf(command: Command): Command["options"][number][] {
  return [command, ...command.commands].flatMap(({ options }) => options);
}

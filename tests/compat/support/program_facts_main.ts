/**
 * Prints the static surface of a proglog version as JSON: its commands, flags
 * and package exports. The only argument is the path of that version's source
 * tree.
 */
import { join } from "node:path";
import type { buildProgram } from "../../../cli/main.ts";
import type { Fact } from "./surface.ts";

type Command = Awaited<ReturnType<typeof buildProgram>>;
type Option = Command["options"][number];

const [sources = ""] = Deno.args;
const main = await import(join(sources, "cli", "main.ts"));
const program = await main.buildProgram();
console.log(JSON.stringify([
  ...factsOf(program, "proglog"),
  ...await exportsOf(sources),
]));

/** Returns one entry for each export of each entry point in deno.json. */
async function exportsOf(sources: string): Promise<Fact[]> {
  const text = await Deno.readTextFile(join(sources, "deno.json"));
  const { name, exports } = JSON.parse(text);
  const facts: Fact[] = [];
  for (const [entry, path] of Object.entries<string>(exports)) {
    const module = await import(join(sources, path));
    const from = join(name, entry);
    for (const [what, value] of Object.entries(module)) {
      facts.push([from, `export ${what}`, typeof value]);
    }
  }
  return facts;
}

function factsOf(command: Command, name: string): Fact[] {
  const takes = command.registeredArguments.map((argument) => {
    const least = argument.required ? "one" : "none";
    return argument.variadic ? `${least} or more` : `${least} or one`;
  });
  return [
    [name, "arguments", takes.join(", ") || "none"],
    ...command.options.flatMap((option) => factsOfOption(option, name)),
    ...command.commands.flatMap((child) =>
      factsOf(child, `${name} ${child.name()}`)
    ),
  ];
}

function factsOfOption(option: Option, name: string): Fact[] {
  const { long, short, argChoices = [] } = option;
  const kind = option.isBoolean()
    ? "a switch"
    : option.optional
    ? "may have a value"
    : "has a value";
  return [
    [name, `flag ${long}`, `${kind}; ${defaultOf(option)}`],
    ...(short ? [[name, `flag ${short}`, `${long}`] as const] : []),
    ...argChoices.map((one): Fact => [name, `flag ${long} ${one}`, "a choice"]),
  ];
}

function defaultOf({ defaultValue, defaultValueDescription }: Option): string {
  const value = defaultValueDescription ?? defaultValue;
  return value === undefined || value === false ? "off" : `default ${value}`;
}

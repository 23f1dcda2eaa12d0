/**
 * Prints the commands and flags that the help of a proglog version shows, as JSON. The
 * only argument is the path of that version's source tree.
 */
import { hostname } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { buildProgram } from "../../../cli/main.ts";
import type { SurfaceEntry } from "./surface.ts";

type Command = Awaited<ReturnType<typeof buildProgram>>;
type Option = Command["options"][number];

const [sources = ""] = Deno.args;
const main = await import(join(sources, "cli", "main.ts"));
const program = await main.buildProgram();
console.log(JSON.stringify(collectCommand(program, "proglog")));

function collectCommand(command: Command, name: string): SurfaceEntry[] {
  const arities = command.registeredArguments.map((argument) => {
    const least = argument.required ? "one" : "none";
    return argument.variadic ? `${least} or more` : `${least} or one`;
  });
  return [
    [name, "arguments", arities.join(", ") || "none"],
    ...command.options.filter(({ hidden }) => !hidden).flatMap((option) =>
      collectOption(option, name)
    ),
    ...command.createHelp().visibleCommands(command).flatMap((child) =>
      collectCommand(child, `${name} ${child.name()}`)
    ),
  ];
}

function collectOption(option: Option, name: string): SurfaceEntry[] {
  const { long, short, argChoices = [] } = option;
  const kind = option.isBoolean()
    ? "a switch"
    : option.optional
    ? "may have a value"
    : "has a value";
  return [
    [name, `flag ${long}`, `${kind}; ${formatDefault(option)}`],
    ...(short ? [[name, `flag ${short}`, `${long}`] as const] : []),
    ...argChoices.map((
      choice,
    ): SurfaceEntry => [name, `flag ${long} ${choice}`, "a choice"]),
  ];
}

/**
 * Formats the default value of an option. The description in the help is used
 * only if it parses to that value, as "10s" does. Any other description is help
 * text, which may be reworded, so the value itself is returned.
 */
function formatDefault(option: Option): string {
  const { defaultValue: value, defaultValueDescription: description } = option;
  if (value === undefined || value === false) return "off";
  if (description !== undefined && parsesToDefault(option, description)) {
    return `default ${description}`;
  }
  if (option.long === "--node-name" && value === hostname()) {
    return "default $HOSTNAME";
  }
  return `default ${typeof value === "object" ? JSON.stringify(value) : value}`;
}

/** Reports whether passing `text` to an option results in its default value. */
function parsesToDefault(option: Option, text: string): boolean {
  try {
    const value = option.parseArg ? option.parseArg(text, undefined) : text;
    return isDeepStrictEqual(value, option.defaultValue);
  } catch (error) {
    const { code } = error as { code?: string };
    if (code === "commander.invalidArgument") return false;
    throw error;
  }
}

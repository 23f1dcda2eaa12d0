/**
 * `proglog config`: shows the effective options and their sources, validates
 * config files, and prints their JSON Schema. Everything is derived from the
 * option declarations.
 */
import type { AnyCommand, Option } from "../../options/commander.ts";
import { environment } from "../../../net/os/process.ts";
import { ProglogError } from "../../../core/errors.ts";
import { readConfigFile } from "../../../net/settings/config_file.ts";
import { isRepeatable, rootOf, verb } from "../../options/options.ts";
import { printJson, printLine } from "../../terminal/output.ts";
import {
  applySettings,
  faultsOf,
  optionNamesOf,
  settingsOf,
} from "../../options/settings.ts";
import { table } from "../../text/table.ts";
import { environmentNameOf } from "../../options/environment.ts";

/** Creates the `proglog config` command. */
export function configCommand(): AnyCommand {
  return verb("config", {
    summary: "show options and their sources, and check config files",
    examples: [
      "proglog config show agent",
      "proglog config check /etc/proglog/config.yaml",
      "proglog config schema > proglog.schema.json",
    ],
  })
    .addCommand(showCommand())
    .addCommand(checkCommand())
    .addCommand(schemaCommand());
}

function showCommand(): AnyCommand {
  return verb("show", {
    summary: "show the options that a command would use, and their sources",
    examples: [
      "proglog config show agent",
      "PROGLOG_CONTEXT=prod proglog config show status --json",
    ],
  })
    .argument("<command...>", "the command, such as agent or consume")
    .option("--json", "print JSON", false)
    .action((names: string[], { json }, own) => {
      const root = rootOf(own);
      const found = commandAt(root, names);
      applySettings(found, {
        env: environment,
        knownKeys: optionNamesOf(root),
      });
      const rows = settingsOf(found).map((option) => rowOf(found, option));
      if (json) return printJson(rows);
      const lines = rows.map(({ name, value, from }) => [name, value, from]);
      const shown = table([["SETTING", "VALUE", "FROM"], ...lines]);
      for (const line of shown) printLine(line);
    });
}

interface Row {
  readonly name: string;
  readonly value: string;
  readonly from: string;
}

function rowOf(command: AnyCommand, option: Option): Row {
  const key = option.attributeName();
  const source = command.getOptionValueSource(key);
  const value = command.getOptionValue(key);
  const text = source === "default" && option.defaultValueDescription
    ? option.defaultValueDescription
    : textOf(value);
  const from = source === "env"
    ? environmentNameOf(option)
    : source === "config"
    ? "config file"
    : "default";
  return { name: option.name(), value: text, from };
}

function textOf(value: unknown): string {
  if (value === undefined) return "-";
  if (Array.isArray(value)) return value.map(textOf).join(",");
  if (typeof value !== "object" || value === null) return String(value);
  return "host" in value && "port" in value
    ? `${value.host}:${value.port}`
    : JSON.stringify(value);
}

function checkCommand(): AnyCommand {
  return verb("check", {
    summary: "list all errors in a config file",
    examples: ["proglog config check /etc/proglog/config.yaml"],
  })
    .argument("<file>", "YAML or JSON config file")
    .action((path: string, _, own) => {
      const file = readConfigFile(path);
      const faults = faultsOf(rootOf(own), file, environment);
      for (const fault of faults) printLine(fault);
      if (faults.length > 0) {
        throw new ProglogError(
          "invalid_argument",
          `Invalid config file ${path}: ${faults.length} of its keys have errors`,
          { details: { path, kind: "config" } },
        );
      }
      printLine(`${path} has no errors`);
    });
}

function schemaCommand(): AnyCommand {
  return verb("schema", {
    summary: "print the JSON Schema of the config file, for editors and CI",
    examples: ["proglog config schema > proglog.schema.json"],
  }).action((_, own) => printJson(schemaOf(rootOf(own))));
}

/** Returns the JSON Schema (draft 2020-12) of the config file. */
export function schemaOf(program: AnyCommand): unknown {
  const options = Map.groupBy(optionsIn(program), (option) => option.name());
  const properties = Object.fromEntries(
    [...options].sort(([a], [b]) => a < b ? -1 : 1)
      .map(([name, same]) => [name, {
        ...same.map(propertyOf).at(-1),
        ...commonDefault(same),
      }]),
  );
  const settings = { type: "object", properties, additionalProperties: false };
  return {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    title: "proglog's config file",
    ...settings,
    properties: {
      ...properties,
      contexts: {
        description:
          "named sets of options for clusters and users, selected with --context",
        type: "object",
        additionalProperties: { ...settings },
      },
    },
  };
}

/**
 * Returns the schema's `default` for options with the same name, if they all
 * have the same default.
 */
function commonDefault(same: readonly Option[]): { default?: unknown } {
  const [value, ...others] = new Set(same.map(defaultIn));
  return value === undefined || others.length > 0 ? {} : { default: value };
}

/**
 * Returns an option's default as it would be written in a config file. Returns
 * undefined if there is none, or if only a description such as "host name" is
 * available.
 */
function defaultIn({ defaultValue, defaultValueDescription: words }: Option) {
  if (words === undefined) {
    return typeof defaultValue === "object" ? undefined : defaultValue;
  }
  return /^[\w.]*\d[\w.:]*$|^always$/.test(words) ? words : undefined;
}

function propertyOf(option: Option) {
  const { description, argChoices } = option;
  if (option.isBoolean()) return { description, type: "boolean" };
  if (argChoices !== undefined) return { description, enum: argChoices };
  const scalar = { type: ["string", "number"] };
  return isRepeatable(option)
    ? { description, anyOf: [scalar, { type: "array", items: scalar }] }
    : { description, ...scalar };
}

function optionsIn(command: AnyCommand): Option[] {
  return [...settingsOf(command), ...command.commands.flatMap(optionsIn)];
}

/**
 * Returns the subcommand at a path of names. Throws `invalid_argument` if there
 * is none.
 */
function commandAt(root: AnyCommand, names: readonly string[]): AnyCommand {
  let found = root;
  for (const name of names) {
    const next = found.commands.find((child) => child.name() === name);
    if (next === undefined) {
      throw new ProglogError(
        "invalid_argument",
        `Unknown command "${names.join(" ")}"`,
      );
    }
    found = next;
  }
  return found;
}

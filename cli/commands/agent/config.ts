/**
 * `proglog config`: shows the effective options and their sources, validates
 * config files, and prints their JSON Schema. Everything is derived from the
 * option declarations.
 */
import type { AnyCommand, Option } from "../../options/commander.ts";
import { getEnv } from "../../../net/os/process.ts";
import { ProglogError } from "../../../core/errors.ts";
import { readConfigFile } from "../../../net/settings/config_file.ts";
import {
  defineCommand,
  isRepeatable,
  rootCommand,
  textOption,
} from "../../options/options.ts";
import { printJson, printLine } from "../../terminal/output.ts";
import {
  applySettings,
  collectOptionNames,
  collectOptions,
  configurableOptions,
  validateConfigFile,
} from "../../options/settings.ts";
import { formatTable } from "../../text/table.ts";
import { hideUrlCredentials } from "../../text/url_credentials.ts";
import { environmentVariableName } from "../../options/environment.ts";

/** Creates the `proglog config` command. */
export function configCommand(): AnyCommand {
  return defineCommand("config", {
    summary: "show options, check config files and select contexts",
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
  return defineCommand("show", {
    summary: "show the options that a command would use, and their sources",
    examples: [
      "proglog config show agent",
      "proglog config show agent --config-file /etc/proglog/config.yaml",
      "proglog config show status --context prod --json",
    ],
  })
    .argument("<command...>", "the command, such as agent or consume")
    .option("--json", "print JSON", false)
    .addOption(textOption("--config-file <path>", "YAML or JSON config file"))
    .addOption(
      textOption("--context <name>", "use this context from the config file"),
    )
    .action((names: string[], { json, configFile, context }, cmd) => {
      const root = rootCommand(cmd);
      const targetCommand = findCommand(root, names);
      passOption(targetCommand, "config-file", configFile);
      passOption(targetCommand, "context", context);
      applySettings(targetCommand, {
        env: getEnv,
        knownKeys: collectOptionNames(root),
      });
      const rows = configurableOptions(targetCommand).map((option) =>
        toRow(targetCommand, option)
      );
      if (json) return printJson(rows);
      const cells = rows.map(({ name, value, from }) => [name, value, from]);
      const tableLines = formatTable([["SETTING", "VALUE", "FROM"], ...cells]);
      for (const line of tableLines) printLine(line);
    });
}

/**
 * Sets an option of a command as if it were on its command line. Throws
 * `invalid_argument` if there is a value and the command lacks the option.
 */
function passOption(
  command: AnyCommand,
  name: string,
  value: string | undefined,
): void {
  if (value === undefined) return;
  const option = command.options.find((option) => option.name() === name);
  if (option === undefined) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot use --${name}: \`${command.name()}\` has no such option`,
    );
  }
  command.setOptionValueWithSource(option.attributeName(), value, "cli");
}

/** One row of `config show`. The field names are keys of the JSON output. */
interface SettingRow {
  readonly name: string;
  readonly value: string;
  /**
   * The source of the value: the name of an environment variable, "config file",
   * "command line" or "default".
   */
  readonly from: string;
}

function toRow(command: AnyCommand, option: Option): SettingRow {
  const key = option.attributeName();
  const source = command.getOptionValueSource(key);
  const value = command.getOptionValue(key);
  const text = source === "default" && option.defaultValueDescription
    ? option.defaultValueDescription
    : hideUrlCredentials(formatValue(value));
  const from = source === "env"
    ? environmentVariableName(option)
    : source === "config"
    ? "config file"
    : source === "cli"
    ? "command line"
    : "default";
  return { name: option.name(), value: text, from };
}

function formatValue(value: unknown): string {
  if (value === undefined) return "-";
  if (Array.isArray(value)) return value.map(formatValue).join(",");
  if (typeof value !== "object" || value === null) return String(value);
  return "host" in value && "port" in value
    ? `${value.host}:${value.port}`
    : JSON.stringify(value);
}

function checkCommand(): AnyCommand {
  return defineCommand("check", {
    summary: "list the errors in a config file",
    examples: ["proglog config check /etc/proglog/config.yaml"],
  })
    .argument("<file>", "YAML or JSON config file")
    .action((path: string, _, cmd) => {
      const file = readConfigFile(path);
      const errors = validateConfigFile(rootCommand(cmd), file, getEnv);
      for (const error of errors) printLine(error);
      if (errors.length > 0) {
        throw new ProglogError(
          "invalid_argument",
          `Invalid config file ${path}: correct the ${errors.length} listed keys, and check it again`,
          { details: { path, kind: "config" } },
        );
      }
      printLine(`${path} has no errors`);
    });
}

function schemaCommand(): AnyCommand {
  return defineCommand("schema", {
    summary: "print the JSON Schema of the config file, for editors and CI",
    examples: ["proglog config schema > proglog.schema.json"],
  }).action((_, cmd) => printJson(buildConfigSchema(rootCommand(cmd))));
}

/** Returns the JSON Schema (draft 2020-12) of the config file. */
export function buildConfigSchema(program: AnyCommand): unknown {
  const optionsByName = Map.groupBy(
    collectOptions(program),
    (option) => option.name(),
  );
  const properties = Object.fromEntries(
    [...optionsByName].sort(([a], [b]) => a < b ? -1 : 1)
      .map(([name, sameNameOptions]) => [name, {
        ...sameNameOptions.map(toSchemaProperty).at(-1),
        ...findCommonDefault(sameNameOptions),
      }]),
  );
  const settingsSchema = {
    type: "object",
    properties,
    additionalProperties: false,
  };
  return {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    title: "proglog's config file",
    ...settingsSchema,
    properties: {
      ...properties,
      contexts: {
        description:
          "named sets of options for clusters and users, selected with --context",
        type: "object",
        additionalProperties: { ...settingsSchema },
      },
    },
  };
}

/**
 * Returns the schema's `default` for options with the same name, if they all
 * have the same default.
 */
function findCommonDefault(
  sameNameOptions: readonly Option[],
): { default?: unknown } {
  const [value, ...others] = new Set(sameNameOptions.map(toSchemaDefault));
  return value === undefined || others.length > 0 ? {} : { default: value };
}

/**
 * Returns an option's default as it would be written in a config file. Returns
 * undefined if there is none, or if only a description such as "host name" is
 * available.
 */
function toSchemaDefault(
  { defaultValue, defaultValueDescription: description }: Option,
) {
  if (description === undefined) {
    return typeof defaultValue === "object" ? undefined : defaultValue;
  }
  return /^[\w.]*\d[\w.:]*$|^always$/.test(description)
    ? description
    : undefined;
}

function toSchemaProperty(option: Option) {
  const { description, argChoices } = option;
  if (option.isBoolean()) return { description, type: "boolean" };
  if (argChoices !== undefined) return { description, enum: argChoices };
  const scalar = { type: ["string", "number"] };
  return isRepeatable(option)
    ? { description, anyOf: [scalar, { type: "array", items: scalar }] }
    : { description, ...scalar };
}

/**
 * Returns the subcommand at a path of names. Throws `invalid_argument` if there
 * is none.
 */
function findCommand(root: AnyCommand, names: readonly string[]): AnyCommand {
  let current = root;
  for (const name of names) {
    const subcommand = current.commands.find((child) => child.name() === name);
    if (subcommand === undefined) {
      throw new ProglogError(
        "invalid_argument",
        `Unknown command "${names.join(" ")}"`,
      );
    }
    current = subcommand;
  }
  return current;
}

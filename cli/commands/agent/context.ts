/** `proglog config context`: lists, shows, adds, changes, selects and removes contexts. */
import { resolve } from "node:path";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { getEnv } from "../../../net/os/process.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import {
  AmbiguousScalar,
  type ConfigFile,
  type ConfigValue,
  parseConfig,
} from "../../../net/settings/config_file.ts";
import {
  changeContexts,
  type ContextChange,
  readConfigOrEmpty,
  type SettingValue,
} from "../../../net/settings/config_writer.ts";
import {
  defaultConfigFile,
  selectContext,
  toVariableName,
} from "../../../net/settings/sources.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import { ifNotExistsOption } from "../../options/if_not_exists.ts";
import {
  commandLineOnly,
  defineCommand,
  listOption,
  rootCommand,
} from "../../options/options.ts";
import { validateConfigFile } from "../../options/settings.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { parseText } from "../../text/units.ts";
import { hideUrlCredentials } from "../../text/url_credentials.ts";

/** The valid names of a new context. `proglog copy` gives "/" and ":" a meaning. */
const NAME_PATTERN = /^\w[\w.-]{0,199}$/;
const NAME_HELP = "name of the context";
const SETTINGS_HELP =
  "KEY=VALUE, where KEY is an option without its dashes, such as addr, as or tls-ca-file";

/** Creates the `proglog config context` command. */
export function contextCommand(): AnyCommand {
  return defineCommand("context", {
    summary: "list, add and select contexts: named clusters in the config file",
    examples: [
      "proglog config context add prod addr=log1.example.net:8400 as=alice",
      "proglog config context use prod",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(showCommand())
    .addCommand(addCommand())
    .addCommand(setCommand())
    .addCommand(useCommand())
    .addCommand(removeCommand());
}

function listCommand(): AnyCommand {
  return defineFileCommand("list", {
    summary: "list the contexts; * marks the current one",
    examples: ["proglog config context list"],
  }).option("--json", "print JSON", false).action((values) => {
    const file = readConfigOrEmpty(findPath(values));
    const current = findCurrent(file);
    if (current !== undefined && !file.contexts.has(current)) {
      printNotice(`the current context ${quoteName(current)} does not exist`);
    }
    if (values.json) {
      const names = [...file.contexts.keys()];
      return printJson({ contexts: names.map((name) => toJson(file, name)) });
    }
    if (file.contexts.size === 0) {
      return printEscaped(`no contexts in ${file.path}`);
    }
    const rows = [...file.contexts].map(([name, settings]) => [
      name === current ? `${name} *` : name,
      ...["addr", "as"].map((key) =>
        `${settings.get(key) ?? file.values.get(key) ?? "-"}`
      ),
    ]);
    formatTable([["CONTEXT", "ADDR", "AS"], ...rows], { width: outputWidth() })
      .forEach(printEscaped);
  });
}

function showCommand(): AnyCommand {
  return defineFileCommand("show", {
    summary: "show the settings of a context",
    examples: ["proglog config context show prod"],
  }).argument("[name]", `${NAME_HELP} (default: the current one)`)
    .option("--json", "print JSON", false).action((given, values, cmd) => {
      const file = readConfigOrEmpty(findPath(values));
      const name = given ?? findCurrent(file) ??
        cmd.error("there is no current context: name one");
      if (values.json) return printJson(toJson(file, name));
      const rows = [...selectContext(file, name, getEnv)].map((
        [key, value],
      ) => [key, hideUrlCredentials(`${value}`)]);
      formatTable([["context", name], ...rows]).forEach(printEscaped);
    });
}

function addCommand(): AnyCommand {
  return defineFileCommand("add", {
    summary: "add a context",
    examples: [
      "proglog config context add prod addr=10.0.0.1:8400,10.0.0.2:8400 as=alice",
      "proglog config context add local addr=127.0.0.1:8400 insecure=true",
    ],
  }).argument("<name>", NAME_HELP).argument("<settings...>", SETTINGS_HELP)
    .addOption(ifNotExistsOption("the context exists"))
    .action(async (name, texts, values, cmd) => {
      if (!NAME_PATTERN.test(name)) {
        cmd.error(
          `invalid context name ${
            quoteName(name)
          }: use up to 200 letters, digits and ._-`,
        );
      }
      const changes = parseSettings(cmd, name, texts);
      const path = findPath(values);
      let exists = false;
      await changeContexts(path, ({ contexts }) => {
        exists = contexts.has(name);
        return exists ? [] : changes;
      });
      if (!exists) return printEscaped(`added context ${name} to ${path}`);
      if (values.ifNotExists) {
        return printEscaped(
          `context ${name} already exists, and keeps its settings`,
        );
      }
      throw new ProglogError(
        "already_exists",
        `Context "${name}" already exists: change it with \`proglog config context set\``,
      );
    });
}

function setCommand(): AnyCommand {
  return defineFileCommand("set", {
    summary: "change the settings of a context",
    examples: ["proglog config context set prod timeout=30s --unset as"],
  }).argument("<name>", NAME_HELP).argument("[settings...]", SETTINGS_HELP)
    .addOption(
      commandLineOnly(
        listOption("--unset <key>", "remove a setting", parseText),
      ),
    )
    .action(async (name, texts, { unset = [], ...values }, cmd) => {
      const changes = [
        ...parseSettings(cmd, name, texts),
        ...unset.map((key) => ({ kind: "unset", name, key } as const)),
      ];
      if (changes.length === 0) cmd.error("specify at least one setting");
      rejectRepeatedKeys(cmd, changes);
      const isChanged = await changeContexts(findPath(values), (file) => {
        const settings = selectContext(file, name, getEnv);
        for (const key of unset.filter((key) => !settings.has(key))) {
          printNotice(`the context has no setting ${quoteName(key)} to remove`);
        }
        return changes;
      });
      const verb = isChanged ? "changed" : "did not need to change";
      printEscaped(`${verb} context ${name}`);
    });
}

function useCommand(): AnyCommand {
  return defineFileCommand("use", {
    summary: "select the context of commands that have no --context",
    examples: [
      "proglog config context use prod",
      "proglog config context use --none",
    ],
  }).argument("[name]", NAME_HELP)
    .addOption(commandLineOnly(new Option("--none", "use no context")))
    .action(async (name, { none = false, ...values }, cmd) => {
      if (none !== (name === undefined)) {
        cmd.error("specify either a context or --none");
      }
      await changeContexts(findPath(values), (file) => {
        const keys = none ? [] : selectContext(file, name, getEnv).keys();
        for (const variable of ["context", ...keys].map(toVariableName)) {
          if (getEnv(variable)) {
            printNotice(`${variable} is set, and overrides the config file`);
          }
        }
        return [{ kind: "use", name }];
      });
      printEscaped(none ? "using no context" : `using context ${name}`);
    });
}

function removeCommand(): AnyCommand {
  return defineFileCommand("remove", {
    summary: "remove a context from the config file",
    examples: ["proglog config context remove test"],
  }).argument("<name>", NAME_HELP).action(async (name, values) => {
    await changeContexts(findPath(values), (file) => {
      selectContext(file, name, getEnv);
      if (findDefault(file) !== name) return [{ kind: "remove", name }];
      // Later commands would silently go to another cluster.
      throw new ProglogError(
        "invalid_argument",
        `Cannot remove context ${
          quoteName(name)
        }: it is in use; first run \`proglog config context use\` with another context or with --none`,
      );
    });
    printEscaped(`removed context ${name}`);
  });
}

function defineFileCommand(
  name: string,
  help: Parameters<typeof defineCommand>[1],
) {
  return defineCommand(name, help).option(
    "--config-file <path>",
    "existing YAML or JSON config file (default: config.yaml in the config directory)",
  );
}

function findPath(
  { configFile }: { readonly configFile?: string | undefined },
): string {
  return configFile ?? defaultConfigFile(getEnv);
}

function findDefault({ values }: ConfigFile): string | undefined {
  return values.get("context")?.toString();
}

function findCurrent(file: ConfigFile): string | undefined {
  return getEnv(toVariableName("context")) || findDefault(file);
}

/** Parses KEY=VALUE arguments. Exits with a usage error if no command would accept one. */
function parseSettings(
  command: AnyCommand,
  name: string,
  texts: readonly string[],
): Extract<ContextChange, { kind: "set" }>[] {
  const changes = texts.map((text) => {
    const [, key = "", value = ""] = /^([^=]+)=(.+)$/.exec(text) ??
      command.error(`invalid setting ${quoteName(text)}: use KEY=VALUE`);
    if (key === "context" || key === "config-file") {
      command.error(`${key} has no effect in a context`);
    }
    const file = {
      ...parseConfig("", "the arguments"),
      values: new Map([[key, value]]),
    };
    const [problem] = validateConfigFile(rootCommand(command), file, getEnv);
    if (problem !== undefined) command.error(problem);
    return {
      kind: "set",
      name,
      key,
      value: toSettingValue({ key, value }),
    } as const;
  });
  rejectRepeatedKeys(command, changes);
  return changes;
}

function rejectRepeatedKeys(
  command: AnyCommand,
  changes: readonly { readonly key: string }[],
): void {
  for (const [key, { length }] of Map.groupBy(changes, ({ key }) => key)) {
    if (length > 1) {
      command.error(`cannot change ${quoteName(key)} twice in one command`);
    }
  }
}

function toSettingValue(
  { key, value }: { readonly key: string; readonly value: string },
): SettingValue {
  // A context must work in every directory.
  if (/(^|-)(file|dir)$/.test(key)) return resolve(value);
  if (key === "addr" && value.includes(",")) return value.split(/\s*,\s*/);
  return value === "true" || value === "false" ? value === "true" : value;
}

function toJson(file: ConfigFile, name: string): object {
  const settings = [...selectContext(file, name, getEnv)].map((
    [key, value],
  ) => [key, toJsonValue(value)]);
  return {
    name,
    current: name === findCurrent(file),
    settings: Object.fromEntries(settings),
  };
}

function toJsonValue(value: ConfigValue): unknown {
  if (Array.isArray(value)) return value.map(toJsonValue);
  if (typeof value === "string") return hideUrlCredentials(value);
  return value instanceof AmbiguousScalar ? value.source : value;
}

/** The options --key-schema and --value-schema, which select a registered schema. */
import { Command, type CommandWith } from "../../options/commander.ts";
import { commandLineOnly, valueOption } from "../../options/options.ts";
import type { Schemas, SchemaSelector } from "../../schemas/types.ts";
import { isUuid } from "../../schemas/uuid.ts";
import type { Parsed } from "../../text/units.ts";

/** A registered schema, or "none" to store a key or value as it is. */
export type SchemaChoice =
  | SchemaSelector
  /** A Protobuf message of the default subject. */
  | { readonly message: string }
  | "none";

/** The values of --key-schema and --value-schema. */
export type SchemaValues = {
  readonly keySchema?: SchemaChoice | undefined;
  readonly valueSchema?: SchemaChoice | undefined;
};

/** Declares --key-schema and --value-schema. `condition` starts their descriptions. */
export function schemaOptions(condition = "") {
  return new Command().optionsGroup("Schemas:")
    .addOption(valueSchemaOption(condition))
    .addOption(keySchemaOption(condition));
}

/** Creates the option --value-schema. */
export function valueSchemaOption(condition = "") {
  const description =
    `${condition}schema that encodes values, such as orders-value, orders-value:3 (a version), 17 (an ID) or orders-value#shop.Refund (a Protobuf message); or none (default: that of the topic, usually TOPIC-value)`;
  return commandLineOnly(
    valueOption("--value-schema <schema>", description, parseSchemaChoice),
  ).helpGroup("Schemas:");
}

/** Creates the option --key-schema. */
export function keySchemaOption(condition = "") {
  const description =
    `${condition}schema of keys, such as orders-key, orders-key:3 (a version) or 17 (an ID); or none (default: that of the topic, usually TOPIC-key)`;
  return commandLineOnly(
    valueOption("--key-schema <schema>", description, parseSchemaChoice),
  ).helpGroup("Schemas:");
}

/** Exits with a usage error if a command selects a schema, but has no registry. */
export function checkSchemaOptions(
  command: CommandWith<SchemaValues>,
  schemas: Schemas | undefined,
): void {
  const { keySchema, valueSchema } = command.opts();
  for (const [role, choice] of [["key", keySchema], ["value", valueSchema]]) {
    if (schemas === undefined && typeof choice === "object") {
      command.error(`--${role}-schema requires --schema-registry`);
    }
  }
}

/** Parses "none", or an ID, a GUID or SUBJECT[:VERSION] that may be followed by #MESSAGE. */
function parseSchemaChoice(text: string): Parsed<SchemaChoice> {
  const value = text === "none" ? text : parseSelector(text);
  if (value !== undefined) return { ok: true, value };
  const message =
    `Invalid schema "${text}": use a form such as orders-value, orders-value:3, 17, orders-value#shop.Order or none`;
  return { ok: false, message };
}

function parseSelector(text: string): SchemaChoice | undefined {
  const [, name, message] = /^([^#]*)(?:#([\w.]+))?$/.exec(text) ?? [];
  if (!name) return message === undefined ? undefined : { message };
  if (isUuid(name)) return { id: name, message };
  if (/^\d+$/.test(name)) {
    return Number(name) < 2 ** 31 ? { id: Number(name), message } : undefined;
  }
  // A subject may contain colons, as in ":.context:orders-value".
  const [, subject, version] = /^(.+):(-?\d*|latest)$/.exec(name) ?? [];
  if (subject === undefined) return { subject: name, message };
  if (version === "latest") return { subject, message };
  const isValid = Number(version) >= 1 && Number(version) < 2 ** 31;
  return isValid ? { subject, version: Number(version), message } : undefined;
}

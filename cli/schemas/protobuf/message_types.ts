/**
 * The messages of a schema, indexed so that the cost of converting a record depends on
 * the fields that it has, and not on the fields that it could have.
 */
import {
  type DescField,
  type DescMessage,
  FieldPresence,
  type FileRegistry,
} from "../../../net/rpc/protobuf_reflection.ts";
import { getJsonForm, type JsonForm } from "./well_known.ts";

/** The JSON form of a message, and the indexes of its fields. */
export interface Layout {
  readonly form: JsonForm;
  readonly byNumber: ReadonlyMap<number, DescField>;
  /** The fields by their names, and by their names in lowerCamelCase. */
  readonly byKey: ReadonlyMap<string, DescField>;
  /** The fields whose absence is an error. */
  readonly required: readonly DescField[];
  /** The fields without presence, whose absence means their zero value. */
  readonly implicit: readonly DescField[];
}

/** The messages of a schema and its imports. */
export class MessageTypes {
  readonly #registry: FileRegistry;
  readonly #layouts = new Map<DescMessage, Layout>();

  constructor(registry: FileRegistry) {
    this.#registry = registry;
  }

  /** Returns the message that the type URL of a google.protobuf.Any names, if any. */
  findByUrl(url: string): DescMessage | undefined {
    return this.#registry.getMessage(url.slice(url.lastIndexOf("/") + 1));
  }

  /** Returns the layout of one of the messages. */
  getLayout(type: DescMessage): Layout {
    return this.#layouts.getOrInsertComputed(type, createLayout);
  }
}

/** Returns fields in the order of their numbers. */
export function sortFields(fields: Iterable<DescField>): DescField[] {
  return [...fields].sort((a, b) => a.number - b.number);
}

function createLayout(type: DescMessage): Layout {
  const { fields } = type;
  const select = (presence: FieldPresence): DescField[] =>
    fields.filter((field) => field.presence === presence);
  return {
    form: getJsonForm(type),
    byNumber: new Map(fields.map((field) => [field.number, field])),
    byKey: new Map([
      ...fields.map((field) => [field.jsonName, field] as const),
      ...fields.map((field) => [field.name, field] as const),
    ]),
    required: select(FieldPresence.LEGACY_REQUIRED),
    implicit: select(FieldPresence.IMPLICIT),
  };
}

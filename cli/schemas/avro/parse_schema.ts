/**
 * Parses Avro schemas with avsc, which validates them and resolves their names. Its codecs
 * are not used: they replace invalid UTF-8, and do not bound the work for a record.
 */
import { isDeepStrictEqual } from "node:util";
import avsc from "avsc";
import { decodeUtf8, encodeShortText } from "../../../core/bytes/bytes.ts";
import { getErrorMessage, ProglogError } from "../../../core/errors.ts";
import { JsonNumber, type JsonValue, parseSchemaJson } from "../exact_json.ts";
import {
  AVRO_DEFINITIONS_MAX,
  AVRO_NAME_LENGTH_MAX,
  AVRO_NAMED_TYPES_MAX,
  DECIMAL_DIGITS_MAX,
} from "../limits.ts";
import type { SchemaSource } from "../types.ts";
import type { AvroType, BinaryType, Field, TimeType } from "./types.ts";

/** The attributes of a type's definition that are read here. */
interface Definition {
  readonly type?: unknown;
  readonly name?: unknown;
  readonly namespace?: unknown;
  readonly logicalType?: unknown;
  readonly precision?: unknown;
  readonly scale?: unknown;
  readonly symbols?: unknown;
  readonly fields?: { readonly name?: unknown; readonly default?: JsonValue }[];
}

const NAMED_TYPES = ["record", "error", "enum", "fixed"];
const COMPLEX_TYPES = [...NAMED_TYPES, "array", "map"];
const PRIMITIVE_TYPE = /^(null|boolean|int|long|float|double|bytes|string)$/;
const REASON_LENGTH_MAX = 200;

/** The logical types of time, by their underlying type and name. */
const TIME_TYPES: Readonly<Record<string, TimeType>> = {
  "int date": { kind: "date", digits: 0 },
  "int time-millis": { kind: "time", digits: 3 },
  "long time-micros": { kind: "time", digits: 6 },
  "long timestamp-millis": { kind: "timestamp", digits: 3 },
  "long timestamp-micros": { kind: "timestamp", digits: 6 },
  "long timestamp-nanos": { kind: "timestamp", digits: 9 },
  "long local-timestamp-millis": { kind: "local-timestamp", digits: 3 },
  "long local-timestamp-micros": { kind: "local-timestamp", digits: 6 },
  "long local-timestamp-nanos": { kind: "local-timestamp", digits: 9 },
};

/** Returns the root type of a schema. Throws `invalid_argument` if it is invalid. */
export function parseAvroSchema(source: SchemaSource): AvroType {
  const parser = new SchemaParser();
  // The same schema may be registered under several names.
  const texts = new Set(source.references.map(({ text }) => text));
  for (const text of texts) parser.parse(text);
  return parser.parse(source.text);
}

/** Parses schemas that share their named types. */
class SchemaParser {
  readonly #namedTypes: Record<string, avsc.Type> = Object.create(null);
  readonly #definitions = new Map<avsc.Type, Definition>();
  /** The definitions that avsc is parsing, which the hook must not intercept again. */
  readonly #prepared = new Set<unknown>();
  readonly #converted = new Map<avsc.Type, AvroType>();
  #definitionCount = 0;
  #namedTypeCount = 0;

  parse(text: string): AvroType {
    const schema = toPlain(parseSchemaJson(text)) as avsc.Schema;
    let type: avsc.Type;
    try {
      type = avsc.Type.forSchema(schema, {
        registry: this.#namedTypes,
        typeHook: (schema, options) => this.#parseDefinition(schema, options),
        noAnonymousTypes: true,
        omitRecordMethods: true,
        wrapUnions: true,
      });
    } catch (cause) {
      const reason = unescapeName(getErrorMessage(cause)).slice(
        0,
        REASON_LENGTH_MAX,
      );
      throw new ProglogError("invalid_argument", reason, { cause });
    }
    // In the order of definition, a long chain of names causes no deep recursion.
    for (const named of Object.values(this.#namedTypes)) this.#convert(named);
    return this.#convert(type);
  }

  /** Parses a definition without the valid parts that avsc rejects, and keeps them. */
  #parseDefinition(
    schema: unknown,
    options: Partial<avsc.ForSchemaOptions>,
  ): avsc.Type | undefined {
    if (typeof schema === "string") {
      const name = this.#resolveName(escapeName(schema), options.namespace);
      return name === schema ? undefined : avsc.Type.forSchema(name, options);
    }
    if (Array.isArray(schema) && schema.length === 0) {
      // avsc rejects the empty union, which has no value.
      const placeholder = avsc.Type.forSchema(["null"], options);
      this.#converted.set(placeholder, { kind: "union", branches: [] });
      return placeholder;
    }
    if (typeof schema !== "object" || Array.isArray(schema)) return undefined;
    if (this.#prepared.has(schema)) return undefined;
    const definition = schema as Definition;
    const { type } = definition;
    const isDefinition = typeof type !== "string" ||
      COMPLEX_TYPES.includes(type) || PRIMITIVE_TYPE.test(type);
    if (!isDefinition) return avsc.Type.forSchema(type, options);
    this.#checkLimits(definition);
    const earlier = this.#findEqualType(definition, options.namespace);
    if (earlier !== undefined) return earlier;
    const prepared = prepareDefinition(definition);
    this.#prepared.add(prepared);
    const parsed = avsc.Type.forSchema(prepared as avsc.Schema, options);
    this.#definitions.set(parsed, definition);
    return parsed;
  }

  /**
   * Returns the name by which avsc finds a type. As in Java, a simple name that its
   * namespace lacks refers to the type without a namespace.
   */
  #resolveName(name: string, namespace: string | undefined): string {
    if (!namespace || name.includes(".") || PRIMITIVE_TYPE.test(name)) {
      return name;
    }
    const isLocal = `${namespace}.${name}` in this.#namedTypes;
    return !isLocal && name in this.#namedTypes ? `.${name}` : name;
  }

  /** Returns the named type that a definition repeats, as two references may do. */
  #findEqualType(
    definition: Definition,
    enclosingNamespace: string | undefined,
  ): avsc.Type | undefined {
    if (!NAMED_TYPES.includes(String(definition.type))) return undefined;
    const name = String(escapeName(definition.name));
    const namespace = definition.namespace === undefined
      ? enclosingNamespace
      : escapeName(definition.namespace);
    const isFullName = name.includes(".") || !namespace;
    const type = this.#namedTypes[isFullName ? name : `${namespace}.${name}`];
    if (type === undefined) return undefined;
    const unnamed = { name: undefined, namespace: undefined };
    const isEqual = isDeepStrictEqual(
      { ...this.#definitions.get(type), ...unnamed },
      { ...definition, ...unnamed },
    );
    return isEqual ? type : undefined;
  }

  #checkLimits({ type, name, namespace, fields }: Definition): void {
    this.#definitionCount += 1 + (Array.isArray(fields) ? fields.length : 0);
    if (NAMED_TYPES.includes(String(type))) this.#namedTypeCount += 1;
    let excess: string | undefined;
    if (this.#definitionCount > AVRO_DEFINITIONS_MAX) {
      excess = `${AVRO_DEFINITIONS_MAX} fields and types`;
    } else if (this.#namedTypeCount > AVRO_NAMED_TYPES_MAX) {
      excess = `${AVRO_NAMED_TYPES_MAX} named types`;
    } else if (
      [name, namespace].some((part) =>
        String(part).length > AVRO_NAME_LENGTH_MAX
      )
    ) {
      excess = `${AVRO_NAME_LENGTH_MAX} characters in a name`;
    }
    if (excess === undefined) return;
    throw new ProglogError("invalid_argument", `it has more than ${excess}`);
  }

  #convert(type: avsc.Type): AvroType {
    const converted = this.#converted.get(type) ?? this.#convertNew(type);
    this.#converted.set(type, converted);
    return converted;
  }

  #convertNew(type: avsc.Type): AvroType {
    const definition = this.#definitions.get(type) ?? {};
    const kind = type.typeName;
    switch (kind) {
      case "null":
      case "boolean":
      case "float":
      case "double":
        return { kind };
      case "int":
      case "long":
        return { kind, time: TIME_TYPES[`${kind} ${definition.logicalType}`] };
      case "string":
        return { kind, isUuid: definition.logicalType === "uuid" };
      case "bytes":
        return convertBinary(definition, undefined);
      case "fixed":
        return convertBinary(definition, (type as avsc.types.FixedType).size);
      case "enum": {
        const { symbols } = type as avsc.types.EnumType;
        return { kind, symbols: symbols.map(unescapeName) };
      }
      case "array": {
        const { itemsType } = type as avsc.types.ArrayType;
        return { kind, items: this.#convert(itemsType) };
      }
      case "map": {
        const { valuesType } = type as avsc.types.MapType;
        return { kind, items: this.#convert(valuesType as avsc.Type) };
      }
      case "record":
      case "error":
        return this.#convertRecord(type as avsc.types.RecordType, definition);
      default: {
        const { types } = type as avsc.types.WrappedUnionType;
        const branches = types.map((branch, index) => ({
          index,
          name: unescapeName(branch.branchName ?? ""),
          type: this.#convert(branch),
        }));
        return { kind: "union", branches };
      }
    }
  }

  #convertRecord(
    type: avsc.types.RecordType,
    definition: Definition,
  ): AvroType {
    const fields = new Map<string, Field>();
    const record: AvroType = { kind: "record", fields };
    // The fields may refer to the record.
    this.#converted.set(type, record);
    for (const [index, field] of type.fields.entries()) {
      const name = unescapeName(field.name);
      fields.set(name, {
        quotedName: JSON.stringify(name),
        type: this.#convert(field.type),
        defaultValue: definition.fields?.[index]?.default,
      });
    }
    return record;
  }
}

/** Converts a schema to plain objects, except for its defaults, which stay exact. */
function toPlain(value: JsonValue): unknown {
  if (value instanceof JsonNumber) return Number(value.text);
  if (Array.isArray(value)) return value.map(toPlain);
  if (!(value instanceof Map)) return value;
  return Object.fromEntries(
    value.entries().map((
      [key, item],
    ) => [key, key === "default" ? item : toPlain(item)]),
  );
}

/**
 * Returns a definition that avsc accepts. It has no defaults, because avsc rounds those of
 * longs, and requires the default of a union to be of its first type.
 */
function prepareDefinition(definition: Definition): object {
  const { name, namespace, fields, symbols } = definition;
  const isPrimitiveName = PRIMITIVE_TYPE.test(String(name));
  const omitted = { default: undefined, aliases: undefined };
  return {
    ...definition,
    ...omitted,
    name: escapeName(
      isPrimitiveName && namespace ? `${namespace}.${name}` : name,
    ),
    // A full name overrides the namespace.
    namespace: String(name).includes(".") ? undefined : escapeName(namespace),
    symbols: Array.isArray(symbols) ? symbols.map(escapeName) : symbols,
    fields: Array.isArray(fields)
      ? fields.map((field) => ({
        ...field,
        ...omitted,
        name: escapeName(field?.name),
        // The sort order does not affect the encoding, and Java accepts it in any case.
        order: undefined,
      }))
      : fields,
  };
}

/**
 * Encodes the parts of a name that registries accept and avsc does not: those with other
 * characters, such as "shop-eu", the properties of every object, such as "valueOf", and
 * the names of primitive types within a namespace, as in "shop.int".
 */
function escapeName<Name>(name: Name): Name | string {
  if (typeof name !== "string") return name;
  return name.replace(/[^.]+/g, (part, position) => {
    const isAccepted = /^[A-Za-z_]\w*$/.test(part) &&
      !(part in Object.prototype) &&
      !(position > 0 && position + part.length === name.length &&
        PRIMITIVE_TYPE.test(part));
    return isAccepted ? part : `__hex_${encodeShortText(part).toHex()}__`;
  });
}

/** Restores the names in a text that `escapeName` has encoded. */
function unescapeName(text: string): string {
  return text.replace(
    /__hex_((?:[\da-f]{2})+)__/g,
    (_, hex) => decodeUtf8(Uint8Array.fromHex(hex)),
  );
}

/** Converts a `bytes` or `fixed`. As specified, it ignores an invalid logical type. */
function convertBinary(
  { logicalType, precision, scale = 0 }: Definition,
  sizeBytes: number | undefined,
): BinaryType {
  let logical: BinaryType["logical"];
  if (logicalType === "uuid" && sizeBytes === 16) {
    logical = { kind: "uuid" };
  } else if (logicalType === "duration" && sizeBytes === 12) {
    logical = { kind: "duration" };
  } else if (
    logicalType === "decimal" && sizeBytes !== 0 && isCount(precision) &&
    precision > 0 && isCount(scale) &&
    scale <= Math.min(precision, DECIMAL_DIGITS_MAX)
  ) {
    logical = {
      kind: "decimal",
      precision: Math.min(precision, DECIMAL_DIGITS_MAX),
      scale,
    };
  }
  return { kind: "binary", sizeBytes, logical };
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 0;
}

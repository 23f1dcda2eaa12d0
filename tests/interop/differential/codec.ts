/**
 * A codec that interprets the JSON schemas in the kafka-clients jar. It shares no
 * code with proglog's, so it also detects mistakes in proglog's schemas. Fields
 * have Kafka's names with a lowercase first letter.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { int, narrow, Reader, uvarint } from "./bytes.ts";

/** A message or a part of it, whose shape is known only at run time. */
// deno-lint-ignore no-explicit-any
export type Message = any;

/** The schemas by name, such as "FetchRequest". */
export type Schemas = ReadonlyMap<string, Schema>;

interface Schema {
  readonly name: string;
  readonly apiKey?: number;
  readonly validVersions: string;
  readonly flexibleVersions: string;
  readonly fields: readonly Field[];
  readonly commonStructs?: readonly Field[];
}

interface Field {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly taggedVersions?: string;
  readonly tag?: number;
  readonly default?: unknown;
  readonly fields?: readonly Field[];
}

/** The UUID that stands for none. UUIDs are strings of hexadecimal digits. */
export const ZERO_UUID = "0".repeat(32);

const INT_SIZES: Readonly<Record<string, number>> = {
  int8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  int64: 8,
};

/** Reads the message schemas from a jar. */
export async function loadSchemas(jar: string): Promise<Schemas> {
  const directory = await Deno.makeTempDir({ prefix: "proglog-schemas-" });
  try {
    const { success } = await new Deno.Command("jar", {
      args: ["xf", jar, "common/message"],
      cwd: directory,
    }).output();
    assert(success, `Cannot extract ${jar}`);
    const schemas = new Map<string, Schema>();
    for (const { name } of Deno.readDirSync(`${directory}/common/message`)) {
      if (!name.endsWith(".json")) continue;
      const text = Deno.readTextFileSync(`${directory}/common/message/${name}`);
      const schema = JSON.parse(
        text.replace(/^\s*\/\/.*/gm, ""),
        (_, value) =>
          value?.type && value.versions
            ? {
              ...value,
              name: value.name[0].toLowerCase() + value.name.slice(1),
            }
            : value,
      );
      schemas.set(schema.name, schema);
    }
    return schemas;
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Returns the name of the API with a key. */
export function getApiName(schemas: Schemas, key: number): string {
  const schema = schemas.values().find(({ apiKey }) => apiKey === key);
  assert(schema, `Unknown API key ${key}`);
  return schema.name.replace(/(Request|Response)$/, "");
}

/** Reports whether a range such as "3", "3-5", "3+" or "none" includes a version. */
export function includesVersion(
  range: string | undefined,
  version: number,
): boolean {
  if (range === undefined) return false;
  const last = range.endsWith("+") ? Infinity : Number(range.split("-").at(-1));
  return version >= parseInt(range) && version <= last;
}

/** The encoder and decoder of one version of one message. */
export class Codec {
  readonly schema: Schema;
  readonly isFlexible: boolean;
  readonly #version: number;

  constructor(schemas: Schemas, name: string, version: number) {
    assert(schemas.has(name), `Unknown message ${name}`);
    this.schema = schemas.get(name)!;
    this.#version = version;
    this.isFlexible = this.#isIn(this.schema.flexibleVersions);
  }

  /**
   * Encodes a message. Omitted fields get their defaults, fields of other versions
   * are ignored, and a single value stands for an array of one.
   */
  encode(message: Message, fields = this.schema.fields): Buffer {
    for (const key of Object.keys(message)) {
      assert(
        fields.some(({ name }) => name === key),
        `Unknown field "${key}" in ${this.schema.name}`,
      );
    }
    const parts = [], tagged = [];
    for (const field of fields.filter(({ versions }) => this.#isIn(versions))) {
      const value = message[field.name];
      const bytes = this.#encodeValue(
        field,
        value === undefined ? this.#getDefault(field) : value,
      );
      if (!this.#isIn(field.taggedVersions)) parts.push(bytes);
      else if (value !== undefined) {
        tagged.push(
          Buffer.concat([uvarint(field.tag!), uvarint(bytes.length), bytes]),
        );
      }
    }
    if (this.isFlexible) parts.push(uvarint(tagged.length), ...tagged);
    return Buffer.concat(parts);
  }

  /** Decodes a message. Tagged fields that are absent get their defaults. */
  decode(reader: Reader, fields = this.schema.fields): Message {
    const message: Message = {};
    const present = fields.filter(({ versions }) => this.#isIn(versions));
    for (const field of present) {
      message[field.name] = this.#isIn(field.taggedVersions)
        ? this.#getDefault(field)
        : this.#decodeValue(field, reader);
    }
    for (
      let count = this.isFlexible ? reader.uvarint() : 0n;
      count > 0;
      count--
    ) {
      const tag = Number(reader.uvarint());
      const field = present.find((field) => Number(field.tag) === tag);
      assert(field, `Unknown tag ${tag} in ${this.schema.name}`);
      message[field.name] = this.#decodeValue(
        field,
        new Reader(reader.bytes(Number(reader.uvarint()))),
      );
    }
    return message;
  }

  #encodeValue(field: Field, value: Message): Buffer {
    const { type } = field;
    if (type in INT_SIZES) return int(INT_SIZES[type]!, value);
    if (type === "bool") return int(1, Number(value));
    if (type === "uuid") return Buffer.from(value, "hex");
    if (type === "float64") {
      return Buffer.from(Float64Array.of(value).buffer).reverse();
    }
    if (isStruct(field)) {
      if (value === null) return int(1, -1);
      const marker = this.#isIn(field.nullableVersions) ? [int(1, 1)] : [];
      return Buffer.concat([
        ...marker,
        this.encode(value, this.#getFields(field)),
      ]);
    }
    const encodeLength = (length: number) =>
      this.isFlexible
        ? uvarint(length + 1)
        : int(type === "string" ? 2 : 4, length);
    if (value === null) return encodeLength(-1);
    if (type.startsWith("[]")) {
      const items = [value].flat().map((item) =>
        this.#encodeValue(toElement(field), item)
      );
      return Buffer.concat([encodeLength(items.length), ...items]);
    }
    const bytes = Buffer.from(value);
    return Buffer.concat([encodeLength(bytes.length), bytes]);
  }

  #decodeValue(field: Field, reader: Reader): Message {
    const { type } = field;
    if (type === "int64") return narrow(reader.int64());
    if (type === "uint16") return reader.int(2) & 0xffff;
    if (type in INT_SIZES) return reader.int(INT_SIZES[type]!);
    if (type === "bool") return reader.int(1) !== 0;
    if (type === "uuid") return reader.bytes(16).toString("hex");
    if (type === "float64") return reader.bytes(8).readDoubleBE();
    const isNullable = this.#isIn(field.nullableVersions);
    if (isStruct(field)) {
      return isNullable && reader.int(1) < 0
        ? null
        : this.decode(reader, this.#getFields(field));
    }
    const length = this.isFlexible
      ? Number(reader.uvarint()) - 1
      : reader.int(type === "string" ? 2 : 4);
    if (length < 0) {
      assert(
        isNullable,
        `${field.name} is null in ${this.schema.name} v${this.#version}`,
      );
      return null;
    }
    if (type.startsWith("[]")) {
      return Array.from(
        { length },
        () => this.#decodeValue(toElement(field), reader),
      );
    }
    const bytes = reader.bytes(length);
    return type === "string" ? bytes.toString() : bytes;
  }

  #getDefault(field: Field): Message {
    const text = String(field.default ?? "");
    if (text === "null") return null;
    if (field.type in INT_SIZES) return narrow(BigInt(text));
    if (field.type === "float64") return Number(text);
    if (field.type === "bool") return text === "true";
    if (field.type === "uuid") return ZERO_UUID;
    if (field.type.startsWith("[]")) return [];
    if (!isStruct(field)) return text;
    return Object.fromEntries(
      this.#getFields(field).map((
        child,
      ) => [child.name, this.#getDefault(child)]),
    );
  }

  #getFields({ type, fields }: Field): readonly Field[] {
    return fields ??
      this.schema.commonStructs!.find(({ name }) => name === type)!.fields!;
  }

  #isIn(range: string | undefined): boolean {
    return includesVersion(range, this.#version);
  }
}

function isStruct({ type }: Field): boolean {
  return /^[A-Z]/.test(type);
}

function toElement(array: Field): Field {
  return { ...array, type: array.type.slice(2), nullableVersions: "none" };
}

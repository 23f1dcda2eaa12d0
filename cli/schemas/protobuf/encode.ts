/**
 * Encodes ProtoJSON as a Protobuf message. It accepts all that decode.ts prints, and the
 * field names in lowerCamelCase. It refuses input that it would have to round or drop.
 */
import { getErrorMessage } from "../../../core/errors.ts";
import {
  BinaryWriter,
  type DescField,
  type DescMessage,
  FieldPresence,
  ScalarType,
  WireType,
} from "../../../net/rpc/protobuf_reflection.ts";
import {
  fieldError,
  type FieldPath,
  JsonNumber,
  type JsonValue,
  parseExactJson,
} from "../exact_json.ts";
import { PAYLOAD_BYTES_MAX } from "../limits.ts";
import { TYPE_KEY, UNKNOWN_KEY } from "./decode.ts";
import { type Layout, type MessageTypes, sortFields } from "./message_types.ts";
import {
  mismatchError,
  NULL_VALUE,
  parseBytes,
  parseScalar,
} from "./scalar_json.ts";
import type { StringForm } from "./well_known.ts";
import {
  getScalarType,
  getWireType,
  isGroup,
  type Scalar,
  splitFields,
  type ValueType,
  type WireField,
  writeScalar,
} from "./wire.ts";

type JsonMembers = ReadonlyMap<string, JsonValue>;

/** Encodes JSON as a message. Throws `invalid_argument`, with the path of the field. */
export function encodeMessage(
  types: MessageTypes,
  type: DescMessage,
  json: string,
): Uint8Array {
  const bytes = new Encoder(types).encode(type, parseExactJson(json));
  if (bytes.length <= PAYLOAD_BYTES_MAX) return bytes;
  throw fieldError([], `the message exceeds ${PAYLOAD_BYTES_MAX} bytes`);
}

/** Writes one message. */
class Encoder {
  readonly #types: MessageTypes;
  readonly #writer = new BinaryWriter();

  constructor(types: MessageTypes) {
    this.#types = types;
  }

  encode(type: DescMessage, json: JsonValue): Uint8Array {
    this.#writeMessage(type, json, []);
    return this.#writer.finish();
  }

  #writeMessage(type: DescMessage, json: JsonValue, path: FieldPath): void {
    const { form } = this.#types.getLayout(type);
    if (form === "inline") return this.#writeField(type.fields[0]!, json, path);
    if (form === "value") {
      return this.#writeField(type.fields[selectKind(json)]!, json, path);
    }
    if (!(json instanceof Map)) {
      if (typeof form === "object") {
        return this.#writeString(type, form, json, path);
      }
      throw mismatchError(path, "an object", json);
    }
    if (form === "any" && json.has(TYPE_KEY)) return this.#writeAny(json, path);
    this.#writeMembers(type, json, path);
  }

  #writeMembers(type: DescMessage, json: JsonMembers, path: FieldPath): void {
    const layout = this.#types.getLayout(type);
    const keys = this.#matchKeys(type, json, path);
    const missing = layout.required.find((field) => !keys.has(field));
    if (missing !== undefined) {
      throw fieldError(
        [...path, missing.name],
        "the required field is missing",
      );
    }
    for (const field of sortFields(keys.keys())) {
      const key = keys.get(field)!;
      this.#writeField(field, json.get(key) ?? null, [...path, key]);
    }
    const unknown = json.get(UNKNOWN_KEY);
    if (unknown === undefined) return;
    this.#writer.raw(parseUnknown(layout, unknown, [...path, UNKNOWN_KEY]));
  }

  #writeField(field: DescField, json: JsonValue, path: FieldPath): void {
    if (field.fieldKind === "list") return this.#writeList(field, json, path);
    if (field.fieldKind === "map") return this.#writeMap(field, json, path);
    if (field.fieldKind === "message") {
      return this.#writeItem(field, json, path);
    }
    this.#writeUnlessZero(field, parseScalar(field, json, path));
  }

  #writeList(
    field: DescField & { fieldKind: "list" },
    json: JsonValue,
    path: FieldPath,
  ): void {
    if (!Array.isArray(json)) throw mismatchError(path, "an array", json);
    if (!field.packed || json.length === 0) {
      json.forEach((item, at) => this.#writeItem(field, item, [...path, at]));
      return;
    }
    this.#writer.tag(field.number, WireType.LengthDelimited).fork();
    for (const [at, item] of json.entries()) {
      const value = parseScalar(field, item, [...path, at]);
      writeScalar(this.#writer, getScalarType(field), value);
    }
    this.#writer.join();
  }

  #writeMap(
    field: DescField & { fieldKind: "map" },
    json: JsonValue,
    path: FieldPath,
  ): void {
    if (!(json instanceof Map)) throw mismatchError(path, "an object", json);
    const keyType = { scalar: field.mapKey };
    const seen = new Set<Scalar>();
    for (const [text, value] of json) {
      const entryPath = [...path, text];
      const isBoolean = field.mapKey === ScalarType.BOOL &&
        (text === "true" || text === "false");
      const keyJson = isBoolean ? text === "true" : text;
      const key = parseScalar(keyType, keyJson, entryPath);
      // An integer has several spellings, such as "10" and "1e1".
      if (seen.has(key)) throw fieldError(entryPath, "the key appears twice");
      seen.add(key);
      this.#writer.tag(field.number, WireType.LengthDelimited).fork();
      this.#writeTagged(1, keyType, key);
      this.#writeValue(2, field, value, entryPath);
      this.#writer.join();
    }
  }

  /** Writes a message field, or an item of a list that is not packed. */
  #writeItem(field: DescField, json: JsonValue, path: FieldPath): void {
    if (field.message === undefined || !isGroup(field)) {
      return this.#writeValue(field.number, field, json, path);
    }
    this.#writer.tag(field.number, WireType.StartGroup);
    this.#writeMessage(field.message, json, path);
    this.#writer.tag(field.number, WireType.EndGroup);
  }

  #writeValue(
    number: number,
    type: ValueType,
    json: JsonValue,
    path: FieldPath,
  ): void {
    if (type.message === undefined) {
      return this.#writeTagged(number, type, parseScalar(type, json, path));
    }
    this.#writer.tag(number, WireType.LengthDelimited).fork();
    this.#writeMessage(type.message, json, path);
    this.#writer.join();
  }

  #writeString(
    type: DescMessage,
    form: StringForm,
    json: JsonValue,
    path: FieldPath,
  ): void {
    const text = json instanceof JsonNumber ? json.text : json;
    const values = typeof text === "string" ? form.parse(text) : undefined;
    if (values === undefined) throw mismatchError(path, form.expected, json);
    for (const [at, field] of type.fields.entries()) {
      for (const value of values[at] ?? []) this.#writeUnlessZero(field, value);
    }
  }

  #writeAny(json: JsonMembers, path: FieldPath): void {
    const url = json.get(TYPE_KEY) ?? null;
    const type = typeof url === "string"
      ? this.#types.findByUrl(url)
      : undefined;
    if (type === undefined) {
      const expected = "the URL of a message of the schema";
      throw mismatchError([...path, TYPE_KEY], expected, url);
    }
    this.#writeValue(1, { scalar: ScalarType.STRING }, url, path);
    const members = new Map(json);
    members.delete(TYPE_KEY);
    if (this.#types.getLayout(type).form === "object") {
      return this.#writeValue(2, { message: type }, members, path);
    }
    const value = members.get("value");
    if (value === undefined || members.size > 1) {
      throw fieldError(path, `expected only the keys "@type" and "value"`);
    }
    this.#writeValue(2, { message: type }, value, [...path, "value"]);
  }

  /** Writes a scalar field, unless it is zero and a reader cannot tell that it is absent. */
  #writeUnlessZero(field: DescField, value: Scalar): void {
    const isZero = value instanceof Uint8Array
      ? value.length === 0
      : value === 0n || value === false || Object.is(value, 0);
    if (isZero && field.presence === FieldPresence.IMPLICIT) return;
    this.#writeTagged(field.number, field, value);
  }

  #writeTagged(number: number, type: ValueType, value: Scalar): void {
    this.#writer.tag(number, getWireType(type));
    writeScalar(this.#writer, getScalarType(type), value);
  }

  /** Returns the key of each field that an object sets. */
  #matchKeys(
    type: DescMessage,
    json: JsonMembers,
    path: FieldPath,
  ): Map<DescField, string> {
    const { form, byKey } = this.#types.getLayout(type);
    const keys = new Map<DescField, string>();
    const rivals = new Map<DescField | DescField["oneof"], string>();
    for (const [key, value] of json) {
      if (key === UNKNOWN_KEY && form === "object") continue;
      const field = byKey.get(key);
      if (field === undefined) {
        throw fieldError([...path, key], `${type.typeName} has no such field`);
      }
      if (value === null && !this.#isNullable(field)) continue;
      const rival = rivals.get(field.oneof ?? field);
      if (rival !== undefined) {
        const subject = field.oneof ? `oneof ${field.oneof.name}` : "field";
        throw fieldError(
          [...path, key],
          `"${rival}" already sets the ${subject}`,
        );
      }
      rivals.set(field.oneof ?? field, key);
      keys.set(field, key);
    }
    return keys;
  }

  /** Reports whether null is a value of a field. Otherwise it leaves the field unset. */
  #isNullable(field: DescField): boolean {
    return field.fieldKind === "message"
      ? this.#types.getLayout(field.message).form === "value"
      : field.fieldKind === "enum" && field.enum.typeName === NULL_VALUE;
  }
}

/** Returns the position of the field of google.protobuf.Value that holds `json`. */
function selectKind(json: JsonValue): number {
  if (json === null) return 0;
  if (json instanceof JsonNumber) return 1;
  if (typeof json === "string") return 2;
  if (typeof json === "boolean") return 3;
  return json instanceof Map ? 4 : 5;
}

/** Returns the encoded fields of `UNKNOWN_KEY`, none of which the schema may have. */
function parseUnknown(
  { byNumber }: Layout,
  json: JsonValue,
  path: FieldPath,
): Uint8Array {
  const bytes = parseBytes(json, path);
  let fields: WireField[];
  try {
    fields = splitFields([bytes]);
  } catch (error) {
    throw fieldError(path, getErrorMessage(error));
  }
  const known = fields.map(({ number }) => byNumber.get(number)).find(Boolean);
  if (known === undefined) return bytes;
  throw fieldError(path, `the bytes contain the known field "${known.name}"`);
}

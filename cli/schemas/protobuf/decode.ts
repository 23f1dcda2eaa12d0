/**
 * Converts an encoded Protobuf message to ProtoJSON, with the field names of the .proto
 * file and with default values. The converters of libraries drop unknown fields, do not
 * check wire types, and report no path, so this one reads the wire format itself.
 */
import { Buffer } from "node:buffer";
import { isProglogError } from "../../../core/errors.ts";
import {
  type DescField,
  type DescMessage,
  ScalarType,
  WireType,
} from "../../../net/rpc/protobuf_reflection.ts";
import { fieldError } from "../exact_json.ts";
import {
  JSON_LENGTH_MAX,
  VALUE_DEPTH_MAX,
  VALUE_ITEMS_MAX,
} from "../limits.ts";
import { type Layout, type MessageTypes, sortFields } from "./message_types.ts";
import { decodeUtf8, formatScalar } from "./scalar_json.ts";
import type { StringForm } from "./well_known.ts";
import {
  decodeScalar,
  getScalarType,
  getWireType,
  isGroup,
  splitFields,
  splitPacked,
  type ValueType,
  type WireField,
} from "./wire.ts";

/** The key of the fields that a message's schema lacks. Its value is their base64. */
export const UNKNOWN_KEY = "@unknown";
/** The key of the type URL of a google.protobuf.Any. */
export const TYPE_KEY = "@type";

/** The fields of an encoded message. */
interface Contents {
  /** The occurrences of each field of the schema that is present. */
  readonly known: ReadonlyMap<DescField, readonly WireField[]>;
  readonly unknown: readonly WireField[];
}

/** Returns the JSON of a message. Throws `invalid_argument`, with the path of the field. */
export function decodeMessage(
  types: MessageTypes,
  type: DescMessage,
  bytes: Uint8Array,
): string {
  return new Decoder(types).decode(type, bytes);
}

/** Prints one message. Its methods throw `Error`, to which `decode` adds the path. */
class Decoder {
  readonly #types: MessageTypes;
  readonly #path: (string | number)[] = [];
  #json = "";
  #itemCount = 0;
  /** The separator before the next item of the current object or array. */
  #separator = "";

  constructor(types: MessageTypes) {
    this.#types = types;
  }

  decode(type: DescMessage, bytes: Uint8Array): string {
    try {
      this.#printMessage(type, [bytes]);
      return this.#json;
    } catch (error) {
      if (!(error instanceof Error) || isProglogError(error)) throw error;
      throw fieldError(this.#path, error.message);
    }
  }

  #printMessage(type: DescMessage, parts: readonly Uint8Array[]): void {
    const layout = this.#types.getLayout(type);
    const contents = readContents(layout, parts);
    const { form } = layout;
    if (form !== "object" && contents.unknown.length > 0) {
      const number = contents.unknown[0]?.number;
      throw new Error(`${type.typeName} has no field ${number}`);
    }
    if (form === "value") return this.#printDynamicValue(contents);
    if (form === "inline") return this.#printField(type.fields[0]!, contents);
    if (form === "any" && this.#printAny(type, contents)) return;
    const text = typeof form === "object"
      ? formatString(type, form, contents)
      : undefined;
    if (text !== undefined) return this.#print(JSON.stringify(text));
    this.#enclose("{}", () => this.#printMembers(layout, contents));
  }

  #printMembers({ required, implicit }: Layout, contents: Contents): void {
    const missing = required.find((field) => !contents.known.has(field));
    if (missing !== undefined) {
      this.#path.push(missing.name);
      throw new Error("the required field is missing");
    }
    const fields = new Set([...implicit, ...contents.known.keys()]);
    for (const field of sortFields(fields)) {
      this.#printItem(field.name, () => this.#printField(field, contents));
    }
    if (contents.unknown.length === 0) return;
    const bytes = Buffer.concat(contents.unknown.map((each) => each.encoded));
    this.#printItem(UNKNOWN_KEY, () => this.#print(`"${bytes.toBase64()}"`));
  }

  #printField(field: DescField, { known }: Contents): void {
    const occurrences = known.get(field) ?? [];
    if (field.fieldKind === "list") return this.#printList(field, occurrences);
    if (field.fieldKind === "map") {
      return this.#printMap(field.mapKey, field, occurrences);
    }
    this.#printValue(field, getValues(occurrences, getFieldWireType(field)));
  }

  /** Prints a value from its occurrences. Messages merge, and otherwise the last wins. */
  #printValue(type: ValueType, values: readonly Uint8Array[]): void {
    if (type.message !== undefined) {
      return this.#printMessage(type.message, values);
    }
    const scalar = decodeScalar(getScalarType(type), values.at(-1));
    this.#print(formatScalar(type, scalar));
  }

  #printList(field: DescField, occurrences: readonly WireField[]): void {
    const wireType = getFieldWireType(field);
    const isPackable = getWireType(field) !== WireType.LengthDelimited;
    let index = 0;
    this.#enclose("[]", () => {
      for (const occurrence of occurrences) {
        const items =
          isPackable && occurrence.wireType === WireType.LengthDelimited
            ? splitPacked(occurrence.value, wireType)
            : getValues([occurrence], wireType);
        for (const item of items) {
          this.#printItem(index++, () => this.#printValue(field, [item]));
        }
      }
    });
  }

  #printMap(
    keyType: ScalarType,
    valueType: ValueType,
    occurrences: readonly WireField[],
  ): void {
    const entries = new Map<string, Uint8Array[]>();
    for (const entry of getValues(occurrences, WireType.LengthDelimited)) {
      const fields = Map.groupBy(splitFields([entry]), ({ number }) => number);
      if (fields.keys().some((number) => number > 2)) {
        throw new Error("an entry of the map has an unknown field");
      }
      const keyWireType = getWireType({ scalar: keyType });
      const keys = getValues(fields.get(1) ?? [], keyWireType);
      const key = decodeScalar(keyType, keys.at(-1));
      entries.set(
        key instanceof Uint8Array ? decodeUtf8(key) : String(key),
        getValues(fields.get(2) ?? [], getWireType(valueType)),
      );
    }
    this.#enclose("{}", () => {
      for (const [key, values] of entries) {
        this.#printItem(key, () => this.#printValue(valueType, values));
      }
    });
  }

  /** Prints a google.protobuf.Value. */
  #printDynamicValue(contents: Contents): void {
    const [field, occurrences = []] = [...contents.known][0] ?? [];
    if (field === undefined) throw new Error("the Value has no kind");
    if (field.scalar === ScalarType.DOUBLE) {
      const value = getValues(occurrences, WireType.Bit64).at(-1);
      const number = decodeScalar(field.scalar, value);
      // A string in its place would be encoded as a string.
      if (!Number.isFinite(number)) {
        throw new Error(`the Value is ${number}, which JSON cannot express`);
      }
    }
    this.#printField(field, contents);
  }

  /** Prints a google.protobuf.Any if its type is known, and reports whether it was. */
  #printAny(any: DescMessage, { known }: Contents): boolean {
    const [urlBytes, value = new Uint8Array()] = any.fields.map((field) =>
      getValues(known.get(field) ?? [], WireType.LengthDelimited).at(-1)
    );
    const url = urlBytes === undefined ? "" : decodeUtf8(urlBytes);
    const type = this.#types.findByUrl(url);
    if (type === undefined) return false;
    this.#enclose("{}", () => {
      this.#printItem(TYPE_KEY, () => this.#print(JSON.stringify(url)));
      const layout = this.#types.getLayout(type);
      if (layout.form === "object") {
        this.#printMembers(layout, readContents(layout, [value]));
      } else {
        this.#printItem("value", () => this.#printMessage(type, [value]));
      }
    });
    return true;
  }

  #enclose(brackets: "{}" | "[]", printItems: () => void): void {
    this.#print(brackets.charAt(0));
    this.#separator = "";
    printItems();
    this.#print(brackets.charAt(1));
  }

  /** Prints a member of an object, or an item of an array, within the limits. */
  #printItem(step: string | number, printValue: () => void): void {
    if (this.#path.push(step) > VALUE_DEPTH_MAX) {
      throw new Error(
        `the value is nested more than ${VALUE_DEPTH_MAX} levels deep`,
      );
    }
    this.#itemCount += 1;
    if (this.#itemCount > VALUE_ITEMS_MAX) {
      throw new Error(`the value has more than ${VALUE_ITEMS_MAX} items`);
    }
    this.#print(this.#separator);
    if (typeof step === "string") this.#print(`${JSON.stringify(step)}:`);
    printValue();
    this.#separator = ",";
    this.#path.pop();
  }

  #print(text: string): void {
    this.#json += text;
    if (this.#json.length > JSON_LENGTH_MAX) {
      throw new Error(`the JSON has more than ${JSON_LENGTH_MAX} characters`);
    }
  }
}

/** Groups the fields of a message. A member of a oneof replaces the other members. */
function readContents(
  { byNumber }: Layout,
  parts: readonly Uint8Array[],
): Contents {
  const known = new Map<DescField, WireField[]>();
  const unknown: WireField[] = [];
  const members = new Map<DescField["oneof"], DescField>();
  for (const wireField of splitFields(parts)) {
    const field = byNumber.get(wireField.number);
    if (field === undefined) {
      unknown.push(wireField);
      continue;
    }
    if (field.oneof !== undefined) {
      const previous = members.get(field.oneof) ?? field;
      if (previous !== field) known.delete(previous);
      members.set(field.oneof, field);
    }
    const occurrences = known.get(field);
    if (occurrences === undefined) known.set(field, [wireField]);
    else occurrences.push(wireField);
  }
  return { known, unknown };
}

function formatString(
  type: DescMessage,
  form: StringForm,
  { known }: Contents,
): string | undefined {
  return form.format(type.fields.map((field) => {
    const values = getValues(known.get(field) ?? [], getWireType(field));
    return (field.fieldKind === "list" ? values : [values.at(-1)])
      .map((value) => decodeScalar(getScalarType(field), value));
  }));
}

function getFieldWireType(field: DescField): WireType {
  return isGroup(field) ? WireType.StartGroup : getWireType(field);
}

/** Returns the values of a field's occurrences, which must have its wire type. */
function getValues(
  occurrences: readonly WireField[],
  expected: WireType,
): Uint8Array[] {
  return occurrences.map(({ wireType, value }) => {
    if (wireType === expected) return value;
    throw new Error(`expected the wire type ${expected}, got ${wireType}`);
  });
}

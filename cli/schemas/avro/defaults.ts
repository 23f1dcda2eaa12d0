/**
 * Encodes the default of a field. The Avro specification gives it a notation of its own:
 * a logical type has its underlying value, bytes are the characters U+0000 to U+00FF, and
 * a union has the first branch that fits.
 */
import { encodeShortText } from "../../../core/bytes/bytes.ts";
import { JsonNumber, type JsonValue } from "../exact_json.ts";
import { parseScaledInteger } from "../exact_numbers.ts";
import type { AvroWriter, FieldCursor } from "./binary.ts";
import type { AvroType, BinaryType, RecordType, UnionType } from "./types.ts";

/** The payload that receives a default, and the position of its field. */
export interface Output {
  readonly writer: AvroWriter;
  readonly cursor: FieldCursor;
}

/** Writes a default. Throws `invalid_argument` if it does not fit its own type. */
export function writeDefault(
  value: JsonValue,
  type: AvroType,
  output: Output,
): void {
  if (tryWrite(value, type, output)) return;
  output.cursor.fail("the field is missing, and its default is invalid");
}

/** Writes a value, and reports whether it fits. If not, a part may have been written. */
function tryWrite(value: JsonValue, type: AvroType, output: Output): boolean {
  const { writer } = output;
  switch (type.kind) {
    case "null":
      return value === null;
    case "boolean":
      writer.writeByte(value === true ? 1 : 0);
      return typeof value === "boolean";
    case "int":
    case "long": {
      if (!(value instanceof JsonNumber)) return false;
      const integer = parseScaledInteger(value.text);
      if (integer === undefined) return false;
      writer.writeLong(BigInt.asIntN(64, integer));
      return BigInt.asIntN(type.kind === "int" ? 32 : 64, integer) === integer;
    }
    case "float":
    case "double": {
      const text = value instanceof JsonNumber ? value.text : value;
      if (typeof text !== "string") return false;
      writer.writeFloat(Number(text), type.kind === "float" ? 32 : 64);
      return value instanceof JsonNumber || /^(NaN|-?Infinity)$/.test(text);
    }
    case "string":
      if (typeof value !== "string") return false;
      writer.writeBytes(encodeShortText(value));
      return value.isWellFormed();
    case "binary":
      return tryWriteBinary(value, type, writer);
    case "enum": {
      const index = type.symbols.findIndex((symbol) => symbol === value);
      writer.writeLong(index);
      return index >= 0;
    }
    case "array":
      return Array.isArray(value) && tryWriteItems(value, type.items, output);
    case "map":
      return value instanceof Map && tryWriteItems(value, type.items, output);
    case "record":
      return value instanceof Map && tryWriteRecord(value, type, output);
    case "union":
      return tryWriteUnion(value, type, output);
  }
}

function tryWriteBinary(
  value: JsonValue,
  { sizeBytes }: BinaryType,
  writer: AvroWriter,
): boolean {
  if (typeof value !== "string" || /[\u0100-\uffff]/.test(value)) return false;
  const bytes = Uint8Array.from(value, (char) => char.charCodeAt(0));
  if (sizeBytes === undefined) writer.writeBytes(bytes);
  else writer.writeFixed(bytes);
  return sizeBytes === undefined || sizeBytes === bytes.length;
}

function tryWriteItems(
  items: JsonValue[] | Map<string, JsonValue>,
  type: AvroType,
  output: Output,
): boolean {
  const { writer, cursor } = output;
  const count = Array.isArray(items) ? items.length : items.size;
  if (count > 0) writer.writeLong(count);
  for (const [step, item] of items.entries()) {
    if (typeof step === "string") writer.writeBytes(encodeShortText(step));
    cursor.enter(step);
    const fits = tryWrite(item, type, output);
    cursor.leave();
    if (!fits) return false;
  }
  writer.writeByte(0);
  return true;
}

function tryWriteRecord(
  members: Map<string, JsonValue>,
  { fields }: RecordType,
  output: Output,
): boolean {
  for (const [name, { type, defaultValue }] of fields) {
    const item = members.has(name) ? members.get(name) : defaultValue;
    output.cursor.enter(name);
    const fits = item !== undefined && tryWrite(item, type, output);
    output.cursor.leave();
    if (!fits) return false;
  }
  return true;
}

function tryWriteUnion(
  value: JsonValue,
  { branches }: UnionType,
  output: Output,
): boolean {
  const { writer, cursor } = output;
  const start = writer.length;
  for (const { index, type } of branches) {
    writer.writeLong(index);
    if (tryWrite(value, type, output)) return true;
    writer.length = start;
    // A failed attempt counts as an item, which bounds the search.
    cursor.enter(index);
    cursor.leave();
  }
  return false;
}

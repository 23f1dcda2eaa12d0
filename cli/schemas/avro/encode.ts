/** Encodes JSON as an Avro payload, and refuses whatever the payload would not keep. */
import { encodeShortText } from "../../../core/bytes/bytes.ts";
import { describeJson, JsonNumber, type JsonValue } from "../exact_json.ts";
import { parseExactFloat, parseScaledInteger } from "../exact_numbers.ts";
import { isUuid, parseUuid } from "../uuid.ts";
import { AvroWriter, FieldCursor } from "./binary.ts";
import { describeDecimal, parseDecimal } from "./decimals.ts";
import { writeDefault } from "./defaults.ts";
import { describeTime, parseTime } from "./times.ts";
import {
  type AvroType,
  type BinaryType,
  DURATION_FIELDS,
  type IntegerType,
  type RecordType,
  type UnionType,
} from "./types.ts";
import { getKindOfValue, getKinds, type UnionLayouts } from "./unions.ts";

/** Maximum number of choices that an error message lists. */
const CHOICES_MAX = 10;

/** Returns the payload of a value. Throws `invalid_argument` if it does not fit. */
export function encodeAvro(
  value: JsonValue,
  type: AvroType,
  layouts: UnionLayouts,
): Uint8Array {
  return new Encoder(layouts).encode(value, type);
}

/** Encodes one value. */
class Encoder {
  readonly #cursor: FieldCursor = new FieldCursor();
  readonly #writer = new AvroWriter(this.#cursor);
  readonly #layouts: UnionLayouts;

  constructor(layouts: UnionLayouts) {
    this.#layouts = layouts;
  }

  encode(value: JsonValue, type: AvroType): Uint8Array {
    this.#write(value, type);
    return this.#writer.finish();
  }

  #write(value: JsonValue, type: AvroType): void {
    switch (type.kind) {
      case "null":
        if (value !== null) this.#refuse(value, "null");
        return;
      case "boolean":
        if (typeof value !== "boolean") this.#refuse(value, "true or false");
        return this.#writer.writeByte(Number(value));
      case "int":
      case "long":
        return this.#writeInteger(value, type);
      case "float":
      case "double":
        return this.#writeFloat(value, type.kind);
      case "string":
        if (typeof value !== "string") this.#refuse(value, "a string");
        if (type.isUuid && !isUuid(value)) this.#refuse(value, "a UUID");
        return this.#writer.writeBytes(encodeShortText(value));
      case "binary":
        return this.#writeBinary(value, type);
      case "enum":
        return this.#writeEnum(value, type.symbols);
      case "array":
        if (!Array.isArray(value)) this.#refuse(value, "an array");
        return this.#writeItems(value, type.items);
      case "map":
        if (!(value instanceof Map)) this.#refuse(value, "an object");
        return this.#writeItems(value, type.items);
      case "record":
        return this.#writeRecord(value, type);
      case "union":
        return this.#writeUnion(value, type);
    }
  }

  #writeInteger(value: JsonValue, { kind, time }: IntegerType): void {
    const bits = kind === "int" ? 32 : 64;
    let integer: bigint | undefined;
    if (value instanceof JsonNumber) {
      integer = parseScaledInteger(value.text);
    } else if (typeof value === "string") {
      integer = time && parseTime(value, time);
      // A short string of digits, such as a year, is not meant as a count of time.
      const digits = time ? /^-?\d{16,19}$/ : /^-?\d{1,19}$/;
      if (kind === "long" && digits.test(value)) integer = BigInt(value);
    }
    if (integer === undefined) {
      this.#refuse(value, time ? describeTime(time) : "an integer");
    }
    if (BigInt.asIntN(bits, integer) !== integer) {
      this.#cursor.fail(`${describeJson(value)} does not fit in ${bits} bits`);
    }
    this.#writer.writeLong(integer);
  }

  #writeFloat(value: JsonValue, kind: "float" | "double"): void {
    const bits = kind === "float" ? 32 : 64;
    if (value === "NaN" || value === "Infinity" || value === "-Infinity") {
      return this.#writer.writeFloat(Number(value), bits);
    }
    if (!(value instanceof JsonNumber)) this.#refuse(value, "a number");
    const number = parseExactFloat(value.text, bits) ?? this.#cursor.fail(
      `a ${kind} cannot hold ${describeJson(value)} without rounding`,
    );
    this.#writer.writeFloat(number, bits);
  }

  #writeBinary(value: JsonValue, type: BinaryType): void {
    const bytes = this.#parseBinary(value, type);
    if (type.isWholePayload) return this.#writer.writeFixed(bytes);
    if (type.sizeBytes === undefined) return this.#writer.writeBytes(bytes);
    if (bytes.length !== type.sizeBytes) {
      this.#cursor.fail(
        `expected ${type.sizeBytes} bytes, got ${bytes.length}`,
      );
    }
    this.#writer.writeFixed(bytes);
  }

  #parseBinary(
    value: JsonValue,
    { sizeBytes, logical }: BinaryType,
  ): Uint8Array {
    switch (logical?.kind) {
      case undefined:
        return parseBase64(value) ?? this.#refuse(value, "a base64 string");
      case "uuid":
        return (typeof value === "string" && parseUuid(value)) ||
          this.#refuse(value, "a UUID");
      case "decimal": {
        const text = value instanceof JsonNumber ? value.text : value;
        return (typeof text === "string" &&
          parseDecimal(text, logical, sizeBytes)) ||
          this.#refuse(value, describeDecimal(logical));
      }
      case "duration":
        return this.#parseDuration(value);
    }
  }

  #parseDuration(value: JsonValue): Uint8Array {
    const members = this.#checkObject(value, new Set(DURATION_FIELDS));
    const view = new DataView(new ArrayBuffer(12));
    for (const [index, name] of DURATION_FIELDS.entries()) {
      this.#cursor.enter(name);
      const item = members.get(name);
      if (item === undefined) this.#cursor.fail("the field is missing");
      const count = item instanceof JsonNumber
        ? parseScaledInteger(item.text)
        : undefined;
      if (count === undefined || BigInt.asUintN(32, count) !== count) {
        this.#refuse(item, "an unsigned 32-bit integer");
      }
      view.setUint32(index * 4, Number(count), true);
      this.#cursor.leave();
    }
    return new Uint8Array(view.buffer);
  }

  #writeEnum(value: JsonValue, symbols: readonly string[]): void {
    const index = typeof value === "string" ? symbols.indexOf(value) : -1;
    if (index < 0) this.#refuse(value, listChoices(symbols.map(describeJson)));
    this.#writer.writeLong(index);
  }

  /** Writes an array or a map as one block. */
  #writeItems(
    items: JsonValue[] | Map<string, JsonValue>,
    type: AvroType,
  ): void {
    const count = Array.isArray(items) ? items.length : items.size;
    if (count > 0) this.#writer.writeLong(count);
    for (const [step, item] of items.entries()) {
      if (typeof step === "string") {
        this.#writer.writeBytes(encodeShortText(step));
      }
      this.#cursor.enter(step);
      this.#write(item, type);
      this.#cursor.leave();
    }
    this.#writer.writeByte(0);
  }

  #writeRecord(value: JsonValue, { fields }: RecordType): void {
    const members = this.#checkObject(value, fields);
    for (const [name, { type, defaultValue }] of fields) {
      this.#cursor.enter(name);
      const item = members.get(name);
      if (item !== undefined) {
        this.#write(item, type);
      } else if (defaultValue === undefined) {
        this.#cursor.fail("the field is missing, and has no default");
      } else {
        writeDefault(defaultValue, type, {
          writer: this.#writer,
          cursor: this.#cursor,
        });
      }
      this.#cursor.leave();
    }
  }

  #writeUnion(value: JsonValue, union: UnionType): void {
    const { owners, wrappers } = this.#layouts.get(union);
    const [member] = value instanceof Map && value.size === 1 ? value : [];
    const wrapped = member && wrappers.get(member[0]);
    if (member !== undefined && wrapped !== undefined) {
      this.#writer.writeLong(wrapped.index);
      this.#cursor.enter(wrapped.name);
      this.#write(member[1], wrapped.type);
      return this.#cursor.leave();
    }
    const kind = getKindOfValue(value);
    const owner = owners.get(kind);
    if (owner !== undefined) {
      this.#writer.writeLong(owner.index);
      return this.#write(value, owner.type);
    }
    const { branches } = union;
    const fitting = branches.filter(({ type }) =>
      getKinds(type).includes(kind)
    );
    if (fitting.length === 0) {
      this.#refuse(value, listChoices(branches.map(({ name }) => name)));
    }
    const choices = listChoices(fitting.map(({ name }) => `{"${name}": ...}`));
    this.#cursor.fail(`the type is ambiguous: wrap the value as ${choices}`);
  }

  /** Returns the members of an object, and fails if one has an unknown name. */
  #checkObject(
    value: JsonValue,
    names: { has(name: string): boolean },
  ): Map<string, JsonValue> {
    if (!(value instanceof Map)) this.#refuse(value, "an object");
    for (const name of value.keys()) {
      if (names.has(name)) continue;
      this.#cursor.enter(name);
      this.#cursor.fail("the schema has no such field");
    }
    return value;
  }

  #refuse(value: JsonValue, expected: string): never {
    this.#cursor.fail(`expected ${expected}, got ${describeJson(value)}`);
  }
}

/** Decodes padded base64, so that plain text is seldom mistaken for it. */
function parseBase64(value: JsonValue): Uint8Array | undefined {
  if (typeof value !== "string" || /\s/.test(value)) return undefined;
  try {
    return Uint8Array.fromBase64(value, { lastChunkHandling: "strict" });
  } catch {
    return undefined;
  }
}

function listChoices(choices: readonly string[]): string {
  const listed = choices.slice(0, CHOICES_MAX);
  if (choices.length > CHOICES_MAX) {
    listed.push(`${choices.length - CHOICES_MAX} others`);
  }
  const last = listed.pop() ?? "";
  return listed.length === 0 ? last : `${listed.join(", ")} or ${last}`;
}

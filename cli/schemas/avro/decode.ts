/** Translates an Avro payload into JSON text, without creating objects in between. */
import { formatFloat } from "../exact_numbers.ts";
import { JSON_LENGTH_MAX } from "../limits.ts";
import { formatUuid, isUuid } from "../uuid.ts";
import { AvroReader, FieldCursor } from "./binary.ts";
import { describeDecimal, formatDecimal } from "./decimals.ts";
import { formatTime } from "./times.ts";
import {
  type AvroType,
  type BinaryType,
  DURATION_FIELDS,
  type IntegerType,
  type RecordType,
  type UnionType,
} from "./types.ts";
import { getKinds, type UnionLayouts } from "./unions.ts";

/** Returns the JSON of a payload. Throws `invalid_argument` if it does not fit. */
export function decodeAvro(
  payload: Uint8Array,
  type: AvroType,
  layouts: UnionLayouts,
): string {
  return new Decoder(payload, layouts).decode(type);
}

/** Decodes one payload. Each `read` method returns JSON. */
class Decoder {
  readonly #cursor: FieldCursor = new FieldCursor();
  readonly #reader: AvroReader;
  readonly #layouts: UnionLayouts;

  constructor(payload: Uint8Array, layouts: UnionLayouts) {
    this.#reader = new AvroReader(payload, this.#cursor);
    this.#layouts = layouts;
  }

  decode(type: AvroType): string {
    const json = this.#checkLength(this.#read(type));
    const { remainingBytes } = this.#reader;
    if (remainingBytes === 0) return json;
    const rest = remainingBytes === 1 ? "byte follows" : "bytes follow";
    this.#cursor.fail(`${remainingBytes} ${rest} the value`);
  }

  #read(type: AvroType): string {
    switch (type.kind) {
      case "string":
        return type.isUuid ? this.#readUuid() : this.#reader.readQuotedString();
      case "int":
      case "long":
        return this.#readInteger(type);
      case "union":
        return this.#readUnion(type);
      case "record":
        return this.#readRecord(type);
      case "null":
        return "null";
      case "boolean":
        return this.#readBoolean();
      case "float":
        return formatFloat(this.#reader.readFloat(32), 32);
      case "double":
        return formatFloat(this.#reader.readFloat(64), 64);
      case "enum":
        return JSON.stringify(this.#readChoice(type.symbols, "enum"));
      case "binary":
        return this.#readBinary(type);
      case "array":
        return this.#readArray(type.items);
      case "map":
        return this.#readMap(type.items);
    }
  }

  #readUuid(): string {
    const json = this.#reader.readQuotedString();
    if (!isUuid(json.slice(1, -1))) this.#cursor.fail("the string is no UUID");
    return json;
  }

  #readInteger({ kind, time }: IntegerType): string {
    const value = this.#reader.readLong();
    if (kind === "int" && (Number(value) | 0) !== value) {
      this.#cursor.fail(`the int ${value} has more than 32 bits`);
    }
    const text = time && formatTime(value, time);
    if (text !== undefined) return `"${text}"`;
    return typeof value === "bigint" ? `"${value}"` : String(value);
  }

  #readUnion(union: UnionType): string {
    const branch = this.#readChoice(union.branches, "union");
    const [usual, other] = getKinds(branch.type);
    const { owners } = this.#layouts.get(union);
    if (other === undefined && owners.get(usual) === branch) {
      return this.#read(branch.type);
    }
    let json: string | undefined;
    if (other !== undefined) {
      // Such a type is a number or a string, depending on its value.
      json = this.#read(branch.type);
      const kind = json.startsWith('"') ? "string" : "number";
      if (owners.get(kind) === branch) return json;
    }
    this.#cursor.enter(branch.name);
    json ??= this.#read(branch.type);
    this.#cursor.leave();
    return `{${JSON.stringify(branch.name)}:${json}}`;
  }

  #readRecord({ fields }: RecordType): string {
    let json = "{";
    let separator = "";
    for (const [name, { quotedName, type }] of fields) {
      json += `${separator}${quotedName}:${this.#readItem(name, type)}`;
      this.#checkLength(json);
      separator = ",";
    }
    return `${json}}`;
  }

  #readBoolean(): string {
    const byte = this.#reader.readByte();
    if (byte > 1) this.#cursor.fail(`the boolean is ${byte}, not 0 or 1`);
    return byte === 1 ? "true" : "false";
  }

  #readBinary({ sizeBytes, isWholePayload, logical }: BinaryType): string {
    const bytes = this.#reader.readBytes(
      isWholePayload ? this.#reader.remainingBytes : sizeBytes,
    );
    switch (logical?.kind) {
      case undefined:
        return `"${bytes.toBase64()}"`;
      case "uuid":
        return `"${formatUuid(bytes)}"`;
      case "decimal": {
        const text = formatDecimal(bytes, logical) ??
          this.#cursor.fail(`the number is not ${describeDecimal(logical)}`);
        return `"${text}"`;
      }
      case "duration": {
        const view = new DataView(bytes.buffer, bytes.byteOffset);
        const members = DURATION_FIELDS
          .map((name, index) => `"${name}":${view.getUint32(index * 4, true)}`);
        return `{${members.join(",")}}`;
      }
    }
  }

  #readArray(items: AvroType): string {
    let json = "[";
    let index = 0;
    for (let count; (count = this.#readBlockCount()) > 0;) {
      for (; count > 0; count--, index++) {
        json += (index === 0 ? "" : ",") + this.#readItem(index, items);
        this.#checkLength(json);
      }
    }
    return `${json}]`;
  }

  #readMap(items: AvroType): string {
    let json = "{";
    const keys = new Set<string>();
    for (let count; (count = this.#readBlockCount()) > 0;) {
      for (; count > 0; count--) {
        const quoted = this.#reader.readQuotedString();
        const key = quoted.includes("\\")
          ? JSON.parse(quoted)
          : quoted.slice(1, -1);
        if (keys.has(key)) {
          this.#cursor.enter(key);
          this.#cursor.fail("the key appears twice");
        }
        const separator = keys.size === 0 ? "" : ",";
        keys.add(key);
        json += `${separator}${quoted}:${this.#readItem(key, items)}`;
        this.#checkLength(json);
      }
    }
    return `${json}}`;
  }

  /** Reads the number of items in the next block, which is 0 after the last block. */
  #readBlockCount(): number {
    const count = Number(this.#reader.readLong());
    // A negative count is followed by the size of the block.
    if (count < 0) this.#reader.readLong();
    this.#cursor.expectItems(Math.abs(count));
    return Math.abs(count);
  }

  #readItem(step: string | number, type: AvroType): string {
    this.#cursor.enter(step);
    const json = this.#read(type);
    this.#cursor.leave();
    return json;
  }

  /** Reads an index, and returns the choice that it selects. */
  #readChoice<Choice>(choices: readonly Choice[], noun: string): Choice {
    const index = this.#reader.readLong();
    return choices[Number(index)] ??
      this.#cursor.fail(`the ${noun} has no index ${index}`);
  }

  #checkLength(json: string): string {
    if (json.length <= JSON_LENGTH_MAX) return json;
    this.#cursor.fail(`the JSON has more than ${JSON_LENGTH_MAX} characters`);
  }
}

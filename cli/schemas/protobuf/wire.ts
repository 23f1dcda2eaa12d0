/**
 * Splits an encoded Protobuf message into its fields, and reads and writes scalars.
 * See https://protobuf.dev/programming-guides/encoding.
 */
import {
  BinaryReader,
  type BinaryWriter,
  type DescField,
  ScalarType,
  WireType,
} from "../../../net/rpc/protobuf_reflection.ts";
import { VALUE_DEPTH_MAX, VALUE_ITEMS_MAX } from "../limits.ts";

/** One occurrence of a field in an encoded message. */
export interface WireField {
  readonly number: number;
  readonly wireType: WireType;
  /** The value, without its tag, its length, or the tag that ends a group. */
  readonly value: Uint8Array;
  /** The field as it was encoded. */
  readonly encoded: Uint8Array;
}

/** The type of a field's value, of a list's items, or of a map's keys or values. */
export type ValueType = Partial<Pick<DescField, "scalar" | "enum" | "message">>;

/** A scalar. Integers of every size are bigints, and strings are their UTF-8. */
export type Scalar = bigint | number | boolean | Uint8Array;

/**
 * Returns the fields of a message in their order. A message has several parts if its
 * field occurs more than once. Throws `Error` if a part is malformed.
 */
export function splitFields(parts: readonly Uint8Array[]): WireField[] {
  const fields: WireField[] = [];
  for (const part of parts) {
    const reader = new BinaryReader(part);
    while (reader.pos < reader.len) {
      const start = reader.pos;
      const [number, wireType] = reader.tag();
      const tagLength = reader.pos - start;
      let value = wireType === WireType.LengthDelimited
        ? reader.bytes()
        : reader.skip(wireType, number, VALUE_DEPTH_MAX);
      if (wireType === WireType.StartGroup) {
        value = value.subarray(0, -tagLength);
      }
      const encoded = part.subarray(start, reader.pos);
      if (fields.push({ number, wireType, value, encoded }) > VALUE_ITEMS_MAX) {
        throw new Error(`more than ${VALUE_ITEMS_MAX} fields`);
      }
    }
  }
  return fields;
}

/** Returns the scalar type that encodes a value which is not a message. */
export function getScalarType(type: ValueType): ScalarType {
  return type.scalar ?? ScalarType.INT32;
}

/** Reports whether a field is a group, which ends with a tag and has no length. */
export function isGroup(field: DescField): boolean {
  return "delimitedEncoding" in field && field.delimitedEncoding === true;
}

/** Returns the wire type of a value that is neither packed nor a group. */
export function getWireType(type: ValueType): WireType {
  if (type.message !== undefined) return WireType.LengthDelimited;
  switch (type.scalar) {
    case ScalarType.STRING:
    case ScalarType.BYTES:
      return WireType.LengthDelimited;
    case ScalarType.DOUBLE:
    case ScalarType.FIXED64:
    case ScalarType.SFIXED64:
      return WireType.Bit64;
    case ScalarType.FLOAT:
    case ScalarType.FIXED32:
    case ScalarType.SFIXED32:
      return WireType.Bit32;
    default:
      return WireType.Varint;
  }
}

/**
 * Decodes the value of a field, or returns zero if the field is absent. Throws `Error`
 * if the value is malformed, or if a 32-bit type would drop bits of it.
 */
export function decodeScalar(
  type: ScalarType,
  value: Uint8Array | undefined,
): Scalar {
  return type === ScalarType.STRING || type === ScalarType.BYTES
    ? value ?? new Uint8Array()
    : readNumeric(new BinaryReader(value ?? new Uint8Array(8)), type);
}

/** Splits a packed list into the values of its items. Throws `Error` if it is malformed. */
export function splitPacked(
  list: Uint8Array,
  wireType: WireType,
): Uint8Array[] {
  const items: Uint8Array[] = [];
  const reader = new BinaryReader(list);
  while (reader.pos < reader.len) {
    if (items.push(reader.skip(wireType)) > VALUE_ITEMS_MAX) {
      throw new Error(`more than ${VALUE_ITEMS_MAX} items`);
    }
  }
  return items;
}

function readNumeric(
  reader: BinaryReader,
  type: Exclude<ScalarType, ScalarType.STRING | ScalarType.BYTES>,
): Scalar {
  switch (type) {
    case ScalarType.BOOL:
      return reader.bool();
    case ScalarType.DOUBLE:
      return reader.double();
    case ScalarType.FLOAT:
      return reader.float();
    case ScalarType.INT32:
      return BigInt.asIntN(32, readVarint32(reader));
    case ScalarType.UINT32:
      return BigInt.asUintN(32, readVarint32(reader));
    case ScalarType.SINT32: {
      const zigzag = BigInt.asUintN(32, readVarint32(reader));
      return (zigzag >> 1n) ^ -(zigzag & 1n);
    }
    case ScalarType.FIXED32:
      return BigInt(reader.fixed32());
    case ScalarType.SFIXED32:
      return BigInt(reader.sfixed32());
    case ScalarType.INT64:
      return BigInt(reader.int64());
    case ScalarType.UINT64:
      return BigInt(reader.uint64());
    case ScalarType.SINT64:
      return BigInt(reader.sint64());
    case ScalarType.FIXED64:
      return BigInt(reader.fixed64());
    case ScalarType.SFIXED64:
      return BigInt(reader.sfixed64());
  }
}

/** Reads a varint of 32 bits, which writers may or may not extend with its sign. */
function readVarint32(reader: BinaryReader): bigint {
  const value = BigInt(reader.int64());
  if (value < -(2n ** 31n) || value >= 2n ** 32n) {
    throw new Error(`${value} exceeds 32 bits`);
  }
  return value;
}

/** Writes a scalar that fits its type, without a tag. */
export function writeScalar(
  writer: BinaryWriter,
  type: ScalarType,
  value: Scalar,
): BinaryWriter {
  if (value instanceof Uint8Array) return writer.bytes(value);
  if (typeof value === "boolean") return writer.bool(value);
  if (typeof value === "number") {
    return type === ScalarType.FLOAT
      ? writer.float(value)
      : writer.double(value);
  }
  switch (type) {
    case ScalarType.FIXED32:
    case ScalarType.SFIXED32:
      return writer.fixed32(Number(BigInt.asUintN(32, value)));
    case ScalarType.FIXED64:
    case ScalarType.SFIXED64:
      return writer.fixed64(BigInt.asUintN(64, value));
    case ScalarType.SINT32:
    case ScalarType.SINT64:
      return writer.sint64(value);
    default:
      return writer.uint64(BigInt.asUintN(64, value));
  }
}

/**
 * Msgpack layouts: values that describe an encoding once, for both writing and
 * reading. Structs behave as in go-msgpack 0.5.3: keys are written in sorted
 * order, unknown keys are skipped, and missing keys get zero values.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { NAME_BYTES_MAX } from "../swim_limits.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";

/** The encoding of a value. */
export interface Layout<Value> {
  /** The value of a struct field whose key is missing. */
  readonly zero: Value;
  /** Reads a value, which is valid only if `reader.ok` is still true. */
  read(reader: MsgpackReader): Value;
  write(writer: MsgpackWriter, value: Value): void;
}

/** The key and layout of each property of a struct. */
type Fields<Value> = {
  readonly [Name in keyof Value]: readonly [
    key: string,
    layout: Layout<Value[Name]>,
    isOmitted?: (value: Value[Name]) => boolean,
  ];
};

/** A boolean. */
export const BOOLEAN: Layout<boolean> = {
  zero: false,
  read: (reader) => reader.boolean(),
  write: (writer, value) => writer.boolean(value),
};
/** An unsigned 8-bit integer. */
export const U8 = unsigned(0xff);
/** An unsigned 32-bit integer. */
export const U32 = unsigned(0xffff_ffff);
/** A port number. */
export const PORT = unsigned(0xffff);
/** The name of a node. */
export const NAME = text(NAME_BYTES_MAX);
/** An IP address. */
export const ADDRESS = raw(16);

/** Returns the layout of an integer from 0 to `max`. */
export function unsigned(max: number): Layout<number> {
  return {
    zero: 0,
    read: (reader) => reader.unsigned(max),
    write: (writer, value) => writer.integer(value),
  };
}

/** Returns the layout of a string. */
export function text(lengthMax?: number): Layout<string> {
  return {
    zero: "",
    read: (reader) => reader.text(lengthMax),
    write: (writer, value) => writer.text(value),
  };
}

/** Returns the layout of bytes that are read as a view of the input. */
export function raw(lengthMax?: number): Layout<Uint8Array> {
  return {
    zero: EMPTY_BYTES,
    read: (reader) => reader.raw(lengthMax),
    write: (writer, value) => writer.raw(value),
  };
}

/** Returns a layout that reads a copy of the bytes instead of a view. */
export function copied(layout: Layout<Uint8Array>): Layout<Uint8Array> {
  return { ...layout, read: (reader) => layout.read(reader).slice() };
}

/**
 * Returns the layout of an array with at most `countMax` items. Reading omits
 * the items that `readItem` returns as undefined.
 */
export function array<Item>(
  item: Layout<Item>,
  countMax?: number,
  readItem: (reader: MsgpackReader, count: number) => Item | undefined =
    item.read,
): Layout<readonly Item[]> {
  return {
    zero: [],
    read(reader) {
      const items: Item[] = [];
      for (let left = reader.array(countMax); left > 0 && reader.ok; left--) {
        const value = readItem(reader, items.length);
        if (value !== undefined) items.push(value);
      }
      return items;
    },
    write(writer, items) {
      writer.array(items.length);
      for (const value of items) item.write(writer, value);
    },
  };
}

/** Returns the layout of a map with at most `countMax` pairs. */
export function map<Value>(
  key: Layout<string>,
  value: Layout<Value>,
  countMax?: number,
): Layout<ReadonlyMap<string, Value>> {
  return {
    zero: new Map(),
    read(reader) {
      const pairs = new Map<string, Value>();
      for (let left = reader.map(countMax); left > 0 && reader.ok; left--) {
        pairs.set(key.read(reader), value.read(reader));
      }
      return pairs;
    },
    write(writer, pairs) {
      writer.map(pairs.size);
      for (const [name, item] of pairs) value.write(writer.text(name), item);
    },
  };
}

/** Returns the layout of a struct, which is a map with a key for each field. */
export function struct<Value>(fields: Fields<Value>): Layout<Value> {
  const rows = (Object.keys(fields) as (keyof Value)[]).map((name) => {
    const [key, layout, isOmitted] = fields[name];
    return { name, key, layout, isOmitted };
  }).sort((a, b) => a.key < b.key ? -1 : 1);
  const rowsByKey = new Map(rows.map((row) => [row.key, row]));
  const zero = {} as Value;
  for (const { name, layout } of rows) zero[name] = layout.zero;
  return {
    zero,
    read(reader) {
      const value = { ...zero };
      for (let left = reader.map(); left > 0 && reader.ok; left--) {
        const row = rowsByKey.get(reader.text());
        if (row === undefined) reader.skip();
        else value[row.name] = row.layout.read(reader);
      }
      return value;
    },
    write(writer, value) {
      const written = rows.filter((row) => !row.isOmitted?.(value[row.name]));
      writer.map(written.length);
      for (const { name, key, layout } of written) {
        layout.write(writer.text(key), value[name]);
      }
    },
  };
}

/** Encodes a message, which is a type byte followed by a value. */
export function encodeTyped<Value>(
  type: number,
  layout: Layout<Value>,
  value: NoInfer<Value>,
): Uint8Array {
  const writer = new MsgpackWriter().byte(type);
  layout.write(writer, value);
  return writer.finish();
}

/**
 * Decodes a message. Returns undefined if it is malformed or has another type
 * byte.
 */
export function decodeTyped<Value>(
  type: number,
  layout: Layout<Value>,
  bytes: Uint8Array,
): Value | undefined {
  if (bytes[0] !== type) return undefined;
  const reader = new MsgpackReader(bytes, 1);
  const value = layout.read(reader);
  return reader.ok ? value : undefined;
}

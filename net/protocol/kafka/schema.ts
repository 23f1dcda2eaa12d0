/**
 * The vocabulary of the message tables in `messages/`. A table is a value that
 * reads and writes every version of its message, and from which the message's
 * TypeScript types are derived. Unknown tagged fields are skipped.
 */
import { ITEMS_PER_STEP, type Steps } from "../../../core/timing/steps.ts";
import type { Lazy } from "./elements.ts";
import { MessageReader } from "./message_reader.ts";
import { MessageWriter } from "./message_writer.ts";

/** The encoding of a field that is read as `Value` and written from `Input`. */
export interface Type<Value, Input = Value> {
  read(reader: MessageReader): Value;
  /** Like `read`, in steps. Only a type that contains an array has it. */
  readInSteps?: ((reader: MessageReader) => Steps<Value>) | undefined;
  write(writer: MessageWriter, value: Input): void;
  /** The value of the field if the version lacks it or the writer omits it. */
  readonly defaultValue: Value;
  /** The first version that has the field. The default is 0. */
  readonly versionMin?: number;
  /** The last version that has the field. By default there is none. */
  readonly versionMax?: number;
  /** The tag, if the field is a tagged field. */
  readonly tag?: number;
}

type AnyType = Type<unknown, never>;
type Fields = Readonly<Record<string, AnyType>>;

/** The value that a type reads. */
export type ValueOf<T extends AnyType> = ReturnType<T["read"]>;
/** The value from which a type writes. The fields of a structure are optional. */
export type InputOf<T extends AnyType> = Parameters<T["write"]>[1];

type StructValue<F extends Fields> = {
  readonly [Name in keyof F]: ValueOf<F[Name]>;
};
type StructInput<F extends Fields> = {
  readonly [Name in keyof F]?: InputOf<F[Name]> | undefined;
};

/** One API of the protocol: its key, its served versions and its two messages. */
export interface Api<
  Request extends AnyType = AnyType,
  Response extends AnyType = AnyType,
> {
  readonly key: number;
  readonly name: string;
  readonly versionMin: number;
  readonly versionMax: number;
  /** The first flexible version, or Infinity if there is none. */
  readonly flexibleVersionMin: number;
  readonly request: Request;
  readonly response: Response;
}

/** The decoded request of an API. */
export type RequestOf<A extends Api> = ValueOf<A["request"]>;
/** The response of an API, as a handler returns it. */
export type ResponseOf<A extends Api> = InputOf<A["response"]>;
/** A response whose arrays may be computed while it is encoded. */
export type LazyResponseOf<A extends Api> = Lazy<ResponseOf<A>>;

const NO_BYTES = new Uint8Array(0);
const UUID_BYTES = 16;

export const boolean: Type<boolean> = {
  read: (reader) => reader.int8() !== 0,
  write: (writer, value) => writer.int8(value ? 1 : 0),
  defaultValue: false,
};

export const int8: Type<number> = {
  read: (reader) => reader.int8(),
  write: (writer, value) => writer.int8(value),
  defaultValue: 0,
};

export const int16: Type<number> = {
  read: (reader) => reader.int16(),
  write: (writer, value) => writer.int16(value),
  defaultValue: 0,
};

export const uint16: Type<number> = {
  ...int16,
  read: (reader) => reader.int16() & 0xffff,
};

export const int32: Type<number> = {
  read: (reader) => reader.int32(),
  write: (writer, value) => writer.int32(value),
  defaultValue: 0,
};

/** A 64-bit offset, time or duration. A magnitude above 2^53 is rounded. */
export const int64: Type<number> = {
  read: (reader) => reader.int64(),
  write: (writer, value) => writer.int64(value),
  defaultValue: 0,
};

/** A 64-bit ID, which must stay exact. */
export const id64: Type<bigint> = {
  read: (reader) => reader.bigInt64(),
  write: (writer, value) => writer.bigInt64(value),
  defaultValue: -1n,
};

export const float64: Type<number> = {
  read: (reader) =>
    new Float64Array(BigInt64Array.of(reader.bigInt64()).buffer)[0]!,
  write: (writer, value) =>
    writer.bigInt64(new BigInt64Array(Float64Array.of(value).buffer)[0]!),
  defaultValue: 0,
};

/** A 16-byte ID. All zeros mean that there is none. */
export const uuid: Type<Uint8Array> = {
  read: (reader) => reader.raw(UUID_BYTES),
  write: (writer, value) => writer.raw(value),
  defaultValue: new Uint8Array(UUID_BYTES),
};

/** A string. Null is read as empty, because some clients send it for one. */
export const string: Type<string> = {
  read: (reader) => reader.string() ?? "",
  write: (writer, value) => writer.string(value),
  defaultValue: "",
};

export const nullableString: Type<string | null> = {
  read: (reader) => reader.string(),
  write: (writer, value) => writer.string(value),
  defaultValue: null,
};

/**
 * A byte string. Null is read as empty. The value is a view of the message, and
 * can be written from several parts.
 */
export const bytes: Type<Uint8Array, Uint8Array | readonly Uint8Array[]> = {
  read: (reader) => reader.raw(Math.max(0, reader.length())),
  write(writer, value) {
    const parts = value instanceof Uint8Array ? [value] : value;
    writer.length(parts.reduce((sum, part) => sum + part.length, 0));
    for (const part of parts) writer.raw(part);
  },
  defaultValue: NO_BYTES,
};

/** Returns an array type in which null differs from empty. Its default is null. */
export function nullableArray<Value, Input>(
  element: Type<Value, Input>,
): Type<readonly Value[] | null, readonly Input[] | null> {
  return {
    read(reader) {
      const count = reader.length();
      if (count < 0) return null;
      reader.countElements(count);
      const values: Value[] = [];
      while (values.length < count) values.push(element.read(reader));
      return values;
    },
    *readInSteps(reader) {
      const count = reader.length();
      if (count < 0) return null;
      reader.countElements(count);
      const values: Value[] = [];
      while (values.length < count) {
        values.push(
          element.readInSteps
            ? yield* element.readInSteps(reader)
            : element.read(reader),
        );
        if (element.readInSteps || values.length % ITEMS_PER_STEP === 0) yield;
      }
      return values;
    },
    write(writer, values) {
      writer.length(values?.length ?? -1);
      if (values) writer.elements(element, values);
    },
    defaultValue: null,
  };
}

/** Returns an array type. Null is read as empty. */
export function array<Value, Input>(
  element: Type<Value, Input>,
): Type<readonly Value[], readonly Input[]> {
  const { read, readInSteps, write } = nullableArray(element);
  return {
    read: (reader) => read(reader) ?? [],
    *readInSteps(reader) {
      return (yield* readInSteps!(reader)) ?? [];
    },
    write,
    defaultValue: [],
  };
}

/** Returns the type of a structure. Its fields are listed in wire order. */
export function struct<F extends Fields>(
  fields: F,
): Type<StructValue<F>, StructInput<F>> {
  const allRows = Object.entries(fields).map(([name, type]): Row => ({
    name,
    read: type.read,
    readInSteps: type.readInSteps,
    write: type.write,
    defaultValue: type.defaultValue,
    tag: type.tag,
    versionMin: type.versionMin ?? 0,
    versionMax: type.versionMax ?? Infinity,
  }));
  const rows = allRows.filter(({ tag }) => tag === undefined);
  const taggedRows = allRows.filter(({ tag }) => tag !== undefined);
  const defaults = Object.fromEntries(
    allRows.map(({ name, defaultValue }) => [name, defaultValue]),
  );
  function* readInSteps(reader: MessageReader): Steps<StructValue<F>> {
    const value = { ...defaults };
    for (const row of rows) {
      if (!isInVersion(row, reader.version)) continue;
      value[row.name] = row.readInSteps
        ? yield* row.readInSteps(reader)
        : row.read(reader);
    }
    readTaggedFields(reader, taggedRows, value);
    return value as StructValue<F>;
  }
  const hasArray = rows.some((row) => row.readInSteps !== undefined);
  return {
    readInSteps: hasArray ? readInSteps : undefined,
    read(reader) {
      const { version } = reader;
      // A copy of `defaults` would store most fields twice.
      const value: Record<string, unknown> = {};
      for (const row of allRows) {
        const isPresent = row.tag === undefined && isInVersion(row, version);
        value[row.name] = isPresent ? row.read(reader) : row.defaultValue;
      }
      if (taggedRows.length === 0) reader.skipTaggedFields();
      else readTaggedFields(reader, taggedRows, value);
      return value as StructValue<F>;
    },
    write(writer, value) {
      const { version } = writer;
      for (const row of rows) {
        if (!isInVersion(row, version)) continue;
        const field = value[row.name];
        row.write(writer, field === undefined ? row.defaultValue : field);
      }
      if (taggedRows.length === 0) writer.endStruct();
      else writeTaggedFields(writer, taggedRows, value);
    },
    defaultValue: defaults as StructValue<F>,
  };
}

/** A field of a structure. Unlike types, all rows have one shape, which V8 reads faster. */
interface Row extends Omit<Type<unknown>, "tag"> {
  readonly name: string;
  readonly tag: number | undefined;
  readonly versionMin: number;
  readonly versionMax: number;
}

function isInVersion(row: Row, version: number): boolean {
  return version >= row.versionMin && version <= row.versionMax;
}

function readTaggedFields(
  reader: MessageReader,
  rows: readonly Row[],
  value: Record<string, unknown>,
): void {
  if (!reader.isFlexible) return;
  const count = reader.varint();
  reader.countElements(count);
  for (let n = 0; n < count; n++) {
    const tag = reader.varint();
    const field = reader.raw(reader.varint());
    const row = rows.find((row) => row.tag === tag);
    if (row === undefined || !isInVersion(row, reader.version)) continue;
    value[row.name] = row.read(new MessageReader(field, reader));
  }
}

function writeTaggedFields(
  writer: MessageWriter,
  rows: readonly Row[],
  value: Readonly<Record<string, unknown>>,
): void {
  if (!writer.isFlexible) return;
  const present = rows.filter((row) =>
    value[row.name] !== undefined && isInVersion(row, writer.version)
  );
  writer.varint(present.length);
  for (const { name, tag, write } of present) {
    const field = new MessageWriter(writer);
    write(field, value[name]);
    const chunks = field.finish();
    writer.varint(tag!);
    writer.varint(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
    for (const chunk of chunks) writer.raw(chunk);
  }
}

/**
 * Returns a tagged field, which is written only if it is set. A structure must list
 * its tagged fields in ascending order.
 */
export function tagged<T extends AnyType>(tag: number, type: T): T {
  return { ...type, tag };
}

/** Returns the type of a structure that may be null. Its default is null. */
export function nullableStruct<F extends Fields>(
  fields: F,
): Type<StructValue<F> | null, StructInput<F> | null> {
  const { read, write } = struct(fields);
  return {
    read: (reader) => reader.int8() < 0 ? null : read(reader),
    write(writer, value) {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) write(writer, value);
    },
    defaultValue: null,
  };
}

/** Returns the type of an array of structures. */
export function arrayOf<F extends Fields>(
  fields: F,
): Type<readonly StructValue<F>[], readonly StructInput<F>[]> {
  return array(struct(fields));
}

/** Returns a field that exists from a version on. */
export function since<T extends AnyType>(versionMin: number, type: T): T {
  return { ...type, versionMin };
}

/** Returns a field that exists up to and including a version. */
export function until<T extends AnyType>(versionMax: number, type: T): T {
  return { ...type, versionMax };
}

/** Returns a field with another default value. */
export function withDefault<T extends AnyType>(
  type: T,
  defaultValue: ValueOf<T>,
): T {
  return { ...type, defaultValue };
}

/** A 32-bit integer whose default is -1, which means that there is no value. */
export const optionalInt32: Type<number> = withDefault(int32, -1);
/** A 64-bit integer whose default is -1, which means that there is no value. */
export const optionalInt64: Type<number> = withDefault(int64, -1);
/** A bit set of permitted operations. The default means that none was requested. */
export const operations: Type<number> = withDefault(int32, -(2 ** 31));

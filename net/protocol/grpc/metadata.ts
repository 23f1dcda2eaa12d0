/**
 * The custom metadata of a call (gRPC over HTTP/2 protocol, "Custom-Metadata").
 * Values are stored in wire format, so metadata that is never read is never
 * decoded.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { HeaderField, HeaderList } from "../http2/mod.ts";

/**
 * Names that the protocol reserves. They are hidden on receipt and cannot be
 * set.
 */
const RESERVED_NAMES = new Set([
  "connection",
  "content-type",
  "host",
  "te",
]);
const NAME_PATTERN = /^[0-9a-z_.-]+$/;
/** A valid text value: printable ASCII without leading or trailing spaces. */
const TEXT_VALUE_PATTERN = /^(?:[!-~](?:[ -~]*[!-~])?)?$/;

/** A metadata value: bytes if its name ends in "-bin", otherwise text. */
export type MetadataValue = string | Uint8Array;

/**
 * An ordered multimap with case-insensitive names. Binary values are sent as
 * base64.
 */
export class Metadata {
  readonly #fields: HeaderField[] = [];

  /** Creates metadata from received headers, omitting the reserved fields. */
  static fromHeaders(headers: HeaderList): Metadata {
    const metadata = new Metadata();
    for (const field of headers) {
      if (!isReserved(field[0])) metadata.#fields.push(field);
    }
    return metadata;
  }

  /**
   * Creates metadata from an object.
   *
   * @throws ProglogError `invalid_argument` for an invalid name or value.
   */
  static of(
    entries: Readonly<Record<string, MetadataValue | readonly MetadataValue[]>>,
  ): Metadata {
    const metadata = new Metadata();
    for (const [name, value] of Object.entries(entries)) {
      const values = Array.isArray(value) ? value : [value];
      for (const item of values) metadata.append(name, item);
    }
    return metadata;
  }

  /** Whether there are no entries. */
  get isEmpty(): boolean {
    return this.#fields.length === 0;
  }

  /** Returns the first value for a name as text, if any. */
  get(name: string): string | undefined {
    const key = name.toLowerCase();
    return this.#fields.find((field) => field[0] === key)?.[1];
  }

  /** Returns all values for a name as text, in order. */
  getAll(name: string): string[] {
    const key = name.toLowerCase();
    return this.#fields.filter((field) => field[0] === key)
      .map((field) => field[1]);
  }

  /**
   * Returns all decoded values for a "-bin" name. One field may hold several,
   * separated by commas.
   *
   * @throws ProglogError `invalid_argument` if a value is not base64.
   */
  getAllBinary(name: string): Uint8Array[] {
    return this.getAll(name).flatMap((value) => value.split(","))
      .map((value) => decodeBinary(name, value));
  }

  /** Replaces all values of a name. */
  set(name: string, value: MetadataValue): void {
    this.delete(name);
    this.append(name, value);
  }

  /**
   * Adds a value after the existing ones. Throws `invalid_argument` for an
   * invalid name or value.
   */
  append(name: string, value: MetadataValue): void {
    const key = name.toLowerCase();
    checkName(key);
    this.#fields.push([key, encodeValue(key, value)]);
  }

  /** Removes all values for a name. */
  delete(name: string): void {
    const key = name.toLowerCase();
    for (let index = this.#fields.length - 1; index >= 0; index--) {
      if (this.#fields[index]?.[0] === key) this.#fields.splice(index, 1);
    }
  }

  /** Returns the entries as header fields, in order. */
  fields(): HeaderList {
    return this.#fields;
  }

  /** Iterates over the entries, decoding the values of "-bin" names. */
  *[Symbol.iterator](): Generator<[name: string, value: MetadataValue]> {
    for (const [name, value] of this.#fields) {
      if (!isBinary(name)) yield [name, value];
      else {
        for (const part of value.split(",")) {
          yield [name, decodeBinary(name, part)];
        }
      }
    }
  }
}

function isReserved(name: string): boolean {
  return name.charCodeAt(0) === 0x3a || RESERVED_NAMES.has(name) ||
    name.startsWith("grpc-");
}

function isBinary(name: string): boolean {
  return name.endsWith("-bin");
}

function checkName(name: string): void {
  if (NAME_PATTERN.test(name) && !isReserved(name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Invalid metadata name "${name}"`,
  );
}

function encodeValue(name: string, value: MetadataValue): string {
  if (typeof value !== "string") {
    if (isBinary(name)) return value.toBase64({ omitPadding: true });
    throw new ProglogError(
      "invalid_argument",
      `Invalid value for metadata "${name}": bytes require a name that ends in -bin`,
    );
  }
  if (isBinary(name)) {
    throw new ProglogError(
      "invalid_argument",
      `Invalid value for metadata "${name}": a name that ends in -bin requires bytes`,
    );
  }
  if (TEXT_VALUE_PATTERN.test(value)) return value;
  throw new ProglogError(
    "invalid_argument",
    `Invalid value for metadata "${name}": must be printable ASCII`,
  );
}

/** Decodes a binary value from padded or unpadded base64. */
function decodeBinary(name: string, value: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(value.trim());
  } catch (cause) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot decode metadata "${name}": it is not base64`,
      { cause },
    );
  }
}

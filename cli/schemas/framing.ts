/**
 * Confluent's wire format, by which a key or value names its schema. A prefix has the
 * first form, and a header has either. Only Protobuf has message indexes.
 *
 *     | 0x00 | ID, 4 bytes, big-endian | message indexes |
 *     | 0x01 | GUID, 16 bytes          | message indexes |
 */
import { concatBytes } from "../../core/bytes/bytes.ts";
import type { FieldRole, StoredField, Undecodable } from "./types.ts";
import { formatUuid, parseUuid } from "./uuid.ts";

const ID_MAGIC = 0;
const GUID_MAGIC = 1;
/** The size of the magic byte and a numeric ID. */
export const ID_BYTES = 5;
/** The size of the magic byte and a GUID. */
const GUID_BYTES = 17;

/** The headers that name the schemas of a key and a value. */
export const HEADER_NAMES: Readonly<Record<FieldRole, string>> = {
  key: "__key_schema_id",
  value: "__value_schema_id",
};

/** A key or value that names its schema. */
export interface Frame {
  readonly kind: "framed";
  readonly id: number | string;
  readonly payload: Uint8Array;
  /** The bytes that follow the ID in a header. They are undefined for a prefix. */
  readonly indexes: Uint8Array | undefined;
}

/**
 * Finds the schema ID of a field. A header takes precedence over a prefix, and its payload
 * may be empty, as that of a Protobuf message with only zero values is.
 */
export function readFrame(
  { role, bytes, headers }: StoredField,
): Frame | { kind: "plain" } | Undecodable {
  const name = HEADER_NAMES[role];
  const header = headers.findLast((header) => header.name === name)?.value;
  if (header === undefined || header.length === 0) {
    // No schema has the ID 0, with which every small 64-bit integer starts.
    const id = readId(bytes);
    if (id === undefined || id === 0) return { kind: "plain" };
    const payload = bytes.subarray(ID_BYTES);
    return { kind: "framed", id, payload, indexes: undefined };
  }
  const id = readId(header) ?? readGuid(header);
  if (id === undefined) {
    const reason = `the header ${name} has neither a schema ID nor a GUID`;
    return { kind: "undecodable", fault: "data", reason };
  }
  const end = typeof id === "number" ? ID_BYTES : GUID_BYTES;
  return { kind: "framed", id, payload: bytes, indexes: header.subarray(end) };
}

/** Reports whether a key or value seems to name a schema, in its bytes or in a header. */
export function looksEncoded({ role, bytes, headers }: StoredField): boolean {
  // IDs are positive and small, which excludes most other binary data.
  const hasPrefix = bytes.length >= ID_BYTES && bytes[0] === ID_MAGIC &&
    bytes[1] === 0 && bytes.subarray(2, ID_BYTES).some(Boolean);
  return hasPrefix ||
    headers.some(({ name }) => name === HEADER_NAMES[role]);
}

/** Returns the prefix or the header value that names a schema and its message. */
export function encodeSchemaId(
  id: number | string,
  indexes: Uint8Array,
): Uint8Array {
  const start = typeof id === "number"
    ? Uint8Array.of(ID_MAGIC, id >>> 24, id >>> 16, id >>> 8, id)
    : Uint8Array.of(GUID_MAGIC, ...parseUuid(id) ?? []);
  return concatBytes([start, indexes]);
}

function readId(bytes: Uint8Array): number | undefined {
  if (bytes.length < ID_BYTES || bytes[0] !== ID_MAGIC) return undefined;
  let id = 0;
  for (let at = 1; at < ID_BYTES; at++) id = id * 256 + (bytes[at] ?? 0);
  return id;
}

function readGuid(bytes: Uint8Array): string | undefined {
  if (bytes.length < GUID_BYTES || bytes[0] !== GUID_MAGIC) return undefined;
  return formatUuid(bytes.subarray(1, GUID_BYTES));
}

/** Serializes records for `consume --json` and the console's export. It also runs in browsers. */
import { EMPTY_BYTES } from "../../core/bytes/bytes.ts";
import {
  EMPTY_KEY_FLAG,
  FLAG_FIELDS,
  hasNullValue,
  type NewRecord,
  type RecordHeader,
  TOMBSTONE_FLAG,
  ZERO_TIMESTAMP_FLAG,
} from "../../core/log/record/record.ts";
import type { Fields } from "../../core/log/record/record_forms.ts";
import type { DecodeResult, FieldRole } from "../schemas/types.ts";

/** A record with its offset and append time. */
export interface ConsumedRecord extends NewRecord {
  /** The topic of the record, if several topics were read. */
  readonly topic?: string | undefined;
  /** The partition of the record, if it was read from a topic. */
  readonly partition?: number | undefined;
  readonly offset: number;
  /**
   * When the leader appended the record, in Unix milliseconds; 0 if unknown.
   */
  readonly appendTimeMs: number;
  /** The result of decoding `key` with a schema registry, if there is one. */
  readonly decodedKey?: DecodeResult | undefined;
  /** The result of decoding `value` with a schema registry, if there is one. */
  readonly decodedValue?: DecodeResult | undefined;
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Serializes a record as one line of JSON, omitting empty optional fields. */
export function recordToJson(record: ConsumedRecord): string {
  const { offset, appendTimeMs, timestampMs, key, headers, value } = record;
  const { flags = 0, topic, partition, decodedKey, decodedValue } = record;
  return JSON.stringify({
    topic,
    partition,
    offset,
    ...(appendTimeMs ? { append_time_ms: appendTimeMs } : {}),
    ...(timestampMs || flags & ZERO_TIMESTAMP_FLAG
      ? { timestamp_ms: timestampMs ?? 0 }
      : {}),
    ...(headers?.length ? { headers: headers.map(encodeHeader) } : {}),
    ...(key?.length || flags & EMPTY_KEY_FLAG
      ? encodeRecordField("key", key ?? EMPTY_BYTES, decodedKey)
      : {}),
    ...(flags & TOMBSTONE_FLAG && value.length === 0
      ? { value: null }
      : encodeRecordField("value", value, decodedValue)),
    ...(flags !== 0 && encodeFlags(flags)),
  });
}

/**
 * Returns the fields of a key or value: the JSON text and the schema of a decoded one, or
 * else its bytes, with the reason if it failed to decode.
 */
export function encodeRecordField(
  role: FieldRole,
  bytes: Uint8Array,
  result: DecodeResult | undefined,
): Fields {
  if (result?.kind === "decoded") {
    const { json, schema: { id, message } } = result;
    return role === "key"
      ? { key: json, key_schema_id: id, key_schema_message: message }
      : { value: json, value_schema_id: id, value_schema_message: message };
  }
  const fields = encodeField(role, bytes);
  return result?.kind === "undecodable"
    ? { ...fields, [`${role}_schema_error`]: result.reason }
    : fields;
}

function encodeHeader(header: RecordHeader): Fields {
  const { name, value } = header;
  return hasNullValue(header)
    ? { name, value: null, is_null: true }
    : { name, ...encodeField("value", value) };
}

function encodeFlags(flags: number): Fields {
  const present = Object.entries(FLAG_FIELDS).filter(([, flag]) =>
    flags & flag
  );
  return Object.fromEntries(present.map(([name]) => [name, true]));
}

/**
 * Returns `{ NAME: "text" }`, or `{ NAME_base64: "/w==" }` if the bytes are not
 * valid UTF-8.
 */
function encodeField(name: string, bytes: Uint8Array): Fields {
  try {
    return { [name]: strictUtf8.decode(bytes) };
  } catch {
    return { [`${name}_base64`]: encodeBase64(bytes) };
  }
}

/** Encodes bytes as base64, also in browsers that lack `toBase64`. */
export function encodeBase64(bytes: Uint8Array): string {
  return bytes.toBase64?.() ??
    btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

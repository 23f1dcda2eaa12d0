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

/** A record with its offset and append time. */
export interface ConsumedRecord extends NewRecord {
  /** The partition of the record, if it was read from a topic. */
  readonly partition?: number | undefined;
  readonly offset: number;
  /**
   * When the leader appended the record, in Unix milliseconds; 0 if unknown.
   */
  readonly appendTimeMs: number;
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Serializes a record as one line of JSON, omitting empty optional fields. */
export function recordToJson(record: ConsumedRecord): string {
  const { offset, appendTimeMs, timestampMs, key, headers, value } = record;
  const { flags = 0, partition } = record;
  return JSON.stringify({
    partition,
    offset,
    ...(appendTimeMs ? { append_time_ms: appendTimeMs } : {}),
    ...(timestampMs || flags & ZERO_TIMESTAMP_FLAG
      ? { timestamp_ms: timestampMs ?? 0 }
      : {}),
    ...(headers?.length ? { headers: headers.map(encodeHeader) } : {}),
    ...(key?.length || flags & EMPTY_KEY_FLAG
      ? encodeField("key", key ?? EMPTY_BYTES)
      : {}),
    ...(flags & TOMBSTONE_FLAG && value.length === 0
      ? { value: null }
      : encodeField("value", value)),
    ...(flags !== 0 && encodeFlags(flags)),
  });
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

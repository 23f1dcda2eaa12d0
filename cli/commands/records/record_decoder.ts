/**
 * Decodes the keys and values of records with a schema registry, for printing and commands.
 * It also decides which failures stop a reader: bytes that a program would take for the
 * decoded record are never passed on.
 */
import { ProglogError } from "../../../core/errors.ts";
import { JOB_PREVIEW_BYTES } from "../../../core/limits.ts";
import {
  EMPTY_KEY_FLAG,
  type RecordHeader,
} from "../../../core/log/record/record.ts";
import type { LogRecord } from "../../../net/client/mod.ts";
import { toSourceTopic } from "../../schemas/topic_names.ts";
import type {
  DecodeResult,
  FieldRole,
  Schemas,
  StoredField,
  Undecodable,
} from "../../schemas/types.ts";
import { printNotice } from "../../terminal/output.ts";

/** Maximum number of notices about undecodable records. */
const NOTICES_MAX = 10;
const utf8 = new TextEncoder();

/** The result for a key or value that names a schema, but may be incomplete. */
export const TRUNCATED: DecodeResult = {
  kind: "undecodable",
  fault: "data",
  reason: `the listing has only its first ${JOB_PREVIEW_BYTES} bytes`,
};

/** The results of decoding a record. A missing key and a tombstone's value have none. */
export interface DecodedFields {
  readonly decodedKey?: DecodeResult | undefined;
  readonly decodedValue?: DecodeResult | undefined;
}

/** The position of a record. */
export interface RecordPlace {
  readonly topic?: string | undefined;
  readonly partition?: number | undefined;
  readonly offset: number;
}

/** The stored fields of a record that decoding needs. */
export interface StoredRecord
  extends Pick<LogRecord, "key" | "value" | "flags" | "tombstone"> {
  readonly headers: readonly RecordHeader[];
}

/** The faults that stop a reader: only a missing schema, or also invalid data. */
export type Strictness = "schema" | "any";

/** A decoder of the records of one topic, or of records that name their topics. */
export class RecordDecoder {
  readonly #schemas: Schemas;
  readonly #topic: string;
  /** The topics whose keys have been shown to have no schema. */
  readonly #binaryKeyTopics = new Set<string>();
  #failureCount = 0;

  /** `topic` may be the log of a partition. */
  constructor(schemas: Schemas, topic: string) {
    this.#schemas = schemas;
    this.#topic = topic;
  }

  /** Decodes a key or value. It returns a promise only if it must ask the registry. */
  decodeField(
    { role, bytes, headers }: StoredField,
    topic = this.#topic,
  ): DecodeResult | Promise<DecodeResult> {
    return this.#schemas.decode({ topic, role, bytes, headers });
  }

  /** Decodes the key and the value of a record. Rejects if the registry fails. */
  async decode(
    record: StoredRecord,
    topic = this.#topic,
  ): Promise<DecodedFields> {
    const { key, value, headers, flags = 0, tombstone } = record;
    const hasKey = key.length > 0 || (flags & EMPTY_KEY_FLAG) !== 0;
    const hasValue = value.length > 0 || !tombstone;
    return {
      decodedKey: hasKey
        ? await this.decodeField({ role: "key", bytes: key, headers }, topic)
        : undefined,
      decodedValue: hasValue
        ? await this.decodeField(
          { role: "value", bytes: value, headers },
          topic,
        )
        : undefined,
    };
  }

  /**
   * Decodes the record of a listed job or schedule. A field that may be truncated has the
   * result `TRUNCATED`, since a prefix of a Protobuf message can be valid, with other values.
   */
  async decodePreview(
    record: StoredRecord,
    topic = this.#topic,
  ): Promise<DecodedFields> {
    const { decodedKey, decodedValue } = await this.decode(record, topic);
    const qualify = (bytes: Uint8Array, result: DecodeResult | undefined) =>
      bytes.length >= JOB_PREVIEW_BYTES && result?.kind !== "plain"
        ? TRUNCATED
        : result;
    return {
      decodedKey: qualify(record.key, decodedKey),
      decodedValue: qualify(record.value, decodedValue),
    };
  }

  /** Returns the key and the value as JSON text, or as stored if they are plain. Rejects like `check`. */
  async toText(
    record: StoredRecord,
    place: RecordPlace,
  ): Promise<Pick<StoredRecord, "key" | "value">> {
    const decoded = await this.decode(record, place.topic);
    await this.check(decoded, { record, place, strictness: "any" });
    this.reportFailures(decoded, place);
    return {
      key: toDisplayBytes(record.key, decoded.decodedKey),
      value: toDisplayBytes(record.value, decoded.decodedValue),
    };
  }

  /**
   * Rejects if a field did not decode: with `unavailable` if its schema is missing, and with
   * `invalid_argument` if its data is invalid and `strictness` is "any".
   */
  async check(
    { decodedKey, decodedValue }: DecodedFields,
    { record, place, strictness }: {
      readonly record: StoredRecord;
      readonly place: RecordPlace;
      readonly strictness: Strictness;
    },
  ): Promise<void> {
    const stops = (result: DecodeResult | undefined): result is Undecodable =>
      result?.kind === "undecodable" &&
      (strictness === "any" || result.fault === "schema");
    if (stops(decodedValue)) throw decodingError("value", decodedValue, place);
    if (stops(decodedKey) && !await this.#hasBinaryKeys(record, place.topic)) {
      throw decodingError("key", decodedKey, place);
    }
  }

  /**
   * Reports whether the keys of a topic only resemble encoded ones, as large 64-bit integers
   * do. That is so if the registry knows the topic's values, but has no subject for its keys.
   */
  async #hasBinaryKeys(
    { value, headers }: StoredRecord,
    topic = this.#topic,
  ): Promise<boolean> {
    if (this.#binaryKeyTopics.has(topic)) return true;
    const hasSubject = async (role: FieldRole): Promise<boolean> => {
      const schemas = this.#schemas;
      const subject = await schemas.findSubject({
        topic: toSourceTopic(topic),
        role,
      });
      const { versions } = await schemas.listVersions(subject, {
        includesDeleted: true,
      });
      return versions.length > 0;
    };
    if (await hasSubject("key")) return false;
    const result = await this.decodeField({
      role: "value",
      bytes: value,
      headers,
    }, topic);
    if (result.kind !== "decoded" && !await hasSubject("value")) return false;
    this.#binaryKeyTopics.add(topic);
    return true;
  }

  /** Prints why a key or value did not decode, unless many such notices were printed. */
  reportFailures(decoded: DecodedFields, place: RecordPlace): void {
    const { decodedKey: key, decodedValue: value } = decoded;
    if (key?.kind === "undecodable") this.#report("key", key, place);
    if (value?.kind === "undecodable") this.#report("value", value, place);
  }

  #report(
    role: FieldRole,
    { reason }: { readonly reason: string },
    place: RecordPlace,
  ): void {
    this.#failureCount += 1;
    if (this.#failureCount === NOTICES_MAX + 1) {
      printNotice(
        "more records do not decode; --json shows the reason in each record that it prints",
      );
    }
    if (this.#failureCount > NOTICES_MAX) return;
    printNotice(
      `the ${role} at ${describePlace(place)} is not decoded: ${reason}`,
    );
  }
}

/** Reports whether an error means that the data of one record does not fit its schema. */
export function isInvalidRecordError({ code, details }: ProglogError): boolean {
  return code === "invalid_argument" && details.kind === "schema_undecodable";
}

function decodingError(
  role: FieldRole,
  { fault, reason }: Undecodable,
  place: RecordPlace,
): ProglogError {
  return new ProglogError(
    fault === "schema" ? "unavailable" : "invalid_argument",
    `Cannot decode the ${role} at ${describePlace(place)}: ${reason}`,
    { details: { kind: "schema_undecodable" }, outcome: "not_done" },
  );
}

function describePlace({ topic, partition, offset }: RecordPlace): string {
  return `offset ${offset}` +
    (partition === undefined ? "" : ` of partition ${partition}`) +
    (topic === undefined ? "" : ` of topic ${topic}`);
}

/** Returns the JSON text of a decoded key or value, and otherwise its stored bytes. */
export function toDisplayBytes(
  stored: Uint8Array,
  result: DecodeResult | undefined,
): Uint8Array {
  return result?.kind === "decoded" ? utf8.encode(result.json) : stored;
}

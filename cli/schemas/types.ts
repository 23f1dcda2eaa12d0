/**
 * The interfaces between the commands, a schema registry with Confluent's API, and the
 * formats Avro, Protobuf and JSON Schema. Agents know nothing of schemas.
 */
import type { ProglogError } from "../../core/errors.ts";
import type { RecordHeader } from "../../core/log/record/record.ts";

/** The address and credentials of a schema registry. */
export interface RegistryOptions {
  /** The base URL of Confluent's API, without credentials. It may have a path. */
  readonly url: string;
  /** "USER:PASSWORD" for basic authentication, or else a bearer token. */
  readonly login?: string | undefined;
  /** The file that had `login`. It is read again if the registry rejects the login. */
  readonly loginFile?: string | undefined;
  /** The PEM file of the CAs that verify the registry. Defaults to the runtime's. */
  readonly caFile?: string | undefined;
  readonly timeoutMs: number;
  /** The longest delay before the first repetition of a request. Defaults to 1 s. */
  readonly retryDelayMs?: number;
}

/** The part of a record that a schema describes. */
export type FieldRole = "key" | "value";

/** The keys or the values of a topic. They determine a subject, and so the context of an ID. */
export interface TopicField {
  readonly topic: string;
  readonly role: FieldRole;
}

/** A key or value of a topic, which may be named by the log of one of its partitions. */
export interface RecordField extends StoredField, TopicField {}

/** A key or value, with the headers of its record, which may name its schema. */
export interface StoredField {
  readonly role: FieldRole;
  readonly bytes: Uint8Array;
  readonly headers: readonly RecordHeader[];
}

/** A format, as the registry names it. */
export type SchemaFormat = "AVRO" | "PROTOBUF" | "JSON";

/** Identifies a schema, and for Protobuf one of its messages. */
export interface SchemaIdentity {
  /** The registry's numeric ID, or the GUID that a header has. */
  readonly id: number | string;
  /** The full name of the Protobuf message. The other formats omit it. */
  readonly message?: string | undefined;
}

/** The result of decoding a key or value. */
export type DecodeResult =
  /** The field names no schema. */
  | { readonly kind: "plain" }
  | {
    readonly kind: "decoded";
    /** One line of JSON, which the same schema encodes to an equal value. */
    readonly json: string;
    readonly format: SchemaFormat;
    readonly schema: SchemaIdentity;
  }
  | Undecodable;

/** The result for a field that seems to name a schema, but does not decode. */
export interface Undecodable {
  readonly kind: "undecodable";
  /** "schema" if the schema is missing or unusable, and "data" if only this field is invalid. */
  readonly fault: "schema" | "data";
  readonly reason: string;
  /** The schema, if only the data is invalid. */
  readonly schema?: SchemaIdentity;
  /** The text of data that should have fit a JSON Schema. */
  readonly text?: string;
}

/** Selects a version of a subject. */
export interface SubjectSelector {
  readonly subject: string;
  /** Defaults to the latest version. */
  readonly version?: number | undefined;
  readonly message?: string | undefined;
}

/** Selects a registered schema. `message` defaults to the first Protobuf message. */
export type SchemaSelector = SchemaIdentity | SubjectSelector;

/** The use of an encoder. */
export interface EncoderUse extends TopicField {
  /**
   * Whether it only computes the bytes of existing keys. Then it may have a deleted version,
   * and rules that only validate do not apply.
   */
  readonly isLookup?: boolean;
}

/** The subjects of a schema, and those of the topic in which its ID occurs. */
export interface SchemaSubjects {
  /** The subjects that have the schema as a version, even a soft-deleted one. */
  readonly subjects: readonly string[];
  readonly topicSubjects: readonly string[];
}

/** The versions of a subject. */
export interface SubjectVersions {
  /** The subject, with the prefix of the context in which the registry has found it. */
  readonly subject: string;
  /** The versions in ascending order, or none if the subject does not exist. */
  readonly versions: readonly number[];
}

/** Encodes JSON with one schema. */
export interface Encoder {
  readonly format: SchemaFormat;
  readonly schema: SchemaIdentity;
  /** The error that `encode` throws for any text, if a rule of the schema forbids its use. */
  readonly refusal: ProglogError | undefined;
  /**
   * Returns the bytes of a key or value, which start with the schema's numeric ID. If
   * `schema.id` is a GUID, they lack that prefix, and the record needs `createHeader`.
   * Throws `invalid_argument`, with the path of the field, if the text does not fit.
   */
  encode(json: string): Uint8Array;
  /** Returns the header that names the schema, or undefined if the bytes name it. */
  createHeader(role: FieldRole): RecordHeader | undefined;
  /**
   * Rejects with `conflict` if the registry no longer has this schema under its ID. It
   * asks only every few seconds, and resolves during an outage.
   */
  confirm(): Promise<void>;
}

/**
 * Decodes and encodes keys and values with the schemas of a registry, which it only
 * reads. If the registry fails or rejects the login, a method rejects with a
 * `ProglogError` that names the registry.
 */
export interface Schemas {
  /**
   * Decodes a field that is present, so not the null value of a tombstone. It returns a
   * promise only if it must ask the registry.
   */
  decode(field: RecordField): DecodeResult | Promise<DecodeResult>;
  /** Returns an encoder, or undefined if the registry lacks the subject, version or ID. */
  findEncoder(
    selector: SchemaSelector,
    use: EncoderUse,
  ): Promise<Encoder | undefined>;
  /**
   * Returns the subject of a topic's keys or values, which may not exist. Throws
   * `invalid_argument` if the registry associates the topic with several.
   */
  findSubject(field: TopicField): Promise<string>;
  /** Returns the versions of a subject, by default without the soft-deleted ones. */
  listVersions(
    subject: string,
    options?: { readonly includesDeleted: boolean },
  ): Promise<SubjectVersions>;
  /** Returns the subjects under which the schema with an ID in a topic is registered. */
  listSubjects(id: number | string, field: TopicField): Promise<SchemaSubjects>;
  /** Closes the connections to the registry. */
  close(): void;
}

/** The text of a schema, and of all schemas that it refers to. */
export interface SchemaSource {
  readonly text: string;
  /** The direct and indirect references, each after those that it refers to. */
  readonly references: readonly {
    readonly name: string;
    readonly text: string;
  }[];
}

/**
 * A compiled schema of one format. Its methods throw `invalid_argument` for data that
 * does not fit, or that exceeds a limit.
 */
export interface CompiledSchema {
  /**
   * Decodes the bytes that follow the schema's ID. Protobuf's message indexes lead
   * `payload`, unless a header has them, in which case they are `indexes`.
   */
  decode(payload: Uint8Array, indexes?: Uint8Array): DecodedPayload;
  /** Returns the encoder of the schema, or of its Protobuf message with this name. */
  createEncoder(message?: string): PayloadEncoder;
}

/** A decoded payload, and the full name of its Protobuf message. */
export interface DecodedPayload {
  readonly json: string;
  readonly message?: string | undefined;
}

/** Encodes JSON as the bytes that follow a schema's ID and message indexes. */
export interface PayloadEncoder {
  /** The full name of the Protobuf message. */
  readonly message?: string | undefined;
  /** The encoded message indexes. They are empty except for Protobuf. */
  readonly indexes: Uint8Array;
  encode(json: string): Uint8Array;
}

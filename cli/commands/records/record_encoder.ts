/**
 * Encodes the JSON keys and values of new records with registered schemas. The schema of
 * a field is the first of: the option, the ID that the record names, the topic's subject.
 * Without any, a field is stored as it is, unless the topic seems to have lost its subject.
 */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import {
  EMPTY_KEY_FLAG,
  type NewRecord,
  type RecordHeader,
  TOMBSTONE_FLAG,
} from "../../../core/log/record/record.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { HEADER_NAMES, ID_BYTES, looksEncoded } from "../../schemas/framing.ts";
import { encodeKey, fitsKey, listKeyEncoders } from "../../schemas/keys.ts";
import { PlainWriteCheck } from "../../schemas/plain_writes.ts";
import type {
  Encoder,
  EncoderUse,
  FieldRole,
  SchemaIdentity,
  Schemas,
  SchemaSelector,
  SubjectSelector,
  TopicField,
} from "../../schemas/types.ts";
import { lookUpPartitions } from "../../shared/partitions.ts";
import { printNotice } from "../../terminal/output.ts";
import { type InputRecord, missingRegistryError } from "./input_schemas.ts";
import type { StoredRecord } from "./record_decoder.ts";
import { toReason } from "./record_json.ts";
import type { SchemaChoice, SchemaValues } from "./schema_options.ts";

/** The registry of a command, and the schemas that its options select. */
export interface EncodingOptions extends SchemaValues {
  readonly schemas: Schemas | undefined;
}

/** Names an input in errors: the number of its line, or a phrase such as "record 2". */
export type InputSubject = number | string;

/** Names a field and its schema in errors. */
interface FieldPlace {
  readonly role: FieldRole;
  readonly subject: InputSubject;
  readonly label: string;
}

/** How the keys or the values of a topic are encoded. */
interface FieldPlan {
  /** The encoder, or undefined to store them as they are. */
  readonly encoder: Encoder | undefined;
  /** Whether an option has selected `encoder`, which overrides what a record names. */
  readonly isChosen: boolean;
  /** The name of the schema in messages. */
  readonly label: string;
  /** The error for every field with this plan, if none may be written. */
  readonly refusal?: ProglogError | undefined;
  /** The topic's subject, if `encoder` has its latest version by default. */
  readonly subject?: SubjectSelector;
}

const ROLES = ["key", "value"] as const;
const KEEP_BYTES: FieldPlan = {
  encoder: undefined,
  isChosen: false,
  label: "no schema",
};
const FORMAT_NAMES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON" };
/** Maximum number of cached encoders for the schemas that records name. */
const NAMED_ENCODERS_MAX = 64;
const lenientUtf8 = new TextDecoder();
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/** The encoder of the records of one topic. */
export class RecordEncoder {
  readonly #topic: string;
  readonly #schemas: Schemas | undefined;
  readonly #plans: Readonly<Record<FieldRole, FieldPlan>>;
  readonly #namedEncoders = new Map<string, Encoder>();
  /** The encoders of the older versions of the key's subject, once they are needed. */
  #olderKeyEncoders: readonly Encoder[] | undefined;

  private constructor(
    topic: string,
    schemas: Schemas | undefined,
    plans: Readonly<Record<FieldRole, FieldPlan>>,
  ) {
    this.#topic = topic;
    this.#schemas = schemas;
    this.#plans = plans;
  }

  /**
   * Fetches the schemas of a topic, and prints a notice about what applies by default.
   * Throws `not_found` if the registry lacks a schema that an option selects.
   */
  static async open(
    client: ProglogClient,
    topic: string,
    { schemas, keySchema, valueSchema }: EncodingOptions,
  ): Promise<RecordEncoder> {
    if (schemas === undefined) {
      const key = { ...KEEP_BYTES, isChosen: keySchema !== undefined };
      const value = { ...KEEP_BYTES, isChosen: valueSchema !== undefined };
      return new RecordEncoder(topic, schemas, { key, value });
    }
    const check = new PlainWriteCheck(client, schemas, topic);
    const plans = {
      key: await findPlan(keySchema, { schemas, check, topic, role: "key" }),
      value: await findPlan(valueSchema, {
        schemas,
        check,
        topic,
        role: "value",
      }),
    };
    const defaults = ROLES.flatMap((role) => {
      const { encoder, isChosen, label, refusal } = plans[role];
      if (encoder === undefined || isChosen || refusal) return [];
      const { format, schema } = encoder;
      return `${role}s with ${label} (${FORMAT_NAMES[format]} ${
        describeSelector(schema)
      })`;
    });
    if (defaults.length > 0) printNotice(`encoding ${defaults.join(" and ")}`);
    const { encoder, isChosen, label, refusal } = plans.value;
    if (encoder === undefined && !isChosen && refusal === undefined) {
      printNotice(
        `the registry has no ${label}, so values that name no schema are stored as they are`,
      );
    }
    return new RecordEncoder(topic, schemas, plans);
  }

  /** Whether values that name no schema are encoded. */
  get encodesValues(): boolean {
    return this.#plans.value.encoder !== undefined;
  }

  /** Throws if values that name no schema may not be written. */
  throwIfValuesAreRefused(): void {
    const { refusal } = this.#plans.value;
    if (refusal !== undefined) throw refusal;
  }

  /** Rejects if the registry has lost a schema in use, or has reused its ID. */
  async confirm(): Promise<void> {
    for (const role of ROLES) await this.#plans[role].encoder?.confirm();
    for (const encoder of this.#namedEncoders.values()) await encoder.confirm();
  }

  /** Encodes a record. If it does not fit, it rejects with an error for `isEncodingError`. */
  async encode(input: InputRecord, subject: InputSubject): Promise<NewRecord> {
    await this.confirm();
    return await this.encodeConfirmed(input, subject);
  }

  /**
   * Encodes a record once for each version of the key's subject that its key fits, the
   * oldest first. A schema's ID is part of a key, so only these records together delete it.
   */
  async encodeForEachKeyVersion(
    input: InputRecord,
    subject: InputSubject,
  ): Promise<NewRecord[]> {
    await this.confirm();
    if (!this.#usesKeySubject(input)) {
      return [await this.encodeConfirmed(input, subject)];
    }
    await this.#fetchOlderKeyEncoders();
    const older = this.#listOlderKeyEncoders(input);
    const latest = this.#plans.key.encoder!;
    if (latest.refusal !== undefined) throw latest.refusal;
    // A key of an older version must be deletable although the latest version rejects it.
    const skipsLatest = older.length > 0 &&
      !fitsKey(latest, lenientUtf8.decode(input.key));
    const origins = { ...input.origins, key: "bytes" } as const;
    const plain = await this.encodeConfirmed({ ...input, origins }, subject);
    const { label } = this.#plans.key;
    return [...older, ...skipsLatest ? [] : [latest]].map((encoder) =>
      encodeField(plain, encoder, { role: "key", subject, label })
    );
  }

  /**
   * Like `encode`, for a caller that calls `confirm` before each batch. It returns a
   * promise only if the record names a schema that must be fetched.
   */
  encodeConfirmed(
    input: InputRecord,
    subject: InputSubject,
  ): NewRecord | Promise<NewRecord> {
    if (isTombstone(input) && this.#usesKeySubject(input)) {
      if (this.#olderKeyEncoders === undefined) {
        return this.#fetchOlderKeyEncoders()
          .then(() => this.encodeConfirmed(input, subject));
      }
      this.#checkKeyHasOneForm(input, subject);
    }
    const { origins: _origins, ...fields } = input;
    let record: NewRecord = fields;
    for (const role of ROLES) {
      if (!hasField(input, role)) continue;
      const plan = this.#selectPlan(input, role);
      if ("id" in plan) {
        return this.#fetchNamed(plan, { role, subject })
          .then(() => this.encodeConfirmed(input, subject));
      }
      if (plan.refusal !== undefined) throw plan.refusal;
      if (plan.encoder === undefined) {
        // A decoded field that is stored as JSON no longer has its schema.
        const wasDecoded = typeof input.origins?.[role] === "object";
        if (wasDecoded) record = omitSchemaHeader(record, role);
        continue;
      }
      record = encodeField(record, plan.encoder, {
        role,
        subject,
        label: plan.label,
      });
    }
    return record;
  }

  /**
   * Returns the fields with which a record inherits the key of `source`: its JSON text if
   * this topic encodes keys, and otherwise its bytes and the header of their schema.
   */
  async inheritKey(
    source: StoredRecord,
    sourceTopic: string,
  ): Promise<Omit<InputRecord, "value">> {
    const { key, headers } = source;
    if (key.length === 0) return { key };
    if (this.#plans.key.encoder === undefined) {
      const name = HEADER_NAMES.key;
      const isEncoded = looksEncoded({ role: "key", bytes: key, headers });
      return {
        key,
        headers: headers.filter((it) => it.name === name),
        ...isEncoded && { origins: { key: "bytes" } },
      };
    }
    const result = await this.#schemas?.decode({
      topic: sourceTopic,
      role: "key",
      bytes: key,
      headers,
    });
    return result?.kind === "decoded"
      ? { key: new TextEncoder().encode(result.json) }
      : { key };
  }

  /** Reports whether a record has a key that the topic's subject encodes by default. */
  #usesKeySubject(input: InputRecord): boolean {
    const plan = this.#plans.key;
    return plan.subject !== undefined && hasField(input, "key") &&
      this.#selectPlan(input, "key") === plan;
  }

  async #fetchOlderKeyEncoders(): Promise<void> {
    if (this.#olderKeyEncoders !== undefined) return;
    const { encoder, subject } = this.#plans.key;
    const all = await listKeyEncoders(this.#schemas!, this.#topic, subject!);
    // A schema that is registered again keeps its ID.
    const byId = new Map(all.map((it) => [it.schema.id, it]));
    byId.delete(encoder!.schema.id);
    this.#olderKeyEncoders = [...byId.values()];
  }

  #listOlderKeyEncoders({ key }: InputRecord): Encoder[] {
    const text = lenientUtf8.decode(key);
    return this.#olderKeyEncoders!.filter((encoder) => fitsKey(encoder, text));
  }

  /** Throws if one tombstone would miss the records that have its key in an older version. */
  #checkKeyHasOneForm(tombstone: InputRecord, subject: InputSubject): void {
    const [older] = this.#listOlderKeyEncoders(tombstone);
    if (older === undefined) return;
    const reason = new ProglogError(
      "invalid_argument",
      `The key also fits schema ${older.schema.id}, whose records this tombstone would not delete. Name a schema in "key_schema_id", or use \`proglog produce --tombstone\``,
    );
    throw encodingError(
      { role: "key", subject, label: this.#plans.key.label },
      reason,
    );
  }

  /** Returns how to encode a field, or the schema that must be fetched first. */
  #selectPlan(input: InputRecord, role: FieldRole): FieldPlan | SchemaIdentity {
    const plan = this.#plans[role];
    const origin = input.origins?.[role];
    if (origin === undefined || plan.isChosen && typeof origin === "object") {
      return plan;
    }
    if (typeof origin === "object") {
      const label = describeSelector(origin);
      const encoder = this.#namedEncoders.get(`${role} ${label}`);
      if (encoder === undefined) return origin;
      return { encoder, isChosen: false, label, refusal: encoder.refusal };
    }
    const { [role]: bytes = new Uint8Array(), headers = [] } = input;
    const isEncoded = origin === "bytes" ||
      looksEncoded({ role, bytes, headers });
    if (isEncoded) return KEEP_BYTES;
    if (plan.isChosen || plan.encoder === undefined) return plan;
    const reason =
      `it was consumed without a schema, but the topic has the ${plan.label}`;
    return { ...plan, refusal: plan.refusal ?? plainWriteError(role, reason) };
  }

  async #fetchNamed(
    identity: SchemaIdentity,
    place: { readonly role: FieldRole; readonly subject: InputSubject },
  ): Promise<void> {
    const label = describeSelector(identity);
    try {
      if (this.#schemas === undefined) throw missingRegistryError(place.role);
      const encoder = await requireEncoder(this.#schemas, identity, {
        topic: this.#topic,
        role: place.role,
      });
      if (this.#namedEncoders.size >= NAMED_ENCODERS_MAX) {
        this.#namedEncoders.clear();
      }
      this.#namedEncoders.set(`${place.role} ${label}`, encoder);
    } catch (cause) {
      const isInputError = isProglogError(cause, "invalid_argument") ||
        isProglogError(cause, "not_found");
      throw isInputError ? encodingError({ ...place, label }, cause) : cause;
    }
  }
}

/** Reports whether an error means that a key or value could not be encoded. */
export function isEncodingError(error: unknown): error is ProglogError {
  return isProglogError(error) && error.details.kind === "encoding";
}

/** Returns the name of the topic that has a log as one of its partitions. */
export async function findTopicOfLog(
  client: ProglogClient,
  log: string,
): Promise<string> {
  return (await lookUpPartitions(client, [log]))(log).topic;
}

/** Returns the selector of an option's value. The topic's subject applies if it names no schema. */
export async function toSelector(
  schemas: Schemas,
  choice: Exclude<SchemaChoice, "none"> | undefined,
  field: TopicField,
): Promise<SchemaSelector> {
  return choice && ("id" in choice || "subject" in choice)
    ? choice
    : { subject: await schemas.findSubject(field), ...choice };
}

/** Returns the encoder of a schema. Throws `not_found` if the registry lacks it. */
export async function requireEncoder(
  schemas: Schemas,
  selector: SchemaSelector,
  use: EncoderUse,
): Promise<Encoder> {
  const encoder = await schemas.findEncoder(selector, use);
  if (encoder !== undefined) return encoder;
  throw new ProglogError(
    "not_found",
    `The schema registry has no ${describeSelector(selector)}`,
    { details: { kind: "schema_registry" } },
  );
}

async function findPlan(
  choice: SchemaChoice | undefined,
  { schemas, check, ...field }: TopicField & {
    readonly schemas: Schemas;
    readonly check: PlainWriteCheck;
  },
): Promise<FieldPlan> {
  if (choice === "none") return { ...KEEP_BYTES, isChosen: true };
  if (choice !== undefined) {
    const selector = await toSelector(schemas, choice, field);
    const encoder = await requireEncoder(schemas, selector, field);
    const label = describeSelector(selector);
    return { encoder, isChosen: true, label, refusal: encoder.refusal };
  }
  const subject = { subject: await schemas.findSubject(field) };
  const encoder = await schemas.findEncoder(subject, field);
  const plan = { encoder, isChosen: false, label: describeSelector(subject) };
  if (encoder) return { ...plan, subject, refusal: encoder.refusal };
  const objection = await check.findObjection(field.role, subject.subject);
  if (objection === undefined) return plan;
  return { ...plan, refusal: plainWriteError(field.role, objection) };
}

function plainWriteError(role: FieldRole, reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot store a plain ${role}: ${reason}. Select a schema with --${role}-schema, or store it as it is with --${role}-schema none or --schema-registry none`,
    { details: { kind: "schema_refusal" }, outcome: "not_done" },
  );
}

/** Returns the name of a schema in messages, such as "subject orders-value". */
export function describeSelector(selector: SchemaSelector): string {
  const message = selector.message ? `#${selector.message}` : "";
  if ("id" in selector) return `schema ${selector.id}${message}`;
  const { subject, version } = selector;
  const prefix = version === undefined ? "" : `version ${version} of `;
  return `${prefix}subject ${subject}${message}`;
}

/** Reports whether a record has a key, or a value that is not that of a tombstone. */
function hasField(
  { key, value, flags = 0 }: NewRecord,
  role: FieldRole,
): boolean {
  return role === "key"
    ? key !== undefined && key.length > 0
    : value.length > 0 || (flags & TOMBSTONE_FLAG) === 0;
}

/** Reports whether a record deletes its key. */
export function isTombstone({ flags = 0 }: NewRecord): boolean {
  return (flags & TOMBSTONE_FLAG) !== 0;
}

/** Encodes the key or the value of a record, and updates the header of its schema. */
function encodeField(
  record: NewRecord,
  encoder: Encoder,
  place: FieldPlace,
): NewRecord {
  const { role } = place;
  let bytes: Uint8Array;
  try {
    const text = toText(record[role]!);
    bytes = role === "key" ? encodeKey(encoder, text) : encoder.encode(text);
  } catch (cause) {
    throw isProglogError(cause) ? encodingError(place, cause) : cause;
  }
  const { headers = [], flags = 0 } = record;
  const former = headers.findLast(({ name }) => name === HEADER_NAMES[role]);
  let header = encoder.createHeader(role);
  if (header === undefined && former !== undefined && isPrefix(former, bytes)) {
    // The header has the numeric ID, in the same form as the prefix that it replaces.
    header = former;
    bytes = bytes.subarray(former.value.length);
  }
  const isEmptyKey = role === "key" && bytes.length === 0;
  return {
    ...record,
    [role]: bytes,
    ...(header !== former &&
      { headers: replaceHeader(headers, { former, header }) }),
    ...(isEmptyKey && { flags: flags | EMPTY_KEY_FLAG }),
  };
}

function omitSchemaHeader(record: NewRecord, role: FieldRole): NewRecord {
  const { headers = [] } = record;
  return {
    ...record,
    headers: headers.filter(({ name }) => name !== HEADER_NAMES[role]),
  };
}

function isPrefix({ value }: RecordHeader, bytes: Uint8Array): boolean {
  return value.length >= ID_BYTES &&
    equalBytes(value, bytes.subarray(0, value.length));
}

/** Returns `headers` with `header` in the place of `former`. Either may be missing. */
function replaceHeader(
  headers: readonly RecordHeader[],
  { former, header }: Record<"former" | "header", RecordHeader | undefined>,
): RecordHeader[] {
  if (header === undefined) {
    return headers.filter(({ name }) => name !== former?.name);
  }
  return former === undefined
    ? [...headers, header]
    : headers.with(headers.indexOf(former), header);
}

function toText(bytes: Uint8Array): string {
  try {
    return strictUtf8.decode(bytes);
  } catch (cause) {
    throw new ProglogError("invalid_argument", "It is not UTF-8", { cause });
  }
}

function encodingError(
  { role, subject, label }: FieldPlace,
  cause: ProglogError,
): ProglogError {
  const isLine = typeof subject === "number";
  return new ProglogError(
    "invalid_argument",
    `Cannot encode the ${role} of ${
      isLine ? `line ${subject}` : subject
    } with ${label}: ${toReason(cause)}`,
    { details: { kind: "encoding", ...(isLine && { line: subject }) }, cause },
  );
}

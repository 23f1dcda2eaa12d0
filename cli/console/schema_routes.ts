/**
 * The console's routes that decode and encode records. The login of the registry belongs
 * to the console, so each request names a topic, and is served only if the visitor may
 * consume or produce to that topic. schema_access.ts checks each schema ID in it.
 */
import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import { formatPermission } from "../../core/cluster/access/notation.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { SLICE_MS } from "../../core/timing/time_slicer.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import { readFrame } from "../schemas/framing.ts";
import { encodeKey, fitsKey, listKeyEncoders } from "../schemas/keys.ts";
import { PlainWriteCheck } from "../schemas/plain_writes.ts";
import type {
  DecodeResult,
  Encoder,
  FieldRole,
  Schemas,
  StoredField,
  TopicField,
} from "../schemas/types.ts";
import {
  DECODE_FIELDS_MAX,
  type DecodeResponse,
  type EncodeRequest,
  type EncodeResponse,
  type RegistryFailure,
  type SubjectResponse,
} from "../shared/schema_messages.ts";
import { SchemaAccess, type SchemaCheck } from "./schema_access.ts";

/** The length of decoded JSON at which a response ends. JSON can be far larger than its bytes. */
const DECODED_CHARS_MAX = 8_000_000;
const HEADERS_MAX = 100;

/** Handles the parsed JSON body of a request. `client` has the visitor's rights. */
export type SchemaRoute = (
  body: unknown,
  client: ProglogClient,
) => Promise<unknown>;

type Fields = Readonly<Record<string, unknown>>;

/** Handles a request for a topic to which the visitor has access. */
type Handler = (
  schemas: Schemas,
  topic: string,
  request: Fields,
  visitor: Visitor,
) => Promise<unknown>;

/** The rights of the visitor that has sent a request. */
interface Visitor {
  readonly client: ProglogClient;
  readonly findSchemaDenial: SchemaCheck;
}

/** Returns the routes by path. Without a registry, there are none. */
export function createSchemaRoutes(
  schemas: Schemas | undefined,
): Map<string, SchemaRoute> {
  if (schemas === undefined) return new Map();
  const access = new SchemaAccess(schemas);
  const createRoute =
    (action: "consume" | "produce", handle: Handler): SchemaRoute =>
    async (body, client) => {
      const request = parseObject(body, "body");
      const topic = parseString(request["topic"], "topic");
      await authorize(client, action, topic);
      const visitor = { client, findSchemaDenial: access.createCheck(client) };
      return await handle(schemas, topic, request, visitor);
    };
  return new Map([
    ["/schemas/decode", createRoute("consume", decode)],
    ["/schemas/subject", createRoute("produce", describeSubject)],
    ["/schemas/encode", createRoute("produce", encode)],
  ]);
}

async function authorize(
  client: ProglogClient,
  action: "consume" | "produce",
  topic: string,
): Promise<void> {
  const resource = { kind: "log", name: topic, isPrefix: false } as const;
  const { isAllowed } = await client.access.explain({ action, resource });
  if (isAllowed) return;
  const permission = formatPermission({ action, resource });
  throw new ProglogError(
    "permission_denied",
    `Cannot use the schemas of topic ${topic}: you lack ${permission}`,
  );
}

async function decode(
  schemas: Schemas,
  topic: string,
  request: Fields,
  { findSchemaDenial }: Visitor,
): Promise<DecodeResponse | RegistryFailure> {
  const fields = parseArray(request["fields"], "fields", DECODE_FIELDS_MAX);
  const results: DecodeResult[] = [];
  let charCount = 0;
  let sliceStartMs = performance.now();
  for (const item of fields) {
    const field = { ...parseField(item), topic };
    let result: DecodeResult;
    try {
      const frame = readFrame(field);
      const reason = frame.kind === "framed" &&
        await findSchemaDenial(frame.id, field);
      result = reason
        ? { kind: "undecodable", fault: "schema", reason }
        : await schemas.decode(field);
    } catch (error) {
      return toRegistryFailure(error);
    }
    results.push(result);
    if (result.kind === "decoded") charCount += result.json.length;
    if (charCount >= DECODED_CHARS_MAX) break;
    if (performance.now() - sliceStartMs >= SLICE_MS) {
      await setImmediate();
      sliceStartMs = performance.now();
    }
  }
  return { results };
}

async function describeSubject(
  schemas: Schemas,
  topic: string,
  request: Fields,
  { client }: Visitor,
): Promise<SubjectResponse | RegistryFailure> {
  const field = { topic, role: parseRole(request["role"]) };
  try {
    const { subject, versions } = await schemas.listVersions(
      await schemas.findSubject(field),
    );
    if (versions.length === 0) {
      const objection = await new PlainWriteCheck(client, schemas, topic)
        .findObjection(field.role, subject);
      return { subject, versions, objection };
    }
    const version = versions.at(-1);
    const encoder = await schemas.findEncoder({ subject, version }, field);
    return { subject, versions, format: encoder?.format };
  } catch (error) {
    return toRegistryFailure(error);
  }
}

async function encode(
  schemas: Schemas,
  topic: string,
  request: Fields,
  { findSchemaDenial }: Visitor,
): Promise<EncodeResponse | RegistryFailure> {
  const role = parseRole(request["role"]);
  const json = parseString(request["json"], "json");
  const choice = parseChoice(request["schema"]);
  const denial = "id" in choice &&
    await findSchemaDenial(choice.id, { topic, role }).catch(toRegistryFailure);
  if (typeof denial === "object") return denial;
  if (denial) {
    const message = `Cannot encode the ${role}: ${denial}`;
    throw new ProglogError("permission_denied", message);
  }
  const found = await findEncoders(schemas, choice, {
    field: { topic, role },
    isTombstone: role === "key" && request["isTombstone"] === true,
  }).catch(toRegistryFailure);
  if ("registryFailure" in found) return found;
  const { encoder, name, others } = found;
  if (encoder === undefined) {
    throw new ProglogError(
      "not_found",
      `Cannot encode the ${role}: the registry has no ${name}`,
    );
  }
  if (encoder.refusal !== undefined) throw encoder.refusal;
  try {
    const bytes = role === "key"
      ? encodeKey(encoder, json)
      : encoder.encode(json);
    const otherKeys = others.filter((other) => fitsKey(other, json))
      .map((other) => encodeKey(other, json).toBase64());
    return { bytes: bytes.toBase64(), otherKeys };
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    const message = `Cannot encode the ${role}: ${cause.message}`;
    throw new ProglogError(cause.code, message, { cause });
  }
}

/** The encoder that a request selects, and the name of its schema. */
interface FoundEncoders {
  readonly encoder: Encoder | undefined;
  readonly name: string;
  /** The encoders of the subject's other versions, for the key of a tombstone. */
  readonly others: readonly Encoder[];
}

/** Finds the encoders of a request, which can name no subject but its topic's. */
async function findEncoders(
  schemas: Schemas,
  choice: EncodeRequest["schema"],
  { field, isTombstone }: {
    readonly field: TopicField;
    readonly isTombstone: boolean;
  },
): Promise<FoundEncoders> {
  if ("id" in choice) {
    const encoder = await schemas.findEncoder(choice, field);
    return { encoder, name: `schema ${choice.id}`, others: [] };
  }
  const selector = { ...choice, subject: await schemas.findSubject(field) };
  const encoder = await schemas.findEncoder(selector, field);
  const all = isTombstone
    ? await listKeyEncoders(schemas, field.topic, selector)
    : [];
  return {
    encoder,
    name: `version ${choice.version} of ${selector.subject}`,
    others: all.filter(({ schema }) => schema.id !== encoder?.schema.id),
  };
}

/** Returns the response for an error of the registry, and rethrows any other. */
function toRegistryFailure(error: unknown): RegistryFailure {
  if (!isProglogError(error)) throw error;
  return { registryFailure: error.message };
}

function parseChoice(value: unknown): EncodeRequest["schema"] {
  const { id, version, message: name } = parseObject(value, "schema");
  const message = name === undefined ? undefined : parseString(name, "message");
  if (isWholeNumber(version)) return { version, message };
  if (isWholeNumber(id) || isGuid(id)) return { id, message };
  throw invalidRequestError("schema", "a version, an ID or a GUID");
}

function isWholeNumber(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isGuid(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f-]{36}$/i.test(value);
}

function parseField(value: unknown): StoredField {
  const { role, bytes, headers } = parseObject(value, "field");
  return {
    role: parseRole(role),
    bytes: parseBytes(bytes, "bytes"),
    headers: parseArray(headers, "headers", HEADERS_MAX).map((header) => {
      const { name, value } = parseObject(header, "header");
      return {
        name: parseString(name, "header name"),
        value: parseBytes(value, "header value"),
      };
    }),
  };
}

function parseRole(value: unknown): FieldRole {
  if (value === "key" || value === "value") return value;
  throw invalidRequestError("role", '"key" or "value"');
}

function parseBytes(value: unknown, name: string): Uint8Array {
  const text = parseString(value, name);
  const bytes = Buffer.from(text, "base64");
  // Buffer skips invalid characters.
  if (bytes.toString("base64") === text) return bytes;
  throw invalidRequestError(name, "base64");
}

function parseString(value: unknown, name: string): string {
  if (typeof value === "string") return value;
  throw invalidRequestError(name, "a string");
}

function parseObject(value: unknown, name: string): Fields {
  if (typeof value === "object" && value !== null) return value as Fields;
  throw invalidRequestError(name, "an object");
}

function parseArray(value: unknown, name: string, max: number): unknown[] {
  if (Array.isArray(value) && value.length <= max) return value;
  throw invalidRequestError(name, `a list of at most ${max} items`);
}

function invalidRequestError(name: string, expected: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Invalid request: the ${name} must be ${expected}`,
  );
}

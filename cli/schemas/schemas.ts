/** Decodes and encodes keys and values with the schemas of a registry. */
import { isUtf8 } from "node:buffer";
import { concatBytes } from "../../core/bytes/bytes.ts";
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { createClock } from "../../net/os/clock.ts";
import { createEncoderCheck } from "./encoder_check.ts";
import {
  encodeSchemaId,
  type Frame,
  HEADER_NAMES,
  readFrame,
} from "./framing.ts";
import { Registry } from "./registry.ts";
import { findRuleConflict } from "./rules.ts";
import { type CachedSchema, type Lookup, SchemaCache } from "./schema_cache.ts";
import type {
  DecodeResult,
  Encoder,
  EncoderUse,
  RegistryOptions,
  SchemaIdentity,
  Schemas,
  SchemaSelector,
} from "./types.ts";
import { isUuid } from "./uuid.ts";

/**
 * Returns the schemas of a registry, without contacting it yet. Throws `invalid_argument`
 * for an invalid URL, login or CA file.
 */
export function openSchemas(
  options: RegistryOptions,
  clock: Clock = createClock(),
): Schemas {
  const registry = new Registry(options);
  const cache = new SchemaCache(registry, clock);
  const findSchema = async (selector: SchemaSelector, use: EncoderUse) => {
    if ("id" in selector) {
      const id = normalizeId(selector.id);
      const schema = await cache.load(id, use);
      return schema && { id, schema };
    }
    const includesDeleted = use.isLookup ?? false;
    const found = await registry.findVersion({ ...selector, includesDeleted });
    return found && { id: found.id, schema: await cache.loadVersion(found) };
  };
  return {
    decode(field) {
      const frame = readFrame(field);
      if (frame.kind !== "framed") return frame;
      const lookup = cache.lookUp(frame.id, field);
      return lookup instanceof Promise
        ? lookup.then((found) => decodeFrame(frame, found))
        : decodeFrame(frame, lookup);
    },
    async findEncoder(selector, use) {
      const selected = "id" in selector ? undefined : selector;
      const found = await findSchema(selector, use);
      if (found === undefined) return undefined;
      const { id, schema } = found;
      return {
        ...createEncoder(schema, { id, message: selector.message }, use),
        confirm: createEncoderCheck(registry, clock, {
          ...schema,
          id,
          selected,
        }),
      };
    },
    async findSubject(field) {
      const subjects = await registry.findSubjects(field);
      if (subjects.length === 1) return subjects[0];
      throw new ProglogError(
        "invalid_argument",
        `Cannot choose the schema of the ${field.role}s of topic ${field.topic}: the registry associates it with the subjects ${
          subjects.join(", ")
        }. Select one with --${field.role}-schema`,
        { details: { kind: "schema_refusal" } },
      );
    },
    async listVersions(name, options) {
      // Only the request for a version searches the other contexts.
      const latest = await registry.findVersion({ subject: name });
      const subject = latest?.subject ?? name;
      const versions = await registry.listVersions({ subject, ...options });
      return { subject, versions };
    },
    listSubjects: (id, field) => registry.listSubjects(id, field),
    close: () => registry.close(),
  };
}

function decodeFrame(
  { id, payload, indexes }: Frame,
  lookup: Lookup,
): DecodeResult {
  if (lookup.kind === "undecodable") return lookup;
  const { format, compiled, readConflict } = lookup;
  if (readConflict !== undefined) {
    const reason = `schema ${id} cannot be used: ${readConflict}`;
    return { kind: "undecodable", fault: "schema", reason };
  }
  try {
    const { json, message } = compiled.decode(payload, indexes);
    const schema = identify(id, message);
    return { kind: "decoded", json, format, schema };
  } catch (error) {
    if (!isProglogError(error, "invalid_argument")) throw error;
    const reason = `the data does not fit schema ${id}: ${error.message}`;
    return {
      kind: "undecodable",
      fault: "data",
      reason,
      // The Protobuf message is unknown, and an encoder would select the first one.
      ...format !== "PROTOBUF" && { schema: { id } },
      ...format === "JSON" && isUtf8(payload) &&
        { text: new TextDecoder().decode(payload) },
    };
  }
}

function normalizeId(id: number | string): number | string {
  if (typeof id === "string" && isUuid(id)) return id.toLowerCase();
  if (typeof id === "number" && Number.isSafeInteger(id) && id >= 0) return id;
  throw new ProglogError(
    "invalid_argument",
    `the schema ID ${JSON.stringify(id)} is neither a whole number nor a GUID`,
  );
}

function createEncoder(
  { format, compiled, rules }: CachedSchema,
  { id, message }: SchemaIdentity,
  { isLookup }: EncoderUse,
): Omit<Encoder, "confirm"> {
  if (message !== undefined && format !== "PROTOBUF") {
    throw new ProglogError(
      "invalid_argument",
      `schema ${id} has no messages: its format is ${format}, not PROTOBUF`,
    );
  }
  const encoder = compiled.createEncoder(message);
  const schemaId = encodeSchemaId(id, encoder.indexes);
  const isInHeader = typeof id === "string";
  const conflict = findRuleConflict(rules, isLookup ? "lookup" : "write");
  const refusal = conflict === undefined ? undefined : new ProglogError(
    "invalid_argument",
    `Cannot encode with schema ${id}: ${conflict}. Use a serializer that executes the rule`,
    { details: { kind: "schema_refusal" }, outcome: "not_done" },
  );
  return {
    format,
    schema: identify(id, encoder.message),
    refusal,
    encode(json) {
      if (refusal !== undefined) throw refusal;
      const payload = encoder.encode(json);
      return isInHeader ? payload : concatBytes([schemaId, payload]);
    },
    createHeader: (role) =>
      isInHeader ? { name: HEADER_NAMES[role], value: schemaId } : undefined,
  };
}

function identify(id: number | string, message?: string): SchemaIdentity {
  return message === undefined ? { id } : { id, message };
}

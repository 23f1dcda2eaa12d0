/** Decodes and encodes keys and values through the console's server, which has the registry. */
import type { DecodeResult, FieldRole } from "../../schemas/types.ts";
import {
  DECODE_FIELDS_MAX,
  type DecodeResponse,
  type EncodedField,
  type EncodeRequest,
  type EncodeResponse,
  type RegistryFailure,
  type SubjectRequest,
  type SubjectResponse,
} from "../../shared/schema_messages.ts";
import { CallError, postJson } from "./api.ts";
import type { Row } from "./rows.ts";

/** The size at which a request ends, in characters of base64. nginx accepts 1 MiB by default. */
const REQUEST_CHARS_TARGET = 400_000;
/** The size of the largest field that fits into a request with others. */
const FIELD_CHARS_MAX = 14_000_000;
const TOO_LARGE: DecodeResult = {
  kind: "undecodable",
  fault: "data",
  reason: "it is larger than 10 MB, the limit of the console",
};

/** Reports whether the console has a schema registry. */
export function hasRegistry(): boolean {
  return "schemas" in document.documentElement.dataset;
}

/**
 * Returns the rows with their keys and values decoded. `topic` may be the log of a
 * partition. Throws an error that names the registry if it fails.
 */
export async function decodeRows(
  topic: string,
  rows: readonly Row[],
): Promise<Row[]> {
  const fieldsByRow = rows.map((row) => row.listFramedFields());
  const results = await decodeFields(topic, fieldsByRow.flat());
  return rows.map((row, index) => {
    const fields = fieldsByRow[index]!;
    const find = (role: FieldRole) =>
      results.get(fields.find((field) => field.role === role));
    return fields.length === 0
      ? row
      : row.withDecoded({ key: find("key"), value: find("value") });
  });
}

async function decodeFields(
  topic: string,
  fields: readonly EncodedField[],
): Promise<Map<EncodedField | undefined, DecodeResult>> {
  const results = new Map<EncodedField | undefined, DecodeResult>();
  let pending: EncodedField[] = [];
  for (const field of fields) {
    if (countChars(field) > FIELD_CHARS_MAX) results.set(field, TOO_LARGE);
    else pending.push(field);
  }
  while (pending.length > 0) {
    const request = { topic, fields: takeRequestFields(pending) };
    const response = await send<DecodeResponse>("/schemas/decode", request);
    for (const [index, result] of response.results.entries()) {
      results.set(pending[index], result);
    }
    pending = pending.slice(response.results.length);
  }
  return results;
}

/** Returns the first fields that fit into one request, and at least one. */
function takeRequestFields(fields: readonly EncodedField[]): EncodedField[] {
  const taken: EncodedField[] = [];
  let charCount = 0;
  for (const field of fields.slice(0, DECODE_FIELDS_MAX)) {
    taken.push(field);
    charCount += countChars(field);
    if (charCount >= REQUEST_CHARS_TARGET) break;
  }
  return taken;
}

function countChars({ bytes, headers }: EncodedField): number {
  return headers.reduce((sum, { value }) => sum + value.length, bytes.length);
}

/** Fetches the versions of the schema that is registered for a topic's keys or values. */
export function describeSubject(
  request: SubjectRequest,
): Promise<SubjectResponse> {
  return send("/schemas/subject", request);
}

/** Encodes JSON, and returns base64. The error for JSON that does not fit names the field. */
export async function encodeJson(request: EncodeRequest): Promise<string> {
  return (await send<EncodeResponse>("/schemas/encode", request)).bytes;
}

/** Returns the forms of a key under all versions of its subject, in base64. */
export async function encodeTombstoneKeys(
  request: EncodeRequest,
): Promise<string[]> {
  const { bytes, otherKeys } = await send<EncodeResponse>("/schemas/encode", {
    ...request,
    isTombstone: true,
  });
  return [...otherKeys, bytes];
}

async function send<Response extends object>(
  path: string,
  request: object,
): Promise<Response> {
  const response = await postJson<Response | RegistryFailure>(path, request);
  if ("registryFailure" in response) {
    throw new CallError("registry_failed", response.registryFailure);
  }
  return response;
}

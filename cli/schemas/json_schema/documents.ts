/** Prepares a JSON Schema and its references for the validator, and gives each a URI. */
import { fieldError, type JsonValue, parseSchemaJson } from "../exact_json.ts";
import type { SchemaSource } from "../types.ts";

/** The URI of a schema without `$id`. The domain is reserved, and never contacted. */
const ROOT_URI = "https://schema.invalid/root";

/** The URI of each draft, by a part of the `$schema` that selects it. */
const DRAFT_URIS: Readonly<Record<string, string>> = {
  "draft-04": "http://json-schema.org/draft-04/schema",
  "2019-09": "https://json-schema.org/draft/2019-09/schema",
  "2020-12": "https://json-schema.org/draft/2020-12/schema",
};
/** The draft of any other `$schema`. Draft 7 only adds keywords to draft 6. */
const DEFAULT_DRAFT_URI = "http://json-schema.org/draft-07/schema";

/** A parsed schema, and the URI by which others refer to it. */
export interface SchemaDocument {
  readonly uri: string;
  readonly schema: JsonValue;
}

/** Returns the root and its distinct references. Throws if one is not a schema. */
export function readDocuments(
  source: SchemaSource,
): [root: SchemaDocument, ...references: SchemaDocument[]] {
  const root = identify(source.text, { name: "", base: ROOT_URI });
  const uris = new Map<string, string>();
  const documents = new Map<string, SchemaDocument>();
  for (const { name, text } of source.references) {
    const document = identify(text, { name, base: root.uri });
    uris.set(name, document.uri);
    // In a cycle of references, the root is among them.
    if (document.uri !== root.uri) documents.set(document.uri, document);
  }
  for (const { schema } of [root, ...documents.values()]) rewrite(schema, uris);
  return [root, ...documents.values()];
}

/** Parses a schema, whose URI is its `$id`, or else its name. */
function identify(
  text: string,
  { name, base }: { readonly name: string; readonly base: string },
): SchemaDocument {
  const value = parseSchemaJson(text);
  if (typeof value !== "boolean" && !(value instanceof Map)) {
    throw fieldError([], "a JSON Schema must be an object or a boolean");
  }
  const id = value instanceof Map ? value.get("$id") : undefined;
  const location = URL.parse(name, base) ?? new URL(name, ROOT_URI);
  const uri = (typeof id === "string" && URL.parse(id, location)) || location;
  uri.hash = "";
  return { uri: uri.href, schema: value };
}

/**
 * Normalizes `$schema`, and makes a `$ref` absolute if it is the name of a reference,
 * because the registry matches such a name literally, whatever the base URI is.
 */
function rewrite(value: JsonValue, uris: ReadonlyMap<string, string>): void {
  if (!(value instanceof Map) && !Array.isArray(value)) return;
  for (const item of value.values()) rewrite(item, uris);
  if (Array.isArray(value)) return;
  const draft = value.get("$schema");
  if (typeof draft === "string") {
    const [, uri = DEFAULT_DRAFT_URI] = Object.entries(DRAFT_URIS)
      .find(([part]) => draft.includes(part)) ?? [];
    value.set("$schema", uri);
  }
  const reference = value.get("$ref");
  if (typeof reference === "string") {
    const [name = ""] = reference.split("#");
    const uri = uris.get(name);
    if (uri !== undefined) {
      value.set("$ref", uri + reference.slice(name.length));
    }
  }
}

/** Prepares a JSON Schema and its references for the validator, and gives each a URI. */
import { fieldError, parseSchemaJson, printExactJson } from "../exact_json.ts";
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
  readonly schema: boolean | Record<string, unknown>;
}

/** Returns the root and its distinct references. Throws if one is not a schema. */
export function readDocuments(
  source: SchemaSource,
): [root: SchemaDocument, ...references: SchemaDocument[]] {
  const root = identify(source.text, { name: "", base: ROOT_URI });
  const uris = new Map<string, string>();
  const texts = new Map<string, string>();
  for (const { name, text } of source.references) {
    const { uri, json } = identify(text, { name, base: root.uri });
    uris.set(name, uri);
    // In a cycle of references, the root is among them.
    if (uri !== root.uri) texts.set(uri, json);
  }
  const parse = (uri: string, json: string): SchemaDocument => ({
    uri,
    schema: JSON.parse(json, (key, value) => rewrite(key, value, uris)),
  });
  return [
    parse(root.uri, root.json),
    ...texts.entries().map(([uri, json]) => parse(uri, json)),
  ];
}

/** Checks the text of a schema, and returns it with its `$id`, or else its name, as a URI. */
function identify(
  text: string,
  { name, base }: { readonly name: string; readonly base: string },
): { readonly uri: string; readonly json: string } {
  const value = parseSchemaJson(text);
  if (typeof value !== "boolean" && !(value instanceof Map)) {
    throw fieldError([], "a JSON Schema must be an object or a boolean");
  }
  const id = value instanceof Map ? value.get("$id") : undefined;
  const location = URL.parse(name, base) ?? new URL(name, ROOT_URI);
  const uri = (typeof id === "string" && URL.parse(id, location)) || location;
  uri.hash = "";
  return { uri: uri.href, json: printExactJson(value) };
}

/**
 * Normalizes `$schema`, and makes a `$ref` absolute if it is the name of a reference,
 * because the registry matches such a name literally, whatever the base URI is.
 */
function rewrite(
  key: string,
  value: unknown,
  uris: ReadonlyMap<string, string>,
): unknown {
  if (typeof value !== "string") return value;
  if (key === "$schema") {
    const drafts = Object.entries(DRAFT_URIS);
    return drafts.find(([part]) => value.includes(part))?.[1] ??
      DEFAULT_DRAFT_URI;
  }
  if (key !== "$ref") return value;
  const [name = ""] = value.split("#");
  const uri = uris.get(name);
  return uri === undefined ? value : uri + value.slice(name.length);
}

/**
 * Compiles JSON Schemas with @cfworker/json-schema, which interprets a schema and never
 * fetches one. A payload is JSON text, and keeps the text of its numbers.
 *
 * If the validator cannot evaluate a schema for a value, the value decodes unchecked, so
 * that no record of another writer is hidden, but it cannot be encoded.
 */
import {
  MaxEvaluationsError,
  type OutputUnit,
  type Schema,
  Validator,
} from "@cfworker/json-schema";
import { EMPTY_BYTES, encodeShortText } from "../../../core/bytes/bytes.ts";
import { getErrorMessage, ProglogError } from "../../../core/errors.ts";
import {
  describeJson,
  fieldError,
  type FieldPath,
  type JsonValue,
  parseExactJson,
  printExactJson,
} from "../exact_json.ts";
import { VALUE_ITEMS_MAX } from "../limits.ts";
import type { CompiledSchema, SchemaSource } from "../types.ts";
import { readDocuments, type SchemaDocument } from "./documents.ts";
import {
  collectLargeIntegers,
  findSubstitutes,
  type Substitutes,
} from "./large_integers.ts";
import { Patterns } from "./patterns.ts";
import { ValidationTimeout } from "./timeout.ts";

/** Maximum number of subschemas that are applied to one value. */
const EVALUATIONS_MAX = 2 * VALUE_ITEMS_MAX;
const ERRORS_MAX = 200;
const REASON_LENGTH_MAX = 200;
/** The keywords whose errors in a subschema do not tell what the value should be. */
const CHOICE_KEYWORDS = ["anyOf", "oneOf", "contains", "propertyNames"];
/** The keywords whose messages quote numbers, which are wrong for large integers. */
const NUMBER_KEYWORD = /^(const|enum|(exclusive)?(min|max)imum)$/i;
const NO_SUBSTITUTES: Substitutes = new Map();

const utf8Decoder = new TextDecoder("utf-8", { fatal: true });

/** Compiles a schema. Throws `invalid_argument` if it is invalid or exceeds a limit. */
export function compileJsonSchema(source: SchemaSource): CompiledSchema {
  const patterns = new Patterns();
  const timeout = new ValidationTimeout();
  const documents = readValidDocuments(source);
  const bounds = collectLargeIntegers(documents.map(({ schema }) => schema));
  const create = (substitutes: Substitutes) =>
    createValidator(documents, { patterns, timeout, substitutes });
  const getUsualValidator = remember(() => create(NO_SUBSTITUTES));
  const check = (input: string, direction: "decode" | "encode"): string => {
    const value = parseExactJson(input);
    const json = printExactJson(value);
    const integers = collectLargeIntegers(value);
    const substitutes = integers.size === 0
      ? NO_SUBSTITUTES
      : findSubstitutes(integers.union(bounds));
    const isSchemaChanged = substitutes.size > 0 &&
      !bounds.isDisjointFrom(substitutes);
    const instance = timeout.toPlain(value, substitutes);
    let errors: OutputUnit[];
    try {
      timeout.clear();
      const validator = isSchemaChanged
        ? create(substitutes)
        : getUsualValidator();
      patterns.startValue();
      timeout.restart();
      errors = validator.validate(instance).errors;
      if (integers.size > 0) checkMultiples(errors, value);
    } catch (error) {
      if (direction === "decode") return json;
      throw validatorError(error);
    }
    if (errors.length === 0) return json;
    throw describeErrors(errors, value, integers.size + bounds.size === 0);
  };
  return {
    decode: (payload) => ({ json: check(decodeText(payload), "decode") }),
    createEncoder: () => ({
      indexes: EMPTY_BYTES,
      encode: (json) => encodeShortText(check(json, "encode")),
    }),
  };
}

/** Runs `create`, and returns a function that repeats its result or its error. */
function remember<T>(create: () => T): () => T {
  try {
    const result = create();
    return () => result;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

function readValidDocuments(source: SchemaSource) {
  try {
    return readDocuments(source);
  } catch (error) {
    throw validatorError(error);
  }
}

function createValidator(
  [root, ...references]: readonly [SchemaDocument, ...SchemaDocument[]],
  { patterns, timeout, substitutes }: {
    readonly patterns: Patterns;
    readonly timeout: ValidationTimeout;
    readonly substitutes: Substitutes;
  },
): Validator {
  const toPlain = (schema: JsonValue) =>
    timeout.toPlain(schema, substitutes) as Schema;
  const validator = new Validator(toPlain(root.schema), {
    // Confluent's registry assumes this draft.
    defaultDraft: "7",
    formatAssertions: false,
    maxErrors: ERRORS_MAX,
    maxEvaluations: EVALUATIONS_MAX,
    regExp: (pattern) => ({ test: (text) => patterns.test(pattern, text) }),
    retrievalURI: root.uri,
  });
  for (const { schema, uri } of references) {
    validator.addSchema(toPlain(schema), { retrievalURI: uri });
  }
  return validator;
}

/** Throws `unavailable` if `multipleOf` has rejected an integer that it saw rounded. */
function checkMultiples(errors: readonly OutputUnit[], root: JsonValue): void {
  for (const { keyword, instanceLocation } of errors) {
    if (keyword !== "multipleOf") continue;
    const { value = null } = parsePointer(instanceLocation, root);
    if (collectLargeIntegers(value).size === 0) continue;
    const reason = `multipleOf cannot be checked for ${describeJson(value)}`;
    throw new ProglogError("unavailable", reason);
  }
}

function decodeText(payload: Uint8Array): string {
  try {
    return utf8Decoder.decode(payload);
  } catch {
    throw fieldError([], "the JSON is not valid UTF-8");
  }
}

/** Converts an exception of the validator, which signals a fault of the schema. */
function validatorError(cause: unknown): ProglogError {
  let reason = toReason(getErrorMessage(cause));
  if (cause instanceof MaxEvaluationsError) {
    reason = `the validation takes more than ${EVALUATIONS_MAX} steps`;
  } else if (cause instanceof RangeError) {
    reason =
      "the references of the schema form a loop, or are nested too deeply";
  }
  return new ProglogError("invalid_argument", reason, { cause });
}

/** Returns the first specific error. The validator lists each error before its causes. */
function describeErrors(
  errors: readonly OutputUnit[],
  root: JsonValue,
  areNumbersExact: boolean,
): ProglogError {
  const index = errors.findIndex((error, at) =>
    CHOICE_KEYWORDS.includes(error.keyword) || !isCause(errors[at + 1], error)
  );
  const { instanceLocation, keyword, params, error } = errors[index]!;
  const { path, value = null } = parsePointer(instanceLocation, root);
  if (!areNumbersExact && NUMBER_KEYWORD.test(keyword)) {
    return fieldError(
      path,
      `${describeJson(value)} does not satisfy "${keyword}"`,
    );
  }
  if (keyword === "required" && params?.missingProperty !== undefined) {
    return fieldError(
      [...path, params.missingProperty],
      "the field is missing",
    );
  }
  if (keyword !== "false") return fieldError(path, toReason(error));
  return fieldError(path, "the schema does not allow this field");
}

function isCause(cause: OutputUnit | undefined, error: OutputUnit): boolean {
  return cause !== undefined && (cause.keyword === "false" ||
    cause.keywordLocation.startsWith(`${error.keywordLocation}/`));
}

/** Converts a JSON Pointer in a URI fragment to a path, and finds its value. */
function parsePointer(
  pointer: string,
  root: JsonValue,
): { path: FieldPath; value: JsonValue | undefined } {
  let value: JsonValue | undefined = root;
  const path = pointer.split("/").slice(1).map((token) => {
    const key = decodeURIComponent(token)
      .replaceAll("~1", "/").replaceAll("~0", "~");
    const parent: JsonValue | undefined = value;
    if (Array.isArray(parent)) {
      value = parent[Number(key)];
      return Number(key);
    }
    value = parent instanceof Map ? parent.get(key) : undefined;
    return key;
  });
  return { path, value };
}

/** Converts a message of the validator to the style of ours. */
function toReason(message: string): string {
  const [line = ""] = message.split("\n");
  return line.slice(0, REASON_LENGTH_MAX).toWellFormed().replace(/\.$/, "")
    .replace(/^Instance\b/, "the value")
    .replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase());
}

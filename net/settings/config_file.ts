/**
 * Parses a YAML or JSON config file into option names and values.
 */
import { readText } from "../os/files.ts";
import { NULL_ADDRESS } from "./null_address.ts";
import { isScalar as isYamlScalar, parseDocument, visit } from "yaml";
import { ProglogError } from "../../core/errors.ts";

/**
 * An unquoted value whose source text differs from its YAML value, such as 1e3
 * or True. Both forms are kept, because the option's type determines which one
 * applies.
 */
export class AmbiguousScalar {
  constructor(readonly source: string, readonly resolved: string) {}

  toString(): string {
    return this.source;
  }
}

type Scalar = string | number | boolean | AmbiguousScalar;
/** The value of a setting: a scalar or a list of scalars. */
export type ConfigValue = Scalar | readonly Scalar[];
/** Setting values by option name. */
export type ConfigValues = ReadonlyMap<string, ConfigValue>;

/** A parsed config file. */
export interface ConfigFile {
  readonly path: string;
  readonly values: ConfigValues;
  /** The named groups of settings that --context selects. */
  readonly contexts: ReadonlyMap<string, ConfigValues>;
}

/** The top-level key that holds the named contexts. */
const CONTEXTS_KEY = "contexts";
/** Maximum size of a config file, which bounds the time and memory to parse it. */
const FILE_BYTES_MAX = 1024 * 1024;

/**
 * Reads and parses a config file. Throws `not_found`, `permission_denied`, `too_large` or
 * `invalid_argument`.
 */
export function readConfigFile(path: string): ConfigFile {
  return parseConfig(
    readText(path, { noun: "config file", kind: "config" }, FILE_BYTES_MAX),
    path,
  );
}

/**
 * Parses the text of a config file, which may be empty. `path` is used only in
 * error messages.
 */
export function parseConfig(text: string, path: string): ConfigFile {
  const { [CONTEXTS_KEY]: contexts, ...topLevelValues } = checkMapping(
    parseYaml(text, path),
    {
      path,
      location: "",
    },
  );
  return {
    path,
    values: toConfigValues(topLevelValues, path, "file"),
    contexts: new Map(
      Object.entries(
        checkMapping(contexts, { path, location: ` under ${CONTEXTS_KEY}` }),
      )
        .map(([name, values]) => [
          name,
          toConfigValues(
            checkMapping(values, { path, location: ` under ${name}` }),
            path,
            "context",
          ),
        ]),
    ),
  };
}

function checkMapping(
  content: unknown,
  { path, location }: { readonly path: string; readonly location: string },
): Record<string, unknown> {
  const mapping = content ?? {};
  if (!isScalar(mapping) && !Array.isArray(mapping)) {
    return mapping as Record<string, unknown>;
  }
  throw configError(
    path,
    `does not contain a mapping of keys to values${location}`,
  );
}

/** Omits keys without a value, but keeps a context's address as `NULL_ADDRESS`. */
function toConfigValues(
  mapping: Record<string, unknown>,
  path: string,
  scope: "file" | "context",
): ConfigValues {
  return new Map(
    Object.entries(mapping).filter(([key, value]) =>
      value !== null || (key === "addr" && scope === "context")
    )
      .map((
        [key, value],
      ) => [
        key,
        value === null ? NULL_ADDRESS : checkValue(value, { key, path }),
      ]),
  );
}

function parseYaml(text: string, path: string): unknown {
  // The package's check for duplicate keys takes quadratic time.
  const document = parseDocument(replaceNoBreakSpaces(text), {
    uniqueKeys: false,
  });
  const [error] = document.errors;
  if (error !== undefined) {
    throw configError(
      path,
      `is not valid YAML: ${error.message.split("\n")[0]}`,
      error,
    );
  }
  visit(document, {
    Map(_, { items }) {
      const seen = new Set<string>();
      for (const { key } of items) {
        const name = `${isYamlScalar(key) ? key.source : key}`;
        if (seen.has(name)) {
          throw configError(path, `has the key ${name} twice`);
        }
        seen.add(name);
      }
    },
    Scalar(position, node) {
      const { value, source } = node;
      const isConverted = typeof value === "number" ||
        typeof value === "boolean";
      if (!isConverted || source === undefined || `${value}` === source) return;
      node.value = position === "key"
        ? source
        : new AmbiguousScalar(source, `${value}`);
    },
  });
  try {
    return document.toJS();
  } catch (cause) {
    // The package throws ReferenceError for an alias that it cannot resolve.
    if (!(cause instanceof ReferenceError)) throw cause;
    throw configError(
      path,
      `is not valid YAML: ${cause.message}; put a value that starts with * in quotes`,
      cause,
    );
  }
}

/**
 * Replaces no-break spaces before keys and values, which come from text copied
 * out of web pages and word processors.
 */
function replaceNoBreakSpaces(text: string): string {
  return text.replace(
    /^[ \u00a0]*(?:-[ \u00a0]+)?(?:[\w.-]+:)?[ \u00a0]*/gm,
    (linePrefix) => linePrefix.replaceAll("\u00a0", " "),
  );
}

function checkValue(
  value: unknown,
  location: { key: string; path: string },
): ConfigValue {
  if (isScalar(value)) return value;
  if (Array.isArray(value) && value.every(isScalar)) return value;
  throw configError(
    location.path,
    `has an invalid value for the key ${location.key}: expected a scalar or a list of scalars`,
  );
}

function isScalar(value: unknown): value is Scalar {
  return value instanceof AmbiguousScalar ||
    ["string", "number", "boolean"].includes(typeof value);
}

function configError(
  path: string,
  reason: string,
  cause?: unknown,
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `The config file ${path} ${reason}`,
    {
      details: { path, kind: "config" },
      cause,
    },
  );
}

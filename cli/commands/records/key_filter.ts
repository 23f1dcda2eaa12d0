/** The filter of `consume --key`, which matches stored bytes and decoded keys. */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../core/errors.ts";
import type {
  DecodeResult,
  SchemaIdentity,
  Schemas,
} from "../../schemas/types.ts";
import { encodeKey } from "../../schemas/keys.ts";
import { printNotice } from "../../terminal/output.ts";
import { parseKeepingDigits } from "./record_json.ts";

/** Maximum number of schemas for which the form of the key is cached. */
const FORMS_MAX = 1_000;

/** A key as the user typed it. */
export class KeyFilter {
  readonly #text: string;
  readonly #schemas: Schemas | undefined;
  readonly #bytes: Uint8Array;
  /** The text as a JSON string, so that a string key needs no quotes. */
  readonly #quoted: string;
  /** The canonical form of the text, if it is JSON. */
  readonly #canonical: string | undefined;
  /** The canonical form of the key in each schema of each topic, or undefined if it does not fit. */
  readonly #forms = new Map<string, string | undefined>();
  /** The topic of the key that was last prepared. */
  #topic = "";
  #hasReportedMismatch = false;

  constructor(text: string, schemas?: Schemas) {
    this.#text = text;
    this.#schemas = schemas;
    this.#bytes = new TextEncoder().encode(text);
    this.#quoted = JSON.stringify(text);
    this.#canonical = toCanonicalJson(text);
  }

  /**
   * Learns how the schema of a decoded key represents the text, with its defaults and
   * notations. It returns a promise if `matches` must wait for that.
   */
  prepare(
    decoded: DecodeResult | undefined,
    topic: string,
  ): Promise<void> | undefined {
    if (decoded?.kind !== "decoded" || this.#schemas === undefined) return;
    this.#topic = topic;
    const name = toName(decoded.schema, topic);
    if (this.#forms.has(name)) return;
    if (this.#forms.size >= FORMS_MAX) this.#forms.clear();
    return normalize(this.#text, this.#schemas, {
      schema: decoded.schema,
      topic,
    })
      .catch((error) => this.#reportMismatch(decoded.schema, error))
      .then((form) => void this.#forms.set(name, form));
  }

  /** Reports the first schema that the key does not fit, since the key may be mistyped. */
  #reportMismatch({ id }: SchemaIdentity, error: unknown): undefined {
    if (!isProglogError(error, "invalid_argument")) throw error;
    if (!this.#hasReportedMismatch) {
      printNotice(
        `the key does not fit schema ${id}, so no record with that schema matches: ${error.message}`,
      );
    }
    this.#hasReportedMismatch = true;
  }

  /** Reports whether a key matches. White space and the order of fields do not matter. */
  matches(stored: Uint8Array, decoded?: DecodeResult): boolean {
    if (decoded?.kind !== "decoded") return equalBytes(stored, this.#bytes);
    const { json, schema } = decoded;
    const form = this.#forms.get(toName(schema, this.#topic)) ??
      this.#canonical;
    if (json === this.#quoted || json === form) return true;
    // A text that is shorter than the canonical form is a different value.
    return form !== undefined && json.length >= form.length &&
      toCanonicalJson(json) === form;
  }
}

function toName({ id, message = "" }: SchemaIdentity, topic: string): string {
  return `${id} ${message} ${topic}`;
}

/** Returns a key as it reads after `produce` has stored it. Throws if it does not fit. */
async function normalize(
  text: string,
  schemas: Schemas,
  { schema, topic }: {
    readonly schema: SchemaIdentity;
    readonly topic: string;
  },
): Promise<string | undefined> {
  const encoder = await schemas.findEncoder(schema, {
    topic,
    role: "key",
    isLookup: true,
  });
  if (encoder === undefined) return undefined;
  const header = encoder.createHeader("key");
  const result = await schemas.decode({
    topic,
    role: "key",
    bytes: encodeKey(encoder, text),
    headers: header === undefined ? [] : [header],
  });
  return result.kind === "decoded" ? toCanonicalJson(result.json) : undefined;
}

/** Returns JSON without white space and with sorted fields, or undefined if it is invalid. */
function toCanonicalJson(text: string): string | undefined {
  try {
    return JSON.stringify(parseKeepingDigits(text), sortFields);
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RangeError) {
      return undefined;
    }
    throw error;
  }
}

function sortFields(_name: string, value: unknown): unknown {
  // Arrays and exact numbers have other prototypes.
  const isObject = value instanceof Object && !Array.isArray(value);
  if (!isObject) return value;
  return Object.fromEntries(
    Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1),
  );
}

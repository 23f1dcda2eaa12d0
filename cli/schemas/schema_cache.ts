/**
 * The bounded cache of compiled schemas. A numeric ID depends on the context of a subject,
 * so the keys and the values of each topic have their own entries. A registry that has lost its data reuses IDs, so
 * a schema in use is checked again periodically. It stays in use during an outage. A
 * missing or invalid schema is remembered briefly, and a failure of the registry is not.
 */
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  CACHED_BYTES_MAX,
  CACHED_SCHEMAS_MAX,
  MISS_TTL_MS,
  MISSES_MAX,
  RECHECK_INTERVAL_MS,
  RECHECK_WAIT_MS,
} from "./limits.ts";
import type { RegisteredSchema, Registry } from "./registry.ts";
import { findRuleConflict, type Rule } from "./rules.ts";
import type {
  CompiledSchema,
  SchemaFormat,
  SchemaSource,
  TopicField,
  Undecodable,
} from "./types.ts";

/** Registries count IDs up from 1 or 100,001, whereas most binary data looks larger. */
const LIKELY_ID_MAX = 2 ** 20;

type SchemaId = number | string;

/** A schema as the records of a topic name it. */
interface SchemaName {
  readonly id: SchemaId;
  readonly field: TopicField;
  /** The key of the schema in the cache. */
  readonly key: string;
}

/** A compiled schema, and the size of its texts. */
export interface CachedSchema {
  readonly kind: "schema";
  readonly format: SchemaFormat;
  readonly compiled: CompiledSchema;
  readonly sizeBytes: number;
  /** The registry's response as text. */
  readonly response: string;
  /** The subject that selects the context of its ID. */
  readonly subject: string | undefined;
  readonly rules: readonly Rule[];
  /** The reason why its rules forbid decoding, if they do. */
  readonly readConflict: string | undefined;
}

/** A schema, or the reason why the records that name it cannot be decoded. */
export type Lookup = CachedSchema | Undecodable;

/** A cached schema, and the time of its next check. */
interface Entry extends CachedSchema {
  recheckAtMs: number;
}

/** Loads the schemas of one registry. */
export class SchemaCache {
  readonly #registry: Registry;
  readonly #clock: Clock;
  /** The schemas, the least recently used first. */
  readonly #schemas = new Map<string, Entry>();
  #newestKey: string | undefined;
  /** The last name of each role, which saves most records from building a key. */
  readonly #lastNames: Partial<Record<TopicField["role"], SchemaName>> = {};
  #sizeBytes = 0;
  /** The recent failed lookups. They are apart so that noise does not hide likely IDs. */
  readonly #misses = {
    likely: new Map<string, Lookup>(),
    unlikely: new Map<string, Lookup>(),
  };
  #missesExpireMs = 0;
  readonly #pending = new Map<string, Promise<Lookup>>();
  /** The last of the pending lookups, which run one at a time. */
  #lastLookup: Promise<Lookup> | undefined;

  constructor(registry: Registry, clock: Clock) {
    this.#registry = registry;
    this.#clock = clock;
  }

  /**
   * Returns the schema that a record names, or a promise if it must ask the registry.
   * Lookups take turns, so that each sees the misses before it. If the registry fails,
   * those that wait fail too.
   */
  lookUp(id: SchemaId, field: TopicField): Lookup | Promise<Lookup> {
    const name = this.#toName(id, field);
    const { key } = name;
    const entry = this.#get(key);
    if (entry !== undefined) return this.#confirm(name, entry);
    const known = this.#findMiss(name) ?? this.#pending.get(key);
    if (known !== undefined) return known;
    const lookup: Promise<Lookup> = Promise.resolve(this.#lastLookup)
      .then(() => this.#findMiss(name) ?? this.#loadOrRemember(name))
      .finally(() => {
        this.#pending.delete(key);
        if (this.#lastLookup === lookup) this.#lastLookup = undefined;
      });
    this.#pending.set(key, lookup);
    this.#lastLookup = lookup;
    return lookup;
  }

  /**
   * Returns a schema regardless of recent misses, or undefined if the registry lacks it.
   * Throws `invalid_argument` if the schema is unusable.
   */
  async load(
    id: SchemaId,
    field: TopicField,
  ): Promise<CachedSchema | undefined> {
    const name = this.#toName(id, field);
    const entry = this.#get(name.key);
    if (entry !== undefined) await this.#confirm(name, entry);
    return this.#get(name.key) ?? await withSchemaId(id, async () => {
      const registered = await this.#registry.findInTopic(id, field);
      return registered && await this.#compile(name.key, registered);
    });
  }

  /** Returns the schema of a version that was just fetched. Throws like `load`. */
  async loadVersion(
    registered: RegisteredSchema & { readonly id: number },
  ): Promise<CachedSchema> {
    const key = `subject ${registered.id} ${registered.subject}`;
    const entry = this.#get(key);
    if (entry !== undefined) this.#removeIfChanged(key, entry, registered);
    return this.#get(key) ??
      await withSchemaId(registered.id, () => this.#compile(key, registered));
  }

  #toName(id: SchemaId, { topic, role }: TopicField): SchemaName {
    const last = this.#lastNames[role];
    if (last?.id === id && last.field.topic === topic) return last;
    const key = typeof id === "string" ? id : `${role} ${id} ${topic}`;
    return this.#lastNames[role] = { id, field: { topic, role }, key };
  }

  async #compile(
    key: string,
    registered: RegisteredSchema,
  ): Promise<CachedSchema> {
    const { format, subject, rules } = registered;
    const source = await this.#registry.readSource(registered);
    const schema = await compile(format, source);
    return this.#get(key) ?? this.#add(key, {
      ...schema,
      subject,
      rules,
      readConflict: findRuleConflict(rules, "read"),
      response: formatResponse(registered),
      recheckAtMs: this.#clock.monotonicMs() + RECHECK_INTERVAL_MS,
    });
  }

  /** Returns a cached schema, or its successor, after a check if one is due. */
  #confirm(name: SchemaName, entry: Entry): Lookup | Promise<Lookup> {
    if (this.#clock.monotonicMs() < entry.recheckAtMs) return entry;
    const pending = this.#pending.get(name.key) ??
      this.#recheck(name, entry).finally(() => {
        this.#pending.delete(name.key);
        entry.recheckAtMs = this.#clock.monotonicMs() + RECHECK_INTERVAL_MS;
      });
    this.#pending.set(name.key, pending);
    return pending;
  }

  /** Asks the registry again. If it fails, is slow or lacks the ID, the schema stays. */
  async #recheck(name: SchemaName, entry: Entry): Promise<Lookup> {
    const { id, key } = name;
    const check = this.#registry.findById(id, entry.subject, { isCheck: true })
      .then(
        (registered) =>
          registered && this.#removeIfChanged(key, entry, registered),
        (error) => isProglogError(error) ? undefined : Promise.reject(error),
      );
    await waitForCheck(check);
    return this.#get(key) ?? await this.#loadOrRemember(name);
  }

  #removeIfChanged(
    key: string,
    entry: Entry,
    registered: RegisteredSchema,
  ): void {
    if (this.#schemas.get(key) !== entry) return;
    if (entry.response === formatResponse(registered)) return;
    this.#schemas.delete(key);
    this.#sizeBytes -= entry.sizeBytes;
  }

  async #loadOrRemember({ id, field, key }: SchemaName): Promise<Lookup> {
    let miss = toMiss(id, `the registry has no schema ${id}`);
    try {
      const schema = await this.load(id, field);
      if (schema !== undefined) return schema;
    } catch (error) {
      if (!isProglogError(error, "invalid_argument")) throw error;
      miss = { kind: "undecodable", fault: "schema", reason: error.message };
    }
    this.#getMisses(id).set(key, miss);
    return miss;
  }

  /** Returns the result for a schema if recent misses rule out a request. */
  #findMiss({ id, key }: SchemaName): Lookup | undefined {
    const misses = this.#getMisses(id);
    if (misses.has(key) || misses.size < MISSES_MAX) return misses.get(key);
    const reason = `schema ${id} was not looked up: ${MISSES_MAX} other ` +
      `lookups failed within ${MISS_TTL_MS / 1000} s`;
    return toMiss(id, reason);
  }

  /** Returns the unexpired misses that count against an ID. */
  #getMisses(id: SchemaId): Map<string, Lookup> {
    const { likely, unlikely } = this.#misses;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#missesExpireMs) {
      likely.clear();
      unlikely.clear();
      this.#missesExpireMs = nowMs + MISS_TTL_MS;
    }
    return isLikelyId(id) ? likely : unlikely;
  }

  #get(key: string): Entry | undefined {
    const schema = this.#schemas.get(key);
    if (schema !== undefined && key !== this.#newestKey) {
      this.#schemas.delete(key);
      this.#schemas.set(key, schema);
      this.#newestKey = key;
    }
    return schema;
  }

  #add(key: string, schema: Entry): CachedSchema {
    this.#schemas.set(key, schema);
    this.#newestKey = key;
    this.#sizeBytes += schema.sizeBytes;
    for (const [oldKey, { sizeBytes }] of this.#schemas) {
      const fits = this.#schemas.size <= CACHED_SCHEMAS_MAX &&
        this.#sizeBytes <= CACHED_BYTES_MAX;
      if (fits) break;
      this.#schemas.delete(oldKey);
      this.#sizeBytes -= sizeBytes;
    }
    return schema;
  }
}

function isLikelyId(id: SchemaId): boolean {
  return typeof id === "string" || id <= LIKELY_ID_MAX;
}

/** Returns the result for a missing schema. An unlikely ID is the start of other binary data. */
function toMiss(id: SchemaId, reason: string): Undecodable {
  return {
    kind: "undecodable",
    fault: isLikelyId(id) ? "schema" : "data",
    reason,
  };
}

/** Runs a task, and names the schema in the error that calls it unusable. */
async function withSchemaId<T>(
  id: SchemaId,
  task: () => Promise<T>,
): Promise<T> {
  try {
    return await task();
  } catch (error) {
    if (!isProglogError(error, "invalid_argument")) throw error;
    const message = `schema ${id} cannot be used: ${error.message}`;
    throw new ProglogError("invalid_argument", message, { cause: error });
  }
}

/** Waits for the check of a schema, but only briefly, so that a slow registry stops nothing. */
export async function waitForCheck(check: Promise<unknown>): Promise<void> {
  const timeout = Promise.withResolvers<void>();
  const timer = setTimeout(timeout.resolve, RECHECK_WAIT_MS);
  await Promise.race([check, timeout.promise]).finally(() =>
    clearTimeout(timer)
  );
}

/** Returns a text that is equal only for equal schemas. */
export function formatResponse(
  { format, text, references, rules }: RegisteredSchema,
): string {
  return JSON.stringify([format, text, references, rules]);
}

/** Compiles a schema, and loads the library of its format only now. */
async function compile(
  format: string,
  source: SchemaSource,
): Promise<Pick<CachedSchema, "kind" | "format" | "compiled" | "sizeBytes">> {
  const sizeBytes = [source, ...source.references]
    .reduce((sum, { text }) => sum + text.length, 0);
  const kind = "schema";
  switch (format) {
    case "AVRO": {
      const { compileAvro } = await import("./avro/compile.ts");
      return { kind, format, compiled: compileAvro(source), sizeBytes };
    }
    case "JSON": {
      const { compileJsonSchema } = await import("./json_schema/compile.ts");
      return { kind, format, compiled: compileJsonSchema(source), sizeBytes };
    }
    case "PROTOBUF": {
      const { compileProtobuf } = await import("./protobuf/compile.ts");
      return { kind, format, compiled: compileProtobuf(source), sizeBytes };
    }
    default:
      throw new ProglogError(
        "invalid_argument",
        `its format ${JSON.stringify(format.slice(0, 40))} is not supported`,
      );
  }
}

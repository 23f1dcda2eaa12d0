/**
 * The reading part of Confluent's Schema Registry API. A method returns nothing only if
 * the registry itself says "not found". It throws `invalid_argument` for a schema that
 * cannot be used, and other codes if the registry fails.
 */
import { utf8Bytes } from "../../core/bytes/bytes.ts";
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import { parseObject } from "../../core/text/json.ts";
import { REFERENCES_MAX, SCHEMA_BYTES_MAX } from "./limits.ts";
import { RegistryHttp } from "./registry_http.ts";
import type { RegistryOptions, SchemaSource } from "./types.ts";

/** The largest ID of a schema, which is a signed 32-bit integer. */
const ID_MAX = 2 ** 31 - 1;
/** Any subject. The response for it shows whether the URL is that of a registry. */
const PROBE_SUBJECT = "proglog";
const URL_HINT = "check the URL, which for Apicurio ends in /apis/ccompat/v7";

/** A schema as the registry returns it. */
export interface RegisteredSchema {
  /** The format, which may be one that is not supported. */
  readonly format: string;
  readonly text: string;
  readonly references: readonly Reference[];
}

/** A version of a subject, and the name by which a schema refers to it. */
interface Reference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

/** A client of one registry, without a cache. */
export class Registry {
  readonly #http: RegistryHttp;

  constructor(options: RegistryOptions) {
    this.#http = new RegistryHttp(options);
  }

  /** Returns the schema with a numeric ID or a GUID. */
  async findById(id: number | string): Promise<RegisteredSchema | undefined> {
    // For such a number, a registry responds as it does for a wrong URL.
    if (typeof id === "number" && id > ID_MAX) return undefined;
    const kind = typeof id === "number" ? "ids" : "guids";
    const path = `/schemas/${kind}/${encodeURIComponent(id)}`;
    const body = await this.#get(path);
    return body && this.#parseSchema(body, path);
  }

  /** Returns a version of a subject, by default the latest, with its ID. */
  async findVersion(
    subject: string,
    version?: number,
  ): Promise<RegisteredSchema & { readonly id: number } | undefined> {
    const path = `${formatVersionsPath(subject)}/${version ?? "latest"}`;
    const body = await this.#get(path);
    if (body === undefined) return undefined;
    const { id } = body;
    if (!isInt32(id) || id < 0) throw this.#malformedError(path);
    return { ...this.#parseSchema(body, path), id };
  }

  /** Returns the versions of a subject in ascending order. */
  async listVersions(subject: string): Promise<number[]> {
    const path = formatVersionsPath(subject);
    const body = await this.#get(path) ?? [];
    if (!Array.isArray(body) || !body.every(isInt32)) {
      throw this.#malformedError(path);
    }
    return body.sort((a, b) => a - b);
  }

  /** Returns a schema with all schemas that it refers to. A cycle is read once. */
  async readSource(root: RegisteredSchema): Promise<SchemaSource> {
    const references: { name: string; text: string }[] = [];
    const visited = new Set<string>();
    let sizeBytes = 0;
    const visit = async (schema: RegisteredSchema): Promise<void> => {
      sizeBytes += utf8Bytes(schema.text);
      if (sizeBytes > SCHEMA_BYTES_MAX) throw oversizedError();
      for (const reference of schema.references) {
        // A name has one meaning in a schema, so its first version wins.
        if (visited.has(reference.name)) continue;
        visited.add(reference.name);
        if (visited.size > REFERENCES_MAX) {
          throw unusableError(`it has more than ${REFERENCES_MAX} references`);
        }
        const target = await this.#readReference(reference);
        await visit(target);
        references.push({ name: reference.name, text: target.text });
      }
    };
    await visit(root);
    return { text: root.text, references };
  }

  /** Ends the requests in flight. */
  close(): void {
    this.#http.close();
  }

  async #readReference(
    { subject, version }: Reference,
  ): Promise<RegisteredSchema> {
    // Old records outlive the soft deletion of their schemas. Version -1 is the latest.
    const step = version === -1 ? "latest" : `${version}?deleted=true`;
    const path = `${formatVersionsPath(subject)}/${step}`;
    const body = await this.#get(path);
    if (body !== undefined) return this.#parseSchema(body, path);
    throw unusableError(
      `it refers to version ${version} of the subject ${
        JSON.stringify(subject)
      }, which the registry lacks`,
    );
  }

  /** Returns the JSON of a response, or undefined for the registry's "not found". */
  async #get(path: string): Promise<Record<string, unknown> | undefined> {
    const { status, text } = await this.#http.get(path);
    if (status === 200 && text === undefined) throw oversizedError();
    const body = parseObject(text ?? "");
    if (status === 200) return body;
    // 40401 to 40499 name what is missing, whereas an unknown path has the code 404.
    if (status === 404 && /^404\d\d$/.test(String(body["error_code"]))) {
      return undefined;
    }
    if (status === 404 && path.startsWith("/schemas/guids/")) {
      // One record must not end every read of its topic, but a wrong URL must.
      await this.listVersions(PROBE_SUBJECT);
      throw unusableError("the registry does not support GUIDs");
    }
    const [code, hint] = this.#explainStatus(status);
    const reason = `GET ${path} returned status ${status}`;
    throw this.#http.error(code, hint ? `${reason}; ${hint}` : reason);
  }

  #explainStatus(
    status: number,
  ): [code: ErrorCode, hint?: string] {
    if (status === 401) {
      const hint = this.#http.hasLogin ? "it rejects the" : "it requires a";
      return ["unauthenticated", `${hint} login`];
    }
    if (status === 403) return ["permission_denied", "it denies the access"];
    if (status === 404) return ["unavailable", URL_HINT];
    if (status >= 300 && status < 400) {
      return [
        "unavailable",
        "redirects are not followed, so use the final URL",
      ];
    }
    return ["unavailable"];
  }

  #parseSchema(body: Record<string, unknown>, path: string): RegisteredSchema {
    const text = body["schema"];
    const format = body["schemaType"] ?? "AVRO";
    const references = body["references"] ?? [];
    if (
      typeof text !== "string" || typeof format !== "string" ||
      !Array.isArray(references) || !references.every(isReference)
    ) {
      throw this.#malformedError(path);
    }
    return { format, text, references };
  }

  #malformedError(path: string): ProglogError {
    const reason = `the response to GET ${path} is not that of a registry`;
    return this.#http.error("unavailable", `${reason}; ${URL_HINT}`);
  }
}

function formatVersionsPath(subject: string): string {
  return `/subjects/${encodeURIComponent(subject.toWellFormed())}/versions`;
}

function isInt32(value: unknown): value is number {
  return typeof value === "number" && (value | 0) === value;
}

function isReference(value: unknown): value is Reference {
  const { name, subject, version } = Object(value);
  return typeof name === "string" && typeof subject === "string" &&
    isInt32(version);
}

function oversizedError(): ProglogError {
  return unusableError(
    `it has more than ${SCHEMA_BYTES_MAX} bytes, including its references`,
  );
}

function unusableError(reason: string): ProglogError {
  return new ProglogError("invalid_argument", reason);
}

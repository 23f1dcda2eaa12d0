/**
 * The reading part of Confluent's Schema Registry API. A method returns nothing only if
 * the registry itself says "not found". It throws `invalid_argument` for a schema that
 * cannot be used, and other codes if the registry fails.
 *
 * Each context of a registry has its own numeric IDs. A subject names its context in a
 * prefix, as in ":.eu:orders-value". Without one, the registry prefers the default context,
 * and then searches the others, so only its response tells where a schema is.
 */
import { utf8Bytes } from "../../core/bytes/bytes.ts";
import { type ErrorCode, ProglogError } from "../../core/errors.ts";
import { parseObject } from "../../core/text/json.ts";
import { REFERENCES_MAX, SCHEMA_BYTES_MAX } from "./limits.ts";
import { RegistryHttp, type RequestOptions } from "./registry_http.ts";
import { parseRules, type Rule } from "./rules.ts";
import { toSourceTopic } from "./topic_names.ts";
import type {
  RegistryOptions,
  SchemaSource,
  SchemaSubjects,
  TopicField,
} from "./types.ts";

/** The largest ID of a schema, which is a signed 32-bit integer. */
const ID_MAX = 2 ** 31 - 1;
/** The version by which a reference names the latest one. */
const LATEST_VERSION = -1;
/** Any subject. The response for it shows whether the URL is that of a registry. */
const PROBE_SUBJECT = "proglog";
/** The statuses with which registries reject a path that they do not implement. */
const UNKNOWN_PATH_STATUSES = [404, 405, 501];
const URL_HINT = "check the URL, which for Apicurio ends in /apis/ccompat/v7";

/** A schema as the registry returns it. */
export interface RegisteredSchema {
  /** The format, which may be one that is not supported. */
  readonly format: string;
  readonly text: string;
  readonly references: readonly Reference[];
  readonly rules: readonly Rule[];
  /** A subject that finds the schema again, with the prefix of its context if that is known. */
  readonly subject: string | undefined;
}

/** Selects a version of a subject. */
interface VersionSelector {
  readonly subject: string;
  /** Defaults to the latest version that is not deleted. */
  readonly version?: number | undefined;
  /** Whether `version` may be soft-deleted. The records of such a version stay valid. */
  readonly includesDeleted?: boolean;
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

  /**
   * Returns the subjects of a topic's keys or values: those that the registry associates
   * with topics of this name, or else TOPIC-key or TOPIC-value.
   */
  async findSubjects(
    { topic, role }: TopicField,
  ): Promise<[string, ...string[]]> {
    // The namespace "-" matches every cluster.
    const path = `/associations/resources/-/${escapeName(topic)}`;
    const query = `?resourceType=topic&associationType=${role}`;
    const body = await this.#get(path + query, { isOptional: true }) ?? [];
    const subjects = Array.isArray(body) &&
      (body as unknown[]).map((it) => Object(it).subject);
    if (!subjects || subjects.some((it) => typeof it !== "string")) {
      throw this.#malformedError(path);
    }
    const [first = `${topic}-${role}`, ...others] = new Set<string>(subjects);
    return [first, ...others];
  }

  /** Returns the schema that a numeric ID or a GUID names in a topic's keys or values. */
  async findInTopic(
    id: number | string,
    field: TopicField,
  ): Promise<RegisteredSchema | undefined> {
    if (typeof id === "string") return await this.findById(id, undefined);
    // For such a number, a registry responds as it does for a wrong URL.
    if (id > ID_MAX) return undefined;
    const topic = toSourceTopic(field.topic);
    const subjects = await this.findSubjects({ topic, role: field.role });
    if (new Set(subjects.map(readContext)).size > 1) {
      throw unusableError(
        `topic ${topic} is associated with subjects of several contexts: ${
          subjects.join(", ")
        }`,
      );
    }
    return await this.findById(id, subjects[0]);
  }

  /** Returns the schema with a GUID, or with a numeric ID in the context of a subject. */
  async findById(
    id: number | string,
    subject: string | undefined,
    options?: RequestOptions,
  ): Promise<RegisteredSchema | undefined> {
    const isGuid = typeof id === "string";
    const path = `/schemas/${isGuid ? "guids" : "ids"}/${escapeName(`${id}`)}`;
    // With a prefix, a whole subject would match only the IDs of its own versions.
    const scope = isGuid
      ? undefined
      : subject && (readContext(subject) || subject);
    const query = scope ? `?subject=${escapeName(scope)}` : "";
    const body = await this.#get(path + query, options);
    if (body === undefined) return undefined;
    const schema = this.#parseSchema(body, path);
    // In the default context, the response may name any subject that has the ID.
    const isQualified = readContext(schema.subject) !== "";
    return isQualified ? schema : { ...schema, subject };
  }

  /** Returns the subjects of the schema that `findInTopic` finds. */
  async listSubjects(
    id: number | string,
    field: TopicField,
  ): Promise<SchemaSubjects> {
    const topic = toSourceTopic(field.topic);
    const topicSubjects = await this.findSubjects({ topic, role: field.role });
    const isGuid = typeof id === "string";
    if (!isGuid && id > ID_MAX) return { subjects: [], topicSubjects };
    const ids = isGuid
      ? await this.#getList(`/schemas/guids/${escapeName(id)}/ids`)
      : [{ id }];
    const subjects: string[] = [];
    for (const { id, context } of ids) {
      const scope = isGuid
        ? `:${context}:`
        : readContext(topicSubjects[0]) || topicSubjects[0];
      const path = `/schemas/ids/${escapeName(`${id}`)}/versions`;
      const query = `?deleted=true&subject=${escapeName(scope)}`;
      for (const { subject } of await this.#getList(path + query)) {
        if (typeof subject !== "string") throw this.#malformedError(path);
        subjects.push(subject);
      }
    }
    return { subjects: [...new Set(subjects)], topicSubjects };
  }

  /** Returns a version of a subject with its ID. */
  async findVersion(
    { subject, version, includesDeleted }: VersionSelector,
    options?: RequestOptions,
  ): Promise<RegisteredSchema & { readonly id: number } | undefined> {
    const path = `${formatVersionsPath(subject)}/${version ?? "latest"}`;
    const query = includesDeleted && version !== undefined
      ? "?deleted=true"
      : "";
    const body = await this.#get(path + query, options);
    if (body === undefined) return undefined;
    const { id } = body;
    if (!isInt32(id) || id < 0) throw this.#malformedError(path);
    const schema = this.#parseSchema(body, path);
    return { ...schema, subject: schema.subject ?? subject, id };
  }

  /** Returns the versions of a subject in ascending order. It searches no other context. */
  async listVersions(
    { subject, includesDeleted }: Omit<VersionSelector, "version">,
  ): Promise<number[]> {
    const path = formatVersionsPath(subject);
    const query = includesDeleted ? "?deleted=true" : "";
    const body = await this.#get(path + query) ?? [];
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
        const target = await this.#readReference(reference, schema);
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
    { subject: name, version }: Reference,
    parent: RegisteredSchema,
  ): Promise<RegisteredSchema> {
    const subject = readContext(name)
      ? name
      : readContext(parent.subject) + name;
    const found = await this.findVersion({
      subject,
      version: version === LATEST_VERSION ? undefined : version,
      includesDeleted: true,
    });
    if (found !== undefined) return found;
    throw unusableError(
      `it refers to version ${version} of the subject ${
        JSON.stringify(subject)
      }, which the registry lacks`,
    );
  }

  /**
   * Returns the JSON of a response, or undefined for the registry's "not found".
   * `isOptional` marks a path that not every registry has.
   */
  async #get(
    path: string,
    options: RequestOptions & { readonly isOptional?: boolean } = {},
  ): Promise<Record<string, unknown> | undefined> {
    const { status, text } = await this.#http.get(path, options);
    if (options.isOptional && UNKNOWN_PATH_STATUSES.includes(status)) {
      return undefined;
    }
    if (status === 200 && text === undefined) throw oversizedError();
    const body = parseObject(text ?? "");
    if (status === 200) return body;
    // 40401 to 40499 name what is missing, whereas an unknown path has the code 404.
    if (status === 404 && /^404\d\d$/.test(String(body["error_code"]))) {
      return undefined;
    }
    if (status === 404 && path.startsWith("/schemas/guids/")) {
      // One record must not end every read of its topic, but a wrong URL must.
      await this.listVersions({ subject: PROBE_SUBJECT });
      throw unusableError("the registry does not support GUIDs");
    }
    const [code, hint] = this.#explainStatus(status);
    const reason = `GET ${path} returned status ${status}`;
    throw this.#http.error(code, hint ? `${reason}; ${hint}` : reason);
  }

  /** Returns the objects in a response. There are none if the registry lacks the path. */
  async #getList(path: string): Promise<Record<string, unknown>[]> {
    const body = await this.#get(path, { isOptional: true }) ?? [];
    if (!Array.isArray(body)) throw this.#malformedError(path);
    return body.map(Object);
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
    const rules = parseRules(body["ruleSet"]);
    if (
      rules === undefined || typeof text !== "string" ||
      typeof format !== "string" ||
      !Array.isArray(references) || !references.every(isReference)
    ) {
      throw this.#malformedError(path);
    }
    const subject = typeof body["subject"] === "string"
      ? body["subject"]
      : undefined;
    return { format, text, references, rules, subject };
  }

  #malformedError(path: string): ProglogError {
    const reason = `the response to GET ${path} is not that of a registry`;
    return this.#http.error("unavailable", `${reason}; ${URL_HINT}`);
  }
}

/** Returns the prefix that names the context of a subject, or "" for the default context. */
function readContext(subject: string | undefined): string {
  return /^:\.[^:]+:/.exec(subject ?? "")?.[0] ?? "";
}

function formatVersionsPath(subject: string): string {
  return `/subjects/${escapeName(subject)}/versions`;
}

function escapeName(name: string): string {
  return encodeURIComponent(name.toWellFormed());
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

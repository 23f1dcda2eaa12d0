/**
 * A schema registry on loopback that serves the reading part of Confluent's API, with its
 * contexts, associations, rules and soft deletions.
 */
import type { SchemaFormat } from "../../cli/schemas/types.ts";

/** The login and the certificate of a `FakeRegistry`. */
export interface FakeRegistryOptions {
  /** "USER:PASSWORD" or a bearer token, which every request must have. */
  readonly login?: string;
  /** The server's certificate and key as PEM. With them, the URL has HTTPS. */
  readonly tls?: { readonly cert: string; readonly key: string };
  /** The path of the API, such as "/apis/ccompat/v7". */
  readonly basePath?: string;
}

/** A reference from one schema to a version of a subject. */
export interface FakeReference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

/** A registered version of a subject. */
export interface FakeSchema {
  readonly id: number;
  readonly guid: string;
  readonly subject: string;
  readonly version: number;
  readonly schema: string;
  /** Omitted for Avro, as in Confluent's responses. */
  readonly schemaType?: SchemaFormat;
  readonly references?: readonly FakeReference[];
  readonly ruleSet?: object;
}

/** A registry that listens from its construction until it is stopped or disposed of. */
export class FakeRegistry implements AsyncDisposable {
  /** The base URL of the API. */
  readonly url: string;
  /** The method and path of each request so far, such as "GET /schemas/ids/1". */
  readonly requests: string[] = [];
  /** Replaces every response while it is set. */
  failure: ((request: Request) => Response | Promise<Response>) | undefined;
  readonly #options: FakeRegistryOptions;
  #schemas: FakeSchema[] = [];
  readonly #deleted = new Set<FakeSchema>();
  /** The associations. Undefined until the first one, as in a registry without that API. */
  #associations: { topic: string; role: string; subject: string }[] | undefined;
  #server: Deno.HttpServer<Deno.NetAddr> | undefined;
  #port = 0;

  constructor(options: FakeRegistryOptions = {}) {
    this.#options = options;
    this.start();
    const origin = options.tls ? "https://localhost" : "http://127.0.0.1";
    this.url = `${origin}:${this.#port}${options.basePath ?? ""}`;
  }

  /**
   * Adds a version to a subject, whose prefix may name a context, as in ":.eu:orders-value".
   * A schema that is not a string is sent as JSON.
   */
  register(
    subject: string,
    schema: string | object,
    { format = "AVRO", references, ruleSet }: {
      readonly ruleSet?: object;
      readonly format?: SchemaFormat;
      readonly references?: readonly FakeReference[];
    } = {},
  ): FakeSchema {
    const registered: FakeSchema = {
      id: this.#listContext(split(subject).context).length + 1,
      guid: crypto.randomUUID(),
      subject,
      version: this.#listVersions(subject).length + 1,
      schema: typeof schema === "string" ? schema : JSON.stringify(schema),
      ...(format !== "AVRO" && { schemaType: format }),
      ...(references && { references }),
      ...(ruleSet && { ruleSet }),
    };
    this.#schemas.push(registered);
    return registered;
  }

  /** Hides a version from requests without `deleted=true`. Its ID stays valid. */
  softDelete(schema: FakeSchema): void {
    this.#deleted.add(schema);
  }

  /** Makes a subject that of the keys or values of a topic. */
  associate(topic: string, role: "key" | "value", subject: string): void {
    (this.#associations ??= []).push({ topic, role, subject });
  }

  /** Forgets all schemas, like a registry that has lost its storage. */
  loseData(): void {
    this.#schemas = [];
  }

  /** Listens again on the same port after `stop`. */
  start(): void {
    const { tls } = this.#options;
    this.#server = Deno.serve({
      hostname: "127.0.0.1",
      port: this.#port,
      onListen: () => {},
      ...(tls && { cert: tls.cert, key: tls.key }),
    }, (request) => this.#respond(request));
    this.#port = this.#server.addr.port;
  }

  /** Stops listening, so that connections are refused. */
  async stop(): Promise<void> {
    await this.#server?.shutdown();
    this.#server = undefined;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #respond(request: Request): Response | Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    this.requests.push(`${request.method} ${pathname}`);
    if (this.failure !== undefined) return this.failure(request);
    const { login, basePath = "" } = this.#options;
    if (login !== undefined) {
      const expected = login.includes(":")
        ? `Basic ${new TextEncoder().encode(login).toBase64()}`
        : `Bearer ${login}`;
      if (request.headers.get("authorization") !== expected) {
        return errorResponse(401, "Unauthorized");
      }
    }
    if (request.method !== "GET") return errorResponse(405, "Not allowed");
    if (!pathname.startsWith(`${basePath}/`)) {
      return errorResponse(404, "HTTP 404 Not Found");
    }
    return this.#route(
      pathname.slice(basePath.length + 1).split("/"),
      searchParams,
    );
  }

  #route(steps: readonly string[], query: URLSearchParams): Response {
    const [root, name = "", key, last] = steps.map(decodeURIComponent);
    if (root === "schemas" && (name === "ids" || name === "guids")) {
      const found = name === "ids"
        ? this.#findById(Number(key), query.get("subject") ?? "")
        : this.#schemas.find(({ guid }) => guid === key);
      if (found === undefined) return errorResponse(40403, "Schema not found");
      if (last === "versions") {
        const { subject, version } = found;
        return Response.json([{ subject, version }]);
      }
      if (last === "ids") {
        const context = split(found.subject).context.replaceAll(":", "") || ".";
        return Response.json([{ context, id: found.id }]);
      }
      const { id: _id, ...fields } = found;
      return Response.json(fields);
    }
    if (root === "associations" && this.#associations !== undefined) {
      return Response.json(
        this.#associations.filter(({ topic, role }) =>
          topic === last && role === query.get("associationType")
        ).map(({ subject }) => ({ subject })),
      );
    }
    if (root !== "subjects" || key !== "versions") {
      return errorResponse(404, "HTTP 404 Not Found");
    }
    return this.#routeVersions(name, last, query.get("deleted") === "true");
  }

  #routeVersions(
    subject: string,
    version: string | undefined,
    includesDeleted: boolean,
  ): Response {
    const visible = this.#schemas.filter((it) =>
      includesDeleted || !this.#deleted.has(it)
    );
    const own = visible.filter((it) => it.subject === subject);
    if (version === undefined && own.length > 0) {
      return Response.json(own.map((schema) => schema.version));
    }
    const fitting = visible.filter((it) =>
      version === "latest" || `${it.version}` === version
    );
    // A subject without a prefix is also sought in the other contexts.
    const found = fitting.findLast((it) => it.subject === subject) ??
      fitting.findLast((it) => split(it.subject).name === subject);
    if (found !== undefined) return Response.json(found);
    return own.length === 0
      ? errorResponse(40401, "Subject not found")
      : errorResponse(40402, "Version not found");
  }

  /** Prefers the subject itself, then its name in another context, then the default context. */
  #findById(id: number, subject: string): FakeSchema | undefined {
    const { context, name } = split(subject === ":.:" ? "" : subject);
    const inContext = this.#listContext(context).find((it) => it.id === id);
    if (name === "") return inContext;
    const all = this.#schemas.filter((it) => it.id === id);
    const exact = all.find((it) => it.subject === subject);
    if (exact !== undefined || context !== "") return exact;
    return all.find((it) => split(it.subject).name === name) ?? inContext;
  }

  #listContext(context: string): FakeSchema[] {
    return this.#schemas.filter((it) => split(it.subject).context === context);
  }

  #listVersions(subject: string): FakeSchema[] {
    return this.#schemas.filter((schema) => schema.subject === subject);
  }
}

/** Returns a payload behind the magic byte and a schema ID. */
export function frame(id: number, payload: ArrayLike<number>): Uint8Array {
  const bytes = new Uint8Array(5 + payload.length);
  new DataView(bytes.buffer).setUint32(1, id);
  bytes.set(payload, 5);
  return bytes;
}

/** Separates the prefix of a subject's context, which is empty for the default one. */
function split(subject: string): { context: string; name: string } {
  const context = /^:\.[^:]+:/.exec(subject)?.[0] ?? "";
  return { context, name: subject.slice(context.length) };
}

/** Returns an error of the API. The first three digits of its code are the status. */
function errorResponse(code: number, message: string): Response {
  const status = Number(String(code).slice(0, 3));
  return Response.json({ error_code: code, message }, { status });
}

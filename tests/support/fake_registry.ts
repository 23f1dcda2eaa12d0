/** A schema registry on loopback that serves the reading part of Confluent's API. */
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
  readonly #schemas: FakeSchema[] = [];
  #server: Deno.HttpServer<Deno.NetAddr> | undefined;
  #port = 0;

  constructor(options: FakeRegistryOptions = {}) {
    this.#options = options;
    this.start();
    const origin = options.tls ? "https://localhost" : "http://127.0.0.1";
    this.url = `${origin}:${this.#port}${options.basePath ?? ""}`;
  }

  /** Adds a version to a subject. A schema that is not a string is sent as JSON. */
  register(
    subject: string,
    schema: string | object,
    { format = "AVRO", references }: {
      readonly format?: SchemaFormat;
      readonly references?: readonly FakeReference[];
    } = {},
  ): FakeSchema {
    const registered: FakeSchema = {
      id: this.#schemas.length + 1,
      guid: crypto.randomUUID(),
      subject,
      version: this.#listVersions(subject).length + 1,
      schema: typeof schema === "string" ? schema : JSON.stringify(schema),
      ...(format !== "AVRO" && { schemaType: format }),
      ...(references && { references }),
    };
    this.#schemas.push(registered);
    return registered;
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
    const { pathname } = new URL(request.url);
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
    return this.#route(pathname.slice(basePath.length + 1).split("/"));
  }

  #route(steps: readonly string[]): Response {
    const [root, name = "", key, version] = steps.map(decodeURIComponent);
    if (root === "schemas" && (name === "ids" || name === "guids")) {
      const found = this.#schemas.find(({ id, guid }) =>
        key === (name === "ids" ? String(id) : guid)
      );
      if (found === undefined) return errorResponse(40403, "Schema not found");
      const { schema, schemaType, references } = found;
      return Response.json({ schema, schemaType, references });
    }
    if (root !== "subjects" || key !== "versions") {
      return errorResponse(404, "HTTP 404 Not Found");
    }
    const versions = this.#listVersions(name);
    if (versions.length === 0) return errorResponse(40401, "Subject not found");
    if (version === undefined) {
      return Response.json(versions.map((schema) => schema.version));
    }
    const found = version === "latest"
      ? versions.at(-1)
      : versions[Number(version) - 1];
    return found
      ? Response.json(found)
      : errorResponse(40402, "Version not found");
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

/** Returns an error of the API. The first three digits of its code are the status. */
function errorResponse(code: number, message: string): Response {
  const status = Number(String(code).slice(0, 3));
  return Response.json({ error_code: code, message }, { status });
}

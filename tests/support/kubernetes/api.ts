/** A minimal client for the Kubernetes API, using JSON over HTTPS. */
import assert from "node:assert/strict";
import type { KubernetesObject } from "./chart.ts";

/** The URL of the API server, a bearer token and the CA certificate. */
export interface ApiOptions {
  readonly url: string;
  readonly token: string;
  readonly caPem: string;
}

/** The HTTP status and the decoded body of a response. */
export interface ApiResponse {
  readonly status: number;
  readonly object: KubernetesObject;
}

/**
 * A client of one API server. All methods except `request` throw if the server
 * returns an error.
 */
export class KubernetesApi {
  readonly #options: ApiOptions;
  readonly #client: Deno.HttpClient;

  constructor(options: ApiOptions) {
    this.#options = options;
    this.#client = Deno.createHttpClient({ caCerts: [options.caPem] });
  }

  /** Returns the object at `path`. */
  async get(path: string): Promise<KubernetesObject> {
    return await this.#requestOrThrow("GET", path);
  }

  /** Returns the items of the collection at `path`. */
  async list(path: string): Promise<KubernetesObject[]> {
    return (await this.get(path))["items"];
  }

  /** Adds an object to the collection at `path`. */
  async create(path: string, object: KubernetesObject): Promise<void> {
    await this.#requestOrThrow("POST", path, object);
  }

  /** Applies `fields` to the object at `path` as a JSON merge patch. */
  async merge(path: string, fields: KubernetesObject): Promise<void> {
    await this.#requestOrThrow("PATCH", path, fields);
  }

  /** Deletes the object at `path`, with the given DeleteOptions. */
  async delete(path: string, options: KubernetesObject): Promise<void> {
    await this.#requestOrThrow("DELETE", path, options);
  }

  async #requestOrThrow(
    method: string,
    path: string,
    body?: KubernetesObject,
  ): Promise<KubernetesObject> {
    const { status, object } = await this.request(method, path, body);
    assert.ok(status < 300, `${method} ${path}: ${JSON.stringify(object)}`);
    return object;
  }

  /** Sends a request and returns the response, whatever its status. */
  async request(
    method: string,
    path: string,
    body?: KubernetesObject,
  ): Promise<ApiResponse> {
    const type = method === "PATCH" ? "merge-patch+json" : "json";
    const response = await fetch(`${this.#options.url}${path}`, {
      method,
      client: this.#client,
      headers: {
        "authorization": `Bearer ${this.#options.token}`,
        "content-type": `application/${type}`,
      },
      body: body === undefined ? null : JSON.stringify(body),
    });
    return { status: response.status, object: await response.json() };
  }

  /** Closes the client's connections. */
  close(): void {
    this.#client.close();
  }
}

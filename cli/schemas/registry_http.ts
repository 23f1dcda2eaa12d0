/**
 * Sends GET requests to a schema registry, and repeats them after transient failures, as
 * Confluent's clients do. It follows no redirect, and its messages quote neither the login
 * nor a response, which might repeat the login.
 */
import { Buffer } from "node:buffer";
import * as http from "node:http";
import { decodeCertificates, formatBlock } from "../../certs/pem.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import { backoffMs } from "../../core/timing/backoff.ts";
import { createScheduler } from "../../net/os/clock.ts";
import { readText } from "../../net/os/files.ts";
import { getEnv } from "../../net/os/process.ts";
import { createRandom } from "../../net/os/random.ts";
import { getSystemCode } from "../../net/os/system_error.ts";
import { HttpsAgent } from "../../net/transport/https_agent.ts";
import { parseProxy } from "../../net/transport/proxy.ts";
import { explainServerFailure } from "../../net/transport/tls_errors.ts";
import { RESPONSE_BYTES_MAX, RETRIES_MAX, RETRY_DELAY_MS } from "./limits.ts";
import type { RegistryOptions } from "./types.ts";

/** Requests are rare, so each has its own connection, which cannot have gone stale. */
const POOL_OPTIONS: http.AgentOptions = { keepAlive: false, maxSockets: 8 };
const ACCEPTED_TYPES =
  "application/vnd.schemaregistry.v1+json, application/json";
const TRANSIENT_STATUSES = [408, 429, 500, 502, 503, 504];
/** The failures of a connection to a registry that is restarting. */
const TRANSIENT_CODES = ["ECONNREFUSED", "ECONNRESET", "EPIPE"];

/** The options of one request. */
export interface RequestOptions {
  /** Whether the request is a periodic check, which is not repeated if it fails. */
  readonly isCheck?: boolean;
}

/** A response. It has no `text` if its body exceeds `RESPONSE_BYTES_MAX`. */
export interface RegistryResponse {
  readonly status: number;
  readonly text: string | undefined;
}

/** The connections to one registry. */
export class RegistryHttp {
  readonly #url: URL;
  readonly #basePath: string;
  readonly #options: RegistryOptions;
  #authorization: string | undefined;
  readonly #agent: http.Agent;
  /** The functions that end the requests in flight. */
  readonly #aborts = new Set<(error: ProglogError) => void>();
  readonly #random = createRandom();
  #isClosed = false;

  /** Throws `invalid_argument` for an invalid URL, login or CA file. */
  constructor(options: RegistryOptions) {
    const { login } = options;
    this.#options = options;
    this.#url = parseUrl(options.url);
    this.#basePath = this.#url.pathname.replace(/\/+$/, "");
    this.#authorization = login ? formatAuthorization(login) : undefined;
    this.#agent = this.#url.protocol === "https:"
      ? createTlsAgent(options)
      : new http.Agent(POOL_OPTIONS);
  }

  /** Whether the requests have a login. */
  get hasLogin(): boolean {
    return this.#authorization !== undefined;
  }

  /**
   * Returns the last response for a path below the base URL, whatever its status. No
   * repetition starts after the timeout.
   */
  async get(
    path: string,
    { isCheck = false }: RequestOptions = {},
  ): Promise<RegistryResponse> {
    const { timeoutMs, retryDelayMs = RETRY_DELAY_MS } = this.#options;
    const deadlineMs = performance.now() + timeoutMs;
    const backoff = {
      initialMs: retryDelayMs,
      maxMs: timeoutMs,
      jitterFraction: 1,
    };
    for (let attempt = 0;; attempt++) {
      const delayMs = backoffMs(attempt, this.#random, backoff);
      const mayRetry = (): boolean =>
        !isCheck && attempt < RETRIES_MAX &&
        performance.now() + delayMs < deadlineMs;
      try {
        const response = await this.#sendWithLogin(path);
        const isTransient = TRANSIENT_STATUSES.includes(response.status);
        if (!isTransient || !mayRetry()) return response;
      } catch (error) {
        const isTransient = isProglogError(error) &&
          TRANSIENT_CODES.includes(getSystemCode(error.cause));
        if (!isTransient || !mayRetry()) throw error;
      }
      await this.#sleep(delayMs);
    }
  }

  /** Resolves after a delay, or at once when the client is closed. */
  async #sleep(delayMs: number): Promise<void> {
    if (this.#isClosed) return;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const cancelTimer = createScheduler().after(
      delayMs,
      () => resolve(undefined),
    );
    this.#aborts.add(resolve);
    await promise;
    this.#aborts.delete(resolve);
    cancelTimer();
  }

  async #sendWithLogin(path: string): Promise<RegistryResponse> {
    const authorization = this.#authorization;
    const response = await this.#send(path);
    if (response.status !== 401) return response;
    this.#reloadLogin();
    return this.#authorization === authorization
      ? response
      : await this.#send(path);
  }

  #reloadLogin(): void {
    const { loginFile } = this.#options;
    if (loginFile === undefined) return;
    try {
      const login = readText(loginFile, { noun: "login file", kind: "input" });
      this.#authorization = formatAuthorization(login.trim());
    } catch (error) {
      // The file may be in the middle of its replacement. The caller reports the rejected login.
      if (!isProglogError(error)) throw error;
    }
  }

  async #send(path: string): Promise<RegistryResponse> {
    const { timeoutMs, caFile } = this.#options;
    const authorization = this.#authorization;
    if (this.#isClosed) throw this.error("cancelled", "the client is closed");
    const { promise, resolve, reject } = Promise.withResolvers<
      RegistryResponse
    >();
    const onError = (error: Error): void =>
      reject(this.error("unavailable", describeFailure(error, caFile), error));
    const request = http.get(this.#url, {
      path: this.#basePath + path,
      headers: {
        accept: ACCEPTED_TYPES,
        ...authorization && { authorization },
      },
      agent: this.#agent,
    }, (response) => readResponse(response).then(resolve, onError));
    request.on("error", onError);
    const cancelTimer = createScheduler().after(timeoutMs, () => {
      const reason = `no response within ${timeoutMs} ms`;
      reject(this.error("unavailable", reason));
    });
    this.#aborts.add(reject);
    try {
      return await promise;
    } finally {
      this.#aborts.delete(reject);
      cancelTimer();
      request.destroy();
    }
  }

  /** Returns an error that names the registry. */
  error(code: ErrorCode, reason: string, cause?: Error): ProglogError {
    const name = this.#url.origin + this.#basePath;
    const message = `Cannot read from the schema registry ${name}: ${reason}`;
    return new ProglogError(code, message, {
      details: { kind: "schema_registry" },
      outcome: "not_done",
      cause,
    });
  }

  /** Ends the requests in flight, and refuses further ones. */
  close(): void {
    this.#isClosed = true;
    for (const abort of this.#aborts) {
      abort(this.error("cancelled", "the client is closed"));
    }
    this.#agent.destroy();
  }
}

/** Parses the base URL. The errors do not quote it, because it may have a password. */
function parseUrl(text: string): URL {
  const fail = (reason: string): never => {
    const message = `The URL of the schema registry ${reason}`;
    throw new ProglogError("invalid_argument", message);
  };
  const url = URL.parse(text);
  if (url === null || !["http:", "https:"].includes(url.protocol)) {
    return fail("must be a valid http:// or https:// URL");
  }
  if (url.username || url.password) fail("must not contain a login");
  if (url.search || url.hash) fail("must not have a query or a fragment");
  return url;
}

function formatAuthorization(login: string): string {
  if (login.includes(":")) {
    return `Basic ${Buffer.from(login).toString("base64")}`;
  }
  if (/^[!-~]+$/.test(login)) return `Bearer ${login}`;
  throw new ProglogError(
    "invalid_argument",
    "The login of the schema registry must be USER:PASSWORD, or a token of printable ASCII characters without spaces",
  );
}

function createTlsAgent({ caFile, timeoutMs }: RegistryOptions): http.Agent {
  const read = (name: string): string | undefined =>
    getEnv(name.toLowerCase())?.trim() || getEnv(name)?.trim() || undefined;
  return new HttpsAgent(POOL_OPTIONS, {
    tls: { ca: caFile === undefined ? undefined : readCas(caFile) },
    proxy: parseProxy({
      name: "HTTPS_PROXY",
      url: read("HTTPS_PROXY"),
      exceptions: read("NO_PROXY"),
    }),
    connectTimeoutMs: timeoutMs,
    getEnv,
  });
}

function readCas(path: string): string {
  const pem = readText(path, {
    noun: "CA file",
    kind: "certificate",
    suffix: " of the schema registry",
  });
  const blocks = decodeCertificates(pem)
    .map((der) => formatBlock("CERTIFICATE", der.toBase64()));
  if (blocks.length > 0) return blocks.join("");
  throw new ProglogError(
    "invalid_argument",
    `The CA file ${path} of the schema registry contains no PEM certificate`,
  );
}

async function readResponse(
  response: http.IncomingMessage,
): Promise<RegistryResponse> {
  const status = response.statusCode ?? 0;
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of response) {
    sizeBytes += chunk.length;
    if (sizeBytes > RESPONSE_BYTES_MAX) return { status, text: undefined };
    chunks.push(chunk);
  }
  return { status, text: Buffer.concat(chunks).toString() };
}

function describeFailure(error: Error, caFile: string | undefined): string {
  const code = getSystemCode(error);
  if (code === "ECONNRESET" || code === "EPIPE") {
    return "the connection was closed before the response was complete";
  }
  if (/WRONG_VERSION_NUMBER|InvalidContentType/.test(code + error.message)) {
    return "the server does not use TLS; check whether the URL should start with http://";
  }
  if (code.startsWith("HPE_")) {
    return "the response is not HTTP; check the port, and whether the URL should start with https://";
  }
  const reason = explainServerFailure(error);
  return caFile === undefined && reason.includes("the given CA")
    ? "its certificate is not signed by a public CA; pass --schema-registry-ca-file"
    : reason;
}

/**
 * The HTTP client for S3 and the credential services. It uses `node:http`,
 * because `fetch` copies a request body in one step and reports no upload
 * progress. It never follows redirects or decompresses a response.
 */
import * as http from "node:http";
import { NOT_SIGNED_REASON } from "../../../certs/chain_verifier.ts";
import { decodeCertificates, formatBlock } from "../../../certs/pem.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  getErrorMessage,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import { getSystemCode } from "../../os/system_error.ts";
import { HttpsAgent } from "../../transport/https_agent.ts";
import { parseProxy } from "../../transport/proxy.ts";
import { explainServerFailure } from "../../transport/tls_errors.ts";
import { type Deadline, withDeadline } from "../deadline.ts";
import type { StoreContext } from "../types.ts";
import { readFileSetting, readSetting } from "./environment.ts";

const POOL_OPTIONS: http.AgentOptions = {
  keepAlive: true,
  maxSockets: 64,
  // Idle connections are closed before servers and load balancers drop them.
  timeout: 15_000,
};
/** Number of body bytes that a request transfers per turn of the event loop. */
const TURN_BYTES = 128 * 1024;
/** Maximum size of a response that is neither an object nor a listing. */
const MESSAGE_BYTES_MAX = 1024 * 1024;

const CONNECTION_ERROR_REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused",
  ECONNRESET: "the connection was closed before the response was complete",
  EPIPE: "the connection was closed before the request was complete",
  ENOTFOUND: "the host name does not resolve",
  EAI_AGAIN: "the host name does not resolve",
};

/** An HTTP request. */
export interface HttpRequest {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
  /** Maximum body size of a successful response. Defaults to 1 MiB. */
  readonly responseBytesMax?: number | undefined;
}

/** An HTTP response with its complete body. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Uint8Array;
}

/** Sends requests over pooled connections, which end when the store closes. */
export class HttpClient {
  readonly #context: StoreContext;
  /** The connection pools, by protocol. */
  readonly #agents = new Map<string, http.Agent>();
  /** The CAs that the pool for HTTPS trusts, or undefined for the runtime's. */
  #ca: string | undefined;

  constructor(context: StoreContext) {
    this.#context = context;
    context.signal.addEventListener("abort", () => {
      for (const agent of this.#agents.values()) agent.destroy();
    });
  }

  /**
   * Sends a request once, and returns the response whatever its status. Rejects
   * with `unavailable` if the connection fails or stalls.
   */
  async send(request: HttpRequest): Promise<HttpResponse> {
    const { origin, protocol } = request.url;
    const agent = await this.#getAgent(protocol);
    return await withDeadline(this.#context, origin, async (deadline) => {
      try {
        return await exchange(request, agent, deadline);
      } catch (error) {
        if (isProglogError(error)) throw error;
        const reason = describeConnectionError(error);
        if (reason.includes("certificate")) await this.#reloadCaBundle();
        throw new ProglogError(
          "unavailable",
          `the request to ${origin} failed: ${reason}`,
        );
      }
    });
  }

  async #getAgent(protocol: string): Promise<http.Agent> {
    const existing = this.#agents.get(protocol);
    if (existing !== undefined) return existing;
    const ca = protocol === "https:" ? await this.#readCaBundle() : undefined;
    // A concurrent request may have created the pool in the meantime.
    const agent = this.#agents.get(protocol) ??
      (protocol === "https:"
        ? this.#createTlsAgent(ca)
        : new http.Agent(POOL_OPTIONS));
    this.#agents.set(protocol, agent);
    return agent;
  }

  /** Discards the pool for HTTPS if its CAs have changed, as in a rotation. */
  async #reloadCaBundle(): Promise<void> {
    if (await this.#readCaBundle() === this.#ca) return;
    this.#agents.get("https:")?.destroy();
    this.#agents.delete("https:");
  }

  /**
   * Creates the pool for HTTPS. Only this pool uses a proxy, so that a proxy
   * never sees a token or a record.
   */
  #createTlsAgent(ca: string | undefined): http.Agent {
    const read = (name: string): string | undefined =>
      readSetting(this.#context, name.toLowerCase()) ??
        readSetting(this.#context, name);
    const proxy = parseProxy({
      name: "HTTPS_PROXY",
      url: read("HTTPS_PROXY"),
      exceptions: read("NO_PROXY"),
    });
    const { getEnv, stallTimeoutMs: connectTimeoutMs } = this.#context;
    this.#ca = ca;
    const tls = { ca };
    return new HttpsAgent(POOL_OPTIONS, {
      tls,
      proxy,
      connectTimeoutMs,
      getEnv,
    });
  }

  async #readCaBundle(): Promise<string | undefined> {
    const path = readSetting(this.#context, "AWS_CA_BUNDLE");
    if (path === undefined) return undefined;
    const pem = await readFileSetting(this.#context, {
      name: "AWS_CA_BUNDLE",
      path,
      errorCode: "invalid_argument",
    });
    const blocks = decodeCertificates(pem)
      .map((der) => formatBlock("CERTIFICATE", der.toBase64()));
    if (blocks.length > 0) return blocks.join("");
    throw new ProglogError(
      "invalid_argument",
      `the file ${path} (AWS_CA_BUNDLE) contains no PEM certificate`,
    );
  }
}

async function exchange(
  { method, url, headers, body, responseBytesMax }: HttpRequest,
  agent: http.Agent,
  deadline: Deadline,
): Promise<HttpResponse> {
  const request = http.request(url, {
    method,
    agent,
    headers: { ...headers, ...(body && { "content-length": body.length }) },
  });
  deadline.signal.addEventListener("abort", () => request.destroy());
  try {
    const response = await new Promise<http.IncomingMessage>(
      (resolve, reject) => {
        request.on("response", resolve).on("error", reject);
        writeBody(request, body ?? new Uint8Array(), deadline);
      },
    );
    deadline.extend();
    const status = response.statusCode ?? 0;
    const bytesMax = (status < 300 ? responseBytesMax : undefined) ??
      MESSAGE_BYTES_MAX;
    const responseBody = await readBody(response, bytesMax, deadline);
    // A server may reject an upload before it has read the body.
    if (!request.writableEnded) request.destroy();
    return { status, headers: response.headers, body: responseBody };
  } catch (error) {
    request.destroy();
    throw error;
  }
}

/** Writes a body in slices, each after the previous one, and ends the request. */
function writeBody(
  request: http.ClientRequest,
  remaining: Uint8Array,
  deadline: Deadline,
): void {
  if (remaining.length <= TURN_BYTES) {
    request.end(remaining.length > 0 ? remaining : undefined);
    return;
  }
  request.write(remaining.subarray(0, TURN_BYTES), (error) => {
    if (error) return;
    deadline.addBuffered(TURN_BYTES);
    // A write that the kernel accepts at once does not yield to the event loop.
    setImmediate(() => {
      if (request.destroyed) return;
      writeBody(request, remaining.subarray(TURN_BYTES), deadline);
    });
  });
}

function readBody(
  response: http.IncomingMessage,
  bytesMax: number,
  deadline: Deadline,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const fail = (problem: string): void =>
      reject(new ProglogError("unavailable", `the response ${problem}`));
    response.on("error", reject);
    const declaredBytes = Number(response.headers["content-length"] ?? NaN);
    if (declaredBytes > bytesMax) {
      return fail(`has ${declaredBytes} bytes, more than ${bytesMax}`);
    }
    // Copying each chunk on arrival avoids one long copy at the end.
    const body = declaredBytes > 0 ? new Uint8Array(declaredBytes) : undefined;
    const chunks: Uint8Array[] = [];
    let sizeBytes = 0;
    let pauseAtBytes = TURN_BYTES;
    response.on("data", (chunk: Uint8Array) => {
      if (sizeBytes + chunk.length > (body?.length ?? bytesMax)) {
        return fail(`has more than ${body?.length ?? bytesMax} bytes`);
      }
      if (body === undefined) chunks.push(chunk);
      else body.set(chunk, sizeBytes);
      sizeBytes += chunk.length;
      deadline.addProgress(chunk.length);
      // A fast server keeps the socket readable, which starves other work.
      if (sizeBytes >= pauseAtBytes) {
        pauseAtBytes = sizeBytes + TURN_BYTES;
        response.pause();
        setImmediate(() => response.resume());
      }
    });
    response.on("end", () => {
      if (body === undefined || sizeBytes === body.length) {
        resolve(body ?? concatBytes(chunks));
      } else {
        fail(`ended after ${sizeBytes} of ${body.length} bytes`);
      }
    });
  });
}

function describeConnectionError(error: unknown): string {
  const code = getSystemCode(error);
  const message = (getErrorMessage(error)).trim();
  const reason = error instanceof Error ? explainServerFailure(error) : message;
  if (reason.includes(NOT_SIGNED_REASON)) {
    return `${reason}; set AWS_CA_BUNDLE to the file of its CA`;
  }
  if (/WRONG_VERSION_NUMBER|InvalidContentType/.test(code + message)) {
    return "the server does not use TLS; check whether the URL should start with http://";
  }
  return CONNECTION_ERROR_REASONS[code] ?? (message || code);
}

/**
 * Sends the HTTP requests of the resumable store, with retries and failover
 * between agents. Each request concerns one answer, a stored stream of AI model
 * output. All requests are idempotent, so they are safe to retry.
 */
import { type Backoff, backoffMs } from "../../../core/timing/backoff.ts";
import type { Random, Scheduler } from "../../../core/env.ts";
import { sleep } from "../../../core/timing/time.ts";
import { type Rejection, REJECTIONS, ResumableStoreError } from "./errors.ts";
import { toLogName } from "./names.ts";

/** The settings and the environment of a `Transport`. */
export interface TransportOptions {
  readonly urls: readonly URL[];
  readonly prefix: string;
  readonly token: string | undefined;
  readonly retryTimeoutMs: number;
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

/** A request about one answer. */
export interface AnswerRequest {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly id: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer>;
  readonly signal?: AbortSignal;
}

/** A successful response, or a rejection that the protocol defines. */
export interface AnswerResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
  readonly rejection: Rejection | undefined;
}

/** Sends requests about answers. Tests substitute their own implementation. */
export type Sender = Pick<Transport, "send">;

const BACKOFF: Backoff = { initialMs: 50, maxMs: 1_000, jitterFraction: 0.5 };
/** Time limit of one attempt, after which the next agent is tried. */
const ATTEMPT_TIMEOUT_MS = 10_000;
/** Additional time for a GET, which the agent may hold open as a long poll. */
const LONG_POLL_MS = 10_000;
const RETRYABLE_STATUSES: readonly number[] = [
  408,
  429,
  499,
  500,
  502,
  503,
  504,
];
/** Maximum length of a response body that is quoted in an error message. */
const REASON_CHARS_MAX = 500;

/** An HTTP client for a list of agents. It uses one agent until that one fails. */
export class Transport {
  readonly #options: TransportOptions;
  /** The index of the URL that is currently in use. */
  #urlIndex = 0;

  constructor(options: TransportOptions) {
    this.#options = options;
  }

  /**
   * Sends a request, and retries until an agent serves it. Throws
   * `unavailable`, `rejected`, or the abort reason of the
   * request's signal.
   */
  async send(request: AnswerRequest): Promise<AnswerResponse> {
    const { urls, prefix, retryTimeoutMs, scheduler, random } = this.#options;
    const name = await toLogName(prefix, request.id);
    const query = String(new URLSearchParams(request.query));
    const path = `/v1/stream/${name}:answer${query && `?${query}`}`;
    let hasTimedOut = retryTimeoutMs === 0;
    let cancelTimeout: (() => void) | undefined;
    try {
      for (let attempt = 0;; attempt++) {
        request.signal?.throwIfAborted();
        const index = this.#urlIndex;
        const result = await this.#sendOnce(
          new URL(path, urls[index]),
          request,
        );
        if (!(result instanceof ResumableStoreError)) return result;
        if (result.code === "rejected") throw result;
        request.signal?.throwIfAborted();
        if (this.#urlIndex === index) {
          this.#urlIndex = (index + 1) % urls.length;
        }
        // Try every agent once without a delay, regardless of the timeout.
        if (attempt + 1 < urls.length) continue;
        if (hasTimedOut) throw result;
        cancelTimeout ??= scheduler.after(
          retryTimeoutMs,
          () => hasTimedOut = true,
        );
        const delayMs = backoffMs(attempt + 1 - urls.length, random, BACKOFF);
        await sleep(scheduler, delayMs, request.signal);
      }
    } finally {
      cancelTimeout?.();
    }
  }

  /** Sends a request once. A failure is returned, not thrown. */
  async #sendOnce(
    url: URL,
    { method, headers, body, signal }: AnswerRequest,
  ): Promise<AnswerResponse | ResumableStoreError> {
    // Browsers and workerd require that `fetch` is called without a receiver.
    const { fetch, token, scheduler } = this.#options;
    const errorPrefix = `Cannot ${method} ${url.origin}${url.pathname}`;
    const timeoutMs = ATTEMPT_TIMEOUT_MS +
      (method === "GET" ? LONG_POLL_MS : 0);
    const attempt = new AbortController();
    const abort = (): void => attempt.abort();
    const cancelTimeout = scheduler.after(timeoutMs, abort);
    signal?.addEventListener("abort", abort);
    try {
      const response = await fetch(url.href, {
        method,
        headers: {
          ...(token !== undefined && { authorization: `Bearer ${token}` }),
          ...(body !== undefined &&
            { "content-type": "application/octet-stream" }),
          ...headers,
        },
        ...(body !== undefined && { body }),
        signal: attempt.signal,
      });
      const bytes = new Uint8Array(await response.arrayBuffer());
      return classifyResponse(errorPrefix, response, bytes);
    } catch (cause) {
      const reason = attempt.signal.aborted
        ? `no response within ${timeoutMs} ms`
        : formatFailure(cause);
      return new ResumableStoreError(
        "unavailable",
        `${errorPrefix}: ${reason}`,
        {
          cause,
        },
      );
    } finally {
      cancelTimeout();
      signal?.removeEventListener("abort", abort);
    }
  }
}

/** Converts an HTTP response to a protocol response or to an error. */
function classifyResponse(
  errorPrefix: string,
  { ok, status, headers }: Response,
  body: Uint8Array,
): AnswerResponse | ResumableStoreError {
  const rejection = REJECTIONS.find((candidate) =>
    candidate === headers.get("answer-rejection")
  );
  if (ok || rejection !== undefined) {
    return { status, headers, body, rejection };
  }
  const reason = new TextDecoder().decode(body).trim().slice(
    0,
    REASON_CHARS_MAX,
  );
  // Proxies such as Cloudflare report an unreachable server with 520 and above.
  const isTransient = RETRYABLE_STATUSES.includes(status) || status >= 520;
  return new ResumableStoreError(
    isTransient ? "unavailable" : "rejected",
    `${errorPrefix}: ${status} ${reason}`,
  );
}

/**
 * Formats an error from `fetch`. In Node, the specific reason is only in the
 * error's `cause`.
 */
function formatFailure(error: unknown): string {
  const { message, cause } = Object(error);
  const detail = cause?.message || cause?.code;
  return `${message ?? error}${detail ? ` (${detail})` : ""}`;
}

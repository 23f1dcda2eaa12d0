/**
 * A store for answers that an AI model writes while people read them: each answer is
 * a stream of the agent (Durable Streams, /v1/stream), so a reader that reconnects
 * continues where it was, on any server of the application. Fits `assistant-stream`
 * (`createResumableStreamContext({ store })`) and needs only `fetch`.
 * A whole program: examples/resumable_chat.ts.
 * @module
 */
import {
  callback,
  milliseconds,
  optional,
  text,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";

export interface ResumableStoreOptions {
  /** Of the agent: "https://log1:8400". */
  readonly url: string;
  /** From `proglog tokens issue`; the agent runs with --tokens-file. */
  readonly token?: string | undefined;
  /** The answers are logs below this name. Default: "answers". */
  readonly prefix?: string | undefined;
  /** An answer is deleted when nobody used it for this time. Default: a day. */
  readonly ttlMs?: number | undefined;
  /** For client certificates, proxies and tests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch | undefined;
}

export interface ResumableEntry {
  /** Where to continue after `chunk`. */
  readonly cursor: string;
  readonly chunk: Uint8Array;
}

export type ResumableStatus = "streaming" | "done" | "error" | "missing";

/** Has the shape of `ResumableStreamStore` of assistant-stream. */
export interface ResumableStore {
  /** The first caller is the producer of the answer, all others read it. */
  acquire(
    id: string,
    options?: { readonly ttlMs?: number },
  ): Promise<"producer" | "consumer">;
  append(id: string, chunk: Uint8Array): Promise<void>;
  /** False: the answer has ended before. */
  finalize(
    id: string,
    status: "done" | "error",
    error?: string,
  ): Promise<boolean>;
  /**
   * What follows `cursor` ("": everything), then what comes, until the answer ends.
   * Throws the error of an answer that failed.
   */
  read(
    id: string,
    cursor: string,
    signal: AbortSignal,
  ): AsyncGenerator<ResumableEntry>;
  status(id: string): Promise<ResumableStatus>;
  delete(id: string): Promise<void>;
}

const DAY_MS = 86_400_000;
const START = "-1";
const BYTES = { "content-type": "application/octet-stream" };

const OPTIONS = {
  url: text,
  token: optional(text),
  prefix: optional(text),
  ttlMs: optional(milliseconds),
  fetch: optional(callback<typeof fetch>()),
};

export function createResumableStore(
  options: ResumableStoreOptions,
): ResumableStore {
  return new StreamsStore(options);
}

class StreamsStore implements ResumableStore {
  readonly #base: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #ttlMs: number;
  readonly #fetch: typeof fetch;

  constructor(options: ResumableStoreOptions) {
    const { url, token, prefix = "answers", ttlMs = DAY_MS, fetch } =
      readOptions(
        options,
        OPTIONS,
        { call: "createResumableStore()", critical: ["ttlMs"] },
      );
    this.#base = new URL(`/v1/stream/${prefix}`, url).href;
    this.#headers = token === undefined
      ? {}
      : { authorization: `Bearer ${token}` };
    this.#ttlMs = ttlMs;
    this.#fetch = fetch ?? globalThis.fetch;
  }

  async acquire(id: string, options?: { readonly ttlMs?: number }) {
    const ttlMs = options?.ttlMs ?? this.#ttlMs;
    const { status } = await this.#ask("PUT", this.#urlOf(id), {
      headers: { ...BYTES, ...ttlHeader(ttlMs) },
      expected: [200, 201, 409],
    });
    return status === 201 ? "producer" : "consumer";
  }

  async append(id: string, chunk: Uint8Array): Promise<void> {
    if (chunk.length === 0) return;
    await this.#ask("POST", this.#urlOf(id), { headers: BYTES, body: chunk });
  }

  async finalize(
    id: string,
    status: "done" | "error",
    error = "The answer failed",
  ): Promise<boolean> {
    const before = await this.status(id);
    if (before === "missing") throw new Error(`There is no answer ${id}`);
    if (before !== "streaming") return false;
    // Before the end: a reader that sees the end finds the error.
    if (status === "error") {
      await this.#ask("PUT", this.#errorUrlOf(id), {
        headers: { ...BYTES, ...ttlHeader(this.#ttlMs) },
        body: new TextEncoder().encode(error || "The answer failed"),
        expected: [200, 201, 409],
      });
    }
    await this.#ask("POST", this.#urlOf(id), {
      headers: { "stream-closed": "true" },
    });
    return true;
  }

  async *read(
    id: string,
    cursor: string,
    signal: AbortSignal,
  ): AsyncGenerator<ResumableEntry> {
    let offset = cursor || START;
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      const answer = await this.#readFrom(id, offset, signal);
      if (answer === undefined) return;
      if (answer.status === 404) {
        if (isFirst) throw new Error(`There is no answer ${id}`);
        return;
      }
      offset = answer.headers.get("stream-next-offset") ?? offset;
      if (answer.chunk.length > 0) {
        yield { cursor: offset, chunk: answer.chunk };
      }
      if (isClosed(answer.headers)) return await this.#throwErrorOf(id);
    }
  }

  async status(id: string): Promise<ResumableStatus> {
    const { status, headers } = await this.#ask("HEAD", this.#urlOf(id), {
      expected: [200, 404],
    });
    if (status === 404) return "missing";
    if (!isClosed(headers)) return "streaming";
    const error = await this.#ask("HEAD", this.#errorUrlOf(id), {
      expected: [200, 404],
    });
    return error.status === 200 ? "error" : "done";
  }

  async delete(id: string): Promise<void> {
    for (const url of [this.#urlOf(id), this.#errorUrlOf(id)]) {
      await this.#ask("DELETE", url, { expected: [204, 404] });
    }
  }

  /** Waits for more at the end of the stream. Undefined: the caller has aborted. */
  async #readFrom(id: string, offset: string, signal: AbortSignal) {
    const live = offset === START ? "" : "&live=long-poll";
    const url = `${this.#urlOf(id)}?offset=${offset}${live}`;
    try {
      return await this.#ask("GET", url, { signal, expected: [200, 204, 404] });
    } catch (error) {
      if (signal.aborted) return undefined;
      throw error;
    }
  }

  async #throwErrorOf(id: string): Promise<void> {
    const url = `${this.#errorUrlOf(id)}?offset=${START}`;
    const { status, chunk } = await this.#ask("GET", url, {
      expected: [200, 404],
    });
    if (status === 200) throw new Error(new TextDecoder().decode(chunk));
  }

  async #ask(method: string, url: string, asked: Asked): Promise<Answer> {
    const { headers, body, signal, expected = [200, 204] } = asked;
    const response = await this.#fetch(url, {
      method,
      headers: { ...this.#headers, ...headers },
      ...(body === undefined ? {} : { body: new Uint8Array(body) }),
      ...(signal === undefined ? {} : { signal }),
    });
    const chunk = new Uint8Array(await response.arrayBuffer());
    const { status } = response;
    if (expected.includes(status)) {
      return { status, headers: response.headers, chunk };
    }
    const reason = new TextDecoder().decode(chunk).trim();
    throw new Error(`Cannot ${method} ${url}: ${status} ${reason}`);
  }

  /** Names of logs have fewer characters than ids: ":" becomes ".3A". */
  #urlOf(id: string): string {
    const name = encodeURIComponent(id).replaceAll(".", "%2E");
    return `${this.#base}/${name.replaceAll("%", ".")}`;
  }

  /** No id ends so: after each of its dots are two digits. */
  #errorUrlOf(id: string): string {
    return `${this.#urlOf(id)}.error`;
  }
}

interface Asked {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal?: AbortSignal;
  /** Statuses that are no failure. Default: 200 and 204. */
  readonly expected?: readonly number[];
}

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly chunk: Uint8Array;
}

function ttlHeader(ttlMs: number): Record<string, string> {
  return { "stream-ttl": String(Math.ceil(ttlMs / 1000)) };
}

function isClosed(headers: Headers): boolean {
  return headers.get("stream-closed") === "true";
}

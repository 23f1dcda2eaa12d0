/**
 * Implements the resumable store on top of the agents' HTTP API. The store
 * holds answers, which are streams of AI model output. Each time an ID is
 * acquired, its answer gets a new generation, a random token that distinguishes
 * it from earlier answers with that ID.
 */
import {
  abortSignal,
  invalidArgumentError,
  milliseconds,
  oneOf,
  optional,
  readOptions,
  text,
} from "../../../core/text/arguments.ts";
import type { Scheduler } from "../../../core/env.ts";
import { quoteName } from "../../../core/names.ts";
import { rejectionError, ResumableStoreError } from "./errors.ts";
import { checkId } from "./names.ts";
import type { AnswerResponse, Sender } from "./transport.ts";
import type {
  LeasedResumableStore,
  ResumableAcquisition,
  ResumableEntry,
  ResumableLease,
  ResumableStatus,
} from "./types.ts";
import { randomToken, toBytes, Writer } from "./writer.ts";

/** The settings and the environment of an `AnswerStore`. */
export interface AnswerStoreOptions {
  readonly sender: Sender;
  /**
   * The scheduler for heartbeats. Its timers must not keep the process alive.
   */
  readonly scheduler: Scheduler;
  readonly ttlMs: number;
  readonly writerTimeoutMs: number;
}

/** A position in an answer, in the form of the query parameters of a read. */
type Position = { readonly offset: string; readonly generation?: string };

/** The state of an answer, as reported in the response to a GET. */
interface AnswerState {
  readonly status: Exclude<ResumableStatus, "missing">;
  readonly generation: string;
  readonly offset: string;
}

const STATUSES = ["streaming", "done", "error"] as const;
const DEFAULT_ERROR_MESSAGE = "The answer failed";

/**
 * A resumable store that keeps each answer in its own log. See
 * {@link LeasedResumableStore} for the documentation of its methods.
 */
export class AnswerStore implements LeasedResumableStore {
  readonly #options: AnswerStoreOptions;
  readonly #sender: Sender;
  /** The writers of the open answers that this store has acquired, by ID. */
  readonly #writers = new Map<string, Writer>();

  constructor(options: AnswerStoreOptions) {
    this.#options = options;
    this.#sender = options.sender;
  }

  async acquire(
    id: string,
    options?: { readonly ttlMs?: number },
  ): Promise<"producer" | "consumer"> {
    return (await this.acquireLease(id, options)).role;
  }

  async acquireLease(
    rawId: string,
    options?: { readonly ttlMs?: number },
  ): Promise<ResumableAcquisition> {
    const id = checkId(rawId);
    const { scheduler, writerTimeoutMs } = this.#options;
    const { ttlMs = this.#options.ttlMs } = readOptions(
      options,
      { ttlMs: parseTtl },
      { call: "acquire()" },
    );
    const generation = randomToken();
    const { status, rejection } = await this.#sender.send({
      method: "PUT",
      id,
      query: { generation, "writer-timeout-ms": String(writerTimeoutMs) },
      headers: { "stream-ttl": String(Math.ceil(ttlMs / 1000)) },
    });
    if (rejection !== undefined) throw rejectionError(id, rejection);
    if (status !== 201) return { role: "consumer" };
    const writer = new Writer(this.#sender, { id, generation });
    this.#writers.get(id)?.stopHeartbeats();
    this.#writers.set(id, writer);
    writer.startHeartbeats({
      scheduler,
      writerTimeoutMs,
      idleTimeoutMs: ttlMs,
      onEnd: () => this.#releaseWriter(id, writer),
    });
    return { role: "producer", lease: { token: generation } };
  }

  async append(
    rawId: string,
    chunk: Uint8Array | string,
    lease?: ResumableLease,
  ): Promise<void> {
    const id = checkId(rawId);
    const activeWriter = this.#findWriter(id, lease);
    if (activeWriter !== undefined) return await activeWriter.append(chunk);
    const copy = new Uint8Array(toBytes(chunk));
    if (copy.length === 0) return;
    await (await this.#createTemporaryWriter(id, lease)).append(copy);
  }

  async finalize(
    rawId: string,
    status: "done" | "error",
    error?: string,
    lease?: ResumableLease,
  ): Promise<boolean> {
    const id = checkId(rawId);
    oneOf(["done", "error"])(status, "status");
    const writer = this.#findWriter(id, lease) ??
      await this.#createTemporaryWriter(id, lease);
    try {
      return await (status === "error"
        ? writer.fail(String(error || DEFAULT_ERROR_MESSAGE))
        : writer.complete());
    } finally {
      this.#releaseWriter(id, writer);
    }
  }

  async *read(
    rawId: string,
    cursor: string,
    signal: AbortSignal,
  ): AsyncGenerator<ResumableEntry> {
    const id = checkId(rawId);
    let query = parseCursor(cursor);
    abortSignal(signal, "signal");
    while (!signal.aborted) {
      let response: AnswerResponse;
      try {
        response = await this.#sender.send({
          method: "GET",
          id,
          query,
          signal,
        });
      } catch (error) {
        if (signal.aborted) return;
        throw error;
      }
      if (signal.aborted) return;
      const { status, generation, offset } = parseState(id, response);
      const { body } = response;
      if (status === "error") throw new Error(new TextDecoder().decode(body));
      if (body.length > 0) {
        yield { cursor: `${offset}-${generation}`, chunk: body };
      }
      if (status === "done") return;
      query = { generation, offset };
    }
  }

  async status(rawId: string): Promise<ResumableStatus> {
    const id = checkId(rawId);
    const response = await this.#sender.send({ method: "GET", id });
    if (response.rejection === "missing") return "missing";
    return parseState(id, response).status;
  }

  async delete(rawId: string): Promise<void> {
    const id = checkId(rawId);
    // A retry must not delete an answer that was acquired after the first attempt.
    const generation = await this.#findGeneration(id);
    if (generation === undefined) return;
    await this.#sender.send({ method: "DELETE", id, query: { generation } });
  }

  /**
   * Returns this store's writer for the answer, unless `lease` belongs to
   * another generation.
   */
  #findWriter(
    id: string,
    lease: ResumableLease | undefined,
  ): Writer | undefined {
    const writer = this.#writers.get(id);
    return !lease || lease.token === writer?.generation ? writer : undefined;
  }

  /** Returns a writer for one call on an answer that another store has acquired. */
  async #createTemporaryWriter(
    id: string,
    lease: ResumableLease | undefined,
  ): Promise<Writer> {
    const generation = lease
      ? text(lease.token, "lease.token")
      : await this.#findGeneration(id);
    if (generation === undefined) throw rejectionError(id, "missing");
    return new Writer(this.#sender, { id, generation });
  }

  async #findGeneration(id: string): Promise<string | undefined> {
    const query = { wait: "false" };
    const response = await this.#sender.send({ method: "GET", id, query });
    if (response.rejection === "missing") return undefined;
    return parseState(id, response).generation;
  }

  #releaseWriter(id: string, writer: Writer): void {
    writer.stopHeartbeats();
    if (this.#writers.get(id) === writer) this.#writers.delete(id);
  }
}

/**
 * Validates the `ttlMs` of one answer. It also accepts a string of digits, as
 * from an environment variable.
 */
function parseTtl(value: unknown): number | undefined {
  const isNumericString = typeof value === "string" && /^\d+$/.test(value);
  return optional(milliseconds)(
    isNumericString ? Number(value) : value,
    "ttlMs",
  );
}

/** Parses a cursor. Applications store them, as "OFFSET-GENERATION" or as "OFFSET". */
function parseCursor(cursor: string): Position {
  if (!cursor || cursor === "-1") return { offset: "0" };
  const [, offset, generation] =
    /^(\d{16})(?:-([0-9a-z]{1,64}))?$/.exec(cursor) ?? [];
  if (offset !== undefined) {
    return { offset, ...(generation && { generation }) };
  }
  throw invalidArgumentError("cursor", {
    actual: quoteName(String(cursor)),
    expected: '"" or a cursor that read() returned',
  });
}

/**
 * Returns the answer's state from a response. Throws if the request was
 * rejected or the response is not from an agent.
 */
function parseState(
  id: string,
  { rejection, headers }: AnswerResponse,
): AnswerState {
  if (rejection !== undefined) throw rejectionError(id, rejection);
  const status = STATUSES.find((candidate) =>
    candidate === headers.get("answer-status")
  );
  const generation = headers.get("answer-generation");
  const offset = headers.get("stream-next-offset");
  if (status && generation && offset) return { status, generation, offset };
  throw new ResumableStoreError(
    "rejected",
    `Cannot read the answer ${id}: the response lacks the agent's headers; check the URL and any proxy`,
  );
}

/**
 * Writes one answer, a stored stream of AI model output. Appends are ordered
 * and idempotent, and heartbeats show the agents that the writer is alive.
 */
import { bytes } from "../../../core/text/arguments.ts";
import type { Scheduler } from "../../../core/env.ts";
import { rejectionError } from "./errors.ts";
import type { AnswerResponse, Sender } from "./transport.ts";

/**
 * Maximum size of one append. Larger chunks are split to fit the agents' record
 * size limit.
 */
const APPEND_BYTES_MAX = 256 * 1024;
/**
 * Maximum length of an error message. At 3 bytes per character, it fits the
 * agents' limit.
 */
const ERROR_CHARS_MAX = 4_096;
/**
 * Maximum heartbeat interval. It is half of the longest time that agents wait
 * for an overdue heartbeat.
 */
const HEARTBEAT_MS_MAX = 5_000;
const HEARTBEATS_PER_TIMEOUT = 6;

/** Returns 96 random bits as hex digits. */
export function randomToken(): string {
  const words = crypto.getRandomValues(new Uint32Array(3));
  return Array.from(words, (word) => word.toString(16).padStart(8, "0")).join(
    "",
  );
}

/** The settings of `Writer.startHeartbeats`. */
export interface HeartbeatOptions {
  /**
   * The scheduler for heartbeats. Its timers must not keep the process alive.
   */
  readonly scheduler: Scheduler;
  /**
   * The agents' timeout for this writer. If it is 0, no heartbeats are sent.
   */
  readonly writerTimeoutMs: number;
  /** The time without an append after which heartbeats stop. */
  readonly idleTimeoutMs: number;
  /**
   * Called when another caller has finalized the answer, or the writer has been
   * idle for too long.
   */
  readonly onEnd: () => void;
}

/** Writes one generation of an answer. Calls take effect in the order they are made. */
export class Writer {
  /**
   * The token that distinguishes this answer from earlier ones with the same
   * ID.
   */
  readonly generation: string;
  readonly #sender: Sender;
  readonly #id: string;
  readonly #producerId = randomToken();
  readonly #heartbeatController = new AbortController();
  #epoch = 0;
  #sequence = 0;
  #queue: Promise<unknown> = Promise.resolve();
  #lastFailure: { readonly cause: unknown } | undefined;
  /**
   * The high surrogate that ended the previous text chunk, if it split a
   * surrogate pair.
   */
  #highSurrogate = "";
  #idleMs = 0;
  /**
   * Whether an agent has rejected a heartbeat, for example because the answer
   * was replaced.
   */
  #isFenced = false;
  #cancelHeartbeat: (() => void) | undefined;

  constructor(
    sender: Sender,
    { id, generation }: { readonly id: string; readonly generation: string },
  ) {
    this.#sender = sender;
    this.#id = id;
    this.generation = generation;
  }

  /** Appends bytes, or text as UTF-8. The chunk is copied before this returns. */
  append(chunk: unknown): Promise<void> {
    const body = this.#encode(chunk);
    this.#idleMs = 0;
    return this.#enqueueDependent(() => this.#appendBytes(body));
  }

  /**
   * Ends the answer as complete. Returns false if it was already finalized or
   * superseded.
   */
  complete(): Promise<boolean> {
    const trailingBytes = this.#encode(new Uint8Array(0));
    return this.#enqueueDependent(async () => {
      if (trailingBytes.length > 0) await this.#write({ body: trailingBytes });
      return this.#checkFinalizeResponse(
        await this.#write({ outcome: "done" }),
      );
    });
  }

  /**
   * Ends the answer with an error. Returns false if it was already finalized or
   * superseded.
   */
  fail(message: string): Promise<boolean> {
    const body = new TextEncoder().encode(message.slice(0, ERROR_CHARS_MAX));
    // An error is a valid outcome even if an earlier append has failed.
    return this.#enqueue(async () => {
      this.#startEpoch();
      return this.#checkFinalizeResponse(
        await this.#write({ outcome: "error", body }),
      );
    });
  }

  /** Sends heartbeats until `stopHeartbeats` or `onEnd` is called. */
  startHeartbeats(options: HeartbeatOptions): void {
    const { scheduler, writerTimeoutMs, idleTimeoutMs, onEnd } = options;
    const intervalMs = Math.min(
      HEARTBEAT_MS_MAX,
      (writerTimeoutMs || Infinity) / HEARTBEATS_PER_TIMEOUT,
    );
    const tick = async (): Promise<void> => {
      this.#idleMs += intervalMs;
      if (this.#idleMs > idleTimeoutMs) return onEnd();
      if (writerTimeoutMs > 0 && !this.#isFenced) {
        const rejection = await this.#sendHeartbeat();
        if (rejection === "finalized") return onEnd();
        // Do not call `onEnd` for a fenced writer. The store must keep using
        // it, so that its later writes are rejected instead of reaching a newer
        // answer.
        this.#isFenced = rejection !== undefined;
      }
      if (!this.#heartbeatController.signal.aborted) schedule();
    };
    const schedule = (): void => {
      this.#cancelHeartbeat = scheduler.after(intervalMs, tick);
    };
    schedule();
  }

  /** Stops the heartbeats, including one in flight. */
  stopHeartbeats(): void {
    this.#heartbeatController.abort();
    this.#cancelHeartbeat?.();
  }

  async #sendHeartbeat(): Promise<AnswerResponse["rejection"]> {
    try {
      const { rejection } = await this.#sender.send({
        method: "POST",
        id: this.#id,
        query: { generation: this.generation },
        signal: this.#heartbeatController.signal,
      });
      return rejection;
    } catch {
      // The next heartbeat tries again, and the next append reports the failure.
      return undefined;
    }
  }

  #encode(chunk: unknown): Uint8Array<ArrayBuffer> {
    const encoder = new TextEncoder();
    if (typeof chunk === "string") {
      const text = this.#highSurrogate + chunk;
      const endsInHighSurrogate = /[\ud800-\udbff]/.test(text.slice(-1));
      this.#highSurrogate = endsInHighSurrogate ? text.slice(-1) : "";
      return encoder.encode(endsInHighSurrogate ? text.slice(0, -1) : text);
    }
    const chunkBytes = toBytes(chunk);
    const surrogateBytes = encoder.encode(this.#highSurrogate);
    this.#highSurrogate = "";
    const copy = new Uint8Array(surrogateBytes.length + chunkBytes.length);
    copy.set(surrogateBytes);
    copy.set(chunkBytes, surrogateBytes.length);
    return copy;
  }

  /**
   * Runs `operation` after all earlier calls. If one of them fails in the meantime,
   * `operation` fails with the same error, because it would otherwise leave a gap
   * that its caller is unaware of.
   */
  #enqueueDependent<T>(operation: () => Promise<T>): Promise<T> {
    const failureAtEnqueue = this.#lastFailure;
    return this.#enqueue(() => {
      if (this.#lastFailure !== failureAtEnqueue) {
        throw this.#lastFailure?.cause;
      }
      return operation();
    });
  }

  /** Runs `operation` after all earlier calls have settled. */
  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(async () => {
      try {
        return await operation();
      } catch (cause) {
        if (this.#lastFailure?.cause !== cause) this.#lastFailure = { cause };
        this.#startEpoch();
        throw cause;
      }
    });
    // The caller gets the failure through `result`.
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /**
   * Starts a new producer epoch, so that the sequence is valid whether or not
   * the last request was applied.
   */
  #startEpoch(): void {
    this.#epoch += 1;
    this.#sequence = 0;
  }

  async #appendBytes(chunk: Uint8Array<ArrayBuffer>): Promise<void> {
    for (
      let position = 0;
      position < chunk.length;
      position += APPEND_BYTES_MAX
    ) {
      const body = chunk.subarray(position, position + APPEND_BYTES_MAX);
      const { rejection } = await this.#write({ body });
      if (rejection !== undefined) throw rejectionError(this.#id, rejection);
    }
  }

  /**
   * Reports whether a finalize request ended the answer. Returns false if the
   * answer was already finalized or superseded, and throws for any other
   * rejection.
   */
  #checkFinalizeResponse({ rejection }: AnswerResponse): boolean {
    if (rejection === undefined) return true;
    if (rejection === "finalized" || rejection === "superseded") return false;
    throw rejectionError(this.#id, rejection);
  }

  #write({ outcome, body }: {
    readonly outcome?: "done" | "error";
    readonly body?: Uint8Array<ArrayBuffer>;
  }): Promise<AnswerResponse> {
    return this.#sender.send({
      method: "POST",
      id: this.#id,
      query: { generation: this.generation, ...(outcome && { outcome }) },
      headers: {
        "producer-id": this.#producerId,
        "producer-epoch": String(this.#epoch),
        "producer-seq": String(this.#sequence++),
      },
      ...(body && { body }),
    });
  }
}

/**
 * Converts text, a buffer, a view or an array of numbers to bytes. Buffers and
 * views are not copied.
 */
export function toBytes(chunk: unknown): Uint8Array {
  const isNumberArray = Array.isArray(chunk) && chunk.every(Number.isInteger);
  return isNumberArray ? Uint8Array.from(chunk) : bytes(chunk, "chunk");
}

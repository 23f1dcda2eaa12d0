/**
 * Pipelined, idempotent produce over one ProduceStream. Every request has the
 * producer's id and the next sequence number; after a broken connection, or when
 * another server leads, the requests without an answer are sent again, and the
 * log appends each once.
 *
 * Invariants:
 * 1. `#unacknowledged` holds the requests without an answer, in order.
 * 2. Answers come in that order, so an answer belongs to the first of them.
 */
import { deferred } from "../../core/deferred.ts";
import {
  type Checks,
  describeType,
  invalidArgumentError,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import type { Accepted } from "../../core/cluster/proposal.ts";
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import { outcomeOf, ProglogError, withOutcome } from "../../core/errors.ts";
import { PRODUCER_RECENT_COUNT } from "../../core/limits.ts";
import type { BidiCall } from "../protocol/grpc/grpc_client.ts";
import { StatusError } from "../protocol/grpc/status.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../rpc/log_messages.ts";
import {
  type ConnectionPool,
  SUSPECT_AFTER_MS,
  SUSPECT_AGAIN_MS,
} from "./routing.ts";
import {
  RECORD_OPTIONS,
  type RecordOptions,
  recordTransform,
} from "./record_options.ts";
import { type BatchInput, encodeBatch } from "./records.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { Retry, type RetryEnvironment } from "./retry.ts";

/** Under which name a log knows a producer that may be replaced. */
export interface ProducerIdentity {
  /** Any number but 0; the same for all that do the same work. */
  readonly id: bigint;
  /**
   * Higher at each start, as `Subscription.epoch` is: from its first request on
   * the log refuses those of lower ones as `fenced`.
   */
  readonly epoch: WholeNumber;
}

const IDENTITY = {
  id: producerId,
  epoch: wholeNumber,
} satisfies Checks<ProducerIdentity>;

/** @internal */
export interface CheckedIdentity {
  readonly id: bigint;
  readonly epoch: number;
}

/** @internal Throws `invalid_argument`. */
export function identityOf(value: unknown, name: string): CheckedIdentity {
  return readOptions(value, IDENTITY, {
    call: "producer()",
    name,
    extras: "all",
  });
}

function producerId(value: unknown, name: string): bigint {
  const isId = typeof value === "bigint" && value > 0n &&
    BigInt.asUintN(64, value) === value;
  if (isId) return value;
  throw invalidArgumentError(name, {
    actual: typeof value === "bigint" ? `${value}` : describeType(value),
    expected: "a bigint from 1 to 2^64 - 1",
  });
}

/** @internal */
export interface ProducerOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  /** Log name; empty for the default log. */
  readonly log: string;
  /** Drawn by chance where it is undefined. */
  readonly identity: CheckedIdentity | undefined;
  /** How long a request may go without an answer, tries included. */
  readonly timeoutMs: number;
  /** `send` makes the caller wait above this many bytes without an answer. */
  readonly inFlightBytesMax: number;
}

interface Request {
  readonly sinceMs: number;
  readonly records: Uint8Array;
  /** With the producer's id and a sequence number. */
  message: Uint8Array;
  /** On how many streams it was sent. */
  sentCount: number;
  /** A stream before this one may have brought it into the log. */
  isOpen: boolean;
  readonly resolve: (acknowledgement: Accepted) => void;
  readonly reject: (error: ProglogError) => void;
}

const PATH = "/log.v1.Log/ProduceStream";

/** One producer: its records are appended once each, in the order of `send`. */
export class Producer {
  readonly #options: ProducerOptions;
  #producerId: bigint;
  #sequence = 0;
  #unacknowledged: Request[] = [];
  #inFlightBytes = 0;
  #call: BidiCall | undefined;
  #running: Promise<void> | undefined;
  #failure: ProglogError | undefined;
  readonly #failed = deferred<void>();
  #isClosing = false;
  #wakeSender: (() => void) | undefined;
  #lastFailure: ProglogError | undefined;
  readonly #watch: AnswerWatch;
  readonly #suspicion: AnswerWatch;
  /** Where the stream is. */
  #address: string | undefined;
  /** No answer is overdue before: the stream began, or the others were asked. */
  #patientUntilMs = 0;

  /** @internal Use `ProglogClient.producer`. */
  constructor(options: ProducerOptions) {
    this.#options = options;
    this.#watch = new AnswerWatch({
      ...options,
      oldestMs: () => this.#unacknowledged[0]?.sinceMs,
      onSilence: () => this.#giveUp(),
    });
    this.#suspicion = new AnswerWatch({
      ...options,
      timeoutMs: SUSPECT_AFTER_MS,
      oldestMs: () => this.#quietSinceMs(),
      onSilence: () => this.#suspect(),
    });
    this.#producerId = this.#newId();
  }

  #newId(): bigint {
    const { identity, random } = this.#options;
    return identity?.id ?? drawId(random);
  }

  /**
   * Sends records as one atomic batch; resolves when they are durable. Rejects
   * with `overloaded` where the caller did not wait for `room`, and with
   * `invalid_argument` for what is no record; others are sent all the same.
   */
  send(batch: BatchInput, options?: RecordOptions): Promise<Accepted>;
  /** Sends a batch without options. This form can be the callback of `map`. */
  send(batch: BatchInput): Promise<Accepted>;
  send(batch: BatchInput, options?: RecordOptions): Promise<Accepted> {
    try {
      // As a callback of Array.prototype.map, it gets an index in place of options.
      const transform = typeof options !== "object"
        ? undefined
        : recordTransform(
          readOptions(options, RECORD_OPTIONS, { call: "send()" }),
          this.#options.clock,
        );
      return this.#send(encodeBatch(batch, transform).records);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #send(records: Uint8Array): Promise<Accepted> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#unacknowledged.length >= PRODUCER_RECENT_COUNT) {
      return Promise.reject(
        new ProglogError(
          "overloaded",
          `Cannot send: ${PRODUCER_RECENT_COUNT} requests wait for an answer`,
        ),
      );
    }
    const message = this.#encodeNext(records);
    return new Promise((resolve, reject) => {
      const sinceMs = this.#options.clock.monotonicMs();
      const sentCount = this.#call === undefined ? 0 : 1;
      const answer = { resolve, reject };
      this.#unacknowledged.push({
        sinceMs,
        records,
        message,
        sentCount,
        isOpen: false,
        ...answer,
      });
      this.#inFlightBytes += message.length;
      this.#watch.begin();
      this.#suspicion.begin();
      this.#trySend(message);
      this.#running ??= this.#run();
    });
  }

  #encodeNext(records: Uint8Array): Uint8Array {
    this.#sequence += 1;
    return encodeProduceRequest({
      log: this.#options.log,
      records,
      producerId: this.#producerId,
      producerEpoch: this.#options.identity?.epoch ?? 0,
      sequence: this.#sequence,
    });
  }

  /**
   * Resolves when another `send` stays within the bounds: of bytes, and of
   * requests whose offsets the log still knows for a retry. Throws the failure.
   */
  async room(): Promise<void> {
    while (this.#isFull()) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => this.#wakeSender = resolve);
    }
  }

  #isFull(): boolean {
    return this.#inFlightBytes > this.#options.inFlightBytesMax ||
      this.#unacknowledged.length >= PRODUCER_RECENT_COUNT;
  }

  /** Waits for all answers and ends the stream; throws the failure. */
  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#unacknowledged.length === 0) this.#call?.requests.end();
    // After giving up, do not wait for a dial that hangs.
    await Promise.race([this.#running, this.#failed.promise]);
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** `await using producer = client.producer()` waits for all answers at the end. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Keeps a stream open and reads its answers until all is answered or fails. */
  async #run(): Promise<void> {
    const retry = new Retry(this.#options, this.#options.timeoutMs);
    void this.#failed.promise.then(() => retry.interrupt());
    while (!this.#isDone()) {
      try {
        await this.#stream(() => retry.succeeded());
      } catch (error) {
        if (this.#isDone()) return;
        const failure = asProglogError(error);
        if (this.#beginAnew(failure)) continue;
        this.#lastFailure = failure;
        await retry.pause(failure).catch((last) => this.#fail(last));
      }
    }
  }

  /**
   * The log forgot a producer that was silent for a week. Where nothing of it can
   * be in the log without an answer, it begins anew, under another id unless it was
   * given one: what waits was sent once, and that was refused.
   */
  #beginAnew(failure: ProglogError): boolean {
    const isForgotten = failure.code === "out_of_order" &&
      Number(failure.details["expectedSequence"]) === 1;
    const first = this.#sequence - this.#unacknowledged.length + 1;
    const isSafe = this.#unacknowledged.every(({ sentCount }) =>
      sentCount <= 1
    );
    if (!isForgotten || !isSafe || first === 1) return false;
    this.#producerId = this.#newId();
    this.#sequence = 0;
    for (const request of this.#unacknowledged) {
      request.message = this.#encodeNext(request.records);
      request.sentCount = 0;
    }
    return true;
  }

  #isDone(): boolean {
    return this.#failure !== undefined ||
      (this.#isClosing && this.#unacknowledged.length === 0);
  }

  /** One stream: sends what has no answer yet, then takes answers. */
  async #stream(onAnswer: () => void): Promise<void> {
    const { pool } = this.#options;
    const route = await pool.route("write");
    // Given up while it was dialled: nothing would end a call opened now.
    if (this.#isDone()) return;
    const call = route.client.bidi(PATH);
    this.#call = call;
    this.#address = route.address;
    this.#lookAgainIn(SUSPECT_AFTER_MS);
    // Another server may pass writes on, but the leader is one hop nearer.
    const leave = () => call.responses.return?.();
    const forgetLeader = pool.onLeader((leader) => {
      if (leader !== route.address) leave();
    });
    const stopListening = pool.onPartitioned((address) => {
      if (address === route.address) leave();
    });
    try {
      await this.#converse(call, onAnswer);
    } catch (error) {
      pool.failed(route, asProglogError(error));
      this.#noteOutcomes(error);
      throw error;
    } finally {
      forgetLeader();
      stopListening();
      this.#call = undefined;
      this.#address = undefined;
    }
    if (this.#isDone()) return;
    const ended = new ProglogError("unavailable", "The agent ended the stream");
    this.#noteOutcomes(ended);
    throw ended;
  }

  /**
   * A refusal is of the first request. The log takes none of those behind one
   * that it does not have, but it may have that one from another stream.
   */
  #noteOutcomes(error: unknown): void {
    const isUnseen = error instanceof StatusError &&
      error.outcome === "not_done";
    if (isUnseen) return;
    let isOpen = outcomeOf(asProglogError(error)) === "unknown";
    for (const request of this.#unacknowledged) {
      isOpen ||= request.isOpen;
      request.isOpen = isOpen;
    }
  }

  async #converse(call: BidiCall, onAnswer: () => void): Promise<void> {
    for (const request of this.#unacknowledged) {
      request.sentCount += 1;
      call.requests.send(request.message);
    }
    for await (const answer of call.responses) {
      onAnswer();
      this.#acknowledge(decodeProduceResponse(answer));
      if (this.#isDone()) call.requests.end();
    }
  }

  #acknowledge(acknowledgement: Accepted): void {
    const request = this.#unacknowledged.shift();
    if (request === undefined) return;
    this.#inFlightBytes -= request.message.length;
    if (this.#unacknowledged.length === 0) this.#endWatches();
    request.resolve(acknowledgement);
    this.#wakeSender?.();
  }

  #trySend(message: Uint8Array): void {
    try {
      this.#call?.requests.send(message);
    } catch (_) {
      // The stream is over; `#run` learns why and sends the message again.
      this.#call = undefined;
    }
  }

  #endWatches(): void {
    this.#watch.end();
    this.#suspicion.end();
  }

  /** Since when the stream owes an answer. */
  #quietSinceMs(): number | undefined {
    const [oldest] = this.#unacknowledged;
    if (oldest === undefined || this.#address === undefined) return undefined;
    return Math.max(oldest.sinceMs, this.#patientUntilMs - SUSPECT_AFTER_MS);
  }

  #suspect(): void {
    if (this.#address === undefined) return;
    this.#options.pool.suspect(this.#address);
    this.#lookAgainIn(SUSPECT_AGAIN_MS);
  }

  #lookAgainIn(delayMs: number): void {
    this.#patientUntilMs = this.#options.clock.monotonicMs() + delayMs;
    if (this.#unacknowledged.length > 0) this.#suspicion.begin();
  }

  /** No answer in time: whatever went wrong last is the reason. */
  #giveUp(): void {
    this.#fail(
      this.#lastFailure ?? new ProglogError(
        "deadline_exceeded",
        `Nobody acknowledged the records in ${this.#options.timeoutMs} ms`,
      ),
    );
    this.#call?.responses.return?.();
  }

  #fail(failure: ProglogError): void {
    this.#failure ??= failure;
    this.#failed.resolve();
    this.#endWatches();
    for (const request of this.#unacknowledged) {
      const isOpen = request.isOpen ||
        (this.#call !== undefined && request.sentCount > 0);
      request.reject(withOutcome(failure, isOpen ? "unknown" : "not_done"));
    }
    this.#unacknowledged = [];
    this.#wakeSender?.();
  }
}

/** Not 0, which means none. */
function drawId(random: Random): bigint {
  return BigInt(random.nextU32()) << 32n | BigInt(random.nextU32()) | 1n;
}

/**
 * Notices when an answer stays away: one timer for all requests of a stream, because
 * answers come in order.
 */
class AnswerWatch {
  readonly #options: AnswerWatchOptions;
  #cancel: (() => void) | undefined;

  constructor(options: AnswerWatchOptions) {
    this.#options = options;
  }

  /** A request waits for its answer. */
  begin(): void {
    this.#cancel ??= this.#after(this.#options.timeoutMs);
  }

  /** Nothing waits any more. */
  end(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #after(delayMs: number): () => void {
    const { scheduler, clock, timeoutMs } = this.#options;
    return scheduler.after(delayMs, () => {
      this.#cancel = undefined;
      const sinceMs = this.#options.oldestMs();
      if (sinceMs === undefined) return;
      const leftMs = sinceMs + timeoutMs - clock.monotonicMs();
      if (leftMs <= 0) this.#options.onSilence();
      else this.#cancel = this.#after(leftMs);
    });
  }
}

interface AnswerWatchOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeoutMs: number;
  /** When the oldest request without an answer began; undefined for none. */
  readonly oldestMs: () => number | undefined;
  /** Called when a request is without an answer for `timeoutMs`. */
  readonly onSilence: () => void;
}

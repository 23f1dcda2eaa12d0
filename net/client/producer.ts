/**
 * A pipelined, idempotent producer over ProduceStream. Every request carries
 * the producer ID and a sequence number. After a lost connection or a leader
 * change, the unacknowledged requests are sent again, and the leader discards
 * duplicates.
 *
 * Invariants:
 * 1. `#unacknowledged` holds the requests without a response, in sequence
 *    order.
 * 2. Responses arrive in the same order, so each belongs to the first of them.
 * 3. A stream has the stamp of the client's fence. A delayed request is a duplicate
 *    unless the producer has given up on it, so only that raises the epoch.
 */
import {
  type Checks,
  describeType,
  invalidArgumentError,
  readOptions,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import { outcomeOf, ProglogError, withOutcome } from "../../core/errors.ts";
import { PRODUCER_RECENT_REQUESTS_MAX } from "../../core/limits.ts";
import type { BidiCall } from "../protocol/grpc/grpc_client.ts";
import { StatusError } from "../protocol/grpc/status.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../rpc/log_messages.ts";
import {
  type ConnectionPool,
  HEALTH_CHECK_INTERVAL_MS,
  SUSPICION_THRESHOLD_MS,
} from "./routing.ts";
import { readSendOptions, type RecordOptions } from "./record_options.ts";
import {
  type Appended,
  type BatchInput,
  checkDefaultTarget,
  encodeBatch,
} from "./records.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import type { Stamp, WriteFence } from "./write_fence.ts";
import { toRetriableIfTokenChanged } from "./connections.ts";
import { checkArgumentCount } from "./arguments.ts";

/** A stable producer identity, which lets a new instance fence the old one. */
export interface ProducerIdentity {
  /**
   * The producer ID, from 1 to 2^64 - 1. All instances of the producer use the
   * same ID.
   */
  readonly id: bigint;
  /**
   * The instance's epoch, which must increase with each restart, as
   * `Subscription.epoch` does. Once this instance has sent a request, requests
   * with a lower epoch fail with `fenced`.
   */
  readonly epoch: WholeNumber;
}

const IDENTITY_CHECKS = {
  id: checkProducerId,
  epoch: wholeNumber,
} satisfies Checks<ProducerIdentity>;

/**
 * A {@link ProducerIdentity} after validation.
 * @internal
 */
export interface CheckedIdentity {
  readonly id: bigint;
  readonly epoch: number;
}

/**
 * Validates a producer identity. Throws `invalid_argument`.
 * @internal
 */
export function checkIdentity(value: unknown, name: string): CheckedIdentity {
  return readOptions(value, IDENTITY_CHECKS, {
    call: "producer()",
    name,
  });
}

function checkProducerId(value: unknown, name: string): bigint {
  const isValid = typeof value === "bigint" && value > 0n &&
    BigInt.asUintN(64, value) === value;
  if (isValid) return value;
  throw invalidArgumentError(name, {
    actual: typeof value === "bigint" ? `${value}` : describeType(value),
    expected: "a bigint from 1 to 2^64 - 1",
  });
}

/**
 * The dependencies and settings of a {@link Producer}.
 * @internal
 */
export interface ProducerOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly fence: WriteFence;
  /** The name of the log; empty for the default log. */
  readonly log: string;
  /** The producer's identity. If undefined, a random ID is used. */
  readonly identity: CheckedIdentity | undefined;
  /** Time limit for the acknowledgement of a request, including retries. */
  readonly timeoutMs: number;
  /** Number of unacknowledged bytes above which `waitForCapacity` waits. */
  readonly inFlightBytesMax: number;
}

/** A request that has not been acknowledged. */
interface PendingRequest {
  /** The monotonic time at which `send` was called. */
  readonly startedMs: number;
  readonly records: Uint8Array;
  /** The encoded request, including the producer ID and the sequence number. */
  message: Uint8Array;
  /** The number of streams on which the request has been sent. */
  sentCount: number;
  /** Whether the request may have been appended through an earlier stream. */
  mayBeAppended: boolean;
  readonly resolve: (acknowledgement: Appended) => void;
  readonly reject: (error: ProglogError) => void;
}

const PRODUCE_STREAM_PATH = "/log.v1.Log/ProduceStream";

/**
 * Appends batches exactly once and in the order of the `send` calls, without
 * waiting for each acknowledgement. Create it with `ProglogClient.producer`.
 *
 * The producer reconnects automatically. If a batch is rejected by the server,
 * or is not acknowledged within the client's `timeoutMs`, the producer fails
 * permanently: all pending and later calls reject.
 */
export class Producer {
  readonly #options: ProducerOptions;
  #producerId: bigint;
  #sequence = 0;
  #unacknowledged: PendingRequest[] = [];
  #inFlightBytes = 0;
  #call: BidiCall | undefined;
  /** The stamp of the latest stream. */
  #stamp: Stamp | undefined;
  #runPromise: Promise<void> | undefined;
  /** The error with which the producer has failed permanently, if any. */
  #fatalError: ProglogError | undefined;
  readonly #failed = Promise.withResolvers<void>();
  #isClosing = false;
  /** Whether requests are sent one at a time, to find the one that is too large. */
  #isIsolating = false;
  #wakeSender: (() => void) | undefined;
  /**
   * The most recent stream error, which is reported if the producer times out.
   */
  #lastStreamError: ProglogError | undefined;
  /** Fails the producer if the oldest request is not acknowledged in time. */
  readonly #timeoutTimer: ResponseTimer;
  /** Starts a health check of the server if a response is overdue. */
  readonly #healthCheckTimer: ResponseTimer;
  /** The address of the server that has the current stream. */
  #address: string | undefined;
  /**
   * The earliest time of the next health check. A new stream or a check
   * postpones it.
   */
  #nextHealthCheckMs = 0;

  /**
   * Use `ProglogClient.producer` instead.
   * @internal
   */
  constructor(options: ProducerOptions) {
    this.#options = options;
    this.#timeoutTimer = new ResponseTimer({
      ...options,
      getOldestStartMs: () => this.#unacknowledged[0]?.startedMs,
      onTimeout: () => this.#failOnTimeout(),
    });
    this.#healthCheckTimer = new ResponseTimer({
      ...options,
      timeoutMs: SUSPICION_THRESHOLD_MS,
      getOldestStartMs: () => this.#getWaitStartMs(),
      onTimeout: () => this.#checkHealth(),
    });
    this.#producerId = this.#chooseProducerId();
  }

  #chooseProducerId(): bigint {
    const { identity, random } = this.#options;
    return identity?.id ?? randomProducerId(random);
  }

  /**
   * Sends a record, or several records as one atomic batch, and resolves to the
   * assigned offset once they are committed. Await {@link waitForCapacity}
   * before each call.
   *
   * @throws {ProglogError} `overloaded` if 128 batches are unacknowledged, or
   *   `invalid_argument` if a record is invalid; neither affects other batches.
   *   For any other error, `outcomeOf(error)` reports whether the batch may be
   *   in the log.
   */
  send(batch: BatchInput, options?: RecordOptions): Promise<Appended>;
  /**
   * Sends a batch without options. This overload can be passed to
   * `Array.prototype.map`.
   */
  send(batch: BatchInput): Promise<Appended>;
  send(batch: BatchInput, _options?: RecordOptions): Promise<Appended> {
    try {
      const transform = readSendOptions(arguments, this.#options.clock);
      const { records } = encodeBatch(batch, transform);
      if (this.#options.log === "") checkDefaultTarget(batch);
      return this.#send(records);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #send(records: Uint8Array): Promise<Appended> {
    if (this.#fatalError !== undefined) {
      return Promise.reject(producerEndedError(this.#fatalError));
    }
    if (this.#unacknowledged.length >= PRODUCER_RECENT_REQUESTS_MAX) {
      return Promise.reject(
        new ProglogError(
          "overloaded",
          `Cannot send: ${PRODUCER_RECENT_REQUESTS_MAX} requests are already in flight`,
          { details: { kind: "producer_full" } },
        ),
      );
    }
    const message = this.#encodeNext(records);
    this.#endStreamIfSuperseded();
    return new Promise((resolve, reject) => {
      const startTimeMs = this.#options.clock.monotonicMs();
      const isHeld = this.#isIsolating && this.#unacknowledged.length > 0;
      const sentCount = this.#call === undefined || isHeld ? 0 : 1;
      this.#unacknowledged.push({
        startedMs: startTimeMs,
        records,
        message,
        sentCount,
        mayBeAppended: false,
        resolve,
        reject,
      });
      this.#inFlightBytes += message.length;
      this.#timeoutTimer.start();
      this.#healthCheckTimer.start();
      if (!isHeld) this.#trySend(message);
      this.#runPromise ??= this.#run();
    });
  }

  /** Reconnects if the client has given up on a write, which the next batch must fence. */
  #endStreamIfSuperseded(): void {
    const call = this.#call;
    if (call === undefined) return;
    if (!this.#options.fence.isSuperseded(this.#stamp!)) return;
    this.#call = undefined;
    call.responses.return?.();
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
   * Applies back-pressure: resolves when the producer can accept another
   * `send`. It waits while more than `inFlightBytesMax` bytes are
   * unacknowledged. It also waits while 128 batches are unacknowledged, which
   * is the most that the leader can deduplicate.
   *
   * @throws {ProglogError} The producer's error, if it fails during the wait.
   */
  async waitForCapacity(): Promise<void> {
    checkArgumentCount("producer.waitForCapacity()", arguments, []);
    while (this.#isFull()) {
      if (this.#fatalError !== undefined) throw this.#fatalError;
      await new Promise<void>((resolve) => this.#wakeSender = resolve);
    }
  }

  #isFull(): boolean {
    return this.#inFlightBytes > this.#options.inFlightBytesMax ||
      this.#unacknowledged.length >= PRODUCER_RECENT_REQUESTS_MAX;
  }

  /**
   * Waits until all batches are acknowledged, and closes the stream.
   *
   * @throws {ProglogError} The producer's error, if it has failed.
   */
  async close(): Promise<void> {
    checkArgumentCount("producer.close()", arguments, []);
    this.#isClosing = true;
    if (this.#unacknowledged.length === 0) this.#call?.requests.end();
    // After a failure, do not wait for a connection attempt that hangs.
    await Promise.race([this.#runPromise, this.#failed.promise]);
    if (this.#fatalError !== undefined) throw this.#fatalError;
  }

  /** Closes the producer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Keeps a stream open, reconnecting as needed, until the producer is closed
   * or fails, or loses its stream while it is idle.
   */
  async #run(): Promise<void> {
    const retry = new RetryState(this.#options, this.#options.timeoutMs);
    void this.#failed.promise.then(() => retry.interrupt());
    while (!this.#isFinished()) {
      try {
        await this.#runStream(() => {
          retry.recordSuccess();
          this.#lastStreamError = undefined;
        });
      } catch (error) {
        if (this.#isFinished()) return;
        if (this.#unacknowledged.length === 0) {
          // The next batch reconnects. No response would reset the timeout meanwhile.
          this.#runPromise = undefined;
          return;
        }
        const failure = asProglogError(error);
        if (this.#restartIfExpired(failure)) continue;
        if (this.#isolateIfTooLarge(failure)) continue;
        this.#lastStreamError = failure;
        await retry.backOff(failure).catch((finalError) =>
          this.#fail(finalError)
        );
      }
    }
  }

  /**
   * Restarts the sequence if the leader has expired this producer, which
   * happens after a week of inactivity. The producer gets a new ID unless it
   * has a fixed identity. This is safe only if no pending request can be in the
   * log, that is, if each was sent at most once and was rejected. Reports
   * whether it restarted.
   */
  #restartIfExpired(failure: ProglogError): boolean {
    const isExpired = failure.code === "out_of_order" &&
      Number(failure.details["expectedSequence"]) === 1;
    const firstPendingSequence = this.#sequence - this.#unacknowledged.length +
      1;
    const isSafeToRestart = this.#unacknowledged.every(({ sentCount }) =>
      sentCount <= 1
    );
    if (!isExpired || !isSafeToRestart || firstPendingSequence === 1) {
      return false;
    }
    this.#producerId = this.#chooseProducerId();
    this.#sequence = 0;
    for (const request of this.#unacknowledged) {
      request.message = this.#encodeNext(request.records);
      request.sentCount = 0;
    }
    return true;
  }

  /**
   * Starts to send requests one at a time if one of several was too large, and reports
   * whether it did. The agent ends the stream as soon as such a request arrives, without
   * responding to earlier ones, which it may still append.
   */
  #isolateIfTooLarge({ code }: ProglogError): boolean {
    const isAmbiguous = code === "too_large" && !this.#isIsolating &&
      this.#unacknowledged.length > 1;
    if (isAmbiguous) this.#isIsolating = true;
    return isAmbiguous;
  }

  #isFinished(): boolean {
    return this.#fatalError !== undefined ||
      (this.#isClosing && this.#unacknowledged.length === 0);
  }

  /**
   * Runs one stream: resends the unacknowledged requests, then reads responses.
   */
  async #runStream(onResponse: () => void): Promise<void> {
    const { pool, fence } = this.#options;
    const route = await pool.route("write");
    // The producer may have finished while connecting, and nothing would close
    // a new call.
    if (this.#isFinished()) return;
    this.#stamp = fence.stamp(pool.term);
    const sharedHeader = this.#stamp.header;
    const call = route.client.bidi(PRODUCE_STREAM_PATH, { sharedHeader });
    const { token } = route.client;
    this.#call = call;
    this.#address = route.address;
    this.#scheduleHealthCheck(SUSPICION_THRESHOLD_MS);
    // Move to a new leader: a follower forwards writes, but that adds a hop.
    const cancelStream = () => call.responses.return?.();
    const stopWatchingLeader = pool.onLeaderChange((leader) => {
      if (leader !== route.address) cancelStream();
    });
    const stopWatchingPartitions = pool.onPartitioned((address) => {
      if (address === route.address) cancelStream();
    });
    try {
      await this.#exchange(call, onResponse);
    } catch (error) {
      pool.reportFailure(route, asProglogError(error));
      this.#markPossiblyAppended(error);
      this.#recordRefusal(asProglogError(error));
      throw toRetriableIfTokenChanged(asProglogError(error), {
        ...route,
        token,
      });
    } finally {
      stopWatchingLeader();
      stopWatchingPartitions();
      this.#call = undefined;
      this.#address = undefined;
    }
    if (this.#isFinished()) return;
    const streamEndedError = new ProglogError(
      "unavailable",
      "The node ended the stream",
    );
    this.#markPossiblyAppended(streamEndedError);
    throw streamEndedError;
  }

  /** Takes note if the leader has refused the stamp of a stream, and so all its requests. */
  #recordRefusal(failure: ProglogError): void {
    const isRefused = this.#options.fence.recordRefusal(failure);
    if (!isRefused || outcomeOf(failure) === "unknown") return;
    for (const request of this.#unacknowledged) {
      request.sentCount = Math.max(0, request.sentCount - 1);
    }
  }

  /**
   * Records which pending requests may have been appended after a stream
   * failed. A rejection applies to the first request, and the leader accepts no
   * later sequence number after a gap. However, the first request may have been
   * appended through an earlier stream.
   */
  #markPossiblyAppended(error: unknown): void {
    const wasNotReceived = error instanceof StatusError &&
      error.outcome === "not_done";
    if (wasNotReceived) return;
    let mayBeAppended = outcomeOf(asProglogError(error)) === "unknown";
    for (const request of this.#unacknowledged) {
      mayBeAppended ||= request.mayBeAppended;
      request.mayBeAppended = mayBeAppended;
    }
  }

  /**
   * Sends all unacknowledged requests, then processes responses until the
   * stream ends.
   */
  async #exchange(call: BidiCall, onResponse: () => void): Promise<void> {
    for (const request of this.#unacknowledged) {
      request.sentCount += 1;
      call.requests.send(request.message);
      if (this.#isIsolating) break;
    }
    for await (const response of call.responses) {
      onResponse();
      this.#acknowledge(decodeProduceResponse(response));
      const next = this.#unacknowledged[0];
      if (this.#isIsolating && next !== undefined) {
        next.sentCount += 1;
        this.#trySend(next.message);
      }
      if (this.#isFinished()) call.requests.end();
    }
  }

  #acknowledge(acknowledgement: Appended): void {
    const request = this.#unacknowledged.shift();
    if (request === undefined) return;
    this.#inFlightBytes -= request.message.length;
    if (this.#unacknowledged.length === 0) this.#stopTimers();
    request.resolve(acknowledgement);
    this.#wakeSender?.();
  }

  #trySend(message: Uint8Array): void {
    try {
      this.#call?.requests.send(message);
    } catch (_) {
      // The stream has ended. `#run` receives the error and resends the
      // message.
      this.#call = undefined;
    }
  }

  #stopTimers(): void {
    this.#timeoutTimer.stop();
    this.#healthCheckTimer.stop();
  }

  /**
   * Returns the time from which the health check timer counts; undefined if no
   * response is awaited on a stream.
   */
  #getWaitStartMs(): number | undefined {
    const [oldest] = this.#unacknowledged;
    if (oldest === undefined || this.#address === undefined) return undefined;
    return Math.max(
      oldest.startedMs,
      this.#nextHealthCheckMs - SUSPICION_THRESHOLD_MS,
    );
  }

  #checkHealth(): void {
    if (this.#address === undefined) return;
    this.#options.pool.checkHealth(this.#address, "write");
    this.#scheduleHealthCheck(HEALTH_CHECK_INTERVAL_MS);
  }

  #scheduleHealthCheck(delayMs: number): void {
    this.#nextHealthCheckMs = this.#options.clock.monotonicMs() + delayMs;
    if (this.#unacknowledged.length > 0) this.#healthCheckTimer.start();
  }

  /**
   * Fails the producer after a timeout, with the most recent error if there is
   * one.
   */
  #failOnTimeout(): void {
    this.#fail(
      this.#lastStreamError ?? new ProglogError(
        "deadline_exceeded",
        `Timed out after ${this.#options.timeoutMs} ms waiting for the records to be acknowledged`,
      ),
    );
    this.#call?.responses.return?.();
  }

  #fail(failure: ProglogError): void {
    this.#fatalError ??= failure;
    this.#failed.resolve();
    this.#stopTimers();
    // Until the large request is found, any request of the ended stream may precede it.
    const isUnresolved = this.#call !== undefined ||
      (this.#isIsolating && failure.code !== "too_large");
    for (const request of this.#unacknowledged) {
      const mayBeAppended = request.mayBeAppended ||
        (isUnresolved && request.sentCount > 0);
      if (mayBeAppended) this.#options.fence.supersede(this.#stamp!);
      request.reject(
        withOutcome(failure, mayBeAppended ? "unknown" : "not_done"),
      );
    }
    this.#unacknowledged = [];
    this.#wakeSender?.();
  }
}

/**
 * Returns the error for a batch that a producer refuses after it has failed with `cause`.
 * @internal
 */
export function producerEndedError(cause: ProglogError): ProglogError {
  const { code, message, details } = withOutcome(cause, "not_done");
  return new ProglogError(
    code,
    `Cannot send: the producer has ended, so create a new one. An earlier batch failed: ${message}`,
    { details, outcome: "not_done", cause },
  );
}

/**
 * Returns a random 64-bit producer ID. It is never 0, which means no producer.
 * @internal
 */
export function randomProducerId(random: Random): bigint {
  return BigInt(random.nextU32()) << 32n | BigInt(random.nextU32()) | 1n;
}

/**
 * Detects an overdue response. One timer covers all requests of a stream,
 * because responses arrive in order.
 */
class ResponseTimer {
  readonly #options: ResponseTimerOptions;
  #cancel: (() => void) | undefined;

  constructor(options: ResponseTimerOptions) {
    this.#options = options;
  }

  /** Starts the timer unless it is already running. */
  start(): void {
    this.#cancel ??= this.#schedule(this.#options.timeoutMs);
  }

  /** Stops the timer. */
  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #schedule(delayMs: number): () => void {
    const { scheduler, clock, timeoutMs } = this.#options;
    return scheduler.after(delayMs, () => {
      this.#cancel = undefined;
      const startTimeMs = this.#options.getOldestStartMs();
      if (startTimeMs === undefined) return;
      const remainingMs = startTimeMs + timeoutMs - clock.monotonicMs();
      if (remainingMs <= 0) this.#options.onTimeout();
      else this.#cancel = this.#schedule(remainingMs);
    });
  }
}

interface ResponseTimerOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeoutMs: number;
  /**
   * Returns the start time of the oldest pending request; undefined if there is
   * none.
   */
  readonly getOldestStartMs: () => number | undefined;
  /** Called when the oldest request has been pending for `timeoutMs`. */
  readonly onTimeout: () => void;
}

/**
 * Reads a log from a cursor (a stored consumer position) and commits the
 * application's progress. One subscriber holds the cursor's lease at a time,
 * and the others wait. After a lost connection the subscription reacquires the
 * lease, and does not deliver records a second time.
 *
 * A subscription stops once, in three steps: it delivers no more records, commits the
 * acknowledged offset, and closes its call. The next subscriber starts as soon as the
 * call closes, so the commit comes first. A commit that is fenced is no failure of the
 * stop, because the new holder receives those records again.
 */
import {
  abortSignal,
  callback,
  type Checks,
  internal,
  limit,
  oneOf,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { isOutage } from "../../core/outcomes.ts";
import { sleep } from "../../core/timing/time.ts";
import { offsetAfter } from "../../core/log/record/batch_offsets.ts";
import type { BidiCall, GrpcClient } from "../protocol/grpc/grpc_client.ts";
import {
  Consumers,
  SubscribeRequestSchema,
  type SubscribeResponse_Lease,
  SubscribeResponseSchema,
} from "../rpc/gen/proglog/v1/consumers_pb.ts";
import type { AppendTimes, Start } from "../service/types.ts";
import {
  APPEND_TIMES,
  type ConsumeBatch,
  decodeConsumeBatch,
  STARTS,
} from "../rpc/log_messages.ts";
import {
  create,
  decodeResponse,
  type MessageInitShape,
  methodPath,
  toBinary,
} from "../rpc/protobuf.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";
import { CURSOR_RESULTS } from "./cursors.ts";
import { flattenBatches, type LogRecord, sliceBatch } from "./records.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { emitWarning } from "../os/options.ts";
import { explainDeletedRecords, RANGE_CHECKS } from "./consumer.ts";
import { OutagePolicy } from "./outages.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import type { RunningReaders } from "./running_readers.ts";
import { type LogSelector, SELECTOR_CHECKS } from "./selectors.ts";
import { checkArgumentCount } from "./arguments.ts";

/** The options of `ProglogClient.subscribe`. */
export interface SubscribeOptions extends LogSelector {
  /** The name of the cursor. It is created if it does not exist. */
  readonly cursor: string;
  /**
   * The ID of the consumer group whose offsets `cursor` stores.
   * @internal
   */
  readonly consumerGroup?: string;
  /**
   * The name of this subscriber. A subscriber that reconnects with the same
   * name regains its lease immediately. Defaults to a random name.
   */
  readonly clientId?: string;
  /**
   * Milliseconds without contact after which the lease passes to a waiting
   * subscriber, from 1 second to 5 minutes. If the connection closes, it passes
   * immediately. Defaults to 10,000.
   */
  readonly leaseMs?: number;
  /**
   * How many milliseconds a running subscription keeps reconnecting during an
   * outage before it throws. Defaults to the client's `timeoutMs` if that was
   * set, and otherwise to Infinity.
   */
  readonly reconnectTimeoutMs?: number;
  /**
   * Where a new cursor starts; an existing cursor ignores it. By default it
   * starts at `offset`, or at the oldest record.
   */
  readonly start?: Start;
  /**
   * The argument of `start`: an offset for "offset", a number of records before
   * the end for "tail", or milliseconds since the Unix epoch for "time".
   * Defaults to 0.
   */
  readonly offset?: WholeNumber;
  /**
   * The records that get an exact append time. With "all", `appendTimeMs` is
   * exact for every record. With "first", the default, it is the time of the
   * first record in the same batch.
   */
  readonly appendTimes?: AppendTimes;
  /**
   * Called with the holder's name when this subscriber has to wait for the
   * lease, and when the holder changes.
   */
  readonly onWaiting?: (holder: string) => void;
  /**
   * Called each time the lease is acquired. `nextOffset` is the cursor's
   * committed offset, and `lostRecords` is the number of records that were
   * deleted before they were processed.
   */
  readonly onLease?: (
    lease: { readonly nextOffset: number; readonly lostRecords: number },
  ) => void;
  /**
   * Called with the cause of an outage that has lasted for three seconds, and then
   * once a minute. It is also called if unread records were deleted, with the code
   * `offset_out_of_range`; by default that is emitted as a process warning.
   */
  readonly onWarning?: (warning: ProglogError) => void;
  /**
   * Ends the iteration without an error when aborted, after the current record and a
   * commit of the acknowledged ones.
   */
  readonly signal?: AbortSignal;
}

/**
 * Validators for the fields of {@link SubscribeOptions}.
 * @internal
 */
export const SUBSCRIBE_CHECKS = {
  ...SELECTOR_CHECKS,
  cursor: text,
  consumerGroup: internal(text),
  clientId: optional(text),
  leaseMs: optional(wholeNumber),
  reconnectTimeoutMs: optional(limit),
  start: optional(oneOf(STARTS)),
  offset: RANGE_CHECKS.offset,
  appendTimes: optional(oneOf(APPEND_TIMES)),
  onWaiting: optional(callback<(holder: string) => void>()),
  onLease: optional(callback<NonNullable<SubscribeOptions["onLease"]>>()),
  onWarning: optional(callback<(warning: ProglogError) => void>()),
  signal: optional(abortSignal),
} satisfies Checks<SubscribeOptions>;

/**
 * {@link SubscribeOptions} after validation.
 * @internal
 */
export type CheckedSubscribeOptions =
  & {
    readonly [Name in Exclude<keyof SubscribeOptions, "offset">]-?:
      | SubscribeOptions[Name]
      | undefined;
  }
  & { readonly cursor: string; readonly offset: number | undefined };

/**
 * Validates the options of `subscribe`. Throws `invalid_argument`.
 * @internal
 */
export function checkSubscribeOptions(
  options: SubscribeOptions,
): CheckedSubscribeOptions {
  return readOptions(options, SUBSCRIBE_CHECKS, {
    call: "subscribe()",
    results: CURSOR_RESULTS,
  });
}

/** A record that a subscription delivers. */
export interface SubscribedRecord extends LogRecord {
  /**
   * Acknowledges this record and all earlier ones. Once the acknowledgement is
   * committed, they are not delivered again. Use `Subscription.flush` to wait
   * for that.
   */
  ack(): void;
}

/**
 * A lease on the cursor of one log or partition.
 * @internal
 */
export interface CursorLease {
  readonly partition: number;
  readonly log: string;
  readonly cursor: string;
  readonly epoch: number;
  /** The committed offset. */
  readonly from: number;
}

/**
 * The callback and the signal of one subscription of a transform.
 * @internal
 */
export interface TransformHooks {
  readonly signal: AbortSignal;
  readonly onLease: (lease: CursorLease) => void;
}

/**
 * The dependencies and settings of a {@link Subscription}.
 * @internal
 */
export interface SubscriptionDependencies extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
  readonly reconnectTimeoutMs: number;
  readonly options: CheckedSubscribeOptions;
  /** The client's readers, unless a topic subscription or a transform stops this one. */
  readonly readers: RunningReaders | undefined;
  /**
   * Set if the caller reads the records itself, and needs only the lease. It has the
   * ID of the log, and whether a missing cursor is an error.
   */
  readonly leaseOnly?: { readonly logId: number; readonly mustExist: boolean };
  /** The random name to use without `options.clientId`, if the caller has drawn one. */
  readonly defaultClientId?: string;
  /** Called with each lease, for a caller that commits in transactions. */
  readonly onCursorLease?: TransformHooks["onLease"];
  /** Commits an offset durably, in a separate call to the leader. */
  readonly commit: (
    position: { readonly epoch: number; readonly offset: number },
  ) => Promise<void>;
}

/**
 * The default of `leaseMs`.
 * @internal
 */
export const LEASE_DEFAULT_MS = 10_000;
/**
 * How long an acknowledgement is delayed so that later ones can be sent in the
 * same message.
 */
const ACK_INTERVAL_MS = 20;
const SUBSCRIBE_PATH = methodPath(Consumers.method.subscribe);

/**
 * An exclusive reader of a cursor, with at-least-once delivery. Create it with
 * `ProglogClient.subscribe`, and iterate over it once. Leaving the loop or an
 * `await using` block, an abort, and closing the client all commit the acknowledged
 * offset and release the lease.
 */
export class Subscription
  implements AsyncIterable<SubscribedRecord>, AsyncDisposable {
  readonly #deps: SubscriptionDependencies;
  readonly #clientId: string;
  readonly #leaseMs: number;
  readonly #reconnect: OutagePolicy;
  /**
   * The log's ID, which keeps a reconnect from reading a new log of the same
   * name.
   */
  #logId: number | undefined;
  #hasResponse = false;
  #call: BidiCall | undefined;
  /**
   * Whether the current call holds the lease. It cannot commit until it does.
   */
  #holdsLease = false;
  /** The error with which an outage ended the lease, until the next lease. */
  #leaseLoss: ProglogError | undefined;
  /** Resolves when the leader has answered the current request for the lease. */
  #leaseAnswer: PromiseWithResolvers<void> | undefined;
  #epoch = 0;
  /** The stop, once it has begun. It resolves to the error of its commit, if any. */
  #stopping: Promise<unknown> | undefined;
  #isErrorReported = false;
  #isClientClosing = false;
  /** Whether the application is processing a batch. */
  #isDelivering = false;
  #unregister: (() => void) | undefined;
  /**
   * The offset of the next record to deliver. It decreases only if the cursor
   * was moved backwards.
   */
  #nextDeliveryOffset = 0;
  /** The offset before which the application has acknowledged all records. */
  #acknowledgedOffset = 0;
  /** The offset that the leader has confirmed as committed. */
  #committedOffset = 0;
  #heartbeatDueMs = Infinity;
  #cancelAck: (() => void) | undefined;
  #cancelHeartbeat: (() => void) | undefined;

  /**
   * Use `ProglogClient.subscribe` instead.
   * @internal
   */
  constructor(deps: SubscriptionDependencies) {
    this.#deps = deps;
    const { clientId, leaseMs, onWarning } = deps.options;
    // The signal must not end a reconnect, which the last commit may need.
    this.#reconnect = new OutagePolicy({
      ...deps,
      signal: undefined,
      onWarning,
    });
    this.#clientId = clientId ?? deps.defaultClientId ??
      `client-${deps.random.nextU32()}`;
    this.#leaseMs = leaseMs ?? LEASE_DEFAULT_MS;
    this.#logId = deps.leaseOnly?.logId;
    if (deps.leaseOnly?.mustExist) this.#recordResponse(undefined);
  }

  /**
   * Returns a subscription that continues this one after a `fenced` error.
   * @internal
   */
  createSuccessor(
    changes: Partial<SubscriptionDependencies> = {},
  ): Subscription {
    const subscription = new Subscription({ ...this.#deps, ...changes });
    if (this.#hasResponse) subscription.#recordResponse(this.#logId);
    return subscription;
  }

  /**
   * Like {@link createSuccessor}, for a transform.
   * @internal
   */
  createForTransform(hooks: TransformHooks): Subscription {
    return this.createSuccessor({
      options: { ...this.#deps.options, signal: hooks.signal },
      readers: undefined,
      defaultClientId: this.#clientId,
      onCursorLease: hooks.onLease,
    });
  }

  /**
   * The epoch of the current lease, which increases with each new lease and can
   * serve as a fencing token. It is 0 before the first lease.
   */
  get epoch(): number {
    return this.#epoch;
  }

  /**
   * Whether the subscription is connected and holds the lease.
   * @internal
   */
  get holdsLease(): boolean {
    return this.#holdsLease && this.#call !== undefined;
  }

  /**
   * Whether the application has kept the heartbeat timer from running. This happens
   * on a backlog, because iterating over a batch does not yield to the event loop.
   * @internal
   */
  get isHeartbeatOverdue(): boolean {
    return this.holdsLease &&
      this.#deps.clock.monotonicMs() > this.#heartbeatDueMs;
  }

  /**
   * Releases the lease without a commit.
   * @internal
   */
  abandon(): Promise<void> {
    this.#acknowledgedOffset = this.#committedOffset;
    return this[Symbol.asyncDispose]();
  }

  /**
   * The offset of the next record to deliver.
   * @internal
   */
  get nextDeliveryOffset(): number {
    return Math.max(this.#nextDeliveryOffset, this.#committedOffset);
  }

  /**
   * Records that the caller has delivered the records before `nextOffset` itself.
   * @internal
   */
  markDelivered(nextOffset: number): void {
    this.#nextDeliveryOffset = nextOffset;
  }

  /**
   * Acknowledges all records before `nextOffset`. The commit happens in the
   * background; use {@link flush} to wait for it. An offset that is already
   * acknowledged is ignored.
   */
  ack(nextOffset: WholeNumber): void {
    checkArgumentCount("subscription.ack()", arguments, ["nextOffset"]);
    const checkedOffset = wholeNumber(nextOffset, "nextOffset");
    if (checkedOffset <= this.#acknowledgedOffset) return;
    this.#acknowledgedOffset = checkedOffset;
    if (this.#reconnect.isCancelled) return;
    this.#cancelAck ??= this.#deps.scheduler.after(
      ACK_INTERVAL_MS,
      () => this.#sendAck(),
    );
  }

  /**
   * Commits all acknowledgements, and resolves once a majority of the nodes has
   * stored them.
   *
   * @throws {ProglogError} `fenced` if the lease was lost.
   */
  async flush(): Promise<void> {
    checkArgumentCount("subscription.flush()", arguments, []);
    const offset = this.#acknowledgedOffset;
    while (offset > this.#committedOffset) {
      const epoch = this.#epoch;
      try {
        await this.#deps.commit({ epoch, offset });
        this.#committedOffset = Math.max(this.#committedOffset, offset);
      } catch (error) {
        if (!isProglogError(error, "fenced")) throw error;
        // The newer lease may be this subscription's own, after a reconnect.
        await this.#waitForLeaseAnswer();
        const wasReset = this.#acknowledgedOffset < offset;
        if (this.#epoch === epoch || wasReset) throw error;
      }
    }
  }

  async #waitForLeaseAnswer(): Promise<void> {
    if (this.#leaseAnswer === undefined) return;
    await new RetryState(this.#deps, this.#deps.timeoutMs)
      .withDeadline(this.#leaseAnswer.promise);
  }

  #endLeaseRequest(): void {
    this.#leaseAnswer?.resolve();
    this.#leaseAnswer = undefined;
  }

  /**
   * Waits for the lease, then yields records in order and waits for new ones.
   *
   * @throws {ProglogError} `fenced` if another subscriber took the lease or the
   *   cursor was reset. Subscribe again to continue from the cursor's position.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<SubscribedRecord> {
    for await (const record of flattenBatches(this.batches())) {
      yield { ...record, ack: () => this.ack(record.offset + 1) };
      if (this.isHeartbeatOverdue) await sleep(this.#deps.scheduler, 0);
      if (this.#isStopped) return;
    }
  }

  /**
   * Yields encoded batches instead of single records. Acknowledge a batch with
   * `ack(offsetAfter(batch))`. It throws the same errors as iterating over the
   * subscription.
   */
  async *batches(): AsyncGenerator<ConsumeBatch> {
    checkArgumentCount("subscription.batches()", arguments, []);
    if (this.#isStopped) return;
    const { signal } = this.#deps.options;
    // During a batch, the stop waits for the acknowledgement of the current record.
    const onAbort = (): void => void (this.#isDelivering || this.#stop());
    signal?.addEventListener("abort", onAbort);
    this.#unregister = this.#deps.readers?.add(() => {
      this.#isClientClosing = true;
      return this.#stop();
    });
    try {
      yield* this.#readWithReconnects();
    } catch (error) {
      this.#endLeaseRequest();
      if (this.#isStopped) return;
      this.#release();
      this.#stopping = Promise.resolve();
      throw error;
    } finally {
      signal?.removeEventListener("abort", onAbort);
      await this[Symbol.asyncDispose]();
    }
  }

  async *#readWithReconnects(): AsyncGenerator<ConsumeBatch> {
    const { log = "" } = this.#deps.options;
    const retry = this.#reconnect;
    while (!retry.isCancelled) {
      let failure = streamEndedError();
      try {
        for await (const batch of this.#runCall()) {
          const undelivered = sliceBatch(batch, this.#nextDeliveryOffset);
          if (undelivered === undefined) continue;
          if (!(yield* this.#deliver(undelivered))) return;
        }
      } catch (error) {
        if (retry.isCancelled) return;
        failure = explainDeletedRecords(asProglogError(error), log);
      }
      if (!retry.isCancelled) this.#leaseAnswer ??= Promise.withResolvers();
      await retry.backOff(failure);
    }
  }

  /**
   * Yields a batch, and reports whether the iteration continues. If not, it completes the
   * stop while the call is still open.
   */
  async *#deliver(batch: ConsumeBatch): AsyncGenerator<ConsumeBatch, boolean> {
    let continues = false;
    try {
      if (this.#isStopped) return false;
      this.#nextDeliveryOffset = offsetAfter(batch);
      this.#isDelivering = true;
      yield batch;
      continues = !this.#isStopped;
    } finally {
      this.#isDelivering = false;
      if (!continues) await this.#stop();
    }
    return continues;
  }

  /**
   * Commits the acknowledged offset, and releases the lease. It throws if the commit
   * fails, except after a takeover, or in an outage after an abort.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    const error = await this.#stop();
    if (error === undefined || this.#isErrorReported) return;
    this.#isErrorReported = true;
    if (!this.#isInterrupted || !isOutage(error)) throw error;
    this.#deps.options.onWarning?.(lostCommitWarning(asProglogError(error)));
  }

  get #isInterrupted(): boolean {
    return this.#isClientClosing || this.#deps.options.signal?.aborted === true;
  }

  get #isStopped(): boolean {
    return this.#stopping !== undefined || this.#isInterrupted;
  }

  /** Begins the stop unless it has begun, and resolves to the error of its commit. */
  #stop(): Promise<unknown> {
    return this.#stopping ??= this.#commitAndRelease();
  }

  async #commitAndRelease(): Promise<unknown> {
    try {
      // The current record may be acknowledged during the commit.
      while (
        this.#epoch > 0 && this.#acknowledgedOffset > this.#committedOffset
      ) await this.flush();
      return undefined;
    } catch (error) {
      return isProglogError(error, "fenced") ? undefined : error;
    } finally {
      this.#release();
    }
  }

  /** Ends the call, the reconnects and all timers. */
  #release(): void {
    const call = this.#call;
    this.#reconnect.cancel();
    this.#cancelAck?.();
    this.#detachCall();
    this.#endLeaseRequest();
    this.#unregister?.();
    call?.responses.return?.();
  }

  /** Stops sending on the current call. */
  #detachCall(): void {
    this.#cancelHeartbeat?.();
    this.#call = undefined;
  }

  /** Runs one Subscribe call: waits for the lease, then yields batches. */
  async *#runCall(): AsyncGenerator<ConsumeBatch> {
    const retry = this.#reconnect;
    const responses = streamResponses(
      { ...this.#deps, retry },
      {
        kind: "write",
        mayBeIdle: true,
        open: (client) => this.#openCall(client),
      },
    );
    try {
      for await (const response of responses) {
        // Any response counts as success, because a subscriber may wait hours
        // for the lease.
        const batch = decodeConsumeBatch(response);
        this.#recordResponse(batch.logId);
        if (batch.count > 0) yield batch;
        else this.#handleControlMessage(response);
      }
    } catch (error) {
      if (this.#isLostInOutage(error)) {
        this.#leaseLoss = error;
        throw new ProglogError("unavailable", error.message, { cause: error });
      }
      throw error;
    } finally {
      this.#detachCall();
    }
  }

  /**
   * Reports whether an outage has ended the lease, so that the subscription requests
   * it again, and is fenced only if another subscriber has taken it. There are two such cases:
   *
   * - The lease has expired, because this process or the leader was paused.
   * - It went to a call that this subscription had given up, and that reached the
   *   leader after the current one. This is certain only for a random name, because
   *   one that was chosen may belong to a new process.
   */
  #isLostInOutage(error: unknown): error is ProglogError {
    if (!isProglogError(error, "fenced")) return false;
    const { kind } = error.details;
    return kind === "lease_expired" ||
      (kind === "subscribed_again" &&
        this.#deps.options.clientId === undefined);
  }

  #recordResponse(logId: number | undefined): void {
    this.#reconnect.recordSuccess();
    this.#hasResponse = true;
    this.#logId ??= logId;
  }

  #handleControlMessage(bytes: Uint8Array): void {
    const { onWaiting } = this.#deps.options;
    const response = decodeResponse(SubscribeResponseSchema, bytes);
    const { waiting, lease, committedOffset } = response;
    if (waiting !== undefined || lease !== undefined) this.#endLeaseRequest();
    if (waiting !== undefined) {
      if (this.#leaseLoss) throw takeoverError(this.#leaseLoss, waiting.holder);
      onWaiting?.(waiting.holder);
    }
    if (lease !== undefined) this.#handleLease(lease);
    if (committedOffset !== undefined) {
      this.#committedOffset = Math.max(
        this.#committedOffset,
        Number(committedOffset),
      );
    }
  }

  #handleLease(lease: SubscribeResponse_Lease): void {
    const nextOffset = Number(lease.nextOffset);
    const lostRecords = Number(lease.lostRecords);
    this.#epoch = Number(lease.epoch);
    this.#holdsLease = true;
    this.#leaseLoss = undefined;
    // On the first lease, or if the cursor was moved backwards, local progress
    // is obsolete.
    if (nextOffset < this.#committedOffset || this.#nextDeliveryOffset === 0) {
      this.#nextDeliveryOffset = nextOffset;
      this.#acknowledgedOffset = nextOffset;
    }
    this.#committedOffset = nextOffset;
    const { log = "", cursor } = this.#deps.options;
    const position = { epoch: this.#epoch, from: nextOffset };
    this.#deps.onCursorLease?.({ partition: 0, log, cursor, ...position });
    this.#deps.options.onLease?.({ nextOffset, lostRecords });
    if (lostRecords > 0) this.#warnOfLoss(lostRecords, nextOffset);
    if (this.#acknowledgedOffset > nextOffset) this.#sendAck();
  }

  #warnOfLoss(count: number, offset: number): void {
    const { log = DEFAULT_LOG, cursor, onWarning } = this.#deps.options;
    const message = `A trim or retention has deleted ${count} ${
      count === 1 ? "record" : "records"
    } of "${log}" that the reader "${cursor}" had not read`;
    if (onWarning === undefined) {
      return emitWarning(message, "PROGLOG_LOST_RECORDS");
    }
    const details = { kind: "deleted_records", log, offset, count } as const;
    onWarning(new ProglogError("offset_out_of_range", message, { details }));
  }

  #openCall(client: GrpcClient): BidiCall["responses"] {
    const { options } = this.#deps;
    const { log = "", cursor, start = "offset", offset = 0 } = options;
    const { appendTimes } = options;
    const call = client.bidi(SUBSCRIBE_PATH, {});
    this.#call = call;
    this.#holdsLease = false;
    this.#send({
      open: {
        log,
        ...(options.consumerGroup
          ? { group: options.consumerGroup }
          : { cursor }),
        clientId: this.#clientId,
        leaseMs: this.#leaseMs,
        start: STARTS.indexOf(start),
        offset: BigInt(offset),
        allAppendTimes: appendTimes === "all",
        logId: this.#logId ?? 0,
        mustExist: this.#hasResponse,
        acceptsGaps: true,
        leaseOnly: this.#deps.leaseOnly !== undefined,
      },
    });
    this.#scheduleHeartbeat();
    return call.responses;
  }

  /**
   * Renews the lease periodically, because the application may take a long time
   * to process one record.
   */
  #scheduleHeartbeat(): void {
    const delayMs = this.#leaseMs / 3;
    this.#heartbeatDueMs = this.#deps.clock.monotonicMs() + delayMs;
    this.#cancelHeartbeat = this.#deps.scheduler.after(
      delayMs,
      () => {
        this.#send({});
        this.#scheduleHeartbeat();
      },
    );
  }

  #sendAck(): void {
    this.#cancelAck?.();
    this.#cancelAck = undefined;
    if (
      !this.#holdsLease || this.#acknowledgedOffset <= this.#committedOffset
    ) return;
    this.#send({ commit: { nextOffset: BigInt(this.#acknowledgedOffset) } });
  }

  /**
   * Sends a request. Errors are ignored, because the response stream reports
   * them too.
   */
  #send(message: MessageInitShape<typeof SubscribeRequestSchema>): void {
    const request = create(SubscribeRequestSchema, message);
    try {
      this.#call?.requests.send(toBinary(SubscribeRequestSchema, request));
    } catch (error) {
      asProglogError(error);
    }
  }
}

/**
 * Returns the warning that a stop could not commit the last acknowledgements.
 * @internal
 */
export function lostCommitWarning(cause: ProglogError): ProglogError {
  return new ProglogError(
    cause.code,
    `Stopped without the last commit, so some records may be delivered again: ${cause.message}`,
    { details: { kind: "lost_commit" }, cause },
  );
}

function streamEndedError(): ProglogError {
  return new ProglogError("unavailable", "The node ended the subscription");
}

/** Returns the error for a lease that another subscriber has taken after `loss`. */
function takeoverError(loss: ProglogError, holder: string): ProglogError {
  const { kind: _kind, ...details } = loss.details;
  const message = `${loss.message}, and ${holder} has taken over`;
  return new ProglogError("fenced", message, { details, cause: loss });
}

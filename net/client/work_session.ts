/**
 * The worker's side of the Queues.Work protocol. It tracks the held jobs and
 * the lease, and reconnects to the leader when a call ends.
 *
 * Invariants:
 * 1. The lease expires here no later than it does at the leader.
 * 2. A result is resent until a leader has confirmed or rejected it.
 * 3. Each call starts by listing all held jobs, so that both sides agree on
 *    them.
 */
import { crc32 } from "../../core/bytes/crc32.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  QUEUE_LEASE_DEFAULT_MS,
  QUEUE_LEASE_MIN_MS,
} from "../../core/limits.ts";
import type { BidiCall } from "../protocol/grpc/grpc_client.ts";
import {
  type Job as WireJob,
  type JobResult,
  JobResult_Outcome as Outcome,
  JobResultSchema,
  type QueueOptions as WireQueueOptions,
  Queues,
  WorkRequestSchema,
  WorkResponseSchema,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import {
  create,
  decodeResponse,
  type MessageInitShape,
  methodPath,
  toBinary,
} from "../rpc/protobuf.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { OutagePolicy } from "./outages.ts";
import type { RetryEnvironment } from "./retry.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";
import type { Transact, TransactionAppend } from "./transact.ts";

const WORK_PATH = methodPath(Queues.method.work);
/**
 * Maximum number of results per request. Including their reasons, they fit in
 * the 64 KiB that an agent accepts by default.
 */
const RESULTS_PER_REQUEST = 64;
/** The size of stored results and stack traces at which a request is full. */
const RESULT_BYTES_PER_REQUEST = 256 * 1024;

/**
 * The dependencies of a worker.
 * @internal
 */
export interface WorkDependencies extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
  /** The client's time limit for outages. It applies only to the start of a worker. */
  readonly reconnectTimeoutMs?: number;
  readonly transact: Transact;
}

/** The result of a job, as it is sent to the leader. */
export interface AttemptResult {
  readonly outcome: Outcome;
  readonly reason?: string;
  readonly retryAfterMs?: bigint;
  /** The value to store with a success. */
  readonly result?: Uint8Array;
  /** The stack trace to store with a failure. */
  readonly stack?: string;
  /** Whether a released job has not been passed to the application. */
  readonly isUnstarted?: boolean;
}

/** The output of a job, which one transaction stores with its completion. */
export interface JobOutput extends Pick<AttemptResult, "result"> {
  readonly appends: readonly TransactionAppend[];
}

/** The partition from which a worker of topics has received a job. */
export interface JobOrigin {
  readonly topic: string;
  readonly partition: number;
  /** The position of the partition among those of all topics of the worker. */
  readonly index: number;
}

/**
 * A job that the worker holds, from its arrival until its result is confirmed
 * or the job is lost.
 */
export interface HeldJob {
  /** The job's partition; undefined unless the worker covers a topic. */
  readonly origin: JobOrigin | undefined;
  readonly offset: number;
  readonly attempt: number;
  /** The fencing epoch of the job's queue. */
  readonly epoch: bigint;
  /** The job's append time, which the retry of a dead job changes. */
  readonly appendTimeMs: number;
  /** The job's result; undefined while it is running. */
  readonly result: AttemptResult | undefined;
  /** Whether the job was aborted, for example because the lease expired. */
  readonly isAborted: boolean;
  /** Called when the job's result is committed. */
  onConfirmed(): void;
  /** Called when the worker no longer holds the job. */
  onLost(reason: ProglogError): void;
  /**
   * Called when the lease has expired. Returns whether to reclaim the job on
   * the next call.
   */
  onLeaseExpired(reason: ProglogError): boolean;
}

/** The name and the settings of a queue, as they are sent to the leader. */
export type QueueOptions = Partial<
  Omit<WireQueueOptions, "$typeName" | "$unknown">
>;

/** The connection through which a worker gets jobs and reports their results. */
export interface JobSource {
  /** Runs until `close` is called and all results are confirmed. */
  run(): Promise<void>;
  /** Sends the result of a job. */
  sendResult(job: HeldJob): void;
  /** Completes a job in a transaction with the given appends. */
  transact(job: HeldJob, output: JobOutput): Promise<void>;
  /** Called once for each job, when it has a result or is lost. */
  onJobEnded?(job: HeldJob): void;
  /** Asks the leader to send no further jobs. */
  stopAcceptingJobs(): void;
  /** Ends the connection as soon as the worker holds no jobs. */
  close(): void;
}

/** The settings and callbacks of a {@link WorkSession}. */
export interface WorkSessionOptions {
  readonly queue: QueueOptions;
  /** The ID that the log must have. By default it is that of the first call. */
  readonly logId?: number;
  readonly worker: string;
  /** Maximum number of jobs to hold at a time. */
  readonly capacity: number;
  readonly leaseMs: number | undefined;
  /** Whether to wait for the end of an outage that precedes the first response. */
  readonly mayWaitAtStartup: boolean;
  /** Called for each job that arrives. Returns the object that tracks it. */
  readonly onJob: (job: WireJob, origin?: JobOrigin) => HeldJob;
  readonly onWarning: (warning: ProglogError) => void;
}

/** A wait for the leader to apply a capacity. */
interface Ping {
  readonly onResponse: () => void;
  /** The jobs whose results must be confirmed first; undefined until the end of the tick. */
  jobs: readonly HeldJob[] | undefined;
  /** The number of responses up to that of its heartbeat; undefined until that is sent. */
  responseCount: number | undefined;
}

/** A worker's connection to a queue, which spans any number of Work calls. */
export class WorkSession implements JobSource {
  readonly #deps: WorkDependencies;
  readonly #options: WorkSessionOptions;
  readonly #retry: OutagePolicy;
  readonly #heldJobs = new Map<number, HeldJob>();
  /** The jobs whose results have not been sent on the current call yet. */
  #jobsWithUnsentResults: HeldJob[] = [];
  #call: BidiCall | undefined;
  /** Whether the leader has accepted the current call. */
  #isJoined = false;
  #hasEverJoined = false;
  /**
   * The log's ID, which keeps a reconnect from joining a new log of the same
   * name.
   */
  #logId: number;
  #capacity: number;
  /** The capacity in the latest request. */
  #sentCapacity = 0;
  #isClosing = false;
  #hasEnded = false;
  #leaseMs: number;
  /** The send times of the heartbeats that are awaiting a response. */
  #heartbeatSendTimesMs: number[] = [];
  /** The latest call of `ping`, until the leader has responded. */
  #ping: Ping | undefined;
  #cancelHeartbeat: () => void = () => undefined;
  #cancelLeaseTimer: () => void = () => undefined;
  /** The time at which the previous call failed. */
  #lastFailureMs = -Infinity;
  #hasReportedOutage = false;
  /** Whether the current call resends values to store, none of which is confirmed yet. */
  #isResending = false;
  #isLeaseExpired = false;
  #resultsPerRequest = RESULTS_PER_REQUEST;

  constructor(deps: WorkDependencies, options: WorkSessionOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#retry = new OutagePolicy({
      ...deps,
      reconnectTimeoutMs: Infinity,
      mayWaitAtStartup: options.mayWaitAtStartup,
      onWarning: ({ cause }) => this.#reportOutage(asProglogError(cause)),
    });
    this.#logId = options.logId ?? 0;
    this.#capacity = options.capacity;
    this.#leaseMs = Math.max(
      QUEUE_LEASE_MIN_MS,
      options.leaseMs || QUEUE_LEASE_DEFAULT_MS,
    );
  }

  /**
   * Runs the session, and resolves after `close`. Rejects on a non-retryable
   * error, or if the first call or the final results exceed the client's
   * timeout.
   */
  async run(): Promise<void> {
    try {
      for (;;) {
        const failure = await this.#runCall();
        if (this.#isFinished) return;
        if (this.#shrinkRequests(failure)) continue;
        await this.#retry.backOff(
          this.#wasDisplacedByOwnCall(failure)
            ? displacedError(failure)
            : failure,
        );
        if (this.#isFinished) return;
      }
    } catch (error) {
      this.#warnOfUnconfirmedResults(error);
      for (const job of this.#heldJobs.values()) {
        this.#markJobLost(job.offset, asProglogError(error));
      }
      throw error;
    } finally {
      this.#hasEnded = true;
      this.#cancelLeaseTimer();
    }
  }

  /**
   * Sends the result of a job, unless the job has since been delivered to this
   * worker again.
   */
  sendResult(job: HeldJob): void {
    const isReplaced = (this.#heldJobs.get(job.offset) ?? job) !== job;
    if (isReplaced || this.#hasEnded) {
      return job.onLost(jobLostError(job.offset));
    }
    this.#heldJobs.set(job.offset, job);
    // Batch all results of the current tick into one request.
    if (this.#jobsWithUnsentResults.push(job) === 1) {
      queueMicrotask(() => this.#flushResults());
    }
  }

  /** Completes a job in a transaction. The job counts as running until that succeeds. */
  async transact(
    job: HeldJob,
    { appends, result }: JobOutput,
  ): Promise<void> {
    const { queue: { log = "", queue = "" }, worker } = this.#options;
    const { offset, epoch, appendTimeMs } = job;
    const jobs = [{
      ...(log && { log }),
      queue,
      worker,
      offset,
      epoch,
      appendTimeMs,
      result,
    }];
    await this.#deps.transact({ appends, jobs });
    const delivery = this.#heldJobs.get(offset);
    if (delivery?.epoch !== epoch) return;
    this.#heldJobs.delete(offset);
    if (delivery !== job) delivery.onLost(jobLostError(offset));
    this.#endIfFinished();
  }

  /**
   * Sets the maximum number of jobs to hold. If results are sent in the current
   * tick, the same request carries the capacity.
   */
  setCapacity(capacity: number): void {
    if (capacity === this.#capacity) return;
    this.#capacity = capacity;
    queueMicrotask(() => {
      this.#flushResults();
      const isUnsent = this.#capacity !== this.#sentCapacity;
      if (isUnsent && this.#isJoined && !this.#isFinished) {
        this.#sendHeartbeat();
      }
    });
  }

  /**
   * Calls `onResponse` once the leader has applied the current capacity. It replaces the
   * callback of an earlier call.
   */
  ping(onResponse: () => void): void {
    const ping: Ping = {
      onResponse,
      jobs: undefined,
      responseCount: undefined,
    };
    this.#ping = ping;
    // The job whose end has caused the ping gets its result later in this tick.
    queueMicrotask(() => {
      ping.jobs = [...this.#heldJobs.values()].filter(({ result }) => result);
      this.#sendPing();
    });
  }

  /** Asks the leader to send no further jobs. */
  stopAcceptingJobs(): void {
    if (this.#capacity === 0) return;
    this.#capacity = 0;
    if (this.#isJoined) this.#sendHeartbeat();
  }

  /** Ends the session as soon as it holds no jobs. */
  close(): void {
    this.#isClosing = true;
    this.#retry.beginShutdown();
    // The leader reassigns the jobs of an expired lease, so a release need not reach it.
    for (const { offset, result } of this.#heldJobs.values()) {
      if (
        this.#isLeaseExpired &&
        result?.outcome === Outcome.RELEASED
      ) {
        this.#markJobLost(offset, jobLostError(offset));
      }
    }
    this.#endIfFinished();
  }

  get #isFinished(): boolean {
    return this.#isClosing && this.#heldJobs.size === 0;
  }

  #endIfFinished(): void {
    if (!this.#isFinished) return;
    this.#cancelHeartbeat();
    if (this.#isJoined) this.#call?.requests.end();
    else {
      this.#disconnect();
      this.#retry.cancel();
    }
  }

  #disconnect(): void {
    this.#isJoined = false;
    this.#call?.responses.return?.();
  }

  /** Runs one Work call, and returns the reason why it ended. */
  async #runCall(): Promise<ProglogError> {
    const responses = streamResponses(
      { ...this.#deps, retry: this.#retry },
      {
        kind: "write",
        mayBeIdle: true,
        open: (client) => {
          const call = this.#call = client.bidi(WORK_PATH, {});
          this.#sendOpen();
          return call.responses;
        },
      },
    );
    try {
      for await (const response of responses) this.#handleResponse(response);
      return new ProglogError("unavailable", "The node ended the call");
    } catch (error) {
      return this.#retry.errorToReport(asProglogError(error));
    } finally {
      this.#isJoined = false;
      this.#call = undefined;
      this.#cancelHeartbeat();
    }
  }

  /** Halves the results per request if `failure` calls for it, and reports whether it did. */
  #shrinkRequests({ code }: ProglogError): boolean {
    const canShrink = code === "too_large" && this.#hasEverJoined &&
      this.#resultsPerRequest > 1;
    if (canShrink) this.#resultsPerRequest /= 2;
    return canShrink;
  }

  /** Warns if a session that is closing gives up results. No call rejects in that case. */
  #warnOfUnconfirmedResults(cause: unknown): void {
    const { length } = [...this.#heldJobs.values()].filter(({ result }) =>
      result !== undefined
    );
    if (!this.#isClosing || length === 0) return;
    const message =
      `The worker has stopped with ${length} of its results unconfirmed, so those jobs may run again`;
    this.#options.onWarning(
      new ProglogError("outcome_unknown", message, { cause }),
    );
  }

  /** Warns once about each outage. */
  #reportOutage(failure: ProglogError): void {
    if (this.#hasReportedOutage) return;
    this.#hasReportedOutage = true;
    const message =
      `Cannot reach the queue, and will keep trying: ${failure.message}`;
    const details = { kind: "queue_outage" } as const;
    this.#options.onWarning(
      new ProglogError("unavailable", message, { details, cause: failure }),
    );
  }

  /**
   * Reports whether the call was displaced by one of this worker's own earlier
   * calls. An abandoned call can reach the leader shortly after a failure,
   * where it looks like a second worker with the same name. For any other
   * failure, this method records the time and returns false.
   */
  #wasDisplacedByOwnCall({ details }: ProglogError): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    if (details["worker"] === this.#options.worker) {
      return nowMs < this.#lastFailureMs + this.#leaseMs;
    }
    this.#lastFailureMs = nowMs;
    return false;
  }

  #sendOpen(): void {
    const { queue, worker, capacity, leaseMs = 0 } = this.#options;
    this.#heartbeatSendTimesMs = [this.#deps.clock.monotonicMs()];
    if (this.#ping !== undefined) this.#ping.responseCount = undefined;
    const holding = [...this.#heldJobs.values()].map((job) => ({
      ...toJobId(job),
      outcome: job.result?.outcome ?? Outcome.UNSPECIFIED,
      ...job.result && { resultChecksum: crc32(job.result.result ?? "") },
    }));
    this.#isResending = [...this.#heldJobs.values()]
      .some(({ result }) => result?.result ?? result?.stack);
    const isResuming = this.#hasEverJoined;
    this.#send({
      open: {
        options: queue,
        worker,
        capacity,
        holding,
        isResuming,
        logId: this.#logId,
        leaseMs: Math.ceil(leaseMs),
      },
    });
  }

  #handleResponse(bytes: Uint8Array): void {
    const { jobs, settled, lost, ready, leaseMs, logId } = decodeResponse(
      WorkResponseSchema,
      bytes,
    );
    // A leader with a full disk accepts the call, and fails it once it gets a result.
    // Resetting the backoff before then would reconnect without a delay.
    if (settled.length + lost.length > 0) this.#isResending = false;
    if (!this.#isResending) this.#retry.recordSuccess();
    this.#logId ||= logId;
    for (const offset of settled) this.#confirmResult(Number(offset));
    for (const offset of lost) {
      this.#markJobLost(Number(offset), jobLostError(Number(offset)));
    }
    for (const job of jobs) {
      const offset = Number(job.offset);
      const previousDelivery = this.#heldJobs.get(offset);
      // A success for an earlier delivery of this job is in flight, and will
      // also complete the new delivery.
      if (previousDelivery?.result?.outcome === Outcome.DONE) continue;
      previousDelivery?.onLost(jobLostError(offset));
      this.#heldJobs.set(offset, this.#options.onJob(job));
    }
    if (ready) this.#handleJoined(leaseMs);
    if (ready || jobs.length + settled.length + lost.length === 0) {
      this.#extendLease();
      this.#countPingResponse();
    }
    this.#sendPing();
    this.#endIfFinished();
  }

  #handleJoined(leaseMs: number): void {
    this.#leaseMs = leaseMs;
    this.#isJoined = this.#hasEverJoined = true;
    if (this.#hasReportedOutage) {
      const details = { kind: "queue_reconnected" } as const;
      this.#options.onWarning(
        new ProglogError("unavailable", "Reconnected to the queue", {
          details,
        }),
      );
    }
    this.#hasReportedOutage = false;
    this.#jobsWithUnsentResults = [...this.#heldJobs.values()].filter((
      { result },
    ) => result);
    this.#flushResults();
    if (this.#capacity === 0 || this.#capacity !== this.#sentCapacity) {
      this.#sendHeartbeat();
    } else this.#scheduleHeartbeat();
  }

  #flushResults(): void {
    const unsent = this.#jobsWithUnsentResults.filter((job) =>
      this.#heldJobs.get(job.offset) === job
    );
    this.#jobsWithUnsentResults = [];
    if (!this.#isJoined) return;
    const results: JobResult[] = [];
    let sizeBytes = 0;
    for (const [index, job] of unsent.entries()) {
      const message = toWireResult(job);
      results.push(message);
      sizeBytes += (message.result ?? message.stack).length;
      const isFull = results.length >= this.#resultsPerRequest ||
        sizeBytes >= RESULT_BYTES_PER_REQUEST;
      if (!isFull && index < unsent.length - 1) continue;
      this.#send({ results: results.splice(0) });
      sizeBytes = 0;
    }
  }

  #confirmResult(offset: number): void {
    const job = this.#heldJobs.get(offset);
    // Only a delivery that has sent a result can be confirmed.
    if (job?.result === undefined) {
      return this.#markJobLost(offset, jobLostError(offset));
    }
    this.#heldJobs.delete(offset);
    job.onConfirmed();
  }

  #markJobLost(offset: number, reason: ProglogError): void {
    const job = this.#heldJobs.get(offset);
    this.#heldJobs.delete(offset);
    job?.onLost(reason);
  }

  #sendHeartbeat(): void {
    this.#heartbeatSendTimesMs.push(this.#deps.clock.monotonicMs());
    this.#send({});
    this.#scheduleHeartbeat();
  }

  #scheduleHeartbeat(): void {
    this.#cancelHeartbeat();
    // Cap the interval: even with a long lease, an idle connection must be kept
    // alive and checked.
    const delayMs = Math.min(this.#leaseMs, QUEUE_LEASE_DEFAULT_MS) / 3;
    this.#cancelHeartbeat = this.#deps.scheduler.after(
      delayMs,
      () => this.#sendHeartbeat(),
    );
  }

  /**
   * Sends the heartbeat of a ping once the earlier results are confirmed, because the
   * leader raises a capacity only then.
   */
  #sendPing(): void {
    const ping = this.#ping;
    if (ping?.jobs === undefined || ping.responseCount !== undefined) return;
    if (!this.#isJoined || this.#isFinished) return;
    if (ping.jobs.some((job) => this.#heldJobs.get(job.offset) === job)) return;
    this.#sendHeartbeat();
    ping.responseCount = this.#heartbeatSendTimesMs.length;
  }

  /** Counts the response to a heartbeat, and completes the ping if it was the last one. */
  #countPingResponse(): void {
    const ping = this.#ping;
    if (ping?.responseCount === undefined || --ping.responseCount > 0) return;
    this.#ping = undefined;
    ping.onResponse();
  }

  /**
   * Extends the lease, counting from when the acknowledged heartbeat was sent.
   */
  #extendLease(): void {
    const { scheduler, clock } = this.#deps;
    const sentMs = this.#heartbeatSendTimesMs.shift();
    if (sentMs === undefined) return;
    this.#isLeaseExpired = false;
    this.#cancelLeaseTimer();
    const remainingMs = Math.max(
      0,
      sentMs + this.#leaseMs - clock.monotonicMs(),
    );
    this.#cancelLeaseTimer = scheduler.after(
      remainingMs,
      () => this.#handleLeaseExpiry(),
    );
  }

  #handleLeaseExpiry(): void {
    this.#isLeaseExpired = true;
    const message =
      `The worker's lease of ${this.#leaseMs} ms has expired, so its jobs may be reassigned, and it aborts those that run. The leader was unreachable, or a handler blocked the event loop`;
    const reason = new ProglogError("fenced", message, {
      details: { kind: "lease_expired" },
    });
    if (this.#heldJobs.size > 0) this.#options.onWarning(reason);
    // Reconnect: the next call establishes which jobs this worker still holds.
    this.#disconnect();
    for (const job of [...this.#heldJobs.values()]) {
      if (job.result === undefined && !job.onLeaseExpired(reason)) {
        this.#heldJobs.delete(job.offset);
      }
    }
  }

  /**
   * Sends a request. Errors are ignored, because the response stream reports
   * them too.
   */
  #send(message: MessageInitShape<typeof WorkRequestSchema>): void {
    const request = create(WorkRequestSchema, message);
    request.capacity = this.#sentCapacity = this.#capacity;
    try {
      this.#call?.requests.send(toBinary(WorkRequestSchema, request));
    } catch (error) {
      asProglogError(error);
    }
  }
}

function toJobId(
  { offset, attempt, epoch, appendTimeMs }: HeldJob,
): Pick<JobResult, "offset" | "attempt" | "epoch" | "appendTimeMs"> {
  return { offset: BigInt(offset), attempt, epoch, appendTimeMs };
}

/**
 * Converts a job's result to protobuf. The epoch is slow to encode, so it is
 * set only for aborted jobs, whose results may arrive after the job was
 * reassigned.
 */
function toWireResult(job: HeldJob): JobResult {
  const { offset, attempt, epoch, result, isAborted } = job;
  const message = create(JobResultSchema);
  message.offset = BigInt(offset);
  message.attempt = attempt;
  message.appendTimeMs = job.appendTimeMs;
  if (isAborted) message.epoch = epoch;
  return Object.assign(message, result);
}

/** Converts the error of a displaced call to a retryable one. */
function displacedError(cause: ProglogError): ProglogError {
  return new ProglogError("unavailable", cause.message, { cause });
}

function jobLostError(offset: number): ProglogError {
  const message = `Job ${offset} is no longer held by this worker`;
  return new ProglogError("fenced", message, {
    details: { kind: "job_lost", offset },
  });
}

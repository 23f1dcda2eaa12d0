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
  type QueueOptionsSchema,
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
import { Retry, type RetryEnvironment } from "./retry.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";

const PATH = methodPath(Queues.method.work);
/**
 * Maximum lease duration on agents older than 0.3.0, which do not report the
 * duration that they grant.
 */
const OLD_LEASE_MAX_MS = 300_000;
/**
 * Maximum number of results per request. Including their reasons, they fit in
 * the 64 KiB that every agent accepts.
 */
const RESULTS_PER_REQUEST = 64;
/** Duration of an outage after which a warning is emitted. */
const OUTAGE_WARNING_MS = 3_000;

/**
 * The dependencies of a worker.
 * @internal
 */
export interface WorkDependencies extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
}

/** The result of a job, as it is sent to the leader. */
export interface Result {
  readonly outcome: Outcome;
  readonly reason?: string;
  readonly retryAfterMs?: bigint;
}

/**
 * A job that the worker holds, from its arrival until its result is confirmed
 * or the job is lost.
 */
export interface HeldJob {
  readonly offset: number;
  readonly attempt: number;
  /** The fencing epoch of the job's queue; 0 for agents older than 0.3.0. */
  readonly epoch: bigint;
  /** The job's result; undefined while it is running. */
  readonly result: Result | undefined;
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

/** The settings and callbacks of a {@link WorkSession}. */
export interface WorkSessionOptions {
  readonly queue: MessageInitShape<typeof QueueOptionsSchema>;
  readonly worker: string;
  /** Maximum number of jobs to hold at a time. */
  readonly capacity: number;
  readonly leaseMs: number | undefined;
  /** Called for each job that arrives. Returns the object that tracks it. */
  readonly onJob: (job: WireJob) => HeldJob;
  readonly onWarning: (warning: ProglogError) => void;
}

/** A worker's connection to a queue, which spans any number of Work calls. */
export class WorkSession {
  readonly #deps: WorkDependencies;
  readonly #options: WorkSessionOptions;
  readonly #retry: Retry;
  readonly #held = new Map<number, HeldJob>();
  /** The jobs whose results have not been sent on the current call yet. */
  #unsent: HeldJob[] = [];
  #call: BidiCall | undefined;
  /** Whether the leader has accepted the current call. */
  #isJoined = false;
  #hasEverJoined = false;
  /**
   * The log's ID, which keeps a reconnect from joining a new log of the same
   * name.
   */
  #logId = 0;
  #capacity: number;
  #isClosing = false;
  #hasEnded = false;
  #leaseMs: number;
  /** The send times of the heartbeats that are awaiting a response. */
  #heartbeatsMs: number[] = [];
  #cancelHeartbeat: () => void = () => undefined;
  #cancelLease: () => void = () => undefined;
  /** The time at which the previous call failed. */
  #lastFailureMs = -Infinity;
  /**
   * The time at which to warn about the current outage; Infinity after the
   * warning.
   */
  #warnAtMs: number | undefined;

  constructor(deps: WorkDependencies, options: WorkSessionOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#retry = new Retry(deps, deps.timeoutMs);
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
        if (this.#isDone) return;
        await this.#pause(
          this.#isOwnCall(failure) ? displacedError(failure) : failure,
        );
        if (this.#isDone) return;
      }
    } catch (error) {
      for (const job of this.#held.values()) {
        this.#lose(job.offset, asProglogError(error));
      }
      throw error;
    } finally {
      this.#hasEnded = true;
      this.#cancelLease();
    }
  }

  /**
   * Sends the result of a job, unless the job has since been delivered to this
   * worker again.
   */
  report(job: HeldJob): void {
    const isReplaced = (this.#held.get(job.offset) ?? job) !== job;
    if (isReplaced || this.#hasEnded) {
      return job.onLost(jobLostError(job.offset));
    }
    this.#held.set(job.offset, job);
    // Batch all results of the current tick into one request.
    if (this.#unsent.push(job) === 1) queueMicrotask(() => this.#flush());
  }

  /** Tells the leader to send no further jobs. */
  stopTaking(): void {
    if (this.#capacity === 0) return;
    this.#capacity = 0;
    if (this.#isJoined) this.#heartbeat();
  }

  /** Ends the session as soon as it holds no jobs. */
  close(): void {
    this.#isClosing = true;
    this.#retry.interrupt();
    this.#endIfDone();
  }

  get #isDone(): boolean {
    return this.#isClosing && this.#held.size === 0;
  }

  #endIfDone(): void {
    if (!this.#isDone) return;
    this.#cancelHeartbeat();
    if (this.#isJoined) this.#call?.requests.end();
    else this.#disconnect();
  }

  #disconnect(): void {
    this.#isJoined = false;
    this.#call?.responses.return?.();
  }

  /** Runs one Work call, and returns the reason why it ended. */
  async #runCall(): Promise<ProglogError> {
    const responses = streamResponses({ ...this.#deps, retry: this.#retry }, {
      kind: "write",
      mayBeIdle: true,
      open: (client) => {
        const call = this.#call = client.bidi(PATH, {});
        this.#sendOpen();
        return call.responses;
      },
    });
    try {
      for await (const response of responses) this.#receive(response);
      return new ProglogError("unavailable", "The agent ended the call");
    } catch (error) {
      return this.#retry.errorToReport(asProglogError(error));
    } finally {
      this.#isJoined = false;
      this.#call = undefined;
      this.#cancelHeartbeat();
    }
  }

  /** Waits before the next call, and warns once if the outage persists. */
  async #pause(failure: ProglogError): Promise<void> {
    if (!this.#hasEverJoined || this.#isClosing) {
      return await this.#retry.pause(failure);
    }
    await this.#retry.pauseWithoutDeadline(failure);
    const nowMs = this.#deps.clock.monotonicMs();
    this.#warnAtMs ??= nowMs + OUTAGE_WARNING_MS;
    if (nowMs < this.#warnAtMs) return;
    this.#warnAtMs = Infinity;
    const message =
      `Cannot reach the queue, and will keep trying: ${failure.message}`;
    const details = { kind: "queue_outage" };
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
  #isOwnCall({ details }: ProglogError): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    if (details["worker"] === this.#options.worker) {
      return nowMs < this.#lastFailureMs + this.#leaseMs;
    }
    this.#lastFailureMs = nowMs;
    return false;
  }

  #sendOpen(): void {
    const { queue, worker, capacity, leaseMs = 0 } = this.#options;
    this.#heartbeatsMs = [this.#deps.clock.monotonicMs()];
    const holding = [...this.#held.values()].map((job) => ({
      ...toJobId(job),
      outcome: job.result?.outcome ?? Outcome.UNSPECIFIED,
    }));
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

  #receive(bytes: Uint8Array): void {
    const { jobs, settled, lost, ready, leaseMs, logId } = decodeResponse(
      WorkResponseSchema,
      bytes,
    );
    this.#retry.succeeded();
    this.#logId ||= logId;
    for (const offset of settled) this.#confirm(Number(offset));
    for (const offset of lost) {
      this.#lose(Number(offset), jobLostError(Number(offset)));
    }
    for (const job of jobs) {
      const offset = Number(job.offset);
      const earlier = this.#held.get(offset);
      // A success for an earlier delivery of this job is in flight, and will
      // also complete the new delivery.
      if (earlier?.result?.outcome === Outcome.DONE) continue;
      earlier?.onLost(jobLostError(offset));
      this.#held.set(offset, this.#options.onJob(job));
    }
    if (ready) {
      this.#handleJoined(leaseMs || Math.min(this.#leaseMs, OLD_LEASE_MAX_MS));
    }
    if (ready || jobs.length + settled.length + lost.length === 0) {
      this.#extendLease();
    }
    this.#endIfDone();
  }

  #handleJoined(leaseMs: number): void {
    this.#leaseMs = leaseMs;
    this.#isJoined = this.#hasEverJoined = true;
    if (this.#warnAtMs === Infinity) {
      const details = { kind: "queue_reconnected" };
      this.#options.onWarning(
        new ProglogError("unavailable", "Reconnected to the queue", {
          details,
        }),
      );
    }
    this.#warnAtMs = undefined;
    this.#unsent = [...this.#held.values()].filter(({ result }) => result);
    this.#flush();
    if (this.#capacity === 0) this.#heartbeat();
    else this.#scheduleHeartbeat();
  }

  #flush(): void {
    const unsent = this.#unsent.filter((job) =>
      this.#held.get(job.offset) === job
    );
    this.#unsent = [];
    if (!this.#isJoined) return;
    for (let at = 0; at < unsent.length; at += RESULTS_PER_REQUEST) {
      const jobs = unsent.slice(at, at + RESULTS_PER_REQUEST);
      this.#send({
        results: jobs.map(toWireResult),
      });
    }
  }

  #confirm(offset: number): void {
    const job = this.#held.get(offset);
    // Agents before 0.3.0 also report a running job as settled if it has failed
    // in the meantime.
    if (job?.result === undefined) {
      return this.#lose(offset, jobLostError(offset));
    }
    this.#held.delete(offset);
    job.onConfirmed();
    // After a job is released, agents older than 0.3.0 dispatch further jobs
    // only on a new call.
    const isStalled = job.epoch === 0n &&
      job.result.outcome === Outcome.RELEASED;
    if (isStalled && this.#capacity > 0) this.#disconnect();
  }

  #lose(offset: number, reason: ProglogError): void {
    const job = this.#held.get(offset);
    this.#held.delete(offset);
    job?.onLost(reason);
  }

  #heartbeat(): void {
    this.#heartbeatsMs.push(this.#deps.clock.monotonicMs());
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
      () => this.#heartbeat(),
    );
  }

  /**
   * Extends the lease, counting from when the acknowledged heartbeat was sent.
   */
  #extendLease(): void {
    const { scheduler, clock } = this.#deps;
    const sentMs = this.#heartbeatsMs.shift();
    if (sentMs === undefined) return;
    this.#cancelLease();
    const remainingMs = Math.max(
      0,
      sentMs + this.#leaseMs - clock.monotonicMs(),
    );
    this.#cancelLease = scheduler.after(remainingMs, () => this.#expire());
  }

  #expire(): void {
    const message =
      `The worker's lease of ${this.#leaseMs} ms has expired, so its jobs may be reassigned. The leader was unreachable, or a handler blocked the event loop`;
    const reason = new ProglogError("fenced", message, {
      details: { kind: "lease_expired" },
    });
    if (this.#held.size > 0) this.#options.onWarning(reason);
    // Reconnect: the next call establishes which jobs this worker still holds.
    this.#disconnect();
    for (const job of [...this.#held.values()]) {
      if (job.result === undefined && !job.onLeaseExpired(reason)) {
        this.#held.delete(job.offset);
      }
    }
  }

  /**
   * Sends a request. Errors are ignored, because the response stream reports
   * them too.
   */
  #send(message: MessageInitShape<typeof WorkRequestSchema>): void {
    const request = create(WorkRequestSchema, message);
    request.capacity = this.#capacity;
    try {
      this.#call?.requests.send(toBinary(WorkRequestSchema, request));
    } catch (error) {
      asProglogError(error);
    }
  }
}

function toJobId(
  { offset, attempt, epoch }: HeldJob,
): { offset: bigint; attempt: number; epoch: bigint } {
  return { offset: BigInt(offset), attempt, epoch };
}

/**
 * Converts a job's result to protobuf. The epoch is slow to encode, so it is
 * set only for results that may be late.
 */
function toWireResult(job: HeldJob): JobResult {
  const { offset, attempt, epoch, result, isAborted } = job;
  const message = create(JobResultSchema);
  message.offset = BigInt(offset);
  message.attempt = attempt;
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

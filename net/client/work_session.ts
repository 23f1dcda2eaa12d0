/**
 * A worker's side of Queues.Work: the jobs that it holds, its lease, and one call after
 * another to the leader.
 *
 * 1. The lease ends here no later than at the leader.
 * 2. A result is sent again until a leader has confirmed or rejected it.
 * 3. Each call begins by naming all held jobs, so that both sides agree on them.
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
import { answersOf, type ConnectionPool } from "./routing.ts";

const PATH = methodPath(Queues.method.work);
/** The longest lease of agents before 0.3.0, which do not say what they grant. */
const OLD_LEASE_MAX_MS = 300_000;
/** With their reasons, this many results fit the 64 KiB that every agent accepts. */
const RESULTS_PER_REQUEST = 64;
/** An outage is reported once it has lasted this long. */
const OUTAGE_WARNING_MS = 3_000;

/** @internal */
export interface WorkParts extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
}

/** The outcome of a job, as the request carries it. */
export interface Result {
  readonly outcome: Outcome;
  readonly reason?: string;
  readonly retryAfterMs?: bigint;
}

/** A job from its arrival until its result is confirmed or it is lost. */
export interface HeldJob {
  readonly offset: number;
  readonly attempt: number;
  /** Epoch of its queue; 0 from agents before 0.3.0. */
  readonly epoch: bigint;
  /** Undefined while it runs. */
  readonly result: Result | undefined;
  /** Whether its lease has ended, or it was aborted for another reason. */
  readonly isAborted: boolean;
  /** Called when its result is committed. */
  confirmed(): void;
  /** Called when it is no longer this worker's. */
  lost(reason: ProglogError): void;
  /** Called when the lease has ended. Returns whether to ask the leader for it again. */
  expired(reason: ProglogError): boolean;
}

export interface WorkSessionOptions {
  readonly queue: MessageInitShape<typeof QueueOptionsSchema>;
  readonly worker: string;
  readonly capacity: number;
  readonly leaseMs: number | undefined;
  /** Takes a job that has arrived. */
  readonly onJob: (job: WireJob) => HeldJob;
  readonly onWarning: (warning: ProglogError) => void;
}

export class WorkSession {
  readonly #parts: WorkParts;
  readonly #options: WorkSessionOptions;
  readonly #retry: Retry;
  readonly #held = new Map<number, HeldJob>();
  /** Jobs whose result is still to be sent on the current call. */
  #unsent: HeldJob[] = [];
  #call: BidiCall | undefined;
  /** Whether the leader has accepted the current call. */
  #isJoined = false;
  #hasEverJoined = false;
  /** The ID of the log, so that a reconnect cannot reach another log of its name. */
  #logId = 0;
  #capacity: number;
  #isClosing = false;
  #isOver = false;
  #leaseMs: number;
  /** When each heartbeat without a response was sent. */
  #heartbeatsMs: number[] = [];
  #cancelHeartbeat: () => void = () => undefined;
  #cancelLease: () => void = () => undefined;
  /** When the last call broke. */
  #brokenMs = -Infinity;
  /** When the current outage is to be reported; Infinity once it was. */
  #warnAtMs: number | undefined;

  constructor(parts: WorkParts, options: WorkSessionOptions) {
    this.#parts = parts;
    this.#options = options;
    this.#retry = new Retry(parts, parts.timeoutMs);
    this.#capacity = options.capacity;
    this.#leaseMs = Math.max(
      QUEUE_LEASE_MIN_MS,
      options.leaseMs || QUEUE_LEASE_DEFAULT_MS,
    );
  }

  /**
   * Resolves after `close`. Rejects if the first call or the last results do not succeed
   * within the client's timeout, and on an error that waiting cannot cure.
   */
  async run(): Promise<void> {
    try {
      for (;;) {
        const failure = await this.#serve();
        if (this.#isDone) return;
        await this.#pause(
          this.#isOwnCall(failure) ? displaced(failure) : failure,
        );
        if (this.#isDone) return;
      }
    } catch (error) {
      for (const job of this.#held.values()) {
        this.#lose(job.offset, asProglogError(error));
      }
      throw error;
    } finally {
      this.#isOver = true;
      this.#cancelLease();
    }
  }

  /** Sends the result of a job, unless that job has been handed to this worker again. */
  report(job: HeldJob): void {
    const isReplaced = (this.#held.get(job.offset) ?? job) !== job;
    if (isReplaced || this.#isOver) return job.lost(lostJob(job.offset));
    this.#held.set(job.offset, job);
    // All results of one turn share a request.
    if (this.#unsent.push(job) === 1) queueMicrotask(() => this.#flush());
  }

  /** Asks for no further jobs. */
  stopTaking(): void {
    if (this.#capacity === 0) return;
    this.#capacity = 0;
    if (this.#isJoined) this.#heartbeat();
  }

  /** Ends the session as soon as it holds no job. */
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

  /** Makes one call, and returns why it ended. */
  async #serve(): Promise<ProglogError> {
    const responses = answersOf({ ...this.#parts, retry: this.#retry }, {
      kind: "write",
      mayBeSilent: true,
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
      return this.#retry.reasonOf(asProglogError(error));
    } finally {
      this.#isJoined = false;
      this.#call = undefined;
      this.#cancelHeartbeat();
    }
  }

  async #pause(failure: ProglogError): Promise<void> {
    if (!this.#hasEverJoined || this.#isClosing) {
      return await this.#retry.pause(failure);
    }
    await this.#retry.pauseWithoutDeadline(failure);
    const nowMs = this.#parts.clock.monotonicMs();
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
   * Whether the leader replaced this call with one of the same name that is this
   * worker's too: soon after a call broke, an abandoned one may arrive late.
   */
  #isOwnCall({ details }: ProglogError): boolean {
    const nowMs = this.#parts.clock.monotonicMs();
    if (details["worker"] === this.#options.worker) {
      return nowMs < this.#brokenMs + this.#leaseMs;
    }
    this.#brokenMs = nowMs;
    return false;
  }

  #sendOpen(): void {
    const { queue, worker, capacity, leaseMs = 0 } = this.#options;
    this.#heartbeatsMs = [this.#parts.clock.monotonicMs()];
    const holding = [...this.#held.values()].map((job) => ({
      ...nameOf(job),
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
      this.#lose(Number(offset), lostJob(Number(offset)));
    }
    for (const job of jobs) {
      const offset = Number(job.offset);
      const earlier = this.#held.get(offset);
      // A late success is in flight, and settles this delivery too.
      if (earlier?.result?.outcome === Outcome.DONE) continue;
      earlier?.lost(lostJob(offset));
      this.#held.set(offset, this.#options.onJob(job));
    }
    if (ready) {
      this.#joined(leaseMs || Math.min(this.#leaseMs, OLD_LEASE_MAX_MS));
    }
    if (ready || jobs.length + settled.length + lost.length === 0) {
      this.#extendLease();
    }
    this.#endIfDone();
  }

  #joined(leaseMs: number): void {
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
        results: jobs.map(resultMessage),
      });
    }
  }

  #confirm(offset: number): void {
    const job = this.#held.get(offset);
    // Agents before 0.3.0 also call a running job settled if it has failed meanwhile.
    if (job?.result === undefined) return this.#lose(offset, lostJob(offset));
    this.#held.delete(offset);
    job.confirmed();
    // After a release, they hand out jobs only on a new call.
    const isStalled = job.epoch === 0n &&
      job.result.outcome === Outcome.RELEASED;
    if (isStalled && this.#capacity > 0) this.#disconnect();
  }

  #lose(offset: number, reason: ProglogError): void {
    const job = this.#held.get(offset);
    this.#held.delete(offset);
    job?.lost(reason);
  }

  #heartbeat(): void {
    this.#heartbeatsMs.push(this.#parts.clock.monotonicMs());
    this.#send({});
    this.#scheduleHeartbeat();
  }

  #scheduleHeartbeat(): void {
    this.#cancelHeartbeat();
    // Even under a long lease, an idle connection must be kept alive and checked.
    const delayMs = Math.min(this.#leaseMs, QUEUE_LEASE_DEFAULT_MS) / 3;
    this.#cancelHeartbeat = this.#parts.scheduler.after(
      delayMs,
      () => this.#heartbeat(),
    );
  }

  /** The lease counts from when the acknowledged heartbeat was sent. */
  #extendLease(): void {
    const { scheduler, clock } = this.#parts;
    const sentMs = this.#heartbeatsMs.shift();
    if (sentMs === undefined) return;
    this.#cancelLease();
    const leftMs = Math.max(0, sentMs + this.#leaseMs - clock.monotonicMs());
    this.#cancelLease = scheduler.after(leftMs, () => this.#expire());
  }

  #expire(): void {
    const message =
      `The worker's lease of ${this.#leaseMs} ms has ended, so other workers may get its jobs. The leader was out of reach, or a handler blocked the event loop`;
    const reason = new ProglogError("fenced", message, {
      details: { kind: "lease_expired" },
    });
    if (this.#held.size > 0) this.#options.onWarning(reason);
    // The next call settles who holds what.
    this.#disconnect();
    for (const job of [...this.#held.values()]) {
      if (job.result === undefined && !job.expired(reason)) {
        this.#held.delete(job.offset);
      }
    }
  }

  /** A call that is over reports that where its responses are read. */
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

function nameOf(
  { offset, attempt, epoch }: HeldJob,
): { offset: bigint; attempt: number; epoch: bigint } {
  return { offset: BigInt(offset), attempt, epoch };
}

/** Only a result that may be late needs the epoch, which is slow to encode. */
function resultMessage(job: HeldJob): JobResult {
  const { offset, attempt, epoch, result, isAborted } = job;
  const message = create(JobResultSchema);
  message.offset = BigInt(offset);
  message.attempt = attempt;
  if (isAborted) message.epoch = epoch;
  return Object.assign(message, result);
}

function displaced(cause: ProglogError): ProglogError {
  return new ProglogError("unavailable", cause.message, { cause });
}

function lostJob(offset: number): ProglogError {
  const message = `Job ${offset} is no longer this worker's`;
  return new ProglogError("fenced", message, {
    details: { kind: "job_lost", offset },
  });
}

/** A job as a program sees it, and its state at the worker. */
import {
  type Checks,
  milliseconds,
  optional,
  text,
} from "../../core/arguments.ts";
import { deferred } from "../../core/deferred.ts";
import type { ProglogError } from "../../core/errors.ts";
import { readOptions } from "../os/options.ts";
import {
  type Job as WireJob,
  JobResult_Outcome as Outcome,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import type { LogRecord } from "./records.ts";
import type { HeldJob, Result } from "./work_session.ts";

/** The agent keeps the first 255 bytes of a reason, which are never more characters. */
const REASON_LENGTH_MAX = 255;

/** When a failed job is retried, and why it failed. */
export interface RetryChoice {
  /** Delay of the next attempt; default: the queue's growing delay. */
  readonly afterMs?: number;
  /** Shown to operators, and put into the dead letter after the last attempt. */
  readonly reason?: string;
}

const RETRY_CHOICE = {
  afterMs: optional(milliseconds),
  reason: optional(text),
} satisfies Checks<RetryChoice>;

/**
 * A record that this worker processes. The first result counts. Each method resolves
 * when the result is committed, and throws `fenced` if the job was lost.
 */
export interface Job extends LogRecord {
  /** 1 for the first attempt. */
  readonly attempt: number;
  /** Whether a worker may have started this attempt already. */
  readonly redelivered: boolean;
  /** Aborted when the job has timed out, or when another worker may get it. */
  readonly signal: AbortSignal;
  /** Reports success. It counts even after `signal`, unless another worker has the job. */
  done(): Promise<void>;
  /** Reports a failure. The job is retried until it has failed too often. */
  retry(choice?: RetryChoice): Promise<void>;
  /** Reports that the job can never succeed. It becomes a dead letter. */
  dead(reason: string): Promise<void>;
  /** Returns the job to the queue without using an attempt. */
  release(): Promise<void>;
}

/** @internal */
export interface OpenJobOwner {
  /** Sends a result. */
  readonly report: (job: HeldJob) => void;
  /** Called once, when the job has a result or is lost; with the reason in that case. */
  readonly onEnd: (job: OpenJob, lost?: ProglogError) => void;
}

/** @internal The worker's state of one job. */
export class OpenJob implements HeldJob {
  readonly offset: number;
  readonly attempt: number;
  readonly epoch: bigint;
  /** The job for the program. */
  readonly view: Job;
  result: Result | undefined;
  /** Whether `Work.run` has a handler running for it. */
  hasHandler = false;
  cancelTimeout: () => void = () => undefined;
  readonly #owner: OpenJobOwner;
  readonly #settled = deferred<void>();
  /** Created when the program first reads `signal`. */
  #control: AbortController | undefined;
  #abortReason: ProglogError | undefined;
  /** "forgotten": its lease has ended, and only a success can still be reported. */
  #state: "held" | "forgotten" | "lost" = "held";

  constructor(job: WireJob, owner: OpenJobOwner) {
    this.offset = Number(job.offset);
    this.attempt = job.attempt;
    this.epoch = job.epoch;
    this.#owner = owner;
    this.#settled.promise.catch(() => undefined);
    this.view = viewOf(job, this);
  }

  get signal(): AbortSignal {
    this.#control ??= new AbortController();
    if (this.#abortReason !== undefined) this.#control.abort(this.#abortReason);
    return this.#control.signal;
  }

  get isAborted(): boolean {
    return this.#abortReason !== undefined;
  }

  /**
   * Whether the handler may have stopped early because of the signal. One that never
   * read the signal has run to its end, so its outcome is the job's own.
   */
  get mayBeInterrupted(): boolean {
    return this.isAborted && this.#control !== undefined;
  }

  abort(reason: ProglogError): void {
    this.#abortReason ??= reason;
    this.#control?.abort(reason);
  }

  /** Reports the first result, and returns its confirmation. */
  settle(result: Result): Promise<void> {
    if (this.result !== undefined || this.#state === "lost") {
      return this.#settled.promise;
    }
    if (
      this.#state === "forgotten" &&
      (result.outcome !== Outcome.DONE || this.epoch === 0n)
    ) {
      this.#state = "lost";
      this.#settled.reject(this.#abortReason);
      return this.#settled.promise;
    }
    this.result = result;
    this.#owner.onEnd(this);
    this.#owner.report(this);
    return this.#settled.promise;
  }

  /** Reports a failure, unless the signal may have caused it. */
  fail(result: Result & { readonly reason: string }): Promise<void> {
    if (this.mayBeInterrupted) {
      return this.settle({ outcome: Outcome.RELEASED });
    }
    return this.settle({
      ...result,
      reason: result.reason.slice(0, REASON_LENGTH_MAX),
    });
  }

  confirmed(): void {
    this.#settled.resolve();
  }

  lost(reason: ProglogError): void {
    this.#state = "lost";
    this.#settled.reject(reason);
    this.#owner.onEnd(this, reason);
    this.abort(reason);
  }

  expired(reason: ProglogError): boolean {
    // Without a handler, nothing tells when the program has given the job up.
    if (!this.hasHandler || this.epoch === 0n) {
      this.#state = "forgotten";
      this.#owner.onEnd(this);
    }
    this.abort(reason);
    return this.#state === "held" || this.result !== undefined;
  }
}

const OPEN_JOB = Symbol("job");

interface JobView {
  readonly [OPEN_JOB]: OpenJob;
}

/** The property `signal`. With one getter for all jobs, they share a hidden class. */
const SIGNAL = {
  enumerable: true,
  get(this: JobView): AbortSignal {
    return this[OPEN_JOB].signal;
  },
};

function viewOf(
  { record, redelivered, appendTimeMs }: WireJob,
  job: OpenJob,
): Job {
  const view: Omit<Job, "signal"> & JobView = {
    [OPEN_JOB]: job,
    value: record?.value ?? new Uint8Array(0),
    key: record?.key ?? new Uint8Array(0),
    headers: record?.headers ?? [],
    timestampMs: Number(record?.timestampMs ?? 0),
    type: record?.type ?? 0,
    offset: job.offset,
    appendTimeMs: Number(appendTimeMs),
    attempt: job.attempt,
    redelivered,
    done: () => job.settle({ outcome: Outcome.DONE }),
    retry: (choice = {}) => {
      const { afterMs, reason = "" } = readOptions(choice, RETRY_CHOICE, {
        call: "job.retry()",
      });
      return job.fail({
        outcome: Outcome.RETRY,
        reason,
        ...(afterMs !== undefined &&
          { retryAfterMs: BigInt(Math.ceil(afterMs)) }),
      });
    },
    dead: (reason) =>
      job.fail({ outcome: Outcome.DEAD, reason: text(reason, "reason") }),
    release: () => job.settle({ outcome: Outcome.RELEASED }),
  };
  return Object.defineProperty(view, "signal", SIGNAL) as typeof view & Job;
}

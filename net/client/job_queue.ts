/**
 * `JobQueue`, the API for jobs with IDs, JSON data and results. It is a thin layer over
 * `Queues`, transactions and `Work`.
 */
import { QUEUE_NAME_DEFAULT } from "../../core/text/vocabulary.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { JOB_RESULT_BYTES_MAX } from "../../core/limits.ts";
import { quoteName } from "../../core/names.ts";
import {
  abortSignal,
  callback,
  type CheckedOptions,
  invalidArgumentError,
  listOf,
  omittable,
  optional,
  readOptions,
} from "../../core/text/arguments.ts";
import { sleep } from "../../core/timing/time.ts";
import type { TransactNewJob } from "../rpc/types.ts";
import type { Job, JobDoneOptions } from "./job.ts";
import type {
  JobChanges,
  JobIdLookup,
  JobInfo,
  UnfinishedJobState,
} from "./jobs.ts";
import {
  ADD_CHECKS,
  type AddOptions,
  type AddResult,
  encodeJson,
  type JobId,
  jobId,
  type NewJob,
  randomToken,
  readJobId,
} from "./new_jobs.ts";
import { abandonOnAbort, retryDuringOutage } from "./outages.ts";
import {
  JOB_QUEUE_CHECKS,
  type JobQueueOptions,
  type QueuePauseResult,
  type Queues,
} from "./queues.ts";
import { decodeJson } from "./records.ts";
import type { Schedule, ScheduleChange, ScheduleInfo } from "./schedules.ts";
import type { TopicDependencies } from "./topic.ts";
import type { WorkTopic } from "./topic_work_session.ts";
import { encodeNewJob, NEW_JOB_CHECKS } from "./transact.ts";
import {
  type CloseOptions,
  Work,
  WORK_CHECKS,
  type WorkOptions,
} from "./work.ts";
import { checkArgumentCount } from "./arguments.ts";
import type { ChangedObject } from "./call_order.ts";

/** Maximum time for which one request waits for a job to finish. */
const WAIT_MAX_MS = 30_000;
/** The delays before `cancel` or `retry` repeats a request that has skipped its job. */
const SKIPPED_RETRY_DELAYS_MS = [20, 100, 500];

/** The state of a job, as `JobQueue.get` returns it. */
export interface JobStatus<Data = unknown, Result = unknown> {
  /** The ID of the job. */
  readonly id: string;
  /** The state. A dead job that an operator has discarded remains "dead". */
  readonly state: UnfinishedJobState | "done" | "canceled";
  /**
   * The number of attempts that have started, including a running one. A run that is
   * postponed, released or restarted by an operator is not an attempt.
   */
  readonly attempts: number;
  /** The message of the last failure, if there was one. */
  readonly error: string | undefined;
  /** The stack trace of the last failure, if a handler threw an `Error`. */
  readonly stack: string | undefined;
  /** The return value of the handler, once the job is done. It is text if it is not JSON. */
  readonly result: Result | undefined;
  /** The input of the job; undefined if its record was deleted or is not JSON. */
  readonly data: Data | undefined;
  /**
   * The due time of an open job that was delayed or has failed, in milliseconds since the
   * Unix epoch.
   */
  readonly dueMs?: number;
}

/** The job that the handler of `JobQueue.work` receives. */
export interface QueueJob<Data = unknown, Result = unknown> extends Job {
  /** The ID of the job, or "PARTITION:OFFSET" for a record that was produced without one. */
  readonly id: string;
  /** The topic of the job's queue. */
  readonly topic: string;
  /** The input of the job. */
  readonly data: Data;
  /** Like `Job.done`, but also stores `result` in place of the handler's return value. */
  done(options?: JobDoneOptions & { readonly result?: Result }): Promise<void>;
}

/** The options of `JobQueue.work`. */
export interface QueueWorkOptions<Data = unknown, Result = unknown>
  extends
    Pick<
      WorkOptions,
      | "concurrency"
      | "worker"
      | "leaseMs"
      | "jobTimeoutMs"
      | "signal"
      | "onWarning"
    > {
  /**
   * Further queues of the same client, in order of preference. The worker takes a job from
   * one of them only while the earlier queues have none that is ready. `concurrency`
   * limits the jobs of all queues together.
   */
  readonly fallbackQueues?: readonly JobQueue<Data, Result>[];
}

/** The options of `JobQueue.retry`. */
export interface QueueRetryOptions<Data = unknown> {
  /** The corrected input of the job. */
  readonly data?: Data;
}

/** A running worker of a `JobQueue`. The end of an `await using` block closes it. */
export interface QueueWorker extends AsyncDisposable {
  /**
   * Resolves when the worker has stopped. It rejects on the errors of `Work.run`, which
   * ends the process unless the rejection is handled.
   */
  readonly finished: Promise<void>;
  /**
   * Stops taking jobs, and waits until the running ones have stored their results. In an outage,
   * it gives those up with a warning after the client's `timeoutMs`.
   */
  close(options?: CloseOptions): Promise<void>;
}

/**
 * The jobs of a topic, each with an ID, JSON data and a JSON result. Create it with
 * `ProglogClient.queue`. The types are not checked at run time. Every method opens the
 * queue first.
 */
export class JobQueue<Data = unknown, Result = unknown> {
  readonly #deps: TopicDependencies;
  readonly #options: JobQueueOptions;
  readonly #queues: Queues;
  readonly #topic: string;
  readonly #queue: string;
  /** The running workers of the client. */
  readonly #workers: Set<QueueWorker>;
  #opened: Promise<void> | undefined;
  /** Whether `#opened` has resolved. */
  #isOpen = false;

  /**
   * Use `ProglogClient.queue` instead.
   * @internal
   */
  constructor(
    deps: TopicDependencies,
    options: JobQueueOptions,
    workers: Set<QueueWorker>,
  ) {
    const { queue = QUEUE_NAME_DEFAULT } = readOptions(
      options,
      JOB_QUEUE_CHECKS,
      { call: "queue()" },
    );
    this.#deps = deps;
    this.#options = { ...options };
    this.#queues = deps.client.queues;
    this.#topic = deps.topic;
    this.#queue = queue;
    this.#workers = workers;
  }

  /**
   * Creates the topic and the queue if they are missing, and applies the options. It does
   * so once, and again after a failure or after a call has found the queue deleted.
   */
  open(): Promise<void> {
    checkArgumentCount("queue.open()", arguments, []);
    return this.#opened ??= this.#queues.openThroughRestart({
      ...this.#options,
      topic: this.#topic,
    }).then(() => {
      this.#isOpen = true;
    }, (error) => {
      this.#forgetOpening();
      throw error;
    });
  }

  /**
   * Adds a job unless its ID is known, and resolves to the ID once the job is committed.
   * With an `id`, a failed call is safe to repeat. Concurrent calls of one client for one
   * topic share requests, and add their jobs in the order of the calls.
   *
   * @throws {ProglogError} `invalid_argument` if the job is delayed and the queue ignores
   *   delays, as that of a share group does by default.
   */
  async add(data: Data, options: AddOptions = {}): Promise<string> {
    checkArgumentCount("queue.add()", arguments, ["data", "options"]);
    const job = this.#encodeJob(data, options, "queue.add()");
    await this.#addJobs([job]);
    return job.id;
  }

  /**
   * Like `add`, but also reports whether this call has added the job, even if the client
   * had to send it again.
   */
  async tryAdd(data: Data, options: AddOptions = {}): Promise<AddResult> {
    checkArgumentCount("queue.tryAdd()", arguments, ["data", "options"]);
    const job = this.#encodeJob(data, options, "queue.tryAdd()");
    const [result] = await this.#tryAddJobs([job]);
    return result!;
  }

  /**
   * Adds any number of jobs in order, and returns their IDs. It is not atomic: beyond
   * 1,000 jobs or 512 KiB, the jobs of later calls may be stored between them.
   */
  async addBulk(jobs: readonly NewJob<Data>[]): Promise<string[]> {
    checkArgumentCount("queue.addBulk()", arguments, ["jobs"]);
    const encoded = this.#encodeJobs(jobs, "queue.addBulk()");
    await this.#addJobs(encoded);
    return encoded.map(({ id }) => id);
  }

  /** Like `addBulk`, but reports for each job whether it was added, as `tryAdd` does. */
  async tryAddBulk(jobs: readonly NewJob<Data>[]): Promise<AddResult[]> {
    checkArgumentCount("queue.tryAddBulk()", arguments, ["jobs"]);
    return await this.#tryAddJobs(this.#encodeJobs(jobs, "queue.tryAddBulk()"));
  }

  /**
   * Returns the state of a job, or undefined if its ID is unknown or has expired. It is
   * also undefined if the job's record was deleted and nothing shows how the job ended.
   * Such an ID stays in use for 24 hours after its add, unless `replace` takes it.
   */
  async get(id: JobId): Promise<JobStatus<Data, Result> | undefined> {
    checkArgumentCount("queue.get()", arguments, ["id"]);
    const checked = jobId(id, "id");
    return await this.#whenOpen(() => this.#lookUp(checked)).then(
      (job) => toStatus<Data, Result>(checked, job),
      (error) => {
        if (!isUnknownJob(error)) throw error;
        return undefined;
      },
    );
  }

  /**
   * Waits until a job is done, also through outages, and returns its result.
   *
   * @throws {ProglogError} `conflict` if the job is dead or canceled, as `details.state`
   *   reports, or `not_found` if it is unknown or its result has expired. After an
   *   abort, the reason of the signal.
   */
  async waitFor(
    id: JobId,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<Result> {
    checkArgumentCount("queue.waitFor()", arguments, ["id", "options"]);
    const checked = jobId(id, "id");
    const checks = { signal: optional(abortSignal) };
    const { signal = new AbortController().signal } = readOptions(
      options,
      checks,
      { call: "queue.waitFor()" },
    );
    const waitMs = Math.ceil(Math.min(this.#deps.timeoutMs / 2, WAIT_MAX_MS));
    const policy = { ...this.#deps, signal, onWait: () => undefined };
    let pollCount = 0;
    const lookUp = () =>
      this.#lookUp(checked, { waitMs, isResumed: pollCount++ > 0 });
    const poll = () => retryDuringOutage(lookUp, policy);
    for (;;) {
      signal.throwIfAborted();
      const info = await abandonOnAbort(this.#whenOpen(poll), signal);
      if (info === undefined) continue;
      const job = toStatus<Data, Result>(checked, info);
      if (job.state === "done") {
        // The time of a result outlives the result, for as long as the ID is known.
        const isExpired = info.finishedMs !== undefined && !info.result;
        if (isExpired) throw expiredResultError(checked);
        const reason = findUnstoredReason(info.result);
        if (reason !== undefined) throw unstoredResultError(checked, reason);
        return job.result as Result;
      }
      if (job.state !== "dead" && job.state !== "canceled") continue;
      const reason = job.error ? `: ${job.error}` : "";
      throw new ProglogError(
        "conflict",
        `Job ${quoteName(job.id)} is ${job.state}${reason}`,
        { details: { state: job.state } },
      );
    }
  }

  /**
   * Cancels a job that has not finished, and reports whether it did. If the job is
   * running, its signal is aborted and its result is discarded. A running job that it
   * has replaced is aborted too, even if the answer is false. Like `retry`, it is not
   * repeated if the leader fails during the call: the error's outcome is then "unknown".
   *
   * @throws {ProglogError} `conflict` if the job is open but cannot be canceled.
   */
  async cancel(id: JobId): Promise<boolean> {
    checkArgumentCount("queue.cancel()", arguments, ["id"]);
    const selection = { ...this.#select(id), drop: true };
    return await this.#change(toObject("job", id), () =>
      this.#changeJob(id, {
        action: "cancel",
        send: () => this.#queues.discardJobs(selection),
        appliesTo: ({ state }) => !["done", "dead", "resolved"].includes(state),
      }));
  }

  /**
   * Runs a dead job again with new attempts, and reports whether the job was dead.
   *
   * @throws {ProglogError} `conflict` if the job is dead but cannot run again, for example
   *   because its dead letter was discarded or deleted.
   */
  async retry(
    id: JobId,
    options: QueueRetryOptions<Data> = {},
  ): Promise<boolean> {
    checkArgumentCount("queue.retry()", arguments, ["id", "options"]);
    const checks = { data: omittable(encodeJson) };
    const { data: value } = readOptions(
      options,
      checks,
      { call: "queue.retry()" },
    );
    const selection = {
      ...this.#select(id),
      state: "dead",
      ...(value && { value }),
    } as const;
    return await this.#change(toObject("job", id), () =>
      this.#changeJob(id, {
        action: "retry",
        send: () => this.#queues.retryJobs(selection),
        appliesTo: (job) => toState(job) === "dead",
      }));
  }

  /**
   * Starts a worker on all partitions. The return value of `handler` is the job's result,
   * of up to 256 KiB of JSON. If it throws, the job is retried. A job is dead at once if
   * its data is not JSON, or if its result has a cycle or is too large. If the result has
   * a value that JSON cannot represent, such as a Response, the job is done without it.
   */
  work(
    handler: (
      job: QueueJob<Data, Result>,
    ) => Result | void | Promise<Result | void>,
    options: QueueWorkOptions<Data, Result> = {},
  ): QueueWorker {
    checkArgumentCount("queue.work()", arguments, ["handler", "options"]);
    callback()(handler, "handler");
    const { concurrency, worker, leaseMs, jobTimeoutMs, signal, onWarning } =
      WORK_CHECKS;
    const { fallbackQueues = [] } = readOptions(
      options,
      {
        concurrency,
        worker,
        leaseMs,
        jobTimeoutMs,
        signal,
        onWarning,
        fallbackQueues: optional(
          listOf((queue, name) => this.#readFallback(queue, name)),
        ),
      },
      { call: "queue.work()" },
    );
    const { fallbackQueues: _, ...workOptions } = { ...options };
    const work = new Work(
      this.#deps,
      { ...workOptions, queue: this.#queue, encodeResult },
      [this.#toWorkTopic(), ...fallbackQueues],
    );
    const running: QueueWorker = {
      close: (options) => work.close(options),
      [Symbol.asyncDispose]: () => work.close(),
      finished: work.run((job) => {
        const data = tryDecode(job.value);
        if (data === undefined && job.value.length > 0) {
          return job.dead("The data of the job is not valid JSON");
        }
        const id = readJobId(job) ?? `${job.partition}:${job.offset}`;
        // A copy would read `signal`, after which an aborted job counts as interrupted.
        const fields = { id, topic: job.topic!, data: data as Data };
        return handler(Object.assign(job, fields));
      }).finally(() => this.#workers.delete(running)),
    };
    this.#workers.add(running);
    return running;
  }

  /** Creates or replaces a schedule. Any number of processes may declare the same one. */
  async schedule(id: JobId, schedule: Schedule<Data>): Promise<ScheduleChange> {
    checkArgumentCount("queue.schedule()", arguments, ["id", "schedule"]);
    return await this.#change(
      toObject("schedule", id),
      () => this.#queues.putSchedule(this.#topic, id, schedule),
    );
  }

  /** Deletes a schedule, and reports whether it existed. Its jobs remain. */
  async unschedule(id: JobId): Promise<boolean> {
    checkArgumentCount("queue.unschedule()", arguments, ["id"]);
    return await this.#change(
      toObject("schedule", id),
      () => this.#queues.deleteSchedule(this.#topic, id),
    );
  }

  /** Adds one job of a schedule now, and returns the job's ID. See `Queues.runSchedule`. */
  async runSchedule(id: JobId): Promise<string> {
    checkArgumentCount("queue.runSchedule()", arguments, ["id"]);
    return await this.#change(
      toObject("schedule", id),
      () => this.#queues.runSchedule(this.#topic, id),
    );
  }

  /** Returns the schedules, ordered by ID. */
  async schedules(): Promise<ScheduleInfo[]> {
    checkArgumentCount("queue.schedules()", arguments, []);
    return await this.#whenOpen(() => this.#queues.schedules(this.#topic));
  }

  /** Stops the assignment of jobs to all workers. Running jobs finish. */
  async pause(): Promise<QueuePauseResult> {
    checkArgumentCount("queue.pause()", arguments, []);
    return await this.#change(
      { kind: "queue", id: this.#queue },
      () => this.#queues.pause({ topic: this.#topic, queue: this.#queue }),
    );
  }

  /** Ends a pause. */
  async resume(): Promise<QueuePauseResult> {
    checkArgumentCount("queue.resume()", arguments, []);
    return await this.#change(
      { kind: "queue", id: this.#queue },
      () => this.#queues.resume({ topic: this.#topic, queue: this.#queue }),
    );
  }

  #encodeJob(data: Data, options: AddOptions, call: string): TransactNewJob {
    return this.#toQueueJob({
      ...readOptions(options, ADD_CHECKS, { call }),
      data: encodeJson(data, "data"),
      value: undefined,
      headers: undefined,
    });
  }

  #encodeJobs(jobs: readonly NewJob<Data>[], call: string): TransactNewJob[] {
    return listOf((job, name) => {
      const context = { call, name, prefix: `${name}.` };
      return this.#toQueueJob(readOptions(job, NEW_JOB_CHECKS, context));
    })(jobs, "jobs");
  }

  /** Encodes a checked job. A delayed one names this queue, which must apply the delay. */
  #toQueueJob(checked: CheckedOptions<typeof NEW_JOB_CHECKS>): TransactNewJob {
    const job = encodeNewJob(checked, this.#deps.random);
    const token = job.replace ? randomToken(this.#deps.random) : undefined;
    const isDelayed = job.delayMs > 0 || job.dueMs !== undefined;
    return { ...job, token, queue: isDelayed ? this.#queue : undefined };
  }

  /** Adds jobs with tokens, so that a retry of the request reports them as added. */
  async #tryAddJobs(jobs: readonly TransactNewJob[]): Promise<AddResult[]> {
    const added = await this.#addJobs(
      jobs.map((job) => ({ ...job, token: randomToken(this.#deps.random) })),
    );
    return jobs.map(({ id }, index) => ({ id, added: added[index]! }));
  }

  /** Passes jobs to the batcher at once, so that the opening cannot reorder calls. */
  #addJobs(jobs: readonly TransactNewJob[]): Promise<boolean[]> {
    return this.#deps.callOrder.add(this.#topic, jobs, () => {
      const opened = this.open();
      const opening = this.#isOpen ? undefined : opened;
      return this.#detectDeletion(() =>
        this.#deps.jobBatcher.add(this.#topic, jobs, opening)
      );
    });
  }

  /** Like `#whenOpen`, after the client's earlier changes of the same object. */
  #change<T>(object: ChangedObject, call: () => Promise<T>): Promise<T> {
    return this.#deps.callOrder.change(
      this.#topic,
      object,
      () => this.#whenOpen(call),
    );
  }

  async #whenOpen<T>(call: () => Promise<T>): Promise<T> {
    await this.open();
    return await this.#detectDeletion(call);
  }

  /** Runs a call. If it finds the queue deleted, the next call opens the queue again. */
  async #detectDeletion<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      if (isProglogError(error, "not_found") && !isUnknownJob(error)) {
        this.#forgetOpening();
      }
      throw error;
    }
  }

  /**
   * Sends a change, and returns false only if it does not apply to the job. A leader also
   * skips a job that it cannot change, so a skipped job is looked up.
   */
  async #changeJob(id: JobId, { action, send, appliesTo }: {
    readonly action: "cancel" | "retry";
    readonly send: () => Promise<JobChanges>;
    readonly appliesTo: (job: JobInfo) => boolean;
  }): Promise<boolean> {
    const lookup = { log: this.#topic, queue: this.#queue, id };
    for (let attempt = 0;; attempt++) {
      const { skipped: [skipped] } = await send();
      if (skipped === undefined) return true;
      const job = await this.#queues.job(lookup).catch((error) => {
        if (!isUnknownJob(error)) throw error;
      });
      if (!job || !appliesTo(job)) return false;
      const delayMs = SKIPPED_RETRY_DELAYS_MS[attempt];
      if (delayMs === undefined) {
        throw new ProglogError(
          "conflict",
          `Cannot ${action} job ${quoteName(`${id}`)}: ${skipped.reason}`,
          { details: { state: job.state }, outcome: "not_done" },
        );
      }
      await sleep(this.#deps.scheduler, delayMs);
    }
  }

  #toWorkTopic(): WorkTopic {
    const { topics, queues } = this.#deps.client;
    const open = () => this.open();
    return { name: this.#topic, queue: this.#queue, topics, queues, open };
  }

  /** Validates an element of `fallbackQueues`, and returns its topic. */
  #readFallback(queue: unknown, name: string): WorkTopic {
    const isQueue = queue instanceof JobQueue;
    if (isQueue && queue.#queues === this.#queues) return queue.#toWorkTopic();
    throw invalidArgumentError(name, {
      actual: isQueue
        ? "a queue of another client"
        : `a value of type ${typeof queue}`,
      expected: "a queue that client.queue() of the same client has returned",
    });
  }

  #forgetOpening(): void {
    this.#opened = undefined;
    this.#isOpen = false;
  }

  #select(id: JobId): { log: string; queue: string; ids: string[] } {
    return { log: this.#topic, queue: this.#queue, ids: [jobId(id, "id")] };
  }

  #lookUp(
    id: string,
    wait: Pick<JobIdLookup, "waitMs" | "isResumed"> = {},
  ): Promise<JobInfo> {
    const lookup = { log: this.#topic, queue: this.#queue, id, ...wait };
    return this.#queues.job(lookup);
  }
}

function toStatus<Data, Result>(
  id: string,
  job: JobInfo,
): JobStatus<Data, Result> {
  const state = toState(job);
  return {
    id,
    state,
    attempts: job.attempts + (state === "running" || state === "done" ? 1 : 0),
    error: job.reason,
    stack: job.stack,
    result: decodeResult(job.result) as Result | undefined,
    data: tryDecode(job.record?.value) as Data | undefined,
    ...(job.dueMs !== undefined && { dueMs: job.dueMs }),
  };
}

function expiredResultError(id: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Job ${
      quoteName(id)
    } is done, but its result has expired: raise the queue's resultTtlMs to keep results longer`,
    { details: { kind: "expired_result", state: "done" } },
  );
}

function unstoredResultError(id: string, reason: string): ProglogError {
  return new ProglogError(
    "not_found",
    `Job ${quoteName(id)} is done, but its result was not stored: ${reason}`,
    { details: { kind: "lossy_json", state: "done" } },
  );
}

function isUnknownJob(error: unknown): boolean {
  return isProglogError(error) && error.details["kind"] === "unknown_job";
}

function toState({ state, isCanceled }: JobInfo): JobStatus["state"] {
  if (isCanceled) return "canceled";
  return state === "resolved" ? "dead" : state;
}

/** Parses JSON. Returns undefined for anything else, which other clients may store. */
function tryDecode(value: Uint8Array | undefined): unknown {
  try {
    return value?.length ? decodeJson({ value }) : undefined;
  } catch {
    return undefined;
  }
}

/** Parses a result. One that is not JSON, such as the output of a command, is returned as text. */
function decodeResult(bytes: Uint8Array | undefined): unknown {
  if (findUnstoredReason(bytes) !== undefined) return undefined;
  const result = tryDecode(bytes);
  return result === undefined && bytes?.length
    ? new TextDecoder().decode(bytes)
    : result;
}

/** The start of the text that replaces a result which JSON cannot represent. It is permanent. */
const UNSTORED_PREFIX = "proglog: result not stored: ";

/** Returns why a worker has not stored its result, if `bytes` says so. */
function findUnstoredReason(bytes: Uint8Array | undefined): string | undefined {
  if (bytes?.[0] !== UNSTORED_PREFIX.charCodeAt(0)) return undefined;
  const text = new TextDecoder().decode(bytes);
  return text.startsWith(UNSTORED_PREFIX)
    ? text.slice(UNSTORED_PREFIX.length)
    : undefined;
}

/** Encodes the return value of a handler. Throws `invalid_argument` or `too_large`. */
function encodeResult(value: unknown): Uint8Array {
  let result: Uint8Array;
  try {
    result = encodeJson(value, "result");
  } catch (error) {
    const isLossy = isProglogError(error) &&
      error.details["kind"] === "lossy_json";
    if (!isLossy) throw error;
    // The work is done, as by `job => fetch(url)`. A failure would invite a second run.
    result = new TextEncoder().encode(UNSTORED_PREFIX + error.message);
  }
  if (result.length <= JOB_RESULT_BYTES_MAX) return result;
  throw new ProglogError(
    "too_large",
    `Cannot store a result of ${result.length} bytes: the limit is ${JOB_RESULT_BYTES_MAX}`,
  );
}

/** Returns the job or the schedule that an ID names. Throws `invalid_argument`. */
function toObject(kind: "job" | "schedule", id: JobId): ChangedObject {
  return { kind, id: jobId(id, "id") };
}

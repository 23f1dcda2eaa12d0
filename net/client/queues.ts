/**
 * The client API for administering work queues. A job is open until it succeeds
 * or fails permanently. A permanently failed job is called dead, and is copied
 * as a dead letter to a separate log.
 */
import {
  type CheckedOptions,
  type Checks,
  flag,
  invalidArgumentError,
  listOf,
  nonEmptyText,
  optional,
  readOptions,
  text,
  uint32,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import type { QueueStats } from "../../core/cluster/queues/queue_stats.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  JobResult_Outcome as Outcome,
  type PutQueueRequestSchema,
  type Queue,
  Queues as QueueService,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import type { MessageInitShape } from "../rpc/protobuf.ts";
import type { LeaderCall } from "./unary.ts";
import {
  type ByIds,
  type ChangedJob,
  decodeJobInfo,
  encodeJobState,
  JOB_DISCARD_CHECKS,
  JOB_FILTER_CHECKS,
  JOB_INFO,
  JOB_LOOKUP_CHECKS,
  JOB_RETRY_CHECKS,
  type JOB_SELECTION_CHECKS,
  type JobChanges,
  type JobDiscard,
  type JobFilter,
  type JobIdLookup,
  type JobInfo,
  type JobLookup,
  type JobRetry,
  type RequeuedLetters,
  type SkippedJob,
  withChangedJobs,
} from "./jobs.ts";
import { type JobId, jobId } from "./new_jobs.ts";
import {
  decodeScheduleInfo,
  encodeSchedule,
  type Schedule,
  type ScheduleChange,
  type ScheduleInfo,
} from "./schedules.ts";
import { QUEUE_NAME_DEFAULT } from "../../core/text/vocabulary.ts";
import { toAge } from "../../core/timing/age.ts";
import {
  type CheckedSelector,
  LOG_FILTER_CHECKS,
  type LogSelector,
  resolveLog,
  SELECTOR_CHECKS,
} from "./selectors.ts";
import { checkArgumentCount } from "./arguments.ts";
import {
  type ChangeMode,
  EMPTY_SCOPE,
  mergeJobScopes,
  subtractJobs,
  toConfirmable,
  toModeFields,
} from "./plan_scope.ts";

/**
 * The limits of a queue across all workers and partitions. An omitted limit keeps its
 * current value, and 0 restores the default.
 */
export interface QueueLimits {
  /** Maximum number of attempts that start in `rateWindowMs`. By default there is none. */
  readonly rateMax?: number | undefined;
  /** The period of `rateMax` in milliseconds. Defaults to 1,000. */
  readonly rateWindowMs?: number | undefined;
  /** Maximum number of running jobs. By default there is none. */
  readonly runningMax?: number | undefined;
  /** Milliseconds for which a result is kept, up to 30 days. Defaults to 24 hours. */
  readonly resultTtlMs?: number | undefined;
}

/** The options of `ProglogClient.queue`. Omitted settings keep their current value. */
export interface JobQueueOptions
  extends Omit<QueueSettings, "log" | "topic" | "queue">, QueueLimits {
  /** The name of the queue. Defaults to "workers". */
  readonly queue?: string;
}

/** The settings and statistics of a work queue, as reported by the leader. */
export interface QueueInfo extends QueueStats {
  /** The name of the log. */
  readonly log: string;
  /** The name of the queue, which is also the name of its cursor. */
  readonly queue: string;
  /** The number of failed attempts after which a job becomes a dead letter. */
  readonly attemptsMax: number;
  /**
   * Delay in milliseconds before the second attempt. It doubles with each
   * further attempt, up to an hour.
   */
  readonly retryMs: number;
  /** Whether jobs with the same record key run one at a time, in order. */
  readonly byKey: boolean;
  /** Whether the queue is paused. See {@link Queues.pause}. */
  readonly isPaused: boolean;
  /** Whether it runs delayed jobs at once, as the queue of a share group does by default. */
  readonly ignoresDelays?: true;
  /** The number of dead letters that were neither retried nor discarded. */
  readonly deadLetters: number;
  /** The name of the dead-letter log; undefined until that log exists. */
  readonly deadLog: string | undefined;
  /**
   * How many milliseconds the oldest open job has been retained beyond the
   * log's age limit; 0 if it is within the limit.
   */
  readonly retentionHeldMs: number;
  /** The limits, if any differs from the default. */
  readonly limits?: QueueLimits;
  /** Whether a limit holds back a job that is due. */
  readonly isThrottled?: true;
}

/** Identifies an open job of a queue. */
export interface JobName extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /** The offset of the job's record. */
  readonly offset: WholeNumber;
}

/**
 * The options of {@link Queues.put}. Omitted settings keep their current value.
 */
export interface QueueSettings extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /**
   * The number of failed attempts after which a job becomes a dead letter.
   * Defaults to 5 for a new queue.
   */
  readonly attemptsMax?: WholeNumber;
  /**
   * Delay in milliseconds before the second attempt. It doubles with each
   * further attempt, up to an hour. Defaults to 1,000 for a new queue.
   */
  readonly retryMs?: WholeNumber;
  /**
   * Whether jobs with the same record key run one at a time, in order. Defaults
   * to false for a new queue.
   */
  readonly byKey?: boolean;
}

/** The queue of a log, or the queues with one name in all partitions of a topic. */
export interface QueueTarget extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
}

/** The result of {@link Queues.pause} and {@link Queues.resume}. */
export interface QueuePauseResult {
  /** The number of selected queues. A topic has one per partition. */
  readonly queues: number;
  /** The number of selected queues that were not in the requested state yet. */
  readonly changed: number;
  /** The number of their jobs that workers hold. */
  readonly running: number;
  /**
   * Set if a worker has not reconnected since an election, and may still be running jobs.
   * `running` is then a lower bound.
   */
  readonly hasAbsentWorkers?: true;
}

const TARGET_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
} satisfies Checks<QueueTarget>;

const SETTINGS_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
  attemptsMax: optional(uint32),
  retryMs: optional(uint32),
  byKey: optional(flag),
} satisfies Checks<QueueSettings>;

/** Validators for the fields of {@link JobQueueOptions}. */
export const JOB_QUEUE_CHECKS = {
  queue: optional(nonEmptyText),
  attemptsMax: optional(uint32),
  retryMs: optional(uint32),
  byKey: optional(flag),
  rateMax: optional(uint32),
  rateWindowMs: optional(uint32),
  runningMax: optional(uint32),
  resultTtlMs: optional(wholeNumber),
} satisfies Checks<JobQueueOptions>;

/** Maximum number of jobs that one request lists or changes. */
const JOBS_PER_REQUEST = 500;

const JOB_NAME_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
  offset: wholeNumber,
} satisfies Checks<JobName>;

/**
 * Inspects and administers the work queues of a cluster. Available as
 * `ProglogClient.queues`.
 */
export class Queues {
  readonly #callLeader: LeaderCall;
  readonly #callLeaderOnce: LeaderCall;
  readonly #callThroughRestart: LeaderCall;

  /**
   * Use `ProglogClient.queues` instead. `callLeaderOnce` makes the calls that
   * must not be retried if their outcome is unknown.
   * @internal
   */
  constructor(
    callLeader: LeaderCall,
    callLeaderOnce: LeaderCall = callLeader,
    callThroughRestart: LeaderCall = callLeader,
  ) {
    this.#callThroughRestart = callThroughRestart;
    this.#callLeader = callLeader;
    this.#callLeaderOnce = callLeaderOnce;
  }

  /**
   * Yields the queues of `options.log`, or by default of all logs that the
   * caller may consume, ordered by log and queue name.
   */
  async *list(
    options: LogSelector = {},
  ): AsyncGenerator<QueueInfo, void, undefined> {
    checkArgumentCount("queues.list()", arguments, ["options"]);
    const filter = readOptions(options, LOG_FILTER_CHECKS, {
      call: "queues.list()",
    });
    const log = await this.#resolveLog(filter, "queues.list()");
    const { method } = QueueService;
    for (let page = "";;) {
      const request = { ...(log !== "" && { log }), page, limit: 1_000 };
      const response = await this.#callLeader(method.listQueues, request);
      yield* response.queues.map(toQueueInfo);
      page = response.nextPage;
      if (page === "") return;
    }
  }

  /**
   * Creates a queue, or changes the settings of an existing one. A queue
   * protects its open jobs from retention by age.
   *
   * @throws {ProglogError} `not_found` if the log does not exist.
   */
  async put(options: QueueSettings): Promise<void> {
    checkArgumentCount("queues.put()", arguments, ["options"]);
    const { queue, attemptsMax, retryMs, byKey, ...selector } = readOptions(
      options,
      SETTINGS_CHECKS,
      { call: "queues.put()" },
    );
    const log = await resolveLog(this.#callLeader, selector, {
      call: "queues.put()",
      topicCall: "queues.open()",
    });
    await this.import({
      options: {
        log,
        queue,
        ...omitUndefined({ attemptsMax, retryMs, byKey }),
      },
    });
  }

  /**
   * Creates a topic and its queue in every partition if they are missing, and applies
   * the given settings and limits.
   */
  async open(
    options: JobQueueOptions & { readonly topic: string },
  ): Promise<{ readonly partitions: number }> {
    checkArgumentCount("queues.open()", arguments, ["options"]);
    return await this.#open(options, this.#callLeader);
  }

  /**
   * Like `open`, but it waits while every agent refuses connections, as an `add` does.
   * @internal
   */
  openThroughRestart(
    options: JobQueueOptions & { readonly topic: string },
  ): Promise<{ readonly partitions: number }> {
    return this.#open(options, this.#callThroughRestart);
  }

  async #open(
    options: JobQueueOptions & { readonly topic: string },
    callLeader: LeaderCall,
  ): Promise<{ readonly partitions: number }> {
    const checks = { topic: nonEmptyText, ...JOB_QUEUE_CHECKS };
    const {
      topic,
      queue = QUEUE_NAME_DEFAULT,
      attemptsMax,
      retryMs,
      byKey,
      ...rest
    } = readOptions(options, checks, { call: "queues.open()" });
    const resultTtlMs = rest.resultTtlMs === undefined
      ? undefined
      : BigInt(rest.resultTtlMs);
    const limits = omitUndefined({ ...rest, resultTtlMs });
    const { partitions } = await callLeader(
      QueueService.method.putQueue,
      {
        options: {
          log: topic,
          queue,
          ...omitUndefined({ attemptsMax, retryMs, byKey }),
        },
        isTopic: true,
        ...(Object.keys(limits).length > 0 && { limits }),
      },
    );
    return { partitions };
  }

  /** Creates or replaces a schedule of a topic. Declaring it again changes nothing. */
  async putSchedule(
    topic: string,
    id: JobId,
    schedule: Schedule,
  ): Promise<ScheduleChange> {
    checkArgumentCount("queues.putSchedule()", arguments, [
      "topic",
      "id",
      "schedule",
    ]);
    const { changed, nextMs } = await this.#callLeader(
      QueueService.method.putSchedule,
      {
        topic: nonEmptyText(topic, "topic"),
        id: jobId(id, "id"),
        schedule: encodeSchedule(schedule),
      },
    );
    return { changed, nextMs: Number(nextMs) || undefined };
  }

  /** Deletes a schedule, and reports whether it existed. Its jobs remain. */
  async deleteSchedule(topic: string, id: JobId): Promise<boolean> {
    checkArgumentCount("queues.deleteSchedule()", arguments, ["topic", "id"]);
    const { changed } = await this.#callLeader(
      QueueService.method.putSchedule,
      {
        topic: nonEmptyText(topic, "topic"),
        id: jobId(id, "id"),
        delete: true,
      },
    );
    return changed;
  }

  /**
   * Adds one job of a schedule now, and returns the job's ID. No occurrence moves. The
   * call is not repeated if its outcome is unknown.
   *
   * @throws {ProglogError} `not_found` if the schedule does not exist, or `conflict` if
   *   it allows no overlap and its last job has not finished.
   */
  async runSchedule(topic: string, id: JobId): Promise<string> {
    checkArgumentCount("queues.runSchedule()", arguments, ["topic", "id"]);
    const response = await this.#callLeaderOnce(
      QueueService.method.runSchedule,
      { topic: nonEmptyText(topic, "topic"), id: jobId(id, "id") },
    );
    return response.jobId;
  }

  /** Returns the schedules of a topic, ordered by ID. */
  async schedules(topic: string): Promise<ScheduleInfo[]> {
    checkArgumentCount("queues.schedules()", arguments, ["topic"]);
    const { schedules } = await this.#callLeader(
      QueueService.method.listSchedules,
      { topic: nonEmptyText(topic, "topic") },
    );
    return schedules.map(decodeScheduleInfo);
  }

  /**
   * Stops the assignment of jobs until {@link resume} is called. Running jobs
   * finish, workers stay connected, and no attempt is used.
   *
   * @throws {ProglogError} `not_found` if the queue does not exist.
   */
  async pause(target: QueueTarget): Promise<QueuePauseResult> {
    checkArgumentCount("queues.pause()", arguments, ["target"]);
    return await this.#pauseOrResume("pause", target);
  }

  /**
   * Ends a pause. Idle workers receive jobs immediately.
   *
   * @throws {ProglogError} `not_found` if the queue does not exist.
   */
  async resume(target: QueueTarget): Promise<QueuePauseResult> {
    checkArgumentCount("queues.resume()", arguments, ["target"]);
    return await this.#pauseOrResume("resume", target);
  }

  /**
   * Sends a raw PutQueue request, which can include progress from a backup.
   * @internal
   */
  async import(
    request: MessageInitShape<typeof PutQueueRequestSchema>,
  ): Promise<void> {
    await this.#callLeader(QueueService.method.putQueue, request);
  }

  /**
   * Makes an open job due immediately.
   *
   * @throws {ProglogError} `conflict` if the job is finished or a worker holds
   *   it.
   */
  async retry(job: JobName): Promise<void> {
    checkArgumentCount("queues.retry()", arguments, ["job"]);
    await this.#settleJob(job, { outcome: Outcome.RELEASED });
  }

  /**
   * Turns an open job into a dead letter with the given reason.
   *
   * @throws {ProglogError} `conflict` if the job is finished or a worker holds
   *   it.
   */
  async discard(job: JobName, reason: string): Promise<void> {
    checkArgumentCount("queues.discard()", arguments, ["job", "reason"]);
    const result = { outcome: Outcome.DEAD, reason: text(reason, "reason") };
    await this.#settleJob(job, result);
  }

  /**
   * Yields the open jobs of a queue, or the jobs in `filter.state`. They are not
   * ordered by offset.
   */
  async *jobs(filter: JobFilter): AsyncGenerator<JobInfo, void, undefined> {
    checkArgumentCount("queues.jobs()", arguments, ["filter"]);
    const { queue, state, ...selector } = readOptions(
      filter,
      JOB_FILTER_CHECKS,
      { call: "queues.jobs()" },
    );
    const log = await this.#resolveLog(selector, "queues.jobs()");
    const request = { log, queue, state: encodeJobState(state) };
    let page = "";
    do {
      const { jobs, nextPage } = await this.#callLeader(
        QueueService.method.listJobs,
        {
          ...request,
          page,
          limit: JOBS_PER_REQUEST,
        },
      );
      yield* jobs.map(decodeJobInfo);
      page = nextPage;
    } while (page !== "");
  }

  /**
   * Returns one job with its complete record.
   *
   * @throws {ProglogError} `not_found` if the queue or the job does not exist.
   */
  async job(lookup: JobLookup | JobIdLookup): Promise<JobInfo> {
    checkArgumentCount("queues.job()", arguments, ["lookup"]);
    const { log: name, topic, offset, ...fields } = readOptions(
      lookup,
      JOB_LOOKUP_CHECKS,
      { call: "queues.job()" },
    );
    const { id } = fields;
    if (id === undefined) wholeNumber(offset, "offset");
    else if (offset !== undefined) throw offsetAndIdError("offset");
    const log = id === undefined
      ? await this.#resolveLog(
        { log: name, topic },
        "queues.job() with an offset",
      )
      : topic ?? name ?? "";
    const job = await this.#callLeader(QueueService.method.getJob, {
      log,
      offset: BigInt(offset ?? 0),
      ...omitUndefined(fields),
    });
    return decodeJobInfo(job);
  }

  /**
   * Makes open jobs due immediately, and runs dead jobs again with new attempts.
   * A running job is taken away from its worker. Large selections are sent in
   * several requests, so the change is not atomic.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   */
  async retryJobs(
    selection: JobRetry | ByIds<JobRetry>,
    mode?: ChangeMode,
  ): Promise<JobChanges> {
    checkArgumentCount("queues.retryJobs()", arguments, ["selection", "mode"]);
    const checked = readOptions(selection, JOB_RETRY_CHECKS, {
      call: "queues.retryJobs()",
    });
    const { retryJobs } = QueueService.method;
    return await this.#changeJobs(retryJobs, checked, mode);
  }

  /**
   * Turns open jobs into dead letters. With `state: "dead"` or `isLetter`, it
   * resolves dead jobs instead, so that they cannot be retried. Large selections are sent in several requests, so the change
   * is not atomic.
   *
   * @param mode Pass "dry_run" to preview the change, and then its result to apply it.
   */
  async discardJobs(
    selection: JobDiscard | ByIds<JobDiscard>,
    mode?: ChangeMode,
  ): Promise<JobChanges> {
    checkArgumentCount("queues.discardJobs()", arguments, [
      "selection",
      "mode",
    ]);
    const checked = readOptions(selection, JOB_DISCARD_CHECKS, {
      call: "queues.discardJobs()",
    });
    return await this.#changeJobs(
      QueueService.method.discardJobs,
      checked,
      mode,
    );
  }

  /**
   * Appends the jobs of all dead letters that were neither retried nor
   * discarded to their original logs. Dead letters written during the call are
   * not included.
   *
   * @param log The name of a dead-letter log, or of the log that it belongs to.
   */
  async requeue(log: string): Promise<RequeuedLetters> {
    checkArgumentCount("queues.requeue()", arguments, ["log"]);
    const requeued = new Map<string, number>();
    let skipped = 0;
    let page = "";
    do {
      const response = await this.#callLeaderOnce(
        QueueService.method.requeueLetters,
        {
          log: nonEmptyText(log, "log"),
          page,
        },
      ).catch((error) => {
        const count = [...requeued.values()].reduce((a, b) => a + b, 0);
        throw withChangedJobs(error, count);
      });
      for (const [name, count] of Object.entries(response.requeued)) {
        requeued.set(name, (requeued.get(name) ?? 0) + count);
      }
      skipped += response.skipped;
      page = response.nextPage;
    } while (page !== "");
    return { requeued: Object.fromEntries(requeued), skipped };
  }

  #resolveLog(selector: CheckedSelector, call: string): Promise<string> {
    return resolveLog(this.#callLeader, selector, { call });
  }

  async #pauseOrResume(
    action: "pause" | "resume",
    target: QueueTarget,
  ): Promise<QueuePauseResult> {
    const { log = "", topic = "", queue } = readOptions(target, TARGET_CHECKS, {
      call: `queues.${action}()`,
    });
    const { queues, changed, running, hasAbsentWorkers } = await this
      .#callLeader(
        QueueService.method[`${action}Queue`],
        { log, topic, queue },
      );
    return {
      queues,
      changed,
      running,
      ...(hasAbsentWorkers && { hasAbsentWorkers }),
    };
  }

  async #changeJobs(
    method: typeof QueueService.method.retryJobs,
    selection:
      & CheckedOptions<typeof JOB_SELECTION_CHECKS>
      & Partial<CheckedOptions<typeof JOB_RETRY_CHECKS>>
      & Partial<CheckedOptions<typeof JOB_DISCARD_CHECKS>>,
    mode: ChangeMode | undefined,
  ): Promise<JobChanges> {
    const { queue, isLetter = false } = selection;
    const log = selection.ids === undefined
      ? await this.#resolveLog(selection, "a selection by offsets")
      : selection.topic ?? selection.log ?? "";
    const { reason = "", drop = false, value } = selection;
    let modeFields = toModeFields(mode);
    const { dryRun } = modeFields;
    const state = encodeJobState(selection.state);
    const request = { log, queue, isLetter, state, reason, drop };
    const offsets = [...new Set(selection.offsets)].map(BigInt);
    const ids = [...new Set(selection.ids)];
    if (!selection.ids) listOf(wholeNumber)(selection.offsets, "offsets");
    else if (selection.offsets) throw offsetAndIdError("offsets");
    if (value !== undefined && offsets.length + ids.length !== 1) {
      throw invalidArgumentError("selection", {
        actual: `${offsets.length + ids.length} jobs`,
        expected: "one job, because it has a value",
      });
    }
    const changed: ChangedJob[] = [];
    const skipped: SkippedJob[] = [];
    let otherQueues: readonly string[] = [];
    const scopes = dryRun && offsets.length + ids.length === 0
      ? [EMPTY_SCOPE]
      : [];
    for (
      let start = 0;
      start < offsets.length + ids.length;
      start += JOBS_PER_REQUEST
    ) {
      const response = await (dryRun ? this.#callLeader : this.#callLeaderOnce)(
        method,
        {
          ...request,
          ...modeFields,
          ...(value && { value }),
          offsets: offsets.slice(start, start + JOBS_PER_REQUEST),
          ids: ids.slice(start, start + JOBS_PER_REQUEST),
        },
      ).catch((error) => {
        throw withChangedJobs(error, dryRun ? 0 : changed.length);
      });
      for (const job of response.changed) {
        const { offset, state, worker, letter, id, log, isForeign } =
          decodeJobInfo(job);
        changed.push({
          offset,
          state,
          worker,
          letter,
          ...omitUndefined({ id, log, isForeign }),
          ...(job.isAppended && { isAppended: true }),
        });
      }
      for (const { offset, reason, id } of response.skipped) {
        skipped.push({ offset: Number(offset), reason, ...(id && { id }) });
      }
      otherQueues = response.otherQueues;
      const { scope } = toConfirmable(response.scope);
      if (dryRun && scope !== undefined) scopes.push(scope);
      modeFields = subtractJobs(modeFields, response.scope);
    }
    return { changed, skipped, otherQueues, ...mergeJobScopes(scopes) };
  }

  async #settleJob(
    job: JobName,
    result: { readonly outcome: Outcome; readonly reason?: string },
  ): Promise<void> {
    const isDiscard = result.outcome === Outcome.DEAD;
    const call = isDiscard ? "queues.discard()" : "queues.retry()";
    const { queue, offset, ...selector } = readOptions(job, JOB_NAME_CHECKS, {
      call,
      results: [JOB_INFO],
    });
    const log = await this.#resolveLog(selector, call);
    const { lost } = await this.#callLeader(QueueService.method.settleJobs, {
      ...{ log, queue },
      results: [{ ...result, offset: BigInt(offset) }],
    });
    if (lost.length === 0) return;
    const message =
      `Cannot change job ${offset}: it is finished, or a worker has it`;
    throw new ProglogError("conflict", message, { details: { offset } });
  }
}

function offsetAndIdError(name: string): ProglogError {
  return invalidArgumentError(name, {
    actual: "both",
    expected: "offsets or IDs",
  });
}

/** Returns a copy of an object without its undefined properties. */
function omitUndefined<T extends object>(
  fields: T,
): { [Name in keyof T]?: Exclude<T[Name], undefined> } {
  const entries = Object.entries(fields).filter(([, value]) =>
    value !== undefined
  );
  return Object(Object.fromEntries(entries));
}

function toQueueInfo(queue: Queue): QueueInfo {
  const { log, name, attemptsMax, retryMs, byKey, limits, isThrottled } = queue;
  const { workers, running, failed, oldestOffset } = queue;
  return {
    ...{ log, queue: name, attemptsMax, retryMs, byKey },
    ...{ workers, running, failed },
    ...(queue.hasAbsentWorkers && { hasAbsentWorkers: true }),
    open: Number(queue.open),
    dead: Number(queue.dead),
    delayed: queue.delayed,
    ...(!queue.isDelayedExact && queue.open > queue.delayed &&
      { isDelayedPartial: true }),
    deleted: Number(queue.deleted),
    deadLetters: Number(queue.deadLetters ?? 0),
    deadLog: queue.deadLog || undefined,
    isAtLimit: queue.isAtLimit,
    isPaused: queue.isPaused,
    ...(queue.stallReason !== "" && { stallReason: queue.stallReason }),
    ...(queue.ignoresDelays && { ignoresDelays: true }),
    ...(queue.unwrittenLetters > 0 && {
      unwrittenLetters: {
        count: queue.unwrittenLetters,
        reason: queue.letterError,
      },
    }),
    retentionHeldMs: Number(queue.retentionHeldMs),
    ...(limits &&
      {
        limits: omitUndefined({
          ...limits,
          resultTtlMs: Number(limits.resultTtlMs) || undefined,
        }),
      }),
    ...(isThrottled && { isThrottled }),
    oldest: oldestOffset === undefined ? undefined : {
      offset: Number(oldestOffset),
      attempts: queue.oldestAttempts,
      ...toAge({ ageMs: queue.oldestMs, ageMinMs: queue.oldestMinMs }),
      ...queue.mayOldestBeDelayed && { mayBeDelayed: true },
      worker: queue.oldestWorker || undefined,
    },
  };
}

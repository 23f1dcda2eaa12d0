/** Work queues as an operator sees them. Part of ProglogClient. */
import {
  type CheckedOptions,
  type Checks,
  flag,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { ProglogError } from "../../core/errors.ts";
import {
  JobResult_Outcome as Outcome,
  type PutQueueRequestSchema,
  type Queue,
  Queues as QueueService,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import type { MessageInitShape } from "../rpc/protobuf.ts";
import type { Ask } from "./ask.ts";
import {
  type ChangedJob,
  decodeJobInfo,
  encodeJobState,
  JOB_DISCARD,
  JOB_FILTER,
  JOB_LOOKUP,
  JOB_SELECTION,
  type JobChanges,
  type JobDiscard,
  type JobFilter,
  type JobInfo,
  type JobLookup,
  type JobSelection,
  type RequeuedLetters,
  type SkippedJob,
} from "./jobs.ts";
import { isDryRun, type Mode } from "./plan.ts";

/** A work queue as the leader sees it. */
export interface QueueInfo {
  /** Name of its log. */
  readonly log: string;
  /** Its own name, which is that of its cursor. */
  readonly queue: string;
  /** A job that has failed this often is dead. */
  readonly attemptsMax: number;
  /** Delay before the second attempt. */
  readonly retryMs: number;
  /** Jobs with the same record key run one after another. */
  readonly byKey: boolean;
  /** Connected now. */
  readonly workers: number;
  /** Jobs that are neither done nor dead. */
  readonly open: number;
  /** Open jobs that workers have now. */
  readonly running: number;
  /** Open jobs that failed and wait for another attempt. */
  readonly failed: number;
  /** Dead letters since the queue was created. */
  readonly dead: number;
  /** Open jobs that are not due yet, as far as the leader has read the log. */
  readonly delayed: number;
  /** Jobs that a trim or retention deleted before they were done. */
  readonly deleted: number;
  /** Dead letters that were neither retried nor discarded; undefined before 0.3.0. */
  readonly deadLetters: number | undefined;
  /** The name of the dead-letter log; undefined until that log exists. */
  readonly deadLog: string | undefined;
  /** Whether so many jobs are delayed, failed or blocked that later ones wait. */
  readonly isAtLimit: boolean;
  /** How long the first open job has been kept beyond the log's age limit; else 0. */
  readonly retentionHeldMs: number;
  /** The oldest job that is due or has failed, else the first open one, if any. */
  readonly oldest: OldestJob | undefined;
}

/** The job that has waited for the longest time. */
export interface OldestJob {
  /** Of its record. */
  readonly offset: number;
  /** How often it has failed. */
  readonly attempts: number;
  /** Since it was appended, or since its time came; 0 for a time to come. */
  readonly ageMs: number;
  /** Name of its worker; undefined if no worker has it. */
  readonly worker: string | undefined;
}

/** Names an open job of a queue. */
export interface JobName {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** Of its record. */
  readonly offset: WholeNumber;
}

/** Names a queue and its settings, as in `WorkOptions`. Missing ones stay as they are. */
export interface QueueSettings {
  /** Log name; default "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** Number of failed attempts after which a job is dead. */
  readonly attemptsMax?: WholeNumber;
  /** Delay before the second attempt. */
  readonly retryMs?: WholeNumber;
  /** Whether jobs with the same key run one after another. */
  readonly byKey?: boolean;
}

const SETTINGS = {
  log: optional(text),
  queue: text,
  attemptsMax: optional(wholeNumber),
  retryMs: optional(wholeNumber),
  byKey: optional(flag),
} satisfies Checks<QueueSettings>;
/** The number of jobs that one request lists or changes. */
const JOBS_PER_REQUEST = 500;

const LISTING = { log: optional(text) };
const JOB = {
  log: optional(text),
  queue: text,
  offset: wholeNumber,
} satisfies Checks<JobName>;

/** The work queues of a cluster; `ProglogClient.queues`. */
export class Queues {
  readonly #ask: Ask;
  readonly #askOnce: Ask;

  /** @internal `askOnce` does not repeat a request whose outcome is unknown. */
  constructor(ask: Ask, askOnce: Ask = ask) {
    this.#ask = ask;
    this.#askOnce = askOnce;
  }

  /** Of one log, or of all that the caller may read; by log and name. */
  async *list(
    options: { log?: string } = {},
  ): AsyncGenerator<QueueInfo, void, undefined> {
    const { log } = readOptions(options, LISTING, { call: "queues.list()" });
    const { method } = QueueService;
    const request = log === undefined ? {} : { log };
    const { queues } = await this.#ask(method.listQueues, request);
    yield* queues.map(infoOf);
  }

  /** Creates a queue or changes its settings. Retention by age then keeps its jobs. */
  async put(options: QueueSettings): Promise<void> {
    const { log = "", queue, attemptsMax, retryMs, byKey } = readOptions(
      options,
      SETTINGS,
      {
        call: "queues.put()",
        critical: ["log", "byKey"],
      },
    );
    await this.import({
      options: {
        ...{ log, queue },
        ...(attemptsMax !== undefined && { attemptsMax }),
        ...(retryMs !== undefined && { retryMs }),
        ...(byKey !== undefined && { byKey }),
      },
    });
  }

  /** @internal Sends PutQueue, with the progress of a backup. */
  async import(
    request: MessageInitShape<typeof PutQueueRequestSchema>,
  ): Promise<void> {
    await this.#ask(QueueService.method.putQueue, request);
  }

  /** Makes an open job due now. Throws `conflict` for any other job. */
  async retry(job: JobName): Promise<void> {
    await this.#settle(job, { outcome: Outcome.RELEASED });
  }

  /** Turns an open job into a dead letter. Throws `conflict` for any other job. */
  async discard(job: JobName, reason: string): Promise<void> {
    const result = { outcome: Outcome.DEAD, reason: text(reason, "reason") };
    await this.#settle(job, result);
  }

  /** Lists the open jobs of a queue, or those in one state, oldest first. */
  async *jobs(filter: JobFilter): AsyncGenerator<JobInfo, void, undefined> {
    const { log = "", queue, state } = readOptions(filter, JOB_FILTER, {
      call: "queues.jobs()",
    });
    const request = { log, queue, state: encodeJobState(state) };
    let page = "";
    do {
      const { jobs, nextPage } = await this.#ask(QueueService.method.listJobs, {
        ...request,
        page,
        limit: JOBS_PER_REQUEST,
      });
      yield* jobs.map(decodeJobInfo);
      page = nextPage;
    } while (page !== "");
  }

  /** Returns one job with its whole record. Throws `not_found`. */
  async job(lookup: JobLookup): Promise<JobInfo> {
    const { log = "", queue, offset, isLetter = false } = readOptions(
      lookup,
      JOB_LOOKUP,
      { call: "queues.job()" },
    );
    const request = { log, queue, offset: BigInt(offset), isLetter };
    return decodeJobInfo(await this.#ask(QueueService.method.getJob, request));
  }

  /**
   * Makes open jobs due now, and appends dead jobs to their log again. A running job
   * is taken from its worker.
   */
  async retryJobs(selection: JobSelection, mode?: Mode): Promise<JobChanges> {
    const checked = readOptions(selection, JOB_SELECTION, {
      call: "queues.retryJobs()",
      isDestructive: !isDryRun(mode),
    });
    return await this.#change(QueueService.method.retryJobs, checked, mode);
  }

  /** Turns open jobs into dead letters, and resolves dead jobs without running them. */
  async discardJobs(selection: JobDiscard, mode?: Mode): Promise<JobChanges> {
    const checked = readOptions(selection, JOB_DISCARD, {
      call: "queues.discardJobs()",
      isDestructive: !isDryRun(mode),
    });
    return await this.#change(QueueService.method.discardJobs, checked, mode);
  }

  /**
   * Appends all unresolved dead letters to their logs again. `log` is a dead-letter
   * log or the log that it belongs to. Jobs that die meanwhile are not returned.
   */
  async requeue(log: string): Promise<RequeuedLetters> {
    const requeued = new Map<string, number>();
    let skipped = 0;
    let page = "";
    do {
      const response = await this.#askOnce(QueueService.method.requeueLetters, {
        log: text(log, "log"),
        page,
      });
      for (const [name, count] of Object.entries(response.requeued)) {
        requeued.set(name, (requeued.get(name) ?? 0) + count);
      }
      skipped += response.skipped;
      page = response.nextPage;
    } while (page !== "");
    return { requeued: Object.fromEntries(requeued), skipped };
  }

  async #change(
    method: typeof QueueService.method.retryJobs,
    selection:
      & CheckedOptions<typeof JOB_SELECTION>
      & Partial<CheckedOptions<typeof JOB_DISCARD>>,
    mode: Mode | undefined,
  ): Promise<JobChanges> {
    const { log = "", queue, isLetter = false } = selection;
    const { reason = "", drop = false } = selection;
    const dryRun = isDryRun(mode);
    const state = encodeJobState(selection.state);
    const request = { log, queue, isLetter, state, reason, drop, dryRun };
    // A job that is discarded twice would lose its dead letter.
    const offsets = [...new Set(selection.offsets)].map(BigInt);
    const changed: ChangedJob[] = [];
    const skipped: SkippedJob[] = [];
    let otherQueues: readonly string[] = [];
    for (let at = 0; at < offsets.length; at += JOBS_PER_REQUEST) {
      const response = await (dryRun ? this.#ask : this.#askOnce)(method, {
        ...request,
        offsets: offsets.slice(at, at + JOBS_PER_REQUEST),
      });
      for (const job of response.changed) {
        const { offset, state, worker, letter } = decodeJobInfo(job);
        changed.push({ offset, state, worker, letter });
      }
      for (const { offset, reason } of response.skipped) {
        skipped.push({ offset: Number(offset), reason });
      }
      otherQueues = response.otherQueues;
    }
    return { changed, skipped, otherQueues };
  }

  async #settle(
    job: JobName,
    result: { readonly outcome: Outcome; readonly reason?: string },
  ): Promise<void> {
    const isDiscard = result.outcome === Outcome.DEAD;
    const { log = "", queue, offset } = readOptions(job, JOB, {
      call: isDiscard ? "queues.discard()" : "queues.retry()",
      extras: "all",
      critical: ["log"],
      isDestructive: true,
    });
    const { lost } = await this.#ask(QueueService.method.settleJobs, {
      ...{ log, queue },
      results: [{ ...result, offset: BigInt(offset) }],
    });
    if (lost.length === 0) return;
    const message =
      `Cannot change job ${offset}: it is finished, or a worker has it`;
    throw new ProglogError("conflict", message, { details: { offset } });
  }
}

function infoOf(queue: Queue): QueueInfo {
  const { log, name, attemptsMax, retryMs, byKey } = queue;
  const { workers, running, failed, oldestOffset } = queue;
  return {
    ...{ log, queue: name, attemptsMax, retryMs, byKey },
    ...{ workers, running, failed },
    open: Number(queue.open),
    dead: Number(queue.dead),
    delayed: queue.delayed,
    deleted: Number(queue.deleted),
    deadLetters: queue.deadLetters === undefined
      ? undefined
      : Number(queue.deadLetters),
    deadLog: queue.deadLog || undefined,
    isAtLimit: queue.isAtLimit,
    retentionHeldMs: Number(queue.retentionHeldMs),
    oldest: oldestOffset === undefined ? undefined : {
      offset: Number(oldestOffset),
      attempts: queue.oldestAttempts,
      ageMs: Number(queue.oldestMs),
      worker: queue.oldestWorker || undefined,
    },
  };
}
